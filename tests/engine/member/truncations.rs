//! Tail truncations that fail, or that run while others read.

use std::path::Path;
use std::sync::Arc;
use std::thread;

use proglog::log::{LogConfig, NewRecord};
use proglog::testing::log::member::{Boundary, EntryId, MemberLog, NewEntry, Payload};

use super::calls::{batch, id, receive, store_blank};
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use crate::disk::{Call, Disk};
use crate::stored_record::to_frames;
use crate::support::{LogDir, small_segments};

const EIO: i32 = 5;

/// A node on `disk` with a blank entry and then single records up to entry `last`, all of term 3 and synced. A segment
/// holds three of them.
fn member_with_entries(dir: &LogDir, disk: &Disk, last: u64) -> MemberLog {
    let fs = Arc::new(disk.clone());
    let config = small_segments();
    let log = MemberLog::create_on(fs, &dir.path(), config, (1, 7), &Boundary::default());
    let log = log.expect("a new member");
    store_blank(&log, id(0, 3)).expect("an entry");
    append(&log, 1, last, 3);
    log.sync().expect("a sync");
    log
}

/// Appends entries `first` to `last`, each with one record. The record of entry 1 has offset 0.
fn append(log: &MemberLog, first: u64, last: u64, term: u64) {
    for index in first..=last {
        let mut batch = batch(index, index - 1, &[&[7; 250]]);
        batch[0].record.term = term;
        receive(log, id(index, term), &to_frames(&batch)).expect("a batch");
    }
}

/// Runs `read` in a thread of its own, which waits before its read number `n_before` of a file until `change` has
/// returned. `None` if it makes fewer reads.
fn change_at_read<T: Send>(
    disk: &Disk,
    n_before: u64,
    read: impl FnOnce() -> T + Send,
    change: impl FnOnce(),
) -> Option<T> {
    let gate = disk.hold_others(Call::Read);
    (0..n_before).for_each(|_| gate.let_one_through());
    thread::scope(|scope| {
        let reading = scope.spawn(read);
        let is_held = gate.wait_for_or(n_before + 1, || reading.is_finished());
        if is_held {
            change();
        }
        gate.open();
        let found = reading.join().expect("no panic");
        is_held.then_some(found)
    })
}

#[test]
fn entries_that_are_read_during_a_truncation_are_those_of_one_leader() {
    for n_before in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = member_with_entries(&dir, &disk, 12);
        let found = change_at_read(
            &disk,
            n_before,
            || log.entries(1..13, u64::MAX),
            || {
                log.undo_after(Some(2)).expect("a tail truncation");
                append(&log, 3, 12, 4);
            },
        );
        let Some(found) = found else {
            assert!(n_before > 2, "only {n_before} reads");
            return;
        };
        let ids: Vec<EntryId> = found.expect("entries").iter().map(|entry| entry.id).collect();
        let of_term = |term| (1..13).map(|i| id(i, if i < 3 { 3 } else { term })).collect();
        let [old, new]: [Vec<EntryId>; 2] = [of_term(3), of_term(4)];
        assert!(!ids.is_empty() && (old.starts_with(&ids) || new.starts_with(&ids)), "{ids:?}");
    }
}

#[test]
fn a_sync_reports_no_entry_that_has_come_during_a_truncation() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = member_with_entries(&dir, &disk, 12);
    append(&log, 13, 13, 3);
    let syncs = disk.hold_others(Call::Sync);
    let synced = thread::scope(|scope| {
        let syncing = scope.spawn(|| log.sync());
        assert!(syncs.wait_for(1), "no sync");
        append(&log, 14, 14, 3);
        // The sync has ended, and the node looks which entry was the first one after it.
        let reads = disk.hold_others(Call::Read);
        syncs.open();
        assert!(reads.wait_for(1), "no read");
        log.undo_after(Some(12)).expect("a tail truncation");
        append(&log, 13, 15, 4);
        reads.open();
        syncing.join().expect("no panic")
    });
    assert_eq!(synced.expect("a sync"), Some(id(12, 3)));
}

/// The log then still has the records that were to be truncated, and the next start removes them together with all that
/// follows.
#[test]
fn after_a_failed_truncation_no_entry_is_accepted_and_lost() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = member_with_entries(&dir, &disk, 12);
    log.commit(9).expect("a commit");
    // A purge fails that has moved the snapshot. A tail truncation begins with removing the same segment.
    disk.fail_after(1, Call::Remove, EIO);
    log.purge(id(8, 3)).expect_err("the first segment can't be removed");
    assert_eq!(log.boundary().last, Some(id(8, 3)));
    disk.fail_next(Call::Remove, EIO);
    log.undo_after(Some(10)).expect_err("nor can it now");
    assert!(!disk.is_to_fail());
    let records = [NewRecord::new(b"new")];
    let payload = Payload::Batch(&records);
    let appended = log.append(&[NewEntry { id: id(11, 4), payload }]);
    let is_acknowledged = appended.and_then(|()| log.sync()).is_ok();
    drop(log);
    let log = MemberLog::open(&dir.path(), small_segments()).expect("a member");
    let last = if is_acknowledged { id(11, 4) } else { id(10, 3) };
    assert_eq!(log.last(), Some(last), "acknowledged: {is_acknowledged}");
}

/// The node is killed before a call of a tail truncation, and the power fails before a call of the next start. What the
/// truncation had to keep is there afterwards.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_while_a_killed_truncation_is_recovered_damages_nothing() {
    const KEPT: u64 = 3;
    let dir = Path::new("/log");
    let config = LogConfig::default();
    for n_before_kill in 0.. {
        let disk = MemoryDisk::new(true);
        let fs = Arc::new(disk.clone());
        let log = MemberLog::create_on(fs, dir, config.clone(), (1, 7), &Boundary::default());
        let log = log.expect("a new member");
        for index in 0..8 {
            let frames = to_frames(&batch(index, 3 * index, &[&[7; 150][..]; 3]));
            receive(&log, id(index, 3), &frames).expect("a batch");
            log.sync().expect("a sync");
        }
        disk.end_after(n_before_kill);
        if log.undo_after(Some(KEPT)).is_ok() {
            assert!(n_before_kill > 10, "only {n_before_kill} calls");
            return;
        }
        drop(log);
        let mut random = Random::new(n_before_kill);
        for n_before_cut in 0.. {
            let disk = disk.after(End::Killed, &mut random);
            disk.end_after(n_before_cut);
            let is_open = MemberLog::open_on(Arc::new(disk.clone()), dir, config.clone()).is_ok();
            if !disk.has_ended() {
                assert!(is_open, "after {n_before_kill} calls of the truncation");
                break;
            }
            for outcome in 0..8 {
                let left = Arc::new(disk.after(End::PowerCut, &mut random));
                let log = MemberLog::open_on(left, dir, config.clone()).expect("a member");
                let what = format!("{n_before_kill}, {n_before_cut}, outcome {outcome}");
                assert!(log.refusal().is_none(), "{what}: {:?}", log.refusal());
                let n_left = log.last().map_or(0, |last| last.index + 1);
                assert!(n_left > KEPT, "{what}: {n_left} entries are left");
            }
        }
    }
}
