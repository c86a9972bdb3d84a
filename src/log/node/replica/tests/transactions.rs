//! Transactions on nodes that save their outcomes, compact, copy snapshots and lose power: readers get the committed
//! records, and no others.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::history::{History, create, set_cursor};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, apply_all, for_each_end, n_entries, receive};
use super::random::Random;
use super::snapshots::copy;
use crate::log::for_tests::verify_on;
use crate::log::fs::FileSystem;
use crate::log::node::replica::{Checkpoint, Command, EntryKind, Extent, Replica, WalEntry};
use crate::log::node::wal::EntryId;
use crate::log::transactions::TransactionOutcome::{self, Abort, Commit};
use crate::log::transactions::{NumberEdit, Outcomes};
use crate::log::{Edit, LogError, LogId, LogName, NewRecord, Offset, Origin, PackOptions, Verdict};

const LOG: LogId = LogId(7);

/// The rounds of one log's transactions, and what its readers get after each.
struct Script {
    history: History,
    /// The offsets that can be read, before each entry and after the last one.
    visible: Vec<Vec<u64>>,
    /// The number of each record.
    records: Vec<u64>,
    /// For each number from 1 on: the end at which the log joined, and the outcome.
    numbers: Vec<(u64, Option<TransactionOutcome>)>,
    lowest: u64,
}

impl Script {
    fn new() -> Script {
        let mut history = History::empty();
        history.push(vec![create(LOG, "t")]);
        let visible = vec![Vec::new(); 2];
        Script { history, visible, records: Vec::new(), numbers: Vec::new(), lowest: 0 }
    }

    /// Adds a round, and returns the number of entries.
    fn push(&mut self, command: Command<'_>) -> usize {
        self.history.push_unmodelled(vec![(LOG, command)]);
        let open = self.numbers.iter().filter(|(_, outcome)| outcome.is_none());
        let stable = open.map(|(end, _)| *end).min().unwrap_or(self.records.len() as u64);
        let is_committed = |offset: &u64| match self.records[*offset as usize] {
            0 => true,
            number => self.numbers[number as usize - 1].1 == Some(Commit),
        };
        self.visible.push((self.lowest..stable).filter(is_committed).collect());
        self.history.rounds.len()
    }

    /// Appends a record of half a segment. All have the same key.
    fn append(&mut self, number: u64) -> usize {
        let record = NewRecord { key: Some(b"k"), ..NewRecord::new(&[7; 450]) };
        let mut extent =
            Extent { append_offset: Offset(self.records.len() as u64), ..Extent::default() };
        let mut frames = Vec::new();
        extent.append(
            &mut frames,
            [record].into_iter(),
            Origin { transaction: number, ..Origin::default() },
            1,
            u64::MAX,
        );
        self.records.push(number);
        self.push(Command::Append(frames.into(), None))
    }

    /// Joins a transaction and appends one record in it. Returns its number.
    fn begin(&mut self) -> u64 {
        let end = self.records.len() as u64;
        self.numbers.push((end, None));
        let number = self.numbers.len() as u64;
        self.push(Command::Edit(Edit::Number(
            LogName::default(),
            NumberEdit::Join { number, end: Offset(end) },
        )));
        self.append(number);
        number
    }

    fn end(&mut self, number: u64, outcome: TransactionOutcome) -> usize {
        self.numbers[number as usize - 1].1 = Some(outcome);
        self.push(Command::Edit(Edit::Number(
            LogName::default(),
            NumberEdit::Close { number, outcome },
        )))
    }

    fn run(&mut self, outcome: TransactionOutcome) -> usize {
        let number = self.begin();
        self.end(number, outcome)
    }

    fn trim(&mut self, lowest: u64) -> usize {
        self.lowest = lowest;
        self.push(Command::Trim(Offset(lowest)))
    }

    fn len(&self) -> usize {
        self.history.rounds.len()
    }

    /// Applies entries up to `end`, without a sync or a checkpoint.
    fn follow(&self, replica: &Replica, end: usize) -> Result<(), LogError> {
        (n_entries(replica)..end).try_for_each(|_| receive(replica, &self.history))?;
        apply_all(replica)
    }

    fn node(&self, disk: &MemoryDisk, end: usize) -> Replica {
        let replica = node::create(disk);
        self.follow(&replica, end).unwrap();
        replica
    }

    /// A node may carry out a trim before it applies that entry, so its readers may start later.
    #[track_caller]
    fn check(&self, replica: &Replica) {
        let n_applied = replica.applied().map_or(0, |applied| applied.index as usize + 1);
        let found = read(replica);
        let expected = &self.visible[n_applied];
        let (missing, rest) = expected.split_at(expected.len().saturating_sub(found.len()));
        assert_eq!(found, rest, "OTHER RECORDS after {n_applied} entries");
        assert!(missing.iter().all(|offset| *offset < self.lowest), "LOST: {missing:?}");
    }

    /// Starts the node, and checks it after each further entry.
    #[track_caller]
    fn restart(&self, disk: &MemoryDisk) -> Replica {
        let report = verify_on(Arc::new(disk.clone()), node::dir(), &|_| {}).unwrap();
        assert_ne!(report.verdict(), Verdict::Damaged, "{report:?}");
        let replica = node::open(disk).expect("a start");
        self.check(&replica);
        for end in n_entries(&replica)..=self.len() {
            self.follow(&replica, end).unwrap();
            self.check(&replica);
        }
        replica
    }
}

/// The offsets that a reader of the log gets.
fn read(replica: &Replica) -> Vec<u64> {
    let Some(log) = replica.log(LOG) else { return Vec::new() };
    let scan = replica.with_log(&log, |open| {
        let open = open.committed();
        assert_eq!(open.stable_offset(), log.stable_offset().max(open.first_readable()));
        open.scan(open.first_readable())
    });
    let mut scan = scan.unwrap();
    let mut offsets = Vec::new();
    while let Some(record) = scan.next_record() {
        offsets.push(record.unwrap().offset.0);
    }
    offsets
}

fn save(replica: &Replica) -> Result<(), LogError> {
    replica.save_outcomes_of(&replica.log(LOG).unwrap())
}

fn n_unsaved(replica: &Replica) -> usize {
    replica.numbers(&LogName::new("t").unwrap()).n_unsaved()
}

fn snapshot_of(replica: &Replica) -> Checkpoint {
    replica.checkpoint().unwrap();
    Checkpoint::decode(&replica.durable().encode().unwrap()).unwrap()
}

/// Copies and installs a snapshot, with the records and the outcomes of `peer`.
fn install(mut snapshot: Checkpoint, peer: &Replica, node: &Replica) -> Result<(), LogError> {
    let exported = peer.with_log(&peer.log(LOG).unwrap(), |log| log.export_outcomes(None))?;
    let entry = snapshot.catalog.logs().find(|log| log.id == LOG).unwrap();
    let extent = &mut snapshot.logs.get_mut(&LOG).unwrap().extent;
    *extent = node.stage_outcomes(entry, *extent, Outcomes::decode(&exported).as_ref())?;
    for entry in snapshot.catalog.logs() {
        let extent = snapshot.logs[&entry.id].extent;
        if node.needs_copy(entry.id, extent) && node.lacks(entry.id, extent).is_empty() {
            node.copy(&snapshot.catalog, entry, extent)?.close()?;
        }
    }
    copy(peer, &snapshot, node)?;
    node.install(&snapshot)
}

fn compact(replica: &Replica) {
    let log = replica.log(LOG).unwrap();
    let options = PackOptions { compact: true, memory_bytes: 1 << 16, ..PackOptions::default() };
    let progress = &mut |_| ControlFlow::Continue(());
    replica.with_log(&log, |open| replica.pack((&log, open), &options, 1, progress)).unwrap();
}

fn power_cut(disk: &MemoryDisk) -> MemoryDisk {
    disk.after(End::PowerCut, &mut Random::new(1))
}

/// Overlapping transactions of both outcomes, and a trim that lets a save drop the first abort.
fn mixed() -> Script {
    let mut script = Script::new();
    script.run(Abort);
    let long = script.begin();
    script.append(0);
    script.run(Commit);
    script.run(Abort);
    script.end(long, Abort);
    script.run(Commit);
    script.trim(4);
    script.run(Abort);
    script.begin();
    script
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_crash_around_a_save_or_a_checkpoint_shows_an_aborted_record() {
    let script = mixed();
    let work = |disk: &MemoryDisk, n_calls| {
        let replica = script.node(disk, 1);
        disk.end_after(n_calls);
        let result = (2..=script.len()).try_for_each(|end| {
            script.follow(&replica, end)?;
            match end % 8 {
                0 | 4 => save(&replica),
                2 => replica.checkpoint(),
                _ => Ok(()),
            }
        });
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        replica
    };
    for_each_end(1, work, |disk, _, _| drop(script.restart(disk)));
}

#[test]
fn the_catalog_forgets_its_aborts_once_64_are_saved() {
    let mut script = Script::new();
    let ends = Vec::from_iter((0..64).map(|_| script.run(Abort)));
    script.run(Commit);
    let disk = MemoryDisk::new(true);
    let replica = script.node(&disk, ends[62]);
    replica.save_outcomes().unwrap();
    assert_eq!(n_unsaved(&replica), 63);
    script.follow(&replica, script.len()).and_then(|()| replica.save_outcomes()).unwrap();
    assert_eq!(n_unsaved(&replica), 0);
    replica.checkpoint().unwrap();
    assert_eq!(read(&script.restart(&power_cut(&disk))), [64]);
}

#[test]
fn a_commit_and_its_cursor_become_visible_together() {
    let mut script = Script::new();
    let number = script.begin();
    let replica = script.node(&MemoryDisk::new(true), script.len());
    let close = Command::Edit(Edit::Number(
        LogName::default(),
        NumberEdit::Close { number, outcome: Commit },
    ));
    script.history.push_unmodelled(vec![(LOG, close), set_cursor(LogId::default(), 0)]);
    let id = EntryId { index: n_entries(&replica) as u64, term: 1 };
    receive(&replica, &script.history).and_then(|()| replica.wal().commit(id.index)).unwrap();
    let mut woken = Vec::new();
    let mut wake = |log| {
        let catalog = replica.catalog();
        assert!(catalog.get(&LogName::default()).unwrap().cursor("c").is_some(), "HALF A COMMIT");
        woken.push((log, read(&replica)));
    };
    let entry = WalEntry { kind: EntryKind::Round, bytes: script.history.rounds.last().unwrap() };
    replica.apply(id, Some(entry), &mut wake).unwrap();
    assert_eq!(woken, [(LOG, vec![0])]);
}

/// A committed record, and then a later one of its key in a transaction that ends with the last entry.
fn superseded() -> Script {
    let mut script = Script::new();
    script.run(Commit);
    let number = script.begin();
    (0..4).for_each(|_| _ = script.append(number));
    script.end(number, Commit);
    script
}

#[test]
fn compaction_stays_below_the_stable_offset_of_the_checkpoint() {
    let script = superseded();
    let disk = MemoryDisk::new(true);
    let replica = script.node(&disk, script.len() - 1);
    replica.checkpoint().and_then(|()| script.follow(&replica, script.len())).unwrap();
    compact(&replica);
    assert_eq!(read(&node::open(&power_cut(&disk)).unwrap()), [0], "the key has NO VALUE");
}

#[test]
fn a_pass_takes_the_checkpoint_that_lets_it_compact() {
    let script = superseded();
    let replica = script.node(&MemoryDisk::new(true), script.len() - 1);
    replica.checkpoint().and_then(|()| script.follow(&replica, script.len())).unwrap();
    let log = replica.log(LOG).unwrap();
    let prepare = |mut may| replica.prepare_compaction(&log, Offset(4), &mut may, 0).unwrap();
    assert_eq!([prepare(false), prepare(true)], [Offset(1), Offset(4)]);
    compact(&replica);
    assert!(!read(&replica).contains(&0));
}

#[test]
fn a_peer_that_has_compacted_beyond_the_stable_offset_cannot_serve_a_snapshot() {
    let script = superseded();
    let peer = script.node(&MemoryDisk::new(true), script.len() - 1);
    let snapshot = snapshot_of(&peer);
    script.follow(&peer, script.len()).and_then(|()| peer.checkpoint()).unwrap();
    compact(&peer);
    let node = node::create(&MemoryDisk::new(true));
    copy(&peer, &snapshot, &node).unwrap();
    let entry = snapshot.catalog.logs().find(|log| log.id == LOG).unwrap();
    let copied = node.copy(&snapshot.catalog, entry, snapshot.logs[&LOG].extent).unwrap();
    assert!(copied.missing().is_empty() && copied.needs_later_snapshot());
}

/// The leader has saved its aborts, so its snapshot lacks them. The peer is ahead, and has saved at other times.
fn install_with_crashes(n_own: usize, peer_saves_at: &[usize]) {
    let script = mixed();
    let leader = script.node(&MemoryDisk::new(true), 13);
    save(&leader).unwrap();
    let snapshot = snapshot_of(&leader);
    let peer = node::create(&MemoryDisk::new(true));
    for end in peer_saves_at {
        script.follow(&peer, *end).and_then(|()| save(&peer)).unwrap();
    }
    script.follow(&peer, script.len()).unwrap();
    // The test's copy doesn't skip trimmed records, as a member's does.
    let mut trimmed = snapshot.clone();
    trimmed.logs.get_mut(&LOG).unwrap().extent.first_local = Offset(script.lowest);
    let work = |disk: &MemoryDisk, n_calls| {
        let node = script.node(disk, n_own);
        disk.end_after(n_calls);
        let result = install(trimmed.clone(), &peer, &node);
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        node
    };
    for_each_end(1, work, |disk, _, _| drop(script.restart(disk)));
}

#[test]
fn a_snapshot_gets_the_aborts_that_wait_in_the_catalog_of_its_peer() {
    install_with_crashes(0, &[]);
}

#[test]
fn a_snapshot_replaces_the_file_of_a_log_that_lacks_no_record() {
    install_with_crashes(11, &[4, 18]);
}

#[test]
fn a_node_that_lags_frees_the_records_behind_a_transaction_that_has_long_ended() {
    let mut script = superseded();
    let node = script.node(&MemoryDisk::new(true), script.len() - 1);
    script.trim(6);
    node.trim_to(&snapshot_of(&script.node(&MemoryDisk::new(true), script.len()))).unwrap();
    let segments = node.with_log(&node.log(LOG).unwrap(), |log| Ok(log.segments())).unwrap();
    assert_eq!(segments[0].base_offset, Offset(6));
}

#[test]
fn a_new_cluster_gives_out_the_numbers_of_entries_that_its_node_has_lost() {
    let mut lost = Script::new();
    let shared = lost.run(Abort);
    lost.run(Abort);
    let peer = lost.node(&MemoryDisk::new(true), shared);
    let snapshot = snapshot_of(&peer);
    lost.follow(&peer, lost.len()).unwrap();
    let disk = MemoryDisk::new(true);
    let node = node::create(&disk);
    install(snapshot, &peer, &node).and_then(|()| node.close()).unwrap();
    drop(node);

    let fs: Arc<dyn FileSystem> = Arc::new(disk.clone());
    Replica::force_new_cluster(&fs, node::dir(), (8, 80), b"members").unwrap();
    let node = node::open(&disk).unwrap();
    let outcomes = node.with_log(&node.log(LOG).unwrap(), |log| Ok(log.outcomes())).unwrap();
    assert_eq!([1, 2].map(|number| outcomes.is_aborted(number)), [true, false]);
}
