//! The library notices files that someone has deleted, and gives no offset twice.

use std::fs;
use std::time::Duration;

use proglog::log::{Log, LogConfig, LogError, LogReader, Offset, SyncPolicy, Verdict};
use proglog::testing::private_methods::*;

use crate::support::{LogDir, append, bases, build, killed_copy_of, small_segments, verify};
use crate::waiting::{PATIENCE, retry};

fn lose(dir: &LogDir, base: u64) {
    for kind in ["store", "index"] {
        fs::remove_file(dir.file(&format!("{base}.{kind}"))).expect("removed");
    }
}

/// A log with one record, whose files are gone.
fn deleted_while_open(sync: SyncPolicy) -> (LogDir, Log) {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig { sync, ..LogConfig::default() }).expect("a log");
    log.append_value("early").expect("appended");
    lose(&dir, 0);
    (dir, log)
}

fn is_lost<T>(result: Result<T, LogError>) -> bool {
    matches!(result, Err(LogError::StoreLost { .. }))
}

#[test]
fn no_sync_and_no_close_acknowledges_a_deleted_store() {
    let (_dir, log) = deleted_while_open(SyncPolicy::Always);
    assert!(is_lost(log.append_value("late")));
    assert_eq!(log.next_offset(), Offset(1));

    let (_dir, log) = deleted_while_open(SyncPolicy::Never);
    log.append_value("late").expect("an append without a sync checks nothing");
    assert!(is_lost(log.sync()) && is_lost(log.sync()));

    let (_dir, log) = deleted_while_open(SyncPolicy::Never);
    assert!(is_lost(log.close()));

    let (_dir, log) = deleted_while_open(SyncPolicy::Interval(Duration::from_millis(1)));
    retry("a rejected append", Duration::from_millis(1), PATIENCE, || {
        if is_lost(log.append_value("late")) { Ok(()) } else { Err("it was accepted".to_owned()) }
    });
    assert!(is_lost(log.sync()));
}

#[test]
fn a_lost_newest_segment_is_noticed_while_its_writer_runs() {
    let dir = build(&small_segments(), 100);
    let _writer = Log::open(&dir.path(), small_segments()).expect("a log");
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
    lose(&dir, *bases(&dir.path()).last().expect("a segment"));

    assert_eq!(verify(&dir.path()).verdict(), Verdict::Damaged);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    reader.refresh().expect("refreshed");
    assert_eq!((reader.recovery().damage.len(), reader.next_offset()), (1, Offset(100)));
}

#[test]
fn a_log_that_takes_the_place_of_an_open_one_does_not_get_its_bounds() {
    let dir = build(&small_segments(), 100);
    let old = Log::open(&dir.path(), small_segments()).expect("a log");
    fs::remove_dir_all(dir.path()).expect("removed");
    Log::open_default(dir.path()).and_then(|new| new.append_value("new")).expect("appended");

    assert!(is_lost(old.close()));
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
}

#[test]
fn a_log_without_segments_continues_at_its_end_unless_the_caller_begins_later() {
    for (initial, next, verdict) in [(0, 100, Verdict::Damaged), (500, 500, Verdict::Sound)] {
        let dir = build(&small_segments(), 100);
        bases(&dir.path()).into_iter().for_each(|base| lose(&dir, base));
        let config = LogConfig { initial_offset: Offset(initial), ..small_segments() };
        let log = Log::open(&dir.path(), config).expect("a log");
        assert_eq!(log.append_value("next").expect("appended"), Offset(next));
        drop(log);
        assert_eq!(verify(&dir.path()).verdict(), verdict);
    }
}

#[test]
fn the_gap_after_a_kill_begins_near_the_end_of_a_long_segment() {
    let dir = LogDir::quick();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open(&dir.path(), config.clone()).expect("a log");
    log.append_value("first").and_then(|_| log.seal()).expect("a second segment");
    for _ in 0..11 {
        append(&log, &vec![&b""[..]; 100_000]).expect("appended");
    }

    let killed = killed_copy_of(&dir.path());
    lose(&killed, 1);
    let damaged = Log::open(&killed.path(), config.clone()).expect("a log");
    assert!(matches!(damaged.refusal(), Some(LogError::Damaged { .. })));
    drop(damaged);
    lose(&killed, 0);
    assert_eq!(Log::open(&killed.path(), config).expect("a log").next_offset(), Offset(11_000_001));
}
