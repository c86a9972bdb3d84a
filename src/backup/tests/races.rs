//! A first backup of a source whose retention or compaction is faster than the copy.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::caller::{Directory, Silent};
use super::{BACKUP, MemoryDisk, pass};
use crate::backup::{BackupError, BackupPass, Options, Outcome, Session, Stop};
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::testing::{TestSource, describe};
use crate::log::{CatalogReader, LogEntry, Offset};

/// Makes a first backup, and returns its disk and its failures. `change` runs before each read of the records of `log`,
/// and gets the number of earlier reads.
fn back_up(
    source: &TestSource,
    log: &str,
    prunes: bool,
    change: &(dyn Fn(u64) + Sync),
) -> (MemoryDisk, Vec<BackupError>) {
    let disk = MemoryDisk::new(true);
    let n_reads = AtomicU64::new(0);
    let before_read = &|entry: &LogEntry| {
        if entry.name.as_str() == log {
            change(n_reads.fetch_add(1, Ordering::Relaxed));
        }
    };
    let source = &Directory { reader: CatalogReader::open(source.path()).unwrap(), before_read };
    let path = Path::new(BACKUP);
    let backup = &BackupDir::open_on(Arc::new(disk.clone()), path, Offset(0)).unwrap();
    let options = &Options { prunes, ..Options::default() };
    let stop = &Stop::when(|| false);
    let session = Session { backup, path, options, observer: &Silent, stop };
    let mut outcome = Outcome::default();
    BackupPass::new(session, source).run(true, &mut outcome).unwrap();
    (disk, outcome.failures)
}

fn content(disk: &MemoryDisk) -> String {
    describe(Arc::new(disk.clone()), Path::new(BACKUP))
}

fn unfinished_logs(disk: &MemoryDisk) -> Vec<String> {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    let catalog = reader.load().unwrap();
    catalog.logs().filter(|log| reader.is_unfinished(log)).map(|it| it.name.to_string()).collect()
}

#[test]
fn a_first_copy_that_retention_overtakes_begins_later_or_passes_the_gap() {
    for truncated_at in [0, 1] {
        let source = TestSource::new();
        ["x", "y", "z"].into_iter().for_each(|value| source.append("a", 0, value));
        let truncate = |n_reads| {
            if n_reads == truncated_at {
                source.truncate("a", 2);
            }
        };
        let (disk, failures) = back_up(&source, "a", false, &truncate);
        assert!(failures.is_empty(), "{failures:?}");
        assert!(unfinished_logs(&disk).is_empty());
        assert_eq!(content(&disk), ["a: z, cursor 0", "a: x z, cursor 0"][truncated_at as usize]);
    }
}

#[test]
fn a_first_copy_takes_a_new_cut_if_retention_removes_all_of_the_old_one() {
    for (truncated_at, prunes, copied) in [(0, true, "z"), (1, true, "z"), (1, false, "w z")] {
        let source = TestSource::new();
        ["w", "x"].into_iter().for_each(|value| source.append("a", 0, value));
        let overtake = |n_reads| {
            if n_reads == truncated_at {
                ["y", "z"].into_iter().for_each(|value| source.append("a", 0, value));
                source.truncate("a", 3);
            }
        };
        let (disk, failures) = back_up(&source, "a", prunes, &overtake);
        assert!(failures.is_empty(), "{failures:?}");
        assert!(unfinished_logs(&disk).is_empty());
        assert_eq!(content(&disk), format!("a: {copied}, cursor 0"));
    }
}

#[test]
fn a_first_copy_that_never_catches_up_with_retention_fails_alone() {
    let source = TestSource::new();
    source.append("a", 0, "x");
    source.append("b", 0, "y");
    let overtake = |n_reads| {
        assert!(n_reads < 20, "the backup NEVER ENDS");
        source.append("a", 0, "x");
        source.truncate("a", n_reads + 1);
    };
    let (disk, failures) = back_up(&source, "a", true, &overtake);
    assert!(matches!(failures[..], [BackupError::Outrun { .. }]), "{failures:?}");
    assert_eq!(unfinished_logs(&disk), ["a"]);
    assert_eq!(super::time::as_of(&disk).time_us, None);

    drop(pass(source.path(), &disk).unwrap());
    assert_eq!(content(&disk), "a: x, b: y, cursor 0");
    assert!(unfinished_logs(&disk).is_empty());
}

#[test]
fn a_compacted_log_that_outpaces_its_copy_fails_alone() {
    let source = TestSource::new();
    source.append("a", 0, "x");
    source.append("kv", 0, "k");
    let rewrite = |n_reads| {
        assert!(n_reads < 20, "the backup NEVER ENDS");
        source.append("kv", 0, "k");
        source.compact();
    };
    let (disk, failures) = back_up(&source, "kv", false, &rewrite);
    assert!(matches!(failures[..], [BackupError::Outpaced { .. }]), "{failures:?}");
    assert!(!super::is_marked(&disk), "the other logs can't be restored");
    assert_eq!(content(&disk), "a: x, cursor 0");
    assert_eq!(unfinished_logs(&disk), ["kv"]);

    drop(pass(source.path(), &disk).unwrap());
    assert_eq!(content(&disk), "a: x, kv: k, cursor 0");
    assert!(unfinished_logs(&disk).is_empty());
}
