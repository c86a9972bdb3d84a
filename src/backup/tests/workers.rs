//! Tests a pass that works on several logs at once.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::caller::{Directory, Silent};
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::time::as_of;
use super::{BACKUP, content, grow, is_marked, pass, with_options};
use crate::backup::{BackupError, BackupPass, Options, Outcome, Session, Stop};
use crate::locks::{Condvar, Mutex};
use crate::log::copies::backup::testing::TestSource;
use crate::log::copies::backup::{BackupDir, LogCopy};
use crate::log::fs::OsFileSystem;
use crate::log::{CatalogReader, Frames, LogEntry, LogName, Numbers, ONLY_GAPS, Offset};

fn concurrent() -> Options {
    Options { is_concurrent: true, ..Options::default() }
}

fn open(disk: &MemoryDisk) -> BackupDir {
    BackupDir::open_on(Arc::new(disk.clone()), Path::new(BACKUP), Offset(0)).unwrap()
}

fn open_log(backup: &BackupDir, name: &str) -> LogCopy {
    let catalog = backup.catalog().unwrap();
    backup.open_log(catalog.get(&LogName::new(name).unwrap()).unwrap()).unwrap()
}

/// Runs a concurrent pass, with `before_read` before each read of a log's records.
fn back_up(dir: &Path, disk: &MemoryDisk, before_read: &(dyn Fn(&LogEntry) + Sync)) -> Outcome {
    let source = &Directory { reader: CatalogReader::open(dir).unwrap(), before_read };
    let backup = &open(disk);
    let options = &concurrent();
    let stop = &Stop::when(|| false);
    let session = Session { backup, path: Path::new(BACKUP), options, observer: &Silent, stop };
    let mut outcome = Outcome::default();
    BackupPass::new(session, source).run(true, &mut outcome).unwrap();
    outcome
}

/// Appends a pack that has no record up to `next`, and whose successors lie below `compacted_to`.
fn append_removed(copy: &mut LogCopy, next: u64, compacted_to: Offset) {
    copy.append(&Frames { next: Offset(next), compacted_to, ..Frames::default() }).unwrap();
}

#[test]
fn logs_are_copied_at_once_and_reported_in_their_order() {
    let source = TestSource::new();
    ["a", "b", "kv"].into_iter().for_each(|log| source.append(log, 0, "x"));
    let n_begun = Mutex::new(0);
    let begun = Condvar::default();
    let wait_for_all = |_: &LogEntry| {
        *n_begun.lock() += 1;
        begun.notify_all();
        let max_wait = Duration::from_secs(60);
        let n_begun = *begun.wait_timeout_while(n_begun.lock(), max_wait, |count| *count < 4);
        assert!(n_begun >= 4, "the logs are copied one after the other");
    };
    let outcome = back_up(source.path(), &MemoryDisk::new(true), &wait_for_all);
    let names = Vec::from_iter(outcome.logs.iter().map(|log| log.name.as_str()));
    assert_eq!(names, ["@default", "a", "b", "in", "kv"]);
}

#[test]
fn only_the_last_compacted_log_removes_the_mark_and_each_undoes_its_own_part() {
    let source = TestSource::new();
    for is_first_whole in [true, false] {
        let disk = MemoryDisk::new(true);
        let backup = pass(source.path(), &disk).unwrap();
        let [mut first, mut second] = ["a", "b"].map(|name| open_log(&backup, name));
        append_removed(&mut first, 3, Offset(if is_first_whole { 3 } else { 9 }));
        append_removed(&mut second, 3, Offset(9));

        // The mark doesn't make this a first copy, which has no cut to keep.
        let name = LogName::new("kv").unwrap();
        let numbers = Numbers::new(5, [], Vec::new(), 0);
        backup.put_first_numbers(&name, &numbers).unwrap();
        assert!(backup.catalog().unwrap().get(&name).unwrap().numbers.is_unused());

        assert_eq!(first.finish().unwrap().end, Offset(if is_first_whole { 3 } else { 0 }));
        assert!(is_marked(&disk), "UNMARKED while a log lacks keys");
        assert_eq!(second.finish().unwrap().end, Offset(0));
        assert!(!is_marked(&disk));
    }
}

#[test]
fn the_mark_stays_if_one_of_its_logs_is_never_finished() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    let backup = pass(source.path(), &disk).unwrap();
    let [mut failed, mut whole] = ["a", "b"].map(|name| open_log(&backup, name));
    append_removed(&mut failed, 3, Offset(9));
    append_removed(&mut whole, 3, Offset(3));
    drop(failed);
    whole.finish().unwrap();
    assert!(is_marked(&disk));
}

#[test]
fn after_a_power_cut_the_catalog_and_the_time_promise_only_what_the_logs_have() {
    let source = tempfile::tempdir().unwrap();
    let random = &mut Random::new(1);
    let older = MemoryDisk::new(true);
    grow(source.path());
    drop(pass(source.path(), &older).unwrap());
    let old_time = as_of(&older).time_us;
    grow(source.path());
    let expected = content(Arc::new(OsFileSystem), source.path());

    for n_calls in (0..).step_by(3) {
        let disk = older.after(End::Killed, random);
        disk.end_after(n_calls);
        let run = |pass: &BackupPass<'_>, outcome: &mut Outcome| pass.run(false, outcome);
        let is_done = with_options(source.path(), &disk, &concurrent(), run).is_ok();
        let disk = disk.after(End::PowerCut, random);

        // This fails if a cursor points beyond its log.
        let left = content(Arc::new(disk.clone()), Path::new(BACKUP));
        let time = as_of(&disk).time_us;
        assert!(
            time == old_time || time > old_time && left == expected,
            "LOST after {n_calls} calls"
        );
        if is_done {
            return assert!(time > old_time && n_calls > 20);
        }
    }
}

#[test]
fn a_log_that_ends_in_a_gap_is_compared_with_few_reads() {
    let with_gap = |values: &[&str], source: TestSource| {
        values.iter().for_each(|value| source.append("a", 0, value));
        let dir = tempfile::tempdir().unwrap();
        let copied =
            std::process::Command::new("cp").arg("-aT").args([source.path(), dir.path()]).status();
        assert!(copied.unwrap().success());
        let logs = BackupDir::open_on(Arc::new(OsFileSystem), dir.path(), Offset(0)).unwrap();
        for name in ["a", "b"] {
            let mut log = open_log(&logs, name);
            append_removed(&mut log, 10_000_000, ONLY_GAPS);
            log.finish().unwrap();
        }
        dir
    };
    let common = TestSource::new();
    let source = with_gap(&["first", "last"], common.fork());
    let disk = MemoryDisk::new(true);
    drop(pass(source.path(), &disk).unwrap());

    let n_reads = AtomicU64::new(0);
    let count = |log: &LogEntry| {
        n_reads.fetch_add((log.name.as_str() != "in").into(), Ordering::Relaxed);
    };
    let outcome = back_up(source.path(), &disk, &count);
    assert!(outcome.failures.is_empty(), "{:?}", outcome.failures);
    assert!(outcome.logs.iter().all(|log| !log.is_uncompared));
    assert!(n_reads.load(Ordering::Relaxed) <= 8, "{n_reads:?}");

    for other_history in [&["first", "other"][..], &["first"], &["first", "last", "more"]] {
        let failure = pass(with_gap(other_history, common.fork()).path(), &disk).map(drop);
        assert!(matches!(failure, Err(BackupError::Mismatch { .. })), "{other_history:?}");
    }
}
