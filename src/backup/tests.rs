//! Tests a backup on a simulated disk, where the process is killed or the power fails before one file system call after
//! the other. By default only a sample of the calls is tried; `PROGLOG_SAMPLE=1` tries them all.

mod bounds;
pub(super) mod caller;
#[cfg(feature = "program")]
mod kafka_copy;
#[cfg(feature = "program")]
mod promotion;
mod races;
mod set_aside;
mod time;
mod transactions;
mod workers;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use self::caller::{Directory, Silent};
use self::memory_disk::{End, MemoryDisk};
use self::random::Random;
use crate::backup::{BackupError, BackupPass, Options, Outcome, Session, Stop};
use crate::log::copies::backup::BackupDir;
use crate::log::for_tests::verify_on;
use crate::log::fs::{FileSystem, OsFileSystem};
use crate::log::system::simulated::{disk_call, memory_disk, random};
use crate::log::{
    Append, CatalogReader, CursorUpdate, FindingKind, Log, LogConfig, LogEntry, LogName, LogSet,
    NewRecord, Offset, PackOptions, Record, SyncPolicy,
};

const BACKUP: &str = "/backup";

/// Appends batches to the default log and to a named one, and moves a cursor of each to its end.
fn grow(dir: &Path) {
    let config = LogConfig { segment_bytes: 1024, sync: SyncPolicy::Never, ..LogConfig::default() };
    let default = Arc::new(Log::open(dir, config).unwrap());
    let logs = LogSet::beside(&default).unwrap();
    let name = LogName::new("orders").unwrap();
    let _ = logs.create(&name, Default::default());
    for (name, log) in [(LogName::default(), &*default), (name.clone(), &logs.get(&name).unwrap())]
    {
        for _ in 0..3 {
            log.append(&Append::new(&[NewRecord::new(&[7; 150]); 3])).unwrap();
        }
        let update = CursorUpdate::new("mailer", log.next_offset());
        logs.catalog().set_cursor(logs.list().unwrap().get(&name).unwrap(), update).unwrap();
    }
}

/// One pass that leaves the backup open, as `--follow` does.
fn pass(dir: &Path, disk: &(impl FileSystem + Clone + 'static)) -> Result<BackupDir, BackupError> {
    with_pass(dir, disk, |pass, outcome| pass.run(false, outcome))
}

fn with_pass(
    dir: &Path,
    disk: &(impl FileSystem + Clone + 'static),
    work: impl FnOnce(&BackupPass<'_>, &mut Outcome) -> Result<(), BackupError>,
) -> Result<BackupDir, BackupError> {
    with_options(dir, disk, &Options::default(), work)
}

fn with_options(
    dir: &Path,
    disk: &(impl FileSystem + Clone + 'static),
    options: &Options,
    work: impl FnOnce(&BackupPass<'_>, &mut Outcome) -> Result<(), BackupError>,
) -> Result<BackupDir, BackupError> {
    let source = &Directory { reader: CatalogReader::open(dir).unwrap(), before_read: &|_| {} };
    let path = Path::new(BACKUP);
    let backup = BackupDir::open_on(Arc::new(disk.clone()), path, Offset(0));
    let mut backup = backup.map_err(|error| BackupError::Destination {
        error: Box::new(error),
        backup: path.to_owned(),
    })?;
    backup.keeps_bounds = !options.is_restore;
    let mut outcome = Outcome::default();
    let stop = &Stop::when(|| false);
    let session = Session { backup: &backup, path, options, observer: &Silent, stop };
    work(&BackupPass::new(session, source), &mut outcome)?;
    outcome.failures.pop().map_or(Ok(backup), Err)
}

fn is_marked(disk: &MemoryDisk) -> bool {
    let report = verify_on(Arc::new(disk.clone()), Path::new(BACKUP), &|_| {});
    report
        .is_ok_and(|report| report.findings.iter().any(|it| it.kind == FindingKind::IncompleteCopy))
}

fn content(fs: Arc<dyn FileSystem>, dir: &Path) -> Vec<(LogEntry, Vec<Record>)> {
    let Ok(reader) = CatalogReader::open_on(fs, dir) else { return Vec::new() };
    let with_records = |entry: &LogEntry| {
        let log = reader.read(entry).unwrap();
        assert!(entry.cursors().all(|cursor| cursor.offset <= log.next_offset()), "BEYOND");
        (entry.clone(), (0..log.next_offset().0).map(|at| log.read(Offset(at)).unwrap()).collect())
    };
    reader.load().unwrap().logs().map(with_records).collect()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_is_durable_when_it_ends_and_continues_after_a_crash_at_any_call() {
    back_up_with_crashes(grow);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_of_compressed_packs_continues_after_a_crash_at_any_call() {
    back_up_with_crashes(|dir| {
        grow(dir);
        let default = Arc::new(Log::open(dir, LogConfig::default()).unwrap());
        let logs = LogSet::beside(&default).unwrap();
        let orders = logs.get(&LogName::new("orders").unwrap()).unwrap();
        // One log ends with a pack, and the other with a plain segment.
        orders.seal().unwrap();
        let options = PackOptions { compress: true, merge_bytes: 0, ..PackOptions::default() };
        default.pack(&options).unwrap();
        orders.pack(&options).unwrap();
        assert!(orders.pack_status().packed_bytes > 0);
    });
}

/// Makes a first and an incremental backup of a source that `grow` writes.
fn back_up_with_crashes(grow: fn(&Path)) {
    let older = tempfile::tempdir().unwrap();
    let newer = tempfile::tempdir().unwrap();
    grow(older.path());
    let copied =
        std::process::Command::new("cp").arg("-aT").args([older.path(), newer.path()]).status();
    assert!(copied.unwrap().success());
    grow(newer.path());
    let expected = content(Arc::new(OsFileSystem), newer.path());
    let random = &mut Random::new(1);
    let of_backup = |disk: &MemoryDisk| content(Arc::new(disk.clone()), Path::new(BACKUP));
    let first = content(Arc::new(OsFileSystem), older.path());
    let step = std::env::var("PROGLOG_SAMPLE").map_or(5, |step| step.parse().unwrap());
    for n_calls in (0..).step_by(step) {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        disk.end_after(n_calls);
        let result = pass(older.path(), &disk).map(drop).and_then(|()| pass(newer.path(), &disk));
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        for end in [End::Killed, End::PowerCut] {
            let disk = disk.after(end, random);
            let left = of_backup(&disk);
            assert!(result.is_err() || left == expected, "LOST after {n_calls} calls");
            let has_first = left.len() == first.len()
                && left.iter().zip(&first).all(|((entry, records), (_, wanted))| {
                    entry.cursor("mailer").is_some() && records.starts_with(wanted)
                });
            let has_begun = disk.list(Path::new(BACKUP)).is_ok_and(|names| !names.is_empty());
            assert!(has_first || !has_begun || is_marked(&disk), "UNMARKED after {n_calls} calls");
            assert!(result.is_err() || !is_marked(&disk), "MARKED after {n_calls} calls");
            let _open = pass(newer.path(), &disk).unwrap();
            assert!(
                of_backup(&disk.after(End::PowerCut, random)) == expected,
                "LOST after {n_calls} calls"
            );
        }
        if !was_interrupted {
            return assert!(n_calls > 50, "the backup does nothing");
        }
    }
}

/// Sets keys of the log `kv`, and compacts it into several packs.
fn update_and_compact(dir: &Path, keys: &str) {
    let config = LogConfig { segment_bytes: 1024, sync: SyncPolicy::Never, ..LogConfig::default() };
    let default = Arc::new(Log::open(dir, config).unwrap());
    let logs = LogSet::beside(&default).unwrap();
    let name = LogName::new("kv").unwrap();
    let _ = logs.create(&name, Default::default());
    let log = logs.get(&name).unwrap();
    for key in keys.as_bytes().chunks(1) {
        let record = NewRecord { key: Some(key), ..NewRecord::new(&[7; 300]) };
        log.append(&Append::new(&[record])).unwrap();
    }
    log.seal().unwrap();
    log.pack(&PackOptions { compact: true, merge_bytes: 0, ..PackOptions::default() }).unwrap();
}

/// Checks that the backup has the newest value of each of the `keys` before its end, and returns that end.
#[track_caller]
fn check_keys(disk: &MemoryDisk, keys: &str) -> usize {
    let reader = CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP)).unwrap();
    let log =
        reader.read(reader.load().unwrap().get(&LogName::new("kv").unwrap()).unwrap()).unwrap();
    let mut found = BTreeMap::new();
    let mut scan = log.scan(Offset(0)).unwrap();
    while let Some(record) = scan.next_record().map(Result::unwrap) {
        found.insert(record.key.unwrap()[0], record.offset.0);
    }
    let end = log.next_offset().0;
    assert_eq!(found, BTreeMap::from_iter(keys.bytes().zip(0..end)), "OTHER VALUES");
    end as usize
}

#[test]
fn a_backup_moves_its_end_when_the_source_is_compacted_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let disk = MemoryDisk::new(true);
    update_and_compact(dir.path(), "abc");
    let copied = with_pass(dir.path(), &disk, |pass, outcome| {
        let entry = pass.source.list(Some(&LogName::new("kv").unwrap()))?.remove(0);
        let checked = pass.check(&entry, &pass.backup.catalog().unwrap())?;
        update_and_compact(dir.path(), "adbe");
        pass.copy(checked, false, outcome).map(drop)
    });
    drop(copied.unwrap());
    assert_eq!(check_keys(&disk, "abcadbe"), 7);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_that_ends_within_compacted_records_is_marked() {
    const KEYS: &str = "abcdefghdiefgha";
    let older = tempfile::tempdir().unwrap();
    let newer = tempfile::tempdir().unwrap();
    update_and_compact(older.path(), &KEYS[..3]);
    let copied =
        std::process::Command::new("cp").arg("-aT").args([older.path(), newer.path()]).status();
    assert!(copied.unwrap().success());
    update_and_compact(newer.path(), &KEYS[3..]);
    let random = &mut Random::new(1);
    for n_calls in 0.. {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        drop(pass(older.path(), &disk).unwrap());
        disk.end_after(n_calls);
        let result = pass(newer.path(), &disk).map(drop);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        let disk = disk.after(if n_calls % 3 == 0 { End::Killed } else { End::PowerCut }, random);
        if !is_marked(&disk) {
            check_keys(&disk, KEYS);
        }
        drop(pass(newer.path(), &disk).unwrap());
        assert!(!is_marked(&disk) && check_keys(&disk, KEYS) == KEYS.len());
        if !was_interrupted {
            return assert!(n_calls > 20, "the backup does nothing");
        }
    }
}
