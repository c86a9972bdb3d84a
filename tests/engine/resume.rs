//! After a full disk the log accepts appends again without being opened again. It holds exactly the
//! acknowledged records.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use proglog::log::{
    CommitPolicy, Log, LogConfig, LogError, LogReader, Offset, SyncPolicy, Verdict,
};
use proglog::testing::private_methods::*;

use crate::disk::{Call, Disk, Fault};
use crate::support::{LogDir, append, read_all, records, small_segments, verify};

const EIO: i32 = 5;
const ENOSPC: i32 = 28;

fn config(sync: SyncPolicy) -> LogConfig {
    LogConfig { sync, ..small_segments() }
}

fn open(disk: &Disk, dir: &LogDir, sync: SyncPolicy) -> Result<Log, LogError> {
    Log::open_on(Arc::new(disk.clone()), &dir.path(), config(sync))
}

fn value(number: usize) -> Vec<u8> {
    format!("{number}, ").into_bytes().repeat(1 + number * 37 % 160)
}

/// Appends batches of two records, which fill several segments, until one is rejected. Adds the acknowledged values to
/// `acknowledged`.
fn fill(log: &Log, acknowledged: &mut Vec<Vec<u8>>) -> Result<(), LogError> {
    for number in 0..12 {
        let batch = [value(2 * number), value(2 * number + 1)];
        append(log, &[&batch[0], &batch[1]])?;
        acknowledged.extend(batch);
    }
    Ok(())
}

fn assert_holds(log: &Log, acknowledged: &[Vec<u8>], what: &str) {
    let seen = records(log.scan(log.lowest_offset()).expect("a scan")).expect("all records");
    let seen: Vec<_> = seen.into_iter().map(|record| record.value).collect();
    let n_removed = usize::try_from(log.lowest_offset().0).expect("a small number");
    assert!(
        seen == acknowledged[n_removed..],
        "{what}: {} instead of {}",
        seen.len(),
        acknowledged.len()
    );
}

/// Fills the disk at call number `at` and frees space again after the first rejected append. Returns `false` if the
/// program ended before that call.
fn fill_up_and_go_on(at: u64, sync: SyncPolicy, file_system: &str) -> bool {
    let what = format!("full at call {at}, {sync:?}, as on {file_system}");
    let dir = LogDir::quick();
    let disk = Disk::with_fault(at, Fault::Full);
    let disk = match file_system {
        "ZFS" => disk.copying_on_write(),
        "Btrfs" => disk.like_btrfs(),
        _ => disk,
    };
    let Ok(log) = open(&disk, &dir, sync) else { return true };
    let mut acknowledged = Vec::new();
    match fill(&log, &mut acknowledged) {
        Ok(()) => return false,
        Err(LogError::DiskFull { .. }) => {}
        Err(error) => panic!("{what}: {error}"),
    }
    assert_holds(&log, &acknowledged, &what);
    let before = log.next_offset().min(Offset(4));
    log.truncate_before(before).unwrap_or_else(|error| panic!("{what}: {error}"));
    if log.refusal().is_some() {
        assert!(matches!(log.resume(), Err(LogError::DiskFull { .. })), "{what}: it is full still");
        assert!(log.refusal().is_some(), "{what}");
    }
    disk.free_space();
    log.resume().unwrap_or_else(|error| panic!("{what}: {error}"));
    assert!(log.refusal().is_none(), "{what}: {:?}", log.refusal());
    assert_holds(&log, &acknowledged, &what);
    // A process that is killed now leaves the same records.
    let killed = LogDir::copy_of(&dir.path());
    assert_holds(&Log::open(&killed.path(), config(sync)).expect(&what), &acknowledged, &what);
    fill(&log, &mut acknowledged).unwrap_or_else(|error| panic!("{what}: {error}"));
    assert_holds(&log, &acknowledged, &what);
    log.close().unwrap_or_else(|error| panic!("{what}: {error}"));
    drop(log);
    assert_is_intact(&dir.path(), &acknowledged, &what);
    true
}

fn assert_is_intact(dir: &Path, acknowledged: &[Vec<u8>], what: &str) {
    let report = verify(dir);
    assert_eq!(report.verdict(), Verdict::Sound, "{what}: {:?}", report.findings);
    let log = Log::open(dir, small_segments()).expect(what);
    assert!(log.recovery().is_clean(), "{what}: {:?}", log.recovery());
    assert_holds(&log, acknowledged, what);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_disk_that_was_full_is_written_on_without_a_new_open() {
    for file_system in ["ext4", "ZFS", "Btrfs"] {
        for sync in [SyncPolicy::Always, SyncPolicy::Never] {
            let goes_on = |at: &u64| fill_up_and_go_on(*at, sync, file_system);
            let n_tried = (0..).take_while(goes_on).count();
            assert!(n_tried > 30, "only {n_tried} calls were tried");
        }
    }
}

/// When there is no space for all index entries of a batch, some of them may already be written. Readers in other
/// processes must not count them once another batch has taken the place of the rejected one.
#[test]
fn entries_of_a_rejected_batch_do_not_come_back() {
    let dir = LogDir::quick();
    let disk = Disk::default().copying_on_write();
    let log = open(&disk, &dir, SyncPolicy::Never).expect("a new log");
    append(&log, &[b"kept", b"kept"]).expect("an append");
    let mut n_rejected = 0;
    // Each call of an append is tried, up to the first one that is late enough for the append to
    // succeed.
    for at in 0.. {
        disk.meet(at, Fault::Full);
        let rejected = append(&log, &[b"refused".as_slice(); 20]);
        disk.free_space();
        let Err(error) = rejected else { break };
        assert!(matches!(error, LogError::DiskFull { .. }), "{error}");
        n_rejected += 1;
        log.resume().expect("space again");
        append(&log, &[b"kept"]).expect("an append");
        let reader = LogReader::open(&dir.path()).expect("a reader");
        assert_eq!(reader.next_offset(), log.next_offset(), "call {at}");
        let seen = records(reader.scan(Offset(0)).expect("a scan")).expect("all records");
        assert!(seen.iter().all(|record| record.value == b"kept"), "call {at}");
    }
    assert!(n_rejected >= 3, "only {n_rejected} calls were rejected");
}

/// Opens a log whose records are committed by a consensus layer.
fn open_explicit(disk: &Disk, dir: &LogDir) -> Log {
    let config = LogConfig { commit: CommitPolicy::Explicit, ..config(SyncPolicy::Always) };
    Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a log")
}

/// With five records kept, the truncation also cuts a batch in two.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_truncation_that_found_a_full_disk_is_finished_by_resuming() {
    let mut n_resumed = 0;
    for (n_kept, copies_on_write) in [(5, false), (6, false), (5, true), (6, true)] {
        for at in 0.. {
            let what =
                format!("full at call {at}, {n_kept} kept, copies on write: {copies_on_write}");
            let dir = LogDir::quick();
            let disk = Disk::default();
            let disk = if copies_on_write { disk.copying_on_write() } else { disk };
            let mut values = Vec::new();
            // Only records that were committed with their batch say that it continues.
            let log = open(&disk, &dir, SyncPolicy::Always).expect("a log");
            fill(&log, &mut values).expect("appends");
            drop(log);
            let log = open_explicit(&disk, &dir);
            disk.meet(at, Fault::Full);
            let truncated = log.truncate_after(Offset(n_kept));
            if disk.hit().is_none() {
                break;
            }
            if truncated.is_err() {
                // A server tries that each second, and may be killed meanwhile.
                log.resume().expect_err(&what);
                let killed = LogDir::copy_of(&dir.path());
                let killed = Log::open(&killed.path(), small_segments()).expect(&what);
                assert!(killed.next_offset() >= Offset(n_kept), "{what}");
                let kept = records(killed.scan(Offset(0)).expect("a scan")).expect(&what);
                assert!(kept.iter().zip(&values).all(|(kept, value)| kept.value == *value));
            }
            disk.free_space();
            if truncated.is_err() {
                log.resume().unwrap_or_else(|error| panic!("{what}: {error}"));
                log.truncate_after(Offset(n_kept))
                    .unwrap_or_else(|error| panic!("{what}: {error}"));
                n_resumed += 1;
            }
            values.truncate(n_kept as usize);
            assert_holds(&log, &values, &what);
            values.push(value(0));
            append(&log, &[&value(0)]).unwrap_or_else(|error| panic!("{what}: {error}"));
            let reader = LogReader::open(&dir.path()).expect("a reader");
            assert_eq!(reader.next_offset(), log.next_offset(), "{what}");
            fill(&log, &mut values).unwrap_or_else(|error| panic!("{what}: {error}"));
            let killed = LogDir::copy_of(&dir.path());
            assert_holds(
                &Log::open(&killed.path(), small_segments()).expect(&what),
                &values,
                &what,
            );
            log.close().unwrap_or_else(|error| panic!("{what}: {error}"));
            drop(log);
            assert_is_intact(&dir.path(), &values, &what);
        }
    }
    assert!(n_resumed > 20, "only {n_resumed} tail truncations were stopped");
}

/// Otherwise the files that are still there would be in the way at the next start.
#[test]
fn a_truncation_that_could_not_remove_a_segment_is_not_resumed() {
    for call in [Call::Remove, Call::SyncDir] {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = open_explicit(&disk, &dir);
        let mut values = Vec::new();
        fill(&log, &mut values).expect("appends");
        disk.fail_next(call, ENOSPC);
        log.truncate_after(Offset(4)).expect_err("the disk is full");
        log.resume().expect_err("it is unknown what is there");
        drop(log);
        let log = open_explicit(&disk, &dir);
        log.truncate_after(Offset(4)).expect("a tail truncation");
        values.truncate(4);
        fill(&log, &mut values).expect("appends");
        log.close().expect("a closed log");
        drop(log);
        assert_is_intact(&dir.path(), &values, &format!("{call:?}"));
    }
}

#[test]
fn a_disk_that_is_still_full_is_said_to_be() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = open(&disk, &dir, SyncPolicy::Never).expect("a new log");
    append(&log, &[&[1; 900]]).expect("an append");
    // The next append starts a segment.
    disk.fail_next(Call::Create, ENOSPC);
    assert!(matches!(append(&log, &[&[2; 900]]), Err(LogError::DiskFull { .. })));
    disk.fail_next(Call::Create, ENOSPC);
    assert!(matches!(log.resume(), Err(LogError::DiskFull { .. })));
    assert!(matches!(append(&log, &[b"x"]), Err(LogError::Failed { .. })));
    log.resume().expect("space again");
    assert_eq!(append(&log, &[&[2; 900]]).expect("an append").first_offset, Offset(1));
    drop(log);
    assert_eq!(read_all(&dir.path()).expect("all records").len(), 2);
}

/// The log reserves blocks for later appends. If they are too many for the disk, it takes none.
#[test]
fn a_log_keeps_no_blocks_that_it_could_not_reserve() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a new log");
    append(&log, &[&[7; 2 << 20]]).expect("an append");
    disk.fail_next(Call::ReserveAhead, ENOSPC);
    append(&log, &[b"fits"]).expect("an append");
    assert!(!disk.is_to_fail(), "nothing is reserved");
    let store = fs::metadata(dir.file("0.store")).expect("a store");
    let n_unused = store.blocks() * 512 - store.len();
    assert!(n_unused < 64 << 10, "{n_unused} bytes after the content");
}

#[test]
fn no_other_failure_is_fixed_by_free_space() {
    for (call, error) in [(Call::Write, EIO), (Call::Sync, ENOSPC), (Call::Sync, EIO)] {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = open(&disk, &dir, SyncPolicy::Always).expect("a new log");
        append(&log, &[b"kept"]).expect("an append");
        disk.fail_next(call, error);
        append(&log, &[b"refused"]).expect_err("a failing call");
        for _ in 0..2 {
            assert!(matches!(log.resume(), Err(LogError::Failed { .. })), "{call:?} {error}");
            assert!(append(&log, &[b"refused"]).is_err(), "{call:?} {error}");
        }
        assert!(log.truncate_before(Offset(0)).is_err(), "{call:?} {error}");
    }
}

#[test]
fn a_sync_that_fails_while_the_disk_is_full_outweighs_it() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let interval = SyncPolicy::Interval(Duration::from_millis(1));
    let gate = disk.hold_others(Call::Sync);
    let log = open(&disk, &dir, interval).expect("a new log");
    append(&log, &[b"os"]).expect("an append");
    assert!(gate.wait_for(1), "nothing is synced in the background");
    disk.fail_next(Call::Write, ENOSPC);
    assert!(matches!(append(&log, &[b"no room"]), Err(LogError::DiskFull { .. })));
    disk.fail_next(Call::Sync, EIO);
    gate.open();
    // Closing the log waits for the background sync.
    let closed = log.close();
    let Err(LogError::Failed { cause }) = closed else { panic!("{closed:?}") };
    assert!(matches!(*cause, LogError::Io { .. }), "{cause}");
    assert!(log.resume().is_err());
}

#[test]
fn a_closed_log_does_not_resume() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = open(&disk, &dir, SyncPolicy::Never).expect("a new log");
    disk.fail_next(Call::Write, ENOSPC);
    append(&log, &[b"no room"]).expect_err("a full disk");
    log.close().expect_err("it is latched");
    assert!(log.resume().is_err());
}

/// A sync in the background was to cover a batch that was then rejected. Others have its offsets when the sync ends.
#[test]
fn a_sync_of_rejected_records_does_not_vouch_for_those_in_their_place() {
    let dir = LogDir::quick();
    let disk = Disk::default().copying_on_write();
    let log = open(&disk, &dir, SyncPolicy::Interval(Duration::from_millis(1))).expect("a new log");
    let gate = disk.hold_others(Call::Sync);
    append(&log, &[b"kept"]).expect("an append");
    assert!(gate.wait_for(1), "no sync in the background");
    disk.meet(0, Fault::Full);
    append(&log, &[b"refused".as_slice(); 20]).expect_err("a full disk");
    gate.let_one_through();
    assert!(gate.wait_for(2), "no sync of what was rejected");
    disk.free_space();
    thread::scope(|scope| {
        let resuming = scope.spawn(|| log.resume());
        gate.open();
        resuming.join().expect("no panic").expect("there is free space");
    });
    let gate = disk.hold_others(Call::Sync);
    append(&log, &[b"new"]).expect("an append");
    assert!(gate.wait_for(1), "the new record is taken for synced");
    gate.open();
}
