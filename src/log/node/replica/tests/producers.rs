//! The applier keeps the producer tables, checkpoints save them, and neither gets ahead of the logs.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::history::{self, History, value_at};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, IDS, apply_all, follow, for_each_end, n_entries};
use super::random::Random;
use super::snapshots;
use crate::log::format::producer::ProducerStamp;
use crate::log::log::producers::{
    BatchContent, Claim, Decision, IDLE_TIME, KEY_EPOCH, ProducerTable,
};
use crate::log::node::replica::{Command, LogCopy, Replica, ReplicaConfig};
use crate::log::node::wal::Boundary;
use crate::log::system::simulated::disk_call::Call;
use crate::log::{Edit, LogId, NewRecord, Offset};

const LOG: LogId = LogId(1);

/// A `dedup_bytes` that forbids scanning the log, so that a key can only be known from the applier or a saved table.
const NO_SCAN: u64 = 0;

fn key(number: u64) -> ProducerStamp {
    ProducerStamp { id: u128::from(number).to_le_bytes(), epoch: KEY_EPOCH, sequence: 0 }
}

fn keyed(number: u64) -> (LogId, Command<'static>) {
    history::append_by(Some(key(number)), LOG, number, 1)
}

/// Creates the log, and appends each key at its own offset.
fn with_keys(n_keys: u64) -> History {
    let mut history = History::empty();
    history.push(vec![history::create(LOG, "a")]);
    (0..n_keys).for_each(|number| history.push(vec![keyed(number)]));
    history
}

fn config(dedup_bytes: u64) -> ReplicaConfig {
    ReplicaConfig { dedup_bytes, ..node::config() }
}

fn create(disk: &MemoryDisk, config: ReplicaConfig) -> Replica {
    Replica::create(Arc::new(disk.clone()), node::dir(), config, IDS, Boundary::default()).unwrap()
}

fn open(disk: &MemoryDisk, dedup_bytes: u64) -> Replica {
    let replica = Replica::open(Arc::new(disk.clone()), node::dir(), config(dedup_bytes)).unwrap();
    apply_all(&replica).unwrap();
    replica
}

/// This node's decision about a retry, as a new leader. `None` if it can't rule out a duplicate.
fn retry(replica: &Replica, number: u64) -> Option<Decision> {
    let log = replica.log(LOG).unwrap();
    let next = log.extent().append_offset;
    let mut table = ProducerTable::new(next);
    replica.rebuild_producers(&log, &mut table).unwrap();
    let claim = Claim { not_before: Some(Offset(number)), ..Claim::of(key(number)) };
    let value = value_at(LOG, number);
    let content = BatchContent::of([NewRecord::new(value.as_bytes())].into_iter());
    table.decide(&claim, content, next).ok().map(Option::unwrap)
}

fn duplicate(number: u64) -> Option<Decision> {
    Some(Decision::Duplicate(Offset(number)))
}

#[test]
fn the_applier_notes_the_rounds_that_it_executes() {
    let mut history = with_keys(2);
    history.push_orphan(vec![keyed(2)]);
    let replica = create(&MemoryDisk::new(true), config(NO_SCAN));
    follow(&replica, &history, history.rounds.len(), &mut 0).unwrap();
    assert_eq!([retry(&replica, 0), retry(&replica, 1)], [duplicate(0), duplicate(1)], "TWICE");
    assert_eq!(retry(&replica, 2), Some(Decision::Append), "NOT STORED");
}

#[test]
fn a_restarted_node_needs_no_scan() {
    let history = with_keys(9);
    let disk = MemoryDisk::new(true);
    let replica = create(&disk, config(NO_SCAN));
    // A checkpoint covers the first four keys, and the WAL has the others.
    follow(&replica, &history, history.rounds.len(), &mut 0).unwrap();
    let restarted = open(&disk.after(End::Killed, &mut Random::new(1)), NO_SCAN);
    assert!(restarted.logs_to_scan().is_empty());
    (0..9).for_each(|number| assert_eq!(retry(&restarted, number), duplicate(number), "TWICE"));
}

#[test]
fn opening_a_log_does_not_remove_the_table_that_is_being_saved() {
    let history = with_keys(2);
    let disk = MemoryDisk::new(true);
    let replica = create(&disk, config(NO_SCAN));
    history.rounds.iter().for_each(|_| node::receive(&replica, &history).unwrap());
    apply_all(&replica).unwrap();
    let log = replica.log(LOG).unwrap();
    replica.close_log(&log, &mut log.exclusive()).unwrap();

    // Just before the new table takes its place, another thread gets time to open the log.
    let (ask_to_open, asked) = mpsc::channel::<mpsc::Sender<()>>();
    disk.intercept(move |call, path| {
        if call == Call::Rename && path.to_string_lossy().contains("producers") {
            let (report, opened) = mpsc::channel();
            let _ = ask_to_open.send(report);
            let _ = opened.recv_timeout(Duration::from_millis(300));
        }
        Ok(())
    });
    thread::scope(|scope| {
        scope.spawn(|| replica.checkpoint().unwrap());
        let report = asked.recv_timeout(Duration::from_secs(60)).expect("a table is saved");
        replica.with_log(&log, |_| Ok(())).unwrap();
        let _ = report.send(());
    });

    let restarted = open(&disk.after(End::Killed, &mut Random::new(1)), NO_SCAN);
    assert_eq!(retry(&restarted, 0), duplicate(0), "TWICE");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_crash_lets_a_saved_table_double_or_swallow_a_retry() {
    const N_KEYS: u64 = 13;
    let history = with_keys(N_KEYS);
    let work = |disk: &MemoryDisk, n_calls| {
        let replica = create(disk, config(NO_SCAN));
        follow(&replica, &history, 2, &mut 0).unwrap();
        disk.end_after(n_calls);
        let result = follow(&replica, &history, history.rounds.len(), &mut 0);
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        replica
    };
    let mut n_loaded = 0;
    for_each_end(1, work, |disk, _, _| {
        let replica = open(disk, 200);
        let n_stored = n_entries(&replica) as u64 - 1;
        for number in 0..N_KEYS {
            let decision = retry(&replica, number);
            if number < n_stored {
                assert!(decision.is_none() || decision == duplicate(number), "TWICE: {number}");
            } else {
                assert_eq!(decision, Some(Decision::Append), "NOT STORED: {number}");
            }
        }
        let saved_end =
            replica.durable().logs.get(&LOG).map_or(0, |log| log.extent.append_offset.0);
        n_loaded += u64::from(saved_end >= 4 && retry(&replica, 0) == duplicate(0));
    });
    assert!(n_loaded > 0, "no saved table was ever loaded");
}

/// Copies the log's records for the leader's checkpoint, but not its table.
fn copy_records(leader: &Replica, follower: &Replica) -> LogCopy {
    let snapshot = leader.durable();
    let log = leader.log(LOG).unwrap();
    let entry = snapshot.catalog.get(&log.name).unwrap();
    let mut copy = follower.copy(&snapshot.catalog, entry, snapshot.logs[&LOG].extent).unwrap();
    while !copy.missing().is_empty() {
        let frames = leader.with_log(&log, |log| log.read_frames(copy.missing())).unwrap();
        copy.append(&frames).unwrap();
    }
    copy
}

/// Lets a node apply a whole history, and take a checkpoint.
fn catch_up(replica: &Replica, history: &History) {
    follow(replica, history, history.rounds.len(), &mut 0).unwrap();
    replica.checkpoint().unwrap();
}

fn assert_knows_keys(replica: &Replica, n_keys: u64) {
    (0..n_keys).for_each(|number| assert_eq!(retry(replica, number), duplicate(number), "TWICE"));
    assert_eq!(retry(replica, n_keys), Some(Decision::Append), "NOT STORED");
}

#[test]
fn a_snapshot_brings_the_producers_of_removed_records_despite_any_crash() {
    for (n_own_entries, lowest) in [(0, 6), (3, 4)] {
        let mut history = with_keys(6);
        history.push(vec![(LOG, Command::Trim(Offset(lowest)))]);
        let leader = create(&MemoryDisk::new(true), config(NO_SCAN));
        catch_up(&leader, &history);
        let install = |follower: &Replica| {
            snapshots::copy_with(&leader, &leader.durable(), follower, |copy, id| {
                copy.save_producers(&leader.export_producers(id)?)
            })?;
            follower.install(&leader.durable())
        };
        let work = |disk: &MemoryDisk, n_calls| {
            let follower = create(disk, config(NO_SCAN));
            follow(&follower, &history, n_own_entries, &mut 0).unwrap();
            disk.end_after(n_calls);
            let result = install(&follower);
            assert!(result.is_ok() || disk.has_ended(), "{result:?}");
            follower
        };
        for_each_end(1, work, |disk, _, _| {
            let follower = open(disk, NO_SCAN);
            if n_entries(&follower) < history.rounds.len() {
                install(&follower).unwrap();
            }
            assert_knows_keys(&follower, 6);
        });
    }
}

#[test]
fn a_snapshot_brings_the_table_of_a_log_that_was_emptied_during_the_copy() {
    for n_keys in [6, 8] {
        let leader = create(&MemoryDisk::new(true), config(NO_SCAN));
        catch_up(&leader, &with_keys(6));
        let snapshot = leader.durable();
        let follower = create(&MemoryDisk::new(true), config(NO_SCAN));
        let mut copy = copy_records(&leader, &follower);
        let mut history = with_keys(n_keys);
        history.push(vec![(LOG, Command::Trim(Offset(n_keys)))]);
        catch_up(&leader, &history);
        copy.save_producers(&leader.export_producers(LOG).unwrap()).unwrap();
        copy.close().unwrap();
        follower.install(&snapshot).unwrap();
        assert_knows_keys(&follower, 6);
        catch_up(&follower, &history);
        assert_knows_keys(&follower, n_keys);
    }
}

#[test]
#[cfg(feature = "program")]
fn the_table_of_a_node_that_evicts_survives_a_power_cut() {
    let mut history = with_keys(2);
    history.push_unmodelled(vec![(
        LogId::default(),
        Command::Edit(Edit::SetBucket(super::bucket::state())),
    )]);
    history.push_unmodelled(vec![(LOG, Command::Trim(Offset(2)))]);
    let disk = MemoryDisk::new(true);
    let replica = create(&disk, config(NO_SCAN));
    catch_up(&replica, &history);
    for seed in 0..20 {
        assert_knows_keys(&open(&disk.after(End::PowerCut, &mut Random::new(seed)), NO_SCAN), 2);
    }
}

#[test]
fn after_a_snapshot_without_a_table_the_log_is_scanned_once() {
    let history = with_keys(6);
    let leader = create(&MemoryDisk::new(true), config(NO_SCAN));
    follow(&leader, &history, 7, &mut 0).and_then(|()| leader.checkpoint()).unwrap();
    let disk = MemoryDisk::new(true);
    let follower = create(&disk, config(1 << 20));
    follow(&follower, &history, 3, &mut 0).unwrap();
    let snapshot = leader.durable();
    let mut copy = copy_records(&leader, &follower);
    copy.save_producers(&[]).and_then(|()| copy.close()).unwrap();
    follower.install(&snapshot).unwrap();
    let logs = follower.logs_to_scan();
    assert_eq!(Vec::from_iter(logs.iter().map(|log| log.id)), [LOG]);
    follower.scan_producers(&logs[0]).unwrap();
    assert!(follower.logs_to_scan().is_empty());
    let restarted = open(&disk.after(End::Killed, &mut Random::new(1)), NO_SCAN);
    (0..6).for_each(|number| assert_eq!(retry(&restarted, number), duplicate(number)));
}

#[test]
fn a_table_beyond_the_budget_is_dropped_once_it_is_saved() {
    let history = with_keys(3);
    let config = ReplicaConfig { producer_bytes: 1, wal_bytes: 1 << 30, ..config(NO_SCAN) };
    let replica = create(&MemoryDisk::new(true), config);
    follow(&replica, &history, 2, &mut 0).and_then(|()| replica.checkpoint()).unwrap();
    follow(&replica, &history, 4, &mut 0).unwrap();
    let log = replica.log(LOG).unwrap();
    replica.close_log(&log, &mut log.exclusive()).unwrap();
    assert!(replica.logs_to_scan().is_empty());
    assert!(replica.producer_budget.is_exceeded() && replica.needs_checkpoint(0));
    replica.checkpoint().unwrap();
    assert!(!replica.producer_budget.is_exceeded());
    assert!(!replica.is_open(LOG), "saving the table has opened the log");
    (0..3).for_each(|number| assert_eq!(retry(&replica, number), duplicate(number)));
}

#[test]
fn the_idle_table_of_an_open_log_is_dropped_once_it_is_saved() {
    let history = with_keys(4);
    let config = ReplicaConfig { producer_bytes: 1, wal_bytes: 1 << 30, ..config(NO_SCAN) };
    let replica = create(&MemoryDisk::new(true), config);
    follow(&replica, &history, 2, &mut 0).and_then(|()| replica.checkpoint()).unwrap();
    follow(&replica, &history, 4, &mut 0).unwrap();
    let budget = replica.producer_budget();
    budget.unload_idle(Instant::now() + IDLE_TIME, 0);
    assert!(budget.is_exceeded(), "an unsaved table is dropped");
    assert!(!replica.needs_checkpoint(0), "tables in use would cause one checkpoint after another");

    replica.checkpoint().unwrap();
    budget.unload_idle(Instant::now() + IDLE_TIME, 0);
    assert!(budget.used_bytes() == 0 && replica.is_open(LOG));
    follow(&replica, &history, 5, &mut 0).unwrap();
    (0..4).for_each(|number| assert_eq!(retry(&replica, number), duplicate(number)));
}
