//! Readers follow a directory that holds another log by now, or whose newest records are gone.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::path::Path;

use proglog::log::{CommitPolicy, Log, LogConfig, LogError, LogReader, Offset, Scan};
use proglog::testing::private_methods::*;

use crate::support::{LogDir, append, build, build_and_kill, records, small_segments, value_at};

/// A configuration that keeps all records in one segment.
fn one_segment() -> LogConfig {
    LogConfig { segment_bytes: 1 << 20, ..small_segments() }
}

fn fill(log: &Log, offsets: Range<u64>) {
    for offset in offsets {
        append(log, &[&value_at(offset)]).expect("an append");
    }
}

/// A reader of `dir`, and a scan that has read to the end.
fn follow(dir: &Path) -> (LogReader, Scan) {
    let reader = LogReader::open(dir).expect("a reader");
    let mut scan = reader.scan(reader.lowest_offset()).expect("a scan");
    while let Some(record) = scan.next_record() {
        record.expect("a record");
    }
    (reader, scan)
}

/// The next result of the scan, after the reader has looked at the directory again.
fn next(reader: &LogReader, scan: &mut Scan) -> Option<Result<Vec<u8>, LogError>> {
    reader.refresh().expect("a look");
    scan.next_record().map(|record| record.map(|record| record.value.to_vec()))
}

#[track_caller]
fn assert_replaced(said: Option<Result<Vec<u8>, LogError>>, offset: u64) {
    let Some(Err(LogError::Replaced { offset: last, .. })) = said else { panic!("{said:?}") };
    assert_eq!(last, Offset(offset));
}

#[test]
fn a_link_that_leads_to_another_log_is_noticed() {
    for config in [small_segments(), one_segment()] {
        let one = build(&config, 30);
        let other = build(&config, 50);
        let link = one.parent().join("current");
        symlink(one.path(), &link).expect("a link");
        let (reader, mut scan) = follow(&link);
        fs::remove_file(&link).expect("removed");
        symlink(other.path(), &link).expect("another link");
        assert_replaced(next(&reader, &mut scan), 29);
        assert_replaced(next(&reader, &mut scan), 29);
    }
}

#[test]
fn a_directory_that_was_made_anew_is_noticed_beside_its_new_writer() {
    for n_new in [1, 10, 11, 12, 40] {
        let dir = LogDir::new();
        let old = Log::open(&dir.path(), one_segment()).expect("a new log");
        fill(&old, 0..10);
        let (reader, mut scan) = follow(&dir.path());
        drop(old);
        fs::remove_dir_all(dir.path()).expect("removed");
        let new = Log::open(&dir.path(), one_segment()).expect("another log");
        fill(&new, 0..n_new);
        if n_new == 10 {
            assert!(
                next(&reader, &mut scan).is_none(),
                "both logs are equally long, and nothing was read from the new one"
            );
            append(&new, &[b"one more"]).expect("an append");
        }
        assert_replaced(next(&reader, &mut scan), 9);
    }
}

#[test]
fn a_log_that_ends_before_what_was_read_is_another_one() {
    let dir = build(&small_segments(), 30);
    let shorter = build(&small_segments(), 3);
    let (reader, mut scan) = follow(&dir.path());
    fs::remove_dir_all(dir.path()).expect("removed");
    fs::rename(shorter.path(), dir.path()).expect("in its place");
    let said = next(&reader, &mut scan);
    let Some(Err(error @ LogError::Replaced { next: Offset(3), .. })) = &said else {
        panic!("{said:?}")
    };
    assert!(error.to_string().contains("it ends before offset 3"), "{error}");
}

#[test]
fn who_waits_at_the_end_without_having_read_notices_it_too() {
    let dir = build(&small_segments(), 30);
    let other = build(&small_segments(), 40);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    let mut scan = reader.scan(reader.next_offset()).expect("a scan");
    fs::remove_dir_all(dir.path()).expect("removed");
    fs::rename(other.path(), dir.path()).expect("in its place");
    assert_replaced(next(&reader, &mut scan), 29);
}

#[test]
fn records_in_the_place_of_truncated_ones_are_noticed() {
    let dir = LogDir::new();
    let config = LogConfig { commit: CommitPolicy::Explicit, ..one_segment() };
    let log = Log::open(&dir.path(), config).expect("a new log");
    fill(&log, 0..10);
    let (reader, mut scan) = follow(&dir.path());
    log.truncate_after(Offset(5)).expect("a tail truncation");
    fill(&log, 5..15);
    assert_replaced(next(&reader, &mut scan), 9);
}

#[test]
fn a_log_that_stays_the_same_is_followed_over_all_that_happens_to_it() {
    let dir = build_and_kill(&small_segments(), 30);
    let (reader, mut scan) = follow(&dir.path());
    // Opening recovers the log of the killed process. Segments are then added and removed.
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    for round in 0..5 {
        let first = log.next_offset().0;
        fill(&log, first..first + 30);
        for offset in first..first + 30 {
            let said = next(&reader, &mut scan).expect("a record");
            assert_eq!(said.expect("the same log"), value_at(offset), "in round {round}");
        }
        log.truncate_before(log.next_offset()).expect("a truncated log");
    }
    log.close().expect("a clean close");
    assert!(next(&reader, &mut scan).is_none());
    assert_eq!(records(reader.scan(reader.next_offset()).expect("a scan")).expect("none"), []);
}
