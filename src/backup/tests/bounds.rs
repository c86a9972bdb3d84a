//! A backup that prunes, or mends its end, is killed or loses power before one file system call after the other.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::{BACKUP, End, MemoryDisk, Random, grow, with_options};
use crate::backup::{BackupError, Options};
use crate::log::for_tests::verify_on;
use crate::log::fs::{Access, FileSystem};
use crate::log::{CatalogReader, Log, LogConfig, LogName, LogSet, Offset, Verdict};

fn back_up(source: &Path, disk: &MemoryDisk, prunes: bool) -> Result<(), BackupError> {
    let options = &Options { prunes, ..Options::default() };
    with_options(source, disk, options, |pass, outcome| pass.run(true, outcome)).map(drop)
}

/// What `verify` and a reader find in one log of the backup.
#[derive(Debug)]
struct Found {
    is_damaged: bool,
    offsets: Range<Offset>,
}

fn examine(disk: &MemoryDisk) -> Vec<Found> {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    let catalog = reader.load().unwrap();
    let found = catalog.logs().map(|log| {
        let report = verify_on(Arc::new(disk.clone()), &reader.path_of(log), &|_| {}).unwrap();
        let is_damaged = report.verdict() == Verdict::Damaged;
        Found { is_damaged, offsets: report.lowest_offset..report.next_offset }
    });
    found.collect()
}

/// Durably removes the segment at `base` from each log of the backup.
fn lose(disk: &MemoryDisk, base: u64) {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    for log in reader.load().unwrap().logs() {
        let dir = reader.path_of(log);
        for kind in ["store", "index"] {
            disk.remove_file(&dir.join(format!("{base}.{kind}"))).unwrap();
        }
        disk.sync_dir(&dir).unwrap();
    }
}

/// Runs `change` on both logs of the source, and returns its result for the second.
fn with_logs<T>(source: &Path, change: impl Fn(&Log) -> T) -> T {
    let default = Arc::new(Log::open(source, LogConfig::default()).unwrap());
    let logs = LogSet::beside(&default).unwrap();
    change(&default);
    change(&logs.get(&LogName::new("orders").unwrap()).unwrap())
}

/// A source with a few segments in each log, its backup, and the base offsets of those segments.
fn backed_up() -> (tempfile::TempDir, MemoryDisk, Vec<u64>) {
    let source = tempfile::tempdir().unwrap();
    (0..3).for_each(|_| grow(source.path()));
    let disk = MemoryDisk::new(true);
    back_up(source.path(), &disk, false).unwrap();
    let segments = with_logs(source.path(), Log::segments);
    (source, disk, segments.iter().map(|segment| segment.base_offset.0).collect())
}

/// Interrupts a run at each call, and gives `check` what is left of each log. The next run then has to leave sound
/// copies with these `offsets`.
fn interrupt(source: &Path, before: &MemoryDisk, offsets: Range<Offset>, check: impl Fn(&Found)) {
    let random = &mut Random::new(1);
    for n_calls in 0.. {
        let disk = before.after(End::Killed, random);
        disk.end_after(n_calls);
        let result = back_up(source, &disk, true);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        for end in [End::Killed, End::PowerCut] {
            println!("after {n_calls} calls");
            let disk = disk.after(end, random);
            examine(&disk).iter().for_each(&check);
            back_up(source, &disk, true).unwrap();
            examine(&disk).iter().for_each(|log| assert_eq!(log.offsets, offsets));
            for log in examine(&disk.after(End::PowerCut, random)) {
                assert!(!log.is_damaged, "a FALSE ALARM: {log:?}");
                // The last segment that a killed run has removed may come back.
                assert!(log.offsets.start <= offsets.start, "LOST: {log:?}");
                assert_eq!(log.offsets.end, offsets.end);
            }
        }
        if !was_interrupted {
            return assert!(n_calls > 20, "the backup does nothing");
        }
    }
}

/// Makes all that is on the disk durable, as time does.
fn settled(disk: &MemoryDisk) -> MemoryDisk {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    for log in reader.load().unwrap().logs() {
        let dir = reader.path_of(log);
        for file in disk.list(&dir).unwrap().iter().filter(|entry| !entry.is_dir) {
            let file = disk.open(&dir.join(&file.name), Access::ReadWrite);
            file.unwrap().sync_all().unwrap();
        }
        disk.sync_dir(&dir).unwrap();
    }
    disk.clone()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_that_prunes_loses_nothing_else_and_raises_no_alarm() {
    let (source, disk, bases) = backed_up();
    let old_end = with_logs(source.path(), Log::next_offset);
    grow(source.path());
    let start = with_logs(source.path(), |log| log.truncate_before(Offset(bases[2])).unwrap());
    let end = with_logs(source.path(), Log::next_offset);
    interrupt(source.path(), &settled(&disk), start..end, |log| {
        assert!(!log.is_damaged, "a FALSE ALARM: {log:?}");
        assert!(log.offsets.start <= start && log.offsets.end >= old_end, "LOST: {log:?}");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_that_mends_its_end_is_damaged_exactly_until_it_has_that_end() {
    let (source, disk, bases) = backed_up();
    let old_end = with_logs(source.path(), Log::next_offset);
    bases[bases.len() - 2..].iter().for_each(|base| lose(&disk, *base));
    grow(source.path());
    let end = with_logs(source.path(), Log::next_offset);
    interrupt(source.path(), &settled(&disk), Offset(0)..end, |log| {
        assert_eq!(log.is_damaged, log.offsets.end < old_end, "{log:?}");
        assert!(log.offsets.end >= Offset(bases[bases.len() - 2]), "LOST: {log:?}");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_that_prunes_past_a_missing_segment_keeps_the_later_ones() {
    for lost in [0, 1] {
        let (source, disk, bases) = backed_up();
        lose(&disk, bases[lost]);
        let start = with_logs(source.path(), |log| log.truncate_before(Offset(bases[3])).unwrap());
        let end = with_logs(source.path(), Log::next_offset);
        interrupt(source.path(), &settled(&disk), start..end, |log| {
            assert!(log.offsets.start <= start && log.offsets.end == end, "LOST: {log:?}");
        });
    }
}
