//! Truncating the tail, also while other threads are reading or syncing it.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use proglog::log::{CommitPolicy, Log, LogConfig, LogError, Offset, Record, SyncPolicy};
use proglog::testing::private_methods::*;
use prost::Message;

use crate::after_power_cut::Survivors;
use crate::disk::{Call, Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{GoRecord, LogDir, append, records, seed, small_segments};

fn explicit() -> LogConfig {
    LogConfig { commit: CommitPolicy::Explicit, ..small_segments() }
}

#[test]
fn a_scan_over_a_truncation_yields_what_is_in_the_log() {
    for segment_bytes in [1024, 1 << 20] {
        let dir = LogDir::quick();
        let config = LogConfig { segment_bytes, ..explicit() };
        let log = Log::open(&dir.path(), config).expect("a new log");
        for number in 0..40 {
            append(&log, &[format!("old {number}").as_bytes()]).expect("an append");
        }
        let mut scan = log.scan(Offset(0)).expect("a scan");
        assert_eq!(scan.next_record().expect("a record").expect("a record").value, b"old 0");
        log.truncate_after(Offset(5)).expect("a tail truncation");
        for number in 5..50 {
            append(&log, &[format!("new, and longer: {number}").as_bytes()]).expect("an append");
        }
        let mut next = 1;
        while let Some(record) = scan.next_record() {
            let record = record.expect("an intact record").to_record();
            assert_eq!(record.offset, Offset(next));
            assert_eq!(record, log.read(Offset(next)).expect("a record"));
            next += 1;
        }
        assert_eq!(next, 50);
    }
}

/// A writer ends in the middle of a tail truncation. The next one finds an intact log, which a power cut must not
/// change.
#[test]
fn a_truncated_segment_does_not_come_back_after_a_power_cut() {
    for n_syncs in 0..6 {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let open = || Log::open_on(Arc::new(disk.clone()), &dir.path(), explicit()).expect("a log");
        let log = open();
        for number in 0..12 {
            append(&log, &[&[number; 400]]).expect("an append");
        }
        let gate = disk.hold_others(Call::SyncDir);
        thread::scope(|scope| {
            let truncating = scope.spawn(|| log.truncate_after(Offset(3)));
            for _ in 0..n_syncs {
                gate.let_one_through();
            }
            let is_reached = gate.wait_for_or(n_syncs + 1, || truncating.is_finished());
            disk.fail_next(Call::SyncDir, 5);
            gate.open();
            assert_eq!(truncating.join().expect("no panic").is_err(), is_reached);
        });
        drop(log);
        let left = open();
        append(&left, &[b"after it"]).expect("an append");
        left.sync().expect("a sync");
        let after = LogDir::quick();
        disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
        let log = Log::open(&after.path(), explicit()).expect("a log");
        assert!(log.refusal().is_none(), "{n_syncs}: {:?}", log.recovery());
        assert_eq!(log.next_offset(), left.next_offset(), "{n_syncs}");
    }
}

/// Before one read of the scan after another, all its records are truncated and others appended.
#[test]
fn a_scan_whose_records_are_replaced_while_it_reads_yields_what_is_in_the_log() {
    for n_reads_before in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let config = LogConfig { segment_bytes: 1 << 20, ..explicit() };
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config).expect("a new log");
        for number in 0..40 {
            append(&log, &[&[number; 5000]]).expect("an append");
        }
        let gate = disk.hold_others(Call::Read);
        for _ in 0..n_reads_before {
            gate.let_one_through();
        }
        let is_reached = thread::scope(|scope| {
            let scanning = scope.spawn(|| records(log.scan(Offset(7)).expect("a scan")));
            let is_reached = gate.wait_for_or(n_reads_before + 1, || scanning.is_finished());
            log.truncate_after(Offset(5)).expect("a tail truncation");
            for number in 5..45 {
                append(&log, &[&[100 + number; 3001]]).expect("an append");
            }
            gate.open();
            let records = scanning.join().expect("no panic");
            let records = records.unwrap_or_else(|e| panic!("read {n_reads_before}: {e}"));
            let offsets = records.iter().map(|record| record.offset.0);
            let next = if is_reached { 45 } else { 40 };
            assert!(offsets.eq(7..next), "read {n_reads_before}: not dense");
            for record in records {
                let number = record.offset.0 as u8;
                let is_intact =
                    record.value == [number; 5000] || record.value == [100 + number; 3001];
                assert!(is_intact, "read {n_reads_before}: {record:?}");
            }
            is_reached
        });
        if !is_reached {
            assert!(n_reads_before > 3, "only {n_reads_before} reads");
            break;
        }
    }
}

/// Writes a segment of the Go original with `n_records` empty records, closed cleanly.
fn write_go_segment(dir: &LogDir, n_records: u32) {
    let mut store = Vec::new();
    let mut index = Vec::new();
    for relative in 0..n_records {
        index.extend(relative.to_be_bytes());
        index.extend((store.len() as u64).to_be_bytes());
        let record = GoRecord { offset: u64::from(relative), ..GoRecord::default() };
        store.extend((record.encoded_len() as u64).to_be_bytes());
        record.encode(&mut store).expect("space");
    }
    fs::create_dir(dir.path()).expect("a directory");
    fs::write(dir.file("0.store"), store).expect("a store");
    fs::write(dir.file("0.index"), index).expect("an index");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_segment_with_more_records_than_its_size_asks_for_can_be_truncated_and_continued() {
    const N_RECORDS: u32 = 3_500_000;
    let dir = LogDir::quick();
    write_go_segment(&dir, N_RECORDS);
    let log = Log::open(&dir.path(), explicit()).expect("a log");
    assert_eq!(log.next_offset(), Offset(u64::from(N_RECORDS)));
    let kept = Offset(u64::from(N_RECORDS) - 10);
    log.truncate_after(kept).expect("a tail truncation");
    assert_eq!(append(&log, &[b"goes on"]).expect("an append").first_offset, kept);
    assert_eq!(log.read(kept).expect("a record").value, b"goes on");
}

/// The sync is of a segment that the truncation removes. A tail truncation within one segment waits for the sync.
#[test]
fn a_sync_that_was_in_flight_does_not_vouch_for_what_came_after_a_truncation() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let sync = SyncPolicy::Interval(Duration::from_millis(1));
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), LogConfig { sync, ..explicit() });
    let log = log.expect("a new log");
    while log.segments().len() < 2 {
        append(&log, &[b"old"]).expect("an append");
    }
    let gate = disk.hold_others(Call::Sync);
    append(&log, &[b"old"]).expect("an append");
    assert!(gate.wait_for(1), "no sync in the background");
    log.truncate_after(Offset(5)).expect("a tail truncation");
    append(&log, &[b"new"]).expect("an append");
    gate.let_one_through();
    assert!(gate.wait_for(2), "what came after the truncation is taken for synced");
    append(&log, &[b"last"]).expect("an append");
    let mut scan = log.scan(Offset(6)).expect("a scan");
    assert_eq!(scan.next_record().expect("a record").expect("a record").unsynced, 1);
    gate.open();
}

/// Some records may have been truncated. The others are there, also after the next power cut.
#[test]
fn a_truncation_whose_sync_fails_leaves_a_beginning_of_the_log() {
    let sync = SyncPolicy::Always;
    let config = LogConfig { segment_bytes: 1 << 20, sync, ..explicit() };
    for n_syncs_before in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let open = || Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone());
        let log = open().expect("a new log");
        for number in 0..N_APPENDED {
            append(&log, &[&[number; 100]]).expect("an append");
        }
        disk.fail_after(n_syncs_before, Call::Sync, 5);
        if log.truncate_after(Offset(TRUNCATED_FROM)).is_ok() {
            assert!(n_syncs_before > 3, "only {n_syncs_before} syncs");
            break;
        }
        assert!(matches!(append(&log, &[b"refused"]), Err(LogError::Failed { .. })));
        drop(log);
        let what = format!("sync {n_syncs_before}");
        let log = open().expect("a log");
        assert!(log.refusal().is_none(), "{what}: {:?}", log.recovery());
        let next = log.next_offset().0;
        assert!((TRUNCATED_FROM..=u64::from(N_APPENDED)).contains(&next), "{what}: {next}");
        append(&log, &[&[next as u8; 100]]).expect("an append");
        let after = LogDir::quick();
        disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
        let left = Log::open(&after.path(), config.clone()).expect("a log");
        assert!(left.refusal().is_none(), "{what}: {:?}", left.recovery());
        let left = records(left.scan(Offset(0)).expect("a scan")).expect("records");
        assert_eq!(left.len() as u64, next + 1, "{what}");
        let is_own = |record: &Record| record.value == [record.offset.0 as u8; 100];
        assert!(left.iter().all(is_own), "{what}: {left:?}");
    }
}

/// How far a program has come that appends, truncates the newest records, and appends another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TruncationProgress {
    Appending,
    Begun,
    Done,
    Replaced,
}

const N_APPENDED: u8 = 30;
const TRUNCATED_FROM: u64 = 11;

fn truncate_and_replace(
    disk: &Disk,
    dir: &Path,
    config: &LogConfig,
    reached: &mut TruncationProgress,
) -> Result<(), LogError> {
    let log = Log::open_on(Arc::new(disk.clone()), dir, config.clone())?;
    for number in 0..N_APPENDED {
        append(&log, &[&[number; 100]])?;
    }
    *reached = TruncationProgress::Begun;
    log.truncate_after(Offset(TRUNCATED_FROM))?;
    *reached = TruncationProgress::Done;
    append(&log, &[b"instead"])?;
    *reached = TruncationProgress::Replaced;
    log.close()
}

impl TruncationProgress {
    /// Checks the log that is left. Truncated records stay gone, and the one in their place is there, unless the
    /// program was just truncating or appending it.
    fn assert_left_in(self, dir: &Path, config: &LogConfig, what: &str) {
        let log = Log::open(dir, config.clone()).expect(what);
        assert!(log.refusal().is_none(), "{what}: {:?}", log.recovery());
        let expected = match self {
            TruncationProgress::Appending => 0..=u64::from(N_APPENDED),
            TruncationProgress::Begun => TRUNCATED_FROM..=u64::from(N_APPENDED),
            TruncationProgress::Done => TRUNCATED_FROM..=TRUNCATED_FROM + 1,
            TruncationProgress::Replaced => TRUNCATED_FROM + 1..=TRUNCATED_FROM + 1,
        };
        let next = log.next_offset().0;
        assert!(expected.contains(&next), "{what}, {self:?}: {next} is next");
        for record in records(log.scan(Offset(0)).expect(what)).expect(what) {
            let is_new = self >= TruncationProgress::Done && record.offset.0 >= TRUNCATED_FROM;
            let value = if is_new { b"instead" } else { &[record.offset.0 as u8; 100][..] };
            assert!(record.value == value, "{what}, {self:?}: {record:?}");
        }
    }
}

#[test]
fn truncating_the_tail_survives_a_failure_of_each_call() {
    let config = LogConfig { sync: SyncPolicy::Always, ..explicit() };
    let seed = seed();
    for fault in [Fault::PowerCut, Fault::Once(5), Fault::Full] {
        for at in 0.. {
            let dir = LogDir::quick();
            let disk = Disk::with_fault(at, fault);
            let mut reached = TruncationProgress::Appending;
            let result = truncate_and_replace(&disk, &dir.path(), &config, &mut reached);
            let Some(call) = disk.hit() else {
                assert!(result.is_ok() && at > 60, "{fault:?} {at}: {result:?}");
                break;
            };
            let what = format!("{fault:?} at {call:?} {at}");
            let Some(left) = disk.content_at_power_cut() else {
                reached.assert_left_in(&dir.path(), &config, &what);
                continue;
            };
            for_each_outcome(&left, &dir, seed.wrapping_add(at), |after, outcome| {
                reached.assert_left_in(&after.path(), &config, &format!("{what}, {outcome}"));
            });
        }
    }
}
