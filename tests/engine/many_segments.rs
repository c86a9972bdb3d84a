//! Logs with more segments than a process may open files, and segments that another process removes
//! while they are read.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;

use proglog::log::{Append, LogConfig};
use proglog::log::{Log, LogError, LogReader, NewRecord, Offset, SyncPolicy};
use proglog::testing::private_methods::*;

use crate::disk::Disk;
use crate::support::{
    LogDir, append, assert_built, bases, build, build_and_kill, damage, records, small_segments,
    value_at,
};

/// Runs the program with a limit of 64 open files.
fn proglog(dir: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 64 && exec \"$@\"", "sh", env!("CARGO_BIN_EXE_proglog"), "-d"]);
    command.arg(dir).args(arguments).output().expect("a program that runs")
}

fn text(output: &Output) -> String {
    let out = String::from_utf8_lossy(&output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{out}{err}");
    out.into_owned()
}

#[test]
#[cfg_attr(not(feature = "directory"), ignore = "runs the program, which this build lacks")]
fn every_command_works_with_more_segments_than_open_files() {
    let dir = build_and_kill(&small_segments(), 3000);
    assert!(bases(&dir.path()).len() > 100);
    let run = |arguments: &[&str]| text(&proglog(&dir.path(), arguments));
    run(&["info"]);
    assert_eq!(run(&["read"]).lines().count(), 3000);
    assert!(run(&["read", "-n", "1", "-o", "1234"]).starts_with("record 1234 "));
    let n_before = bases(&dir.path()).len();
    let many = "a line that is long enough for a new segment\n".repeat(3000);
    fs::write(dir.file("../lines"), many).expect("a file");
    run(&[
        "append",
        "--fsync",
        "never",
        "--segment-bytes",
        "1024",
        &dir.file("../lines").display().to_string(),
    ]);
    assert!(bases(&dir.path()).len() > n_before + 100);
    run(&["verify"]);
    run(&["repair"]);
    run(&["truncate", "--before", "5000"]);
    assert!(run(&["read", "-n", "1"]).starts_with("a line"));
}

#[test]
fn a_record_of_any_segment_is_read_again_and_again() {
    let dir = build(&small_segments(), 3000);
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    let reader = LogReader::open(&dir.path()).expect("a reader");
    for round in 0..3 {
        for offset in (0..3000).map(|n| (n * 1789 + round) % 3000) {
            let expected = value_at(offset);
            assert_eq!(log.read(Offset(offset)).expect("a record").value, expected);
            assert_eq!(reader.read(Offset(offset)).expect("a record").value, expected);
        }
    }
}

#[test]
fn what_a_writer_removes_beside_a_reader_is_truncated_and_not_damaged() {
    let dir = build(&small_segments(), 300);
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    let reader = LogReader::open(&dir.path()).expect("a reader");
    let second = bases(&dir.path())[1];
    let mut begun = reader.scan(Offset(0)).expect("a scan");
    begun.next_record().expect("a record").expect("a record");
    let mut late = reader.scan(Offset(0)).expect("a scan");
    let lowest = log.truncate_before(Offset(200)).expect("a truncation");
    let is_truncated = |error: &LogError| matches!(error, LogError::OutOfRange { lowest: now, .. } if *now == lowest);
    let read = reader.read(Offset(100));
    assert!(read.as_ref().is_err_and(is_truncated), "{read:?}");
    assert_eq!(reader.lowest_offset(), lowest);
    let scanned = late.next_record().expect("a result").map(|record| record.offset);
    assert!(scanned.as_ref().is_err_and(is_truncated), "{scanned:?}");
    // The scan reads its segment to the end.
    let mut n_read = 1;
    let end = loop {
        match begun.next_record().expect("a record, or an error") {
            Ok(_) => n_read += 1,
            Err(error) => break error,
        }
    };
    assert!(is_truncated(&end), "{end}");
    assert_eq!(n_read, second);
    assert_built(&records(reader.scan(lowest).expect("a scan")).expect("records"), lowest.0, 300);
    assert!(reader.ends().expect("both ends").first_timestamp_us.is_some());
}

#[test]
fn a_missing_segment_between_others_is_not_taken_for_a_truncation() {
    let dir = build(&small_segments(), 300);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    let bases = bases(&dir.path());
    fs::remove_file(dir.file(&format!("{}.store", bases[3]))).expect("removed");
    let read = reader.read(Offset(bases[3]));
    assert!(matches!(read, Err(LogError::Io { .. })), "{read:?}");
    assert_eq!(reader.lowest_offset(), Offset(0));
}

#[test]
fn a_directory_that_is_away_for_a_moment_is_not_taken_for_a_truncation() {
    let dir = build(&small_segments(), 300);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    let away = dir.parent().join("away");
    fs::rename(dir.path(), &away).expect("renamed");
    let read = reader.read(Offset(0));
    assert!(matches!(read, Err(LogError::Io { .. })), "{read:?}");
    // An unmounted volume leaves an empty directory.
    fs::create_dir(dir.path()).expect("an empty directory");
    let read = reader.read(Offset(0));
    assert!(matches!(read, Err(LogError::Io { .. })), "{read:?}");
    fs::remove_dir(dir.path()).expect("removed");
    fs::rename(&away, dir.path()).expect("back");
    assert_eq!(reader.lowest_offset(), Offset(0));
    assert_built(&records(reader.scan(Offset(0)).expect("a scan")).expect("records"), 0, 300);
}

#[test]
fn a_reader_looks_at_sealed_segments_once() {
    let dir = build(&small_segments(), 1000);
    let disk = Disk::default();
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    let reader = LogReader::open_on(Arc::new(disk.clone()), &dir.path()).expect("a reader");
    let n_segments = reader.segments().len() as u64;
    assert!(n_segments > 50, "only {n_segments} segments");
    for offset in 1000..1100 {
        append(&log, &[&value_at(offset)]).expect("an append");
        let n_before = disk.n_reads();
        reader.refresh().expect("a look");
        let n_reads = disk.n_reads() - n_before;
        assert!(n_reads < 30, "{n_reads} reads to see one more record");
    }
    assert_eq!(reader.segments(), log.segments());
    assert_built(&records(reader.scan(Offset(0)).expect("a scan")).expect("records"), 0, 1100);
}

#[test]
fn the_ends_of_a_log_are_told_without_reading_a_long_record() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    let long = vec![7; 1 << 20];
    let time =
        |timestamp_us| NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::default() };
    log.append(&Append::new(&[time(5)])).expect("an append");
    log.append(&Append::new(&[NewRecord { value: &long, ..time(6) }])).expect("an append");
    // The damage is in the value, so only a read of the value finds it.
    damage(&dir, 1);
    assert!(matches!(log.read(Offset(1)), Err(LogError::Corrupt(_))));
    let ends = log.ends().expect("both ends");
    assert_eq!((ends.first_timestamp_us, ends.last_timestamp_us), (Some(5), Some(6)));
    let reader = LogReader::open(&dir.path()).expect("a reader");
    assert_eq!(reader.ends().expect("both ends"), ends);
}

#[test]
fn a_record_is_durable_once_it_is_synced() {
    let dir = LogDir::new();
    let config = LogConfig::default();
    let log = Log::open(&dir.path(), config.clone()).expect("a new log");
    append(&log, &[b"synced"]).expect("an append");
    assert_eq!(log.durable_offset(), Offset(1));
    drop(log);
    let log = Log::open(&dir.path(), LogConfig { sync: SyncPolicy::Never, ..config });
    let log = log.expect("a log");
    assert_eq!(log.durable_offset(), Offset(1));
    append(&log, &[b"not yet", b"nor this"]).expect("an append");
    assert_eq!((log.durable_offset(), log.next_offset()), (Offset(1), Offset(3)));
    assert_eq!(log.committed_offset(), Offset(3), "nobody truncates it");
    log.close().expect("a clean close");
    assert_eq!(log.durable_offset(), Offset(3));
}
