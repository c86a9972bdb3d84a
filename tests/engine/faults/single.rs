//! One call fails. The log reports it and continues correctly, now or after it's opened again.

use std::fs;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use proglog::log::{
    Append, CommitPolicy, Log, LogConfig, LogError, LogReader, NewRecord, Offset, SyncPolicy,
    Verdict,
};
use proglog::testing::log::fs::FileSystem;
use proglog::testing::private_methods::*;

use crate::after_power_cut::Survivors;
use crate::disk::{Call, Disk, Fault};
use crate::support::{LogDir, append, bases, build, read_all, small_segments, values, verify};

const EIO: i32 = 5;
const ENOSPC: i32 = 28;

#[test]
fn a_failed_removal_leaves_no_gap_behind_the_next_one() {
    for call in [Call::Remove, Call::SyncDir] {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), small_segments());
        let log = log.expect("a new log");
        for _ in 0..20 {
            append(&log, &[&[7; 400]]).expect("an append");
        }
        disk.fail_next(call, EIO);
        let failed = log.truncate_before(Offset(6));
        assert!(matches!(failed, Err(LogError::Io { .. })), "{failed:?}");
        let again = log.truncate_before(Offset(10));
        drop(log);
        let report = verify(&dir.path());
        assert_eq!(report.verdict(), Verdict::Sound, "{again:?}: {:?}", report.findings);
        let log = Log::open(&dir.path(), small_segments()).expect("a log");
        assert!(log.refusal().is_none(), "{:?}", log.recovery());
        assert!(log.lowest_offset() <= Offset(10), "{}", log.lowest_offset());
        assert_eq!(bases(&dir.path())[0], log.lowest_offset().0);
        assert_eq!(append(&log, &[b"goes on"]).expect("an append").first_offset, Offset(20));
        drop(log);
        read_all(&dir.path()).expect("all records");
    }
}

/// Readers don't see the segment any more, but its files still have to be removed.
#[test]
fn a_truncation_after_a_failed_removal_gives_out_no_offset_twice() {
    let config = LogConfig { commit: CommitPolicy::Explicit, ..small_segments() };
    // The calls that remove a segment: index, directory, store, directory.
    for at in 0..4 {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone());
        let log = log.expect("a new log");
        for _ in 0..20 {
            append(&log, &[&[7; 400]]).expect("an append");
        }
        disk.meet(at, Fault::Once(EIO));
        let failed = log.truncate_before(Offset(3));
        assert!(matches!(failed, Err(LogError::Io { .. })), "{failed:?}");
        let lowest = log.lowest_offset();
        assert_eq!(lowest, Offset(2));
        disk.meet(0, Fault::Once(EIO));
        let failed = log.truncate_after(lowest);
        assert!(matches!(failed, Err(LogError::Io { .. })), "call {at}: {failed:?}");
        assert_eq!(log.next_offset(), Offset(20), "call {at}: truncated in part");
        log.truncate_after(lowest).expect("a tail truncation");
        assert_eq!((log.lowest_offset(), log.next_offset()), (lowest, lowest), "call {at}");
        drop(log);
        let log = Log::open(&dir.path(), config.clone()).expect("a log");
        assert!(log.refusal().is_none(), "call {at}: {:?}", log.recovery());
        assert_eq!(append(&log, &[b"goes on"]).expect("an append").first_offset, lowest);
    }
}

/// The entries of so many records take several writes, each of which may do only a part.
#[test]
fn nobody_sees_a_part_of_a_batch_whose_entries_are_not_all_there() {
    for n_before in [0, 5] {
        let mut n_failed = 0;
        for at in 1.. {
            let dir = LogDir::quick();
            let disk = Disk::with_fault(at, Fault::Full);
            let on_disk = Arc::new(disk.clone());
            let Ok(log) = Log::open_on(on_disk, &dir.path(), LogConfig::default()) else {
                continue;
            };
            if (0..n_before).any(|_| append(&log, &[b"before"]).is_err()) {
                continue;
            }
            let appended = append(&log, &[b"of many".as_slice(); 2000]);
            let reader = LogReader::open(&dir.path()).expect("a reader");
            if appended.is_ok() {
                assert_eq!(reader.next_offset(), Offset(n_before + 2000));
                break;
            }
            // The first entry of a segment is all zeros, so the first record can't be held back.
            let next = reader.next_offset().0;
            let is_whole = next == n_before || (n_before, next) == (0, 1);
            assert!(is_whole, "call {at}: half a batch is visible at {next}");
            let after_power_cut = LogDir::quick();
            disk.content().lay_out(dir.parent(), after_power_cut.parent(), Survivors::Synced);
            drop(log);
            for dir in [&dir, &after_power_cut] {
                let log = Log::open(&dir.path(), LogConfig::default()).expect("a log");
                assert_eq!(
                    log.next_offset(),
                    Offset(n_before),
                    "call {at}: what was rejected is there"
                );
            }
            n_failed += 1;
        }
        assert!(n_failed >= 5, "only {n_failed} calls failed");
    }
}

/// Removing a segment syncs the directory. Closing the last handle of a removed file frees its
/// blocks, which takes long for a large file.
#[test]
fn appends_go_on_while_old_segments_are_removed() {
    for call in [Call::SyncDir, Call::Close] {
        append_while_removing_waits_for(call);
    }
}

fn append_while_removing_waits_for(call: Call) {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), small_segments());
    let log = log.expect("a new log");
    for _ in 0..20 {
        append(&log, &[&[7; 400]]).expect("an append");
    }
    let gate = disk.hold_others(call);
    std::thread::scope(|scope| {
        let removing = scope.spawn(|| log.truncate_before(Offset(10)));
        // The removal closes the log's bounds before it closes a segment.
        let n_earlier = u64::from(call == Call::Close);
        (0..n_earlier).for_each(|_| gate.let_one_through());
        assert!(gate.wait_for(n_earlier + 1), "the removal comes to no {call:?}");
        // The appends also start segments, so the list of segments grows meanwhile. This thread may
        // pass the gate.
        let (done, is_done) = mpsc::channel();
        let gate = &gate;
        let opening = scope.spawn(move || {
            let is_late = is_done.recv_timeout(Duration::from_secs(20)).is_err();
            gate.open();
            is_late
        });
        for _ in 0..10 {
            append(&log, &[&[8; 400]]).expect("an append");
        }
        done.send(()).expect("someone waits");
        assert!(!opening.join().expect("no panic"), "appends wait for the removal at {call:?}");
        assert_eq!(removing.join().expect("no panic").expect("removed"), Offset(10));
    });
    let bases: Vec<u64> = log.segments().iter().map(|segment| segment.base_offset.0).collect();
    assert_eq!(bases, (10..30).step_by(2).collect::<Vec<_>>());
    drop(log);
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
    assert_eq!(read_all(&dir.path()).expect("all records").len(), 20);
}

/// Acknowledges a record after the first open has failed halfway, and cuts the power. The record is still there.
fn assert_survives(dir: &LogDir, disk: &Disk) {
    let config = LogConfig { sync: SyncPolicy::Always, ..small_segments() };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a second open");
    append(&log, &[b"acknowledged"]).expect("an append");
    let after = LogDir::quick();
    disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
    let all = read_all(&after.path()).expect("a log");
    assert_eq!(all.len(), 1, "the acknowledged record is gone");
}

#[test]
fn names_that_a_failed_open_left_are_synced_by_the_next() {
    for n_syncs_before in 0..2 {
        let dir = LogDir::quick();
        let disk = Disk::default();
        if n_syncs_before == 1 {
            disk.create_dir(&dir.path()).expect("a directory");
            disk.sync_dir(dir.parent()).expect("a sync");
        }
        disk.fail_next(Call::SyncDir, EIO);
        let failed = Log::open_on(Arc::new(disk.clone()), &dir.path(), small_segments());
        assert!(failed.is_err());
        assert_survives(&dir, &disk);
    }
}

#[test]
fn a_directory_that_someone_else_made_is_synced_in_its_parent() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    disk.create_dir(&dir.path()).expect("a directory");
    assert_survives(&dir, &disk);
}

/// A tail truncation and a repair write a new file, and rename it. A kill in between leaves it.
#[test]
fn files_that_a_killed_process_left_half_written_are_removed() {
    let dir = build(&small_segments(), 40);
    let left = [dir.file("0.index.new"), dir.file("7.store.new")];
    for file in &left {
        fs::write(file, b"half of it").expect("a file");
    }
    let report = verify(&dir.path());
    assert_eq!((report.verdict(), report.findings), (Verdict::Sound, Vec::new()));
    assert!(left.iter().all(|file| file.exists()), "a reader has removed something");
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    assert!(log.recovery().is_clean(), "{:?}", log.recovery());
    assert!(!left.iter().any(|file| file.exists()), "they stay");
}

#[test]
fn a_disk_that_is_full_for_a_moment_does_not_latch_an_empty_log() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), small_segments());
    let log = log.expect("a new log");
    disk.fail_next(Call::Reserve, ENOSPC);
    let records = [NewRecord::new(&[1; 900])];
    let batch = Append { records: &records, ..Append::default() };
    let results = log.append_group(&[batch, batch]);
    assert!(matches!(results[0], Err(LogError::DiskFull { .. })), "{results:?}");
    assert!(log.refusal().is_none(), "{:?}", log.refusal());
    append(&log, &[b"there is room again"]).expect("an append");
    let n_acknowledged = 1 + results.iter().filter(|outcome| outcome.is_ok()).count() as u64;
    assert_eq!(log.next_offset(), Offset(n_acknowledged));
}

/// The frames are written, but there is no space for their index entries. The frames are truncated again, and the sync
/// of that fails too.
#[test]
fn a_batch_whose_entries_find_no_space_is_gone_even_if_the_sync_of_its_cut_fails() {
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        let dir = LogDir::quick();
        let disk = Disk::default().copying_on_write();
        let config = LogConfig { sync, ..LogConfig::default() };
        let open = || Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone());
        let log = open().expect("a new log");
        for _ in 0..3 {
            append(&log, &[b"kept"]).expect("an append");
        }
        disk.fail_after(1, Call::Write, ENOSPC);
        disk.fail_after(u64::from(sync == SyncPolicy::Always), Call::Sync, EIO);
        let rejected = append(&log, &[b"refused"]);
        assert!(matches!(rejected, Err(LogError::DiskFull { .. })), "{sync:?}: {rejected:?}");
        assert!(!disk.is_to_fail(), "{sync:?}: nothing was synced");
        log.resume().expect_err("a failed sync isn't fixed by space");
        assert_eq!(log.next_offset(), Offset(3), "{sync:?}");
        drop(log);
        let log = open().expect("a log");
        assert_eq!(append(&log, &[b"kept"]).expect("an append").first_offset, Offset(3));
        log.close().expect("a clean close");
        let after = LogDir::quick();
        disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
        assert_eq!(values(&read_all(&after.path()).expect("all records")), [b"kept"; 4]);
    }
}

#[test]
fn a_batch_that_is_rejected_starts_no_segment() {
    let dir = LogDir::quick();
    let config = LogConfig { max_record_bytes: 1000, ..small_segments() };
    let log = Log::open(&dir.path(), config).expect("a new log");
    let fitting = [NewRecord::new(&[1; 900]); 2];
    let too_large = [NewRecord::new(&[1; 1001]); 2];
    for _ in 0..20 {
        append(&log, &[b"x"]).expect("an append");
        let expected_offset = Some(Offset(999));
        let batch = Append { records: &fitting, expected_offset, term: 0 };
        assert!(matches!(log.append(&batch), Err(LogError::OffsetMismatch { .. })));
        let batch = Append { records: &too_large, ..Append::default() };
        assert!(matches!(log.append(&batch), Err(LogError::RecordTooLarge { .. })));
    }
    assert_eq!(log.segments().len(), 1);
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 2);
}

/// A log that doesn't sync its appends. It holds just enough for a sync to begin early.
fn much_appended(disk: &Disk, dir: &LogDir) -> Log {
    let sync = SyncPolicy::Never;
    let commit = CommitPolicy::Explicit;
    let config = LogConfig { sync, commit, segment_bytes: 256 << 20, ..LogConfig::default() };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a new log");
    for _ in 0..64 {
        append(&log, &[&vec![7; 1 << 20]]).expect("an append");
    }
    log
}

#[test]
fn a_log_that_does_not_sync_begins_before_the_segment_is_full() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let gate = disk.hold_others(Call::Sync);
    let log = much_appended(&disk, &dir);
    assert!(gate.wait_for(1), "nothing is synced");
    append(&log, &[b"doesn't wait for it"]).expect("an append");
    gate.open();
    log.close().expect("a clean close");
}

#[test]
fn an_early_sync_that_fails_latches_the_log() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    // The first sync is that of the new store.
    disk.fail_after(1, Call::Sync, EIO);
    let log = much_appended(&disk, &dir);
    let end = Instant::now() + Duration::from_secs(20);
    while append(&log, &[b"x"]).is_ok() {
        assert!(Instant::now() < end, "appends continue behind a failed sync");
    }
    assert!(matches!(log.refusal(), Some(LogError::Failed { .. })), "{:?}", log.refusal());
}

#[test]
fn truncating_records_tells_of_an_early_sync_that_failed() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    // The first sync is that of the new store.
    disk.fail_after(1, Call::Sync, EIO);
    let log = much_appended(&disk, &dir);
    let end = Instant::now() + Duration::from_secs(20);
    while disk.is_to_fail() {
        assert!(Instant::now() < end, "nothing is synced");
    }
    // The syncs of the truncation itself would succeed.
    let truncated = log.truncate_after(Offset(60));
    assert!(matches!(truncated, Err(LogError::Io { .. })), "{truncated:?}");
}
