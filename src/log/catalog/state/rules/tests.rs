//! The swap's conditions and cursors. The catalog has the topic `orders`, which the members of `mailer` consume.

use super::*;
use crate::log::catalog::change::{Change, GroupChange};
use crate::log::catalog::codec;
use crate::log::catalog::cursor::{Cursor, CursorUpdate};
use crate::log::catalog::settings::{LogSettings, SettingsChange};
use crate::log::catalog::tail::{self, replay};
use crate::log::types::Offset;

const READERS: &str = "mailer";

fn topic() -> LogName {
    LogName::new("orders").unwrap()
}

fn group(name: &str, offset: u64) -> Cursor {
    Cursor { name: name.to_owned(), offset: Offset(offset), is_group: true, ..Cursor::default() }
}

fn entry(partition: i32, cursors: &[Cursor]) -> LogEntry {
    let id = LogId(0xB0 + partition as u64);
    let log = LogEntry::new(topic().partition(partition).unwrap(), id, LogSettings::default());
    log.with_cursors(cursors.iter().cloned())
}

/// A log with the offsets 10 to 99, which has the live topic's records from 50 on.
fn successor(partition: i32, cursors: &[Cursor], keeps_offsets: bool) -> Successor {
    let mut entry = entry(partition, cursors);
    entry.is_replacement = true;
    Successor {
        entry,
        offsets: Offset(10)..Offset(100),
        first_live: Offset(50),
        keeps_offsets,
        holes_end: None,
    }
}

/// The offsets of a cursor, by partition.
fn offsets(logs: &[LogEntry], cursor: &str) -> Vec<Option<u64>> {
    logs.iter().map(|log| Some(log.cursor(cursor)?.offset.0)).collect()
}

#[test]
fn in_a_topic_that_keeps_its_offsets_the_lower_one_wins_and_a_hold_stays() {
    let held = Cursor { hold: true, ..group("jumped", 90) };
    let live = entry(0, &[held, group("behind", 60), group("only live", 70)]);
    let backup = [group("jumped", 20), group("behind", 80), group("deleted", 30), group("low", 2)];
    let merged = Successor::merge_cursors(&[successor(0, &backup, true)], &[&live], &["idle"]);

    let expected = [("jumped", 20), ("behind", 60), ("only live", 70), ("deleted", 30)];
    for (name, offset) in expected.into_iter().chain([("low", 10), ("idle", 50)]) {
        assert_eq!(offsets(&merged, name), [Some(offset)], "{name}");
    }
    assert_eq!(merged[0].hold(), Some(Offset(20)));
}

#[test]
fn somebody_who_may_not_use_a_group_cannot_move_it_with_a_cursor_of_its_name() {
    let foreign = |name| Cursor { is_group: false, is_foreign: true, ..group(name, 20) };
    let live = entry(0, &[group("live", 90), foreign("restored")]);
    let backup = [foreign("live"), group("restored", 40)];
    let merged = Successor::merge_cursors(&[successor(0, &backup, true)], &[&live], &[]);
    assert_eq!(offsets(&merged, "live"), [Some(90)]);
    assert_eq!(offsets(&merged, "restored"), [Some(40)]);
}

#[test]
fn in_a_topic_that_was_created_again_each_reader_gets_all_live_records_in_every_partition() {
    let live = entry(0, &[group("both", 3), group("late", 95)]);
    let successors =
        [successor(0, &[group("both", 20)], false), successor(1, &[group("deleted", 30)], false)];
    let merged = Successor::merge_cursors(&successors, &[&live], &["idle"]);
    assert_eq!(offsets(&merged, "late"), [Some(50); 2]);
    assert_eq!(offsets(&merged, "idle"), [Some(50); 2]);
    assert_eq!(
        offsets(&merged, "both"),
        [Some(20), Some(10)],
        "it has read nothing of partition 1"
    );
    assert_eq!(offsets(&merged, "deleted")[1], Some(30));
}

/// The catalog with a staged log beside the topic, and the change that swaps them.
fn staged() -> (Catalog, Change) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/catalog-with-group");
    let mut catalog = replay(&std::fs::read(path).unwrap()).unwrap().catalog;
    let successor = successor(0, &[], false);
    let plan = catalog.plan_staging(&[&successor.entry], 100).unwrap();
    catalog.apply(&Change::All(plan)).unwrap();
    let live = catalog.logs_of_topic(&topic()).cloned().collect();
    (catalog, Change::Replace { successors: vec![successor], live })
}

fn live_id(catalog: &Catalog) -> LogId {
    catalog.get(&topic()).unwrap().id
}

fn commit(id: LogId, offset: u64) -> Change {
    let updates = vec![(topic(), id, Some(CursorUpdate::new(READERS, Offset(offset))))];
    Change::Group(READERS.to_owned(), GroupChange::Commit { updates, needs_members: true })
}

#[test]
fn a_swap_replaces_all_partitions_and_fences_the_members_and_its_own_retry() {
    let (mut catalog, swap) = staged();
    let old = live_id(&catalog);
    catalog.apply(&commit(old, 70)).unwrap();
    catalog.apply(&swap).unwrap();
    let logs = Vec::from_iter(catalog.logs_of_topic(&topic()).cloned());
    assert_eq!((logs[0].id, offsets(&logs, READERS)), (LogId(0xB0), vec![Some(50)]));
    assert_eq!(catalog.staged_logs().count(), 0);
    assert!(catalog.deleted().any(|id| id == old));
    for id in [old, logs[0].id] {
        assert!(catalog.apply(&commit(id, 71)).is_err(), "a member would skip records");
    }
    assert_eq!(catalog.edits_of(&swap).unwrap(), []);
}

#[test]
fn a_swap_fails_if_the_live_logs_are_not_those_that_were_copied() {
    let (catalog, swap) = staged();
    let Change::Replace { successors, live } = swap.clone() else { unreachable!() };
    let mut other_id = live.clone();
    other_id[0].id = LogId(1);
    let one_more = [&live[..], &[entry(7, &[])]].concat();
    for live in [live[1..].to_vec(), other_id, one_more] {
        let swap = Change::Replace { successors: successors.clone(), live };
        assert!(matches!(catalog.edits_of(&swap), Err(CatalogError::BadRestore { .. })));
    }

    let mut configured = catalog.clone();
    let settings = LogSettings { retain_bytes: Some(1 << 30), ..LogSettings::default() };
    let change = SettingsChange::to(settings);
    configured.apply(&Change::Configure { name: topic(), id: live_id(&catalog), change }).unwrap();
    assert!(matches!(configured.edits_of(&swap), Err(CatalogError::BadRestore { .. })));
    assert!(catalog.edits_of(&Change::Publish(vec![successors[0].entry.clone()])).is_err());
}

#[test]
fn only_the_staged_log_can_be_deleted_and_that_leaves_the_live_one() {
    let (mut catalog, swap) = staged();
    let id = live_id(&catalog);
    let deletion = Change::Delete { name: topic(), id };
    assert!(matches!(catalog.edits_of(&deletion), Err(CatalogError::TopicReplacing { .. })));
    assert!(catalog.plan_cancellation(&[(topic(), Some(id))]).is_empty());

    let cancellation = Change::All(catalog.plan_cancellation(&[(topic(), None)]));
    catalog.apply(&cancellation).unwrap();
    assert_eq!((live_id(&catalog), catalog.staged_logs().count()), (id, 0));
    assert!(catalog.edits_of(&swap).is_err());
    catalog.edits_of(&deletion).unwrap();
}

#[test]
fn a_group_stays_only_if_no_partition_has_a_hole_from_its_offset_in_the_backup_on() {
    let names = ["whole", "one hole", "one partition"];
    let live = [0, 1].map(|partition| entry(partition, &names.map(|name| group(name, 90))));
    let held = Cursor { hold: true, ..group("whole", 50) };
    let first = [held, group("one hole", 60), group("one partition", 60)];
    let second = [group("whole", 70), group("one hole", 49), group("deleted", 80)];
    let successors = [successor(0, &first, true), successor(1, &second, true)]
        .map(|log| Successor { holes_end: Some(Offset(50)), ..log });

    let merged = Successor::merge_cursors(&successors, &[&live[0], &live[1]], &[]);
    assert_eq!(offsets(&merged, "whole"), [Some(90); 2]);
    assert_eq!(merged[0].hold(), Some(Offset(90)));
    assert_eq!(offsets(&merged, "one hole"), [Some(60), Some(49)]);
    assert_eq!(offsets(&merged, "one partition"), [Some(60), Some(10)]);
    assert_eq!(offsets(&merged, "deleted"), [None, Some(80)]);
}

const ID: &str = "copier";
const GROUP: &str = "billing";
const HOUR_MS: u32 = 3_600_000;

fn log(number: u64) -> (LogName, LogId) {
    (LogName::new(&format!("log-{number}")).unwrap(), LogId(number))
}

fn init(named: Option<ProducerEpoch>) -> TransactionChange {
    TransactionChange::Init { timeout_ms: 1000, named, new_producer_id: 7, max_timeout_ms: HOUR_MS }
}

/// A catalog with two logs, together with the file that a server would have written for it.
struct Fixture {
    catalog: Catalog,
    file: Vec<u8>,
}

impl Fixture {
    fn new() -> Fixture {
        let mut catalog = Catalog::default();
        for (name, id) in [log(1), log(2)] {
            catalog.put_log(name, id, LogSettings::default());
        }
        let mut fixture = Fixture { file: codec::encode(&catalog).unwrap(), catalog };
        fixture.change(init(None)).unwrap();
        fixture
    }

    /// A transaction that has joined both logs at offset 5, and moves the group to offset 9 in the first.
    fn with_open_transaction() -> Fixture {
        let mut fixture = Fixture::new();
        let producer = fixture.producer();
        let logs = Vec::from([log(1), log(2)].map(|(name, id)| (name, id, Offset(5))));
        fixture.change(TransactionChange::Join { producer, logs }).unwrap();
        let pending = PendingCursor { id: LogId(1), offset: Offset(9), note: "note".to_owned() };
        let group = GROUP.to_owned();
        let cursors = vec![(log(1).0, pending)];
        let change =
            TransactionChange::SetCursors { producer, group, cursors, needs_members: false };
        fixture.change(change).unwrap();
        fixture
    }

    /// Applies a change, and checks that both forms of the file lead to the same catalog.
    fn apply(&mut self, change: &Change) -> Result<(), CatalogError> {
        let applied = self.catalog.apply(change);
        self.file.extend(tail::encode(applied.as_deref().unwrap_or_default()).unwrap());
        for file in [&self.file, &codec::encode(&self.catalog).unwrap()] {
            assert_eq!(tail::replay(file).unwrap().catalog, self.catalog);
        }
        applied.map(drop)
    }

    fn change(&mut self, change: TransactionChange) -> Result<(), CatalogError> {
        self.apply(&Change::Transaction(ID.to_owned(), change))
    }

    fn end(&mut self, outcome: TransactionOutcome) -> Result<(), CatalogError> {
        self.change(TransactionChange::End { producer: self.producer(), outcome })
    }

    /// Opens a transaction, and lets it time out.
    fn time_out(&mut self) {
        self.change(TransactionChange::Join { producer: self.producer(), logs: Vec::new() })
            .unwrap();
        let open = self.catalog.transaction(ID).unwrap().open.as_ref();
        let started_us = open.map(|open| open.started_us);
        self.change(TransactionChange::Abort { started_us, new_producer_id: 8 }).unwrap();
    }

    /// A catalog whose id has this producer.
    fn with_producer(producer: ProducerEpoch) -> Fixture {
        let mut catalog = Fixture::new().catalog;
        let state = TransactionState { producer, ..catalog.transaction(ID).unwrap().clone() };
        catalog.put_transaction(ID, Some(Arc::new(state)));
        Fixture { file: codec::encode(&catalog).unwrap(), catalog }
    }

    fn producer(&self) -> ProducerEpoch {
        self.catalog.transaction(ID).unwrap().producer
    }

    /// The first log's stable limit and aborts, and the group's offset in it.
    fn first_log(&self) -> (Option<Offset>, Vec<u64>, Option<Offset>) {
        let entry = self.catalog.get(&log(1).0).unwrap();
        let cursor = entry.cursor(GROUP).map(|cursor| cursor.offset);
        (entry.numbers.stable_limit(), entry.numbers.unsaved_aborts().collect(), cursor)
    }
}

const OPEN: (Option<Offset>, Vec<u64>, Option<Offset>) = (Some(Offset(5)), Vec::new(), None);

#[test]
fn only_a_commit_sets_the_cursors_and_only_the_same_outcome_may_be_repeated() {
    use TransactionOutcome::{Abort, Commit};
    let committed = (None, Vec::new(), Some(Offset(9)));
    for (outcome, other, expected) in
        [(Commit, Abort, committed), (Abort, Commit, (None, vec![1], None))]
    {
        let mut fixture = Fixture::with_open_transaction();
        assert_eq!(fixture.first_log(), OPEN);
        assert!(fixture.catalog.has_pending_cursor(GROUP, &log(1).0));
        assert!(!fixture.catalog.has_pending_cursor(GROUP, &log(2).0));
        assert_eq!(fixture.end(outcome), Ok(()));
        assert_eq!(fixture.end(outcome), Ok(()));
        assert_eq!(fixture.end(other), Err(TransactionError::NotOpen.into()));
        assert_eq!(fixture.first_log(), expected);
        assert!(!fixture.catalog.has_pending_cursors(GROUP));
    }
}

#[test]
fn a_new_instance_and_an_operator_abort_the_transaction_and_fence_its_producer() {
    for change in [init(None), TransactionChange::Abort { started_us: None, new_producer_id: 8 }] {
        let mut fixture = Fixture::with_open_transaction();
        let zombie = fixture.producer();
        fixture.change(change).unwrap();
        assert_eq!(fixture.first_log(), (None, vec![1], None));
        let before = fixture.catalog.clone();
        let end = TransactionChange::End { producer: zombie, outcome: TransactionOutcome::Abort };
        for request in [end, init(Some(zombie))] {
            assert_eq!(fixture.change(request), Err(TransactionError::Fenced.into()));
        }
        assert_eq!(fixture.catalog, before);
    }
}

#[test]
fn a_producer_goes_on_after_a_timeout_in_its_last_epoch() {
    let producer = ProducerEpoch { id: 3, epoch: 32_766 };
    let end = |outcome| TransactionChange::End { producer, outcome };
    for recovery in [end(TransactionOutcome::Abort), init(Some(producer))] {
        let mut fixture = Fixture::with_producer(producer);
        fixture.time_out();
        assert_eq!(
            fixture.change(end(TransactionOutcome::Commit)),
            Err(TransactionError::Fenced.into())
        );
        assert_eq!(fixture.change(recovery), Ok(()));
    }
}

#[test]
fn the_producer_from_before_a_restore_stays_fenced_through_timeouts() {
    let mut fixture = Fixture::with_producer(ProducerEpoch::retired(3));
    fixture.change(init(None)).unwrap();
    let abort = |producer| TransactionChange::End { producer, outcome: TransactionOutcome::Abort };
    let zombie = ProducerEpoch { id: 3, epoch: 0 };
    for recovery in [abort(fixture.producer()), init(None)] {
        fixture.time_out();
        assert_eq!(fixture.change(abort(zombie)), Err(TransactionError::Fenced.into()));
        assert_eq!(fixture.change(recovery), Ok(()));
        assert_eq!(fixture.change(abort(zombie)), Err(TransactionError::Fenced.into()));
    }
}

#[test]
fn a_cursor_cannot_be_moved_while_a_commit_would_undo_that() {
    let mut fixture = Fixture::with_open_transaction();
    let set =
        |(name, id)| Change::SetCursors(vec![(name, id, CursorUpdate::new(GROUP, Offset(2)))]);
    let active = CatalogError::GroupActive { name: GROUP.to_owned(), n_members: 0 };
    assert_eq!(fixture.apply(&set(log(1))), Err(active));
    assert_eq!(fixture.apply(&set(log(2))), Ok(()));
}

#[test]
fn a_retried_request_for_a_new_epoch_gets_the_same_one() {
    let mut fixture = Fixture::new();
    let first = fixture.producer();
    for _ in 0..2 {
        fixture.change(init(Some(first))).unwrap();
        assert_eq!(fixture.producer(), ProducerEpoch { epoch: 1, ..first });
    }
    let last = ProducerEpoch { id: 7, epoch: 32_766 };
    assert_eq!(last.successor(8), ProducerEpoch { id: 8, epoch: 0 });
}

#[test]
fn neither_expiry_nor_the_timeout_of_an_earlier_transaction_ends_an_open_one() {
    let mut fixture = Fixture::with_open_transaction();
    let expire = TransactionChange::Expire { before_us: u64::MAX };
    fixture.change(expire.clone()).unwrap();
    fixture.change(TransactionChange::Abort { started_us: Some(1), new_producer_id: 8 }).unwrap();
    assert_eq!(fixture.first_log(), OPEN);
    fixture.end(TransactionOutcome::Commit).unwrap();
    fixture.change(expire).unwrap();
    assert_eq!(fixture.catalog.n_transactional_ids(), 0);
}

#[test]
fn a_deleted_log_leaves_its_transaction_and_its_successor_is_no_part_of_it() {
    let mut fixture = Fixture::with_open_transaction();
    let (name, id) = log(1);
    fixture.apply(&Change::Delete { name: name.clone(), id }).unwrap();
    let settings = LogSettings::default();
    let create = Change::Create { name: name.clone(), id: LogId(3), settings, max_logs: 9 };
    fixture.apply(&create).unwrap();
    let number = fixture.catalog.number_in(ID, fixture.producer(), &name, LogId(3));
    assert_eq!(number, Err(TransactionError::NotOpen.into()));
    fixture.end(TransactionOutcome::Commit).unwrap();
    assert_eq!(fixture.first_log(), (None, Vec::new(), None));
}

#[test]
fn a_group_with_pending_cursors_is_neither_reset_nor_deleted_even_by_force() {
    let mut fixture = Fixture::with_open_transaction();
    let (name, id) = log(1);
    let reset = GroupChange::Reset { offsets: vec![(name.clone(), id, Offset(0))], force: true };
    for change in [reset, GroupChange::Delete { logs: vec![(name, id)], force: true }] {
        let rejection = fixture.apply(&Change::Group(GROUP.to_owned(), change)).unwrap_err();
        assert_eq!(rejection.stable_code(), "group_active");
    }
}

#[test]
fn a_full_catalog_rejects_a_new_id_but_lets_a_transaction_end() {
    let Fixture { mut catalog, .. } = Fixture::with_open_transaction();
    catalog.put_group("large", Some(vec![0; MAX_BYTES as usize].into()));
    let rejection =
        catalog.apply(&Change::Transaction("other".to_owned(), init(None))).unwrap_err();
    assert_eq!(rejection.stable_code(), "catalog_full");
    let producer = catalog.transaction(ID).unwrap().producer;
    let end = TransactionChange::End { producer, outcome: TransactionOutcome::Commit };
    catalog.apply(&Change::Transaction(ID.to_owned(), end)).unwrap();
    assert_eq!(catalog.open_transactions().count(), 0);
}

#[test]
fn a_new_id_replaces_only_one_that_has_been_idle_for_longer_than_any_timeout() {
    let Fixture { mut catalog, .. } = Fixture::new();
    let id = |number: u64| format!("{number:0255}");
    let mut ids = (0..).map(id);
    let rejection = ids.find_map(|id| catalog.apply(&Change::Transaction(id, init(None))).err());
    assert_eq!(rejection, Some(TransactionError::TooManyIds.into()));

    let idle = TransactionState { used_us: 1, ..catalog.transaction(&id(5)).unwrap().clone() };
    catalog.put_transaction(&id(5), Some(Arc::new(idle)));
    catalog.apply(&Change::Transaction(id(u64::MAX), init(None))).unwrap();
    assert!(catalog.transaction(&id(5)).is_none() && catalog.transaction(ID).is_some());
}

#[test]
fn a_deciders_copy_counts_aborts_but_keeps_none() {
    let Fixture { mut catalog, .. } = Fixture::with_open_transaction();
    catalog.forget_all_aborts();
    catalog.apply(&Change::Transaction(ID.to_owned(), init(None))).unwrap();
    let numbers = &catalog.get(&log(1).0).unwrap().numbers;
    assert_eq!((numbers.n_aborts(), numbers.n_unsaved()), (1, 0));
}
