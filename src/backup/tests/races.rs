//! A first backup of a source whose retention or compaction is faster than the copy.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::caller::{Directory, Silent};
use super::{BACKUP, MemoryDisk, pass};
use crate::backup::{
    BackupError, BackupPass, Bounds, Cut, Options, Outcome, Session, Source, Stop,
};
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::copies::backup::test_source::{TestSource, describe};
use crate::log::{CatalogReader, FrameForm, Frames, LogEntry, LogId, LogName, Offset};

/// A source that changes before each read of one log's records.
struct Busy<'a> {
    dir: Directory,
    log: &'a str,
    /// Gets the number of earlier reads.
    change: &'a (dyn Fn(u64) + Sync),
    n_reads: AtomicU64,
}

impl Source for Busy<'_> {
    fn check_complete(&self) -> Result<(), BackupError> {
        self.dir.check_complete()
    }

    fn list(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, BackupError> {
        self.dir.list(only)
    }

    fn id_of(&self, name: &LogName) -> Result<LogId, BackupError> {
        self.dir.id_of(name)
    }

    fn cut(&self, only: Option<&LogName>) -> Result<Option<Cut>, BackupError> {
        self.dir.cut(only)
    }

    fn with_cursors(&self, log: &LogEntry) -> Result<LogEntry, BackupError> {
        self.dir.with_cursors(log)
    }

    fn bounds_to_copy(&self, log: &LogEntry, seen: Offset) -> Result<Bounds, BackupError> {
        self.dir.bounds_to_copy(log, seen)
    }

    fn check_outcomes(&self, log: &LogEntry) -> Result<(), BackupError> {
        self.dir.check_outcomes(log)
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, BackupError> {
        self.dir.outcomes(log, end)
    }

    fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, BackupError> {
        if log.name.as_str() == self.log {
            (self.change)(self.n_reads.fetch_add(1, Ordering::Relaxed));
        }
        self.dir.frames_as(log, range, form)
    }

    fn saved_producers(&self, log: &LogEntry, end: Offset) -> Result<Vec<u8>, BackupError> {
        self.dir.saved_producers(log, end)
    }
}

/// Makes a first backup while `log` changes. Returns its disk, and its failures.
fn back_up(
    source: &TestSource,
    log: &str,
    change: &(dyn Fn(u64) + Sync),
) -> (MemoryDisk, Vec<BackupError>) {
    let disk = MemoryDisk::new(true);
    let dir = Directory(CatalogReader::open(source.path()).unwrap());
    let source = &Busy { dir, log, change, n_reads: AtomicU64::new(0) };
    let path = Path::new(BACKUP);
    let backup = &BackupDir::open_on(Arc::new(disk.clone()), path, Offset(0)).unwrap();
    let options = &Options::default();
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
fn a_new_copy_begins_where_its_source_does_until_it_has_a_record() {
    for truncated_at in [0, 1] {
        let source = TestSource::new();
        ["x", "y", "z"].into_iter().for_each(|value| source.append("a", 0, value));
        let truncate = |n_reads| {
            if n_reads == truncated_at {
                source.truncate("a", 2);
            }
        };
        let (disk, failures) = back_up(&source, "a", &truncate);
        let codes = Vec::from_iter(failures.iter().map(BackupError::code));
        if truncated_at == 0 {
            assert!(codes.is_empty(), "{codes:?}");
            assert_eq!(content(&disk), "a: z, cursor 0");
        } else {
            assert_eq!(codes, ["backup_gap"]);
        }
    }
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
    let (disk, failures) = back_up(&source, "kv", &rewrite);
    assert!(matches!(failures[..], [BackupError::Outpaced { .. }]), "{failures:?}");
    assert!(!super::is_marked(&disk), "the other logs can't be restored");
    assert_eq!(content(&disk), "a: x, cursor 0");
    assert_eq!(unfinished_logs(&disk), ["kv"]);

    drop(pass(source.path(), &disk).unwrap());
    assert_eq!(content(&disk), "a: x, kv: k, cursor 0");
    assert!(unfinished_logs(&disk).is_empty());
}
