//! A log whose newest records may still be truncated: its users see the committed ones, and it is synced on demand.

use std::sync::Arc;
use std::thread;

use proglog::log::{
    Append, CommitPolicy, Log, LogConfig, LogReader, NewRecord, Offset, SyncPolicy,
};
use proglog::testing::log::member::{Boundary, EntryId, MemberLog, NewEntry, Payload};
use proglog::testing::private_methods::*;

use crate::disk::{Call, Disk};
use crate::support::{LogDir, append, records, small_segments};

fn explicit(sync: SyncPolicy) -> LogConfig {
    LogConfig { sync, commit: CommitPolicy::Explicit, ..small_segments() }
}

#[test]
fn users_see_committed_records_only() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), explicit(SyncPolicy::Never)).expect("a new log");
    let users = log.committed();
    for number in 0..100_u8 {
        append(&log, &[&[number; 30]]).expect("an append");
    }
    assert_eq!((users.stable_offset(), log.next_offset()), (Offset(0), Offset(100)));
    users.read(Offset(0)).expect_err("not committed");
    let mut scan = users.scan(Offset(0)).expect("a scan");
    assert!(scan.next_record().is_none());
    log.commit(Offset(60));
    assert_eq!(users.read(Offset(59)).expect("a record").value, [59; 30]);
    users.read(Offset(60)).expect_err("not committed");
    for number in 0..60 {
        assert_eq!(scan.next_record().expect("a record").expect("a record").value, [number; 30]);
    }
    assert!(scan.next_record().is_none(), "the rest isn't committed");
    log.truncate_after(Offset(60)).expect("a tail truncation");
    append(&log, &[b"another leader's"]).expect("an append");
    log.commit(Offset(500));
    assert_eq!(scan.next_record().expect("a record").expect("a record").value, b"another leader's");
    assert_eq!(records(users.scan(Offset(0)).expect("a scan")).expect("records").len(), 61);
}

/// A commit shows its records, also while a sync of the store doesn't return.
#[test]
fn a_commit_waits_for_no_sync() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = explicit(SyncPolicy::Never);
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a new log");
    append(&log, &[b"a record"]).expect("an append");
    let gate = disk.hold_others(Call::Sync);
    thread::scope(|scope| {
        let users = log.committed();
        let syncing = scope.spawn(|| log.sync());
        let is_syncing = gate.wait_for(1);
        log.commit(Offset(1));
        let is_committed = users.stable_offset() == Offset(1);
        let durable = log.durable_offset();
        gate.open();
        assert!(is_syncing && is_committed, "{is_syncing}, {is_committed}");
        assert_eq!(durable, Offset(0), "the sync still runs");
        assert_eq!(syncing.join().expect("no panic").expect("a sync"), Offset(1));
    });
}

#[test]
fn callers_that_wait_share_a_sync() {
    const N_THREADS: usize = 16;
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a new log");
    append(&log, &[b"first"]).expect("an append");
    let gate = disk.hold_others(Call::Sync);
    thread::scope(|scope| {
        let first = scope.spawn(|| log.sync());
        let is_syncing = gate.wait_for(1);
        let others: Vec<_> = (0..N_THREADS)
            .map(|_| {
                let last_offset = append(&log, &[b"another"]).expect("an append").last_offset;
                let log = &log;
                scope.spawn(move || (last_offset, log.sync()))
            })
            .collect();
        gate.let_one_through();
        let needs_second = gate.wait_for(2);
        gate.let_one_through();
        let needs_third = gate.wait_for_or(3, || others.iter().all(|other| other.is_finished()));
        gate.open();
        assert_eq!((is_syncing, needs_second, needs_third), (true, true, false), "one for all");
        first.join().expect("no panic").expect("a sync");
        for other in others {
            let (last_offset, synced) = other.join().expect("no panic");
            assert!(synced.expect("a sync") > last_offset);
        }
    });
}

/// A follower gets the records of its leader with their times, whatever another leader had sent before.
#[test]
fn truncated_records_leave_no_timestamp_behind() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), explicit(SyncPolicy::Never)).expect("a new log");
    let at = |timestamp_us| NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(b"x") };
    for timestamp_us in [10, 100, 200] {
        log.append(&Append::new(&[at(timestamp_us)])).expect("an append");
    }
    for (truncated_from, appended, expected) in [(1, 50, 50), (1, 5, 10), (0, 3, 3)] {
        log.truncate_after(Offset(truncated_from)).expect("a tail truncation");
        let offset = log.append(&Append::new(&[at(appended)])).expect("an append").first_offset;
        assert_eq!(log.read(offset).expect("a record").timestamp_us, Some(expected));
        assert_eq!(log.last_timestamp_us(), Some(expected));
    }
}

#[test]
fn a_sealed_segment_can_be_removed() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    log.seal().expect("nothing to do");
    assert_eq!(log.segments().len(), 1);
    append(&log, &[b"old", b"older"]).expect("an append");
    log.seal().expect("a seal");
    log.seal().expect("nothing to do");
    assert_eq!(log.segments().len(), 2);
    assert_eq!(log.truncate_before(Offset(2)).expect("a removal"), Offset(2));
    assert_eq!(append(&log, &[b"new"]).expect("an append").first_offset, Offset(2));
}

/// A node tells readers in other processes only now and then what is committed.
#[test]
fn readers_of_a_purged_member_see_no_end_before_the_beginning() {
    let dir = LogDir::quick();
    let member = MemberLog::create(&dir.path(), small_segments(), (1, 1), &Boundary::default());
    let member = member.expect("a new member");
    member.save_committed().expect("a write");
    let records = [NewRecord::new(&[7; 400])];
    let payload = Payload::Batch(&records);
    let id = |index| EntryId { index, term: 1 };
    let entries = (0..10).map(|index| NewEntry { id: id(index), payload: payload.clone() });
    member.append(&entries.collect::<Vec<_>>()).expect("entries");
    member.purge(id(8)).expect("a purge");
    let reader = LogReader::open(&dir.path()).expect("a reader");
    assert_eq!((reader.lowest_offset(), reader.next_offset()), (Offset(8), Offset(8)));
    member.commit(9).expect("a commit");
    member.save_committed().expect("a write");
    reader.refresh().expect("a look");
    assert_eq!((reader.lowest_offset(), reader.next_offset()), (Offset(8), Offset(10)));
}
