//! The rules for transactions, and that the catalog's file keeps their results.

use super::*;
use crate::log::catalog::{Change, LogSettings, codec, tail};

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
