//! Retention on a real log, whose records are as old as the tests need them.

use std::sync::Arc;

use tempfile::TempDir;

use super::*;
use crate::log::{Append, Log, LogConfig, NewRecord};

/// The limit of size removes nothing.
const FITS: KeepFrom = KeepFrom { for_size: Offset(0), stable: Offset(u64::MAX) };
const MINUTE_US: u64 = 60_000_000;
const HOUR_US: u64 = 60 * MINUTE_US;
const NOW_US: u64 = 1_000_000 * HOUR_US;

fn open(dir: &TempDir) -> Arc<Log> {
    let config = LogConfig { segment_bytes: 1024, ..LogConfig::default() };
    Arc::new(Log::open(dir.path(), config).expect("a log"))
}

/// Appends a record of half a segment.
fn append(log: &Log, timestamp_us: u64) {
    let record = NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(&[7; 400]) };
    log.append(&Append::new(&[record])).expect("appended");
}

/// Fills ten segments. The newest record of each is a minute older than that of the next.
fn fill(log: &Log) {
    (0..20).for_each(|number| append(log, NOW_US - 10 * MINUTE_US + number / 2 * MINUTE_US));
}

impl RetainedLog for Arc<Log> {
    fn segments(&self) -> Vec<SegmentInfo> {
        Log::segments(self)
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        timestamps_of_open(self, offsets)
    }

    fn seal(&self) -> Result<(), LogError> {
        Log::seal(self)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        Log::truncate_before(self, offset)
    }
}

type Enforcer = (RetentionEnforcer, Arc<Log>, Retention);

fn enforcer(log: &Arc<Log>, max_age: Option<Duration>, max_bytes: Option<u64>) -> Enforcer {
    (RetentionEnforcer::default(), Arc::clone(log), Retention { max_age, max_bytes })
}

fn check_at((enforcer, log, retention): &mut Enforcer, wall_us: u64) {
    let started = *enforcer.started.get_or_insert_with(Instant::now);
    let reading = ClockReading { wall_us, running: started.elapsed() };
    enforcer.check(log, *retention, FITS, reading).expect("checked");
}

const MINUTES_5: Option<Duration> = Some(Duration::from_secs(300));

#[test]
fn old_segments_go_and_offsets_continue() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    assert_eq!(log.segments().len(), 10);
    let mut enforcer = enforcer(&log, MINUTES_5, None);
    // The newest record of the fifth segment is six minutes old, that of the sixth five.
    check_at(&mut enforcer, NOW_US);
    assert_eq!(log.lowest_offset(), Offset(10));
    check_at(&mut enforcer, NOW_US);
    assert_eq!(log.lowest_offset(), Offset(10));
    check_at(&mut enforcer, NOW_US + MINUTE_US);
    assert_eq!(log.lowest_offset(), Offset(12));
    check_at(&mut enforcer, NOW_US + 50 * MINUTE_US);
    assert_eq!((log.lowest_offset(), log.segments().len()), (Offset(20), 1));
    assert_eq!(log.next_offset(), Offset(20));
}

#[test]
fn the_records_of_a_quiet_log_expire_within_a_quarter_more_than_their_age() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = Arc::new(Log::open(dir.path(), LogConfig::default()).expect("a log"));
    let mut enforcer = enforcer(&log, Some(Duration::from_secs(20 * 60)), None);
    for minute in 0..55 {
        append(&log, NOW_US + minute * MINUTE_US);
        check_at(&mut enforcer, NOW_US + minute * MINUTE_US);
        // Record N is from minute N.
        let oldest_minutes = minute - log.lowest_offset().0;
        assert!((minute.min(20)..=26).contains(&oldest_minutes), "{oldest_minutes} at {minute}");
        assert!(log.segments().len() <= 6, "at {minute}");
    }
}

#[test]
fn a_gap_has_no_age_and_goes_only_with_the_first_record_after_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    append(&log, NOW_US);
    // The machine's clock is decades behind the record's time.
    log.skip_to(Offset(1000)).expect("a gap");
    let mut enforcer = enforcer(&log, MINUTES_5, None);
    for (minute, lowest) in [(1, 0), (6, 1), (20, 1)] {
        check_at(&mut enforcer, NOW_US + minute * MINUTE_US);
        assert_eq!(log.lowest_offset(), Offset(lowest), "at minute {minute}");
    }
    append(&log, NOW_US + 20 * MINUTE_US);
    for (minute, lowest) in [(24, 1), (26, 1001)] {
        check_at(&mut enforcer, NOW_US + minute * MINUTE_US);
        assert_eq!(log.lowest_offset(), Offset(lowest), "at minute {minute}");
    }
}

#[test]
fn a_limit_of_size_keeps_a_gap_whose_next_record_stays() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    append(&log, NOW_US);
    log.skip_to(Offset(1000)).expect("a gap");
    append(&log, NOW_US);
    let (mut enforcer, _, retention) = enforcer(&log, None, Some(1));
    enforcer.tick(&log, retention, KeepFrom { for_size: Offset(1000), ..FITS });
    assert_eq!(log.lowest_offset(), Offset(1));
}

#[test]
fn a_clock_that_jumps_by_years_removes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    let mut enforcer = enforcer(&log, Some(Duration::from_secs(86_400)), None);
    check_at(&mut enforcer, NOW_US);
    let later_us = NOW_US + 100_000 * HOUR_US;
    check_at(&mut enforcer, later_us);
    append(&log, later_us);
    check_at(&mut enforcer, later_us);
    check_at(&mut enforcer, NOW_US);
    assert_eq!(log.lowest_offset(), Offset(0));
}

#[test]
fn it_checks_as_soon_as_the_limit_of_size_has_more_to_remove() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    let (mut enforcer, _, retention) = enforcer(&log, None, Some(1));
    for for_size in [0, 2, 6].map(Offset) {
        enforcer.tick(&log, retention, KeepFrom { for_size, ..FITS });
        assert_eq!(log.lowest_offset(), for_size);
    }
}

#[test]
fn a_removal_that_no_limit_justifies_is_left_undone() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    let (mut enforcer, _, retention) = enforcer(&log, Some(Duration::from_secs(3600)), Some(4096));
    let reading = ClockReading { wall_us: NOW_US, running: Duration::ZERO };
    // The last 4 records don't fill the limit, and the last 12 do.
    for (for_size, lowest) in [(16, 0), (8, 8)] {
        let keep_from = KeepFrom { for_size: Offset(for_size), ..FITS };
        enforcer.check(&log, retention, keep_from, reading).expect("no failure");
        assert_eq!(log.lowest_offset(), Offset(lowest));
    }
}

#[test]
fn it_checks_when_the_log_starts_a_segment() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    let (mut enforcer, _, retention) = enforcer(&log, None, Some(1));
    let for_size = Offset(2);
    enforcer.tick(&log, retention, KeepFrom { for_size, stable: Offset(0) });
    assert_eq!(log.lowest_offset(), Offset(0));
    append(&log, NOW_US);
    enforcer.tick(&log, retention, KeepFrom { for_size, ..FITS });
    assert_eq!(log.lowest_offset(), Offset(2), "the time for the next check has not come");
}

#[test]
fn a_segment_whose_newest_record_is_damaged_goes_with_the_next() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir);
    fill(&log);
    // The log is damaged after it was opened, since a log that is found damaged when it is opened can't be truncated.
    let store = dir.path().join("0.store");
    let mut bytes = std::fs::read(&store).expect("a store");
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    std::fs::write(&store, bytes).expect("written");
    let mut enforcer = enforcer(&log, MINUTES_5, None);
    check_at(&mut enforcer, NOW_US - 4 * MINUTE_US - MINUTE_US / 2);
    assert_eq!(log.lowest_offset(), Offset(0));
    check_at(&mut enforcer, NOW_US);
    assert_eq!(log.lowest_offset(), Offset(10));
}
