//! Tests that a backup has each transaction whole or not at all.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::disk_call::Call;
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::{BACKUP, Options, pass, with_options, with_pass};
use crate::backup::{BackupError, BackupPass, Outcome};
use crate::log::copies::backup::testing::{TestSource, describe};
use crate::log::fs::{Access, DirEntry, DirLock, FileSystem, LockKind, StorageFile};
use crate::log::{CatalogReader, LogError, LogName, Offset};

fn back_up(source: &TestSource, disk: &MemoryDisk) {
    drop(pass(source.path(), disk).unwrap());
}

/// The error code of a pass that has to fail.
fn rejection(source: &TestSource, disk: &MemoryDisk) -> String {
    pass(source.path(), disk).map(drop).unwrap_err().code().to_string()
}

fn read(disk: &MemoryDisk) -> String {
    describe(Arc::new(disk.clone()), Path::new(BACKUP))
}

fn settle(disk: &MemoryDisk) -> Result<(), LogError> {
    CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP))?.settle_backup()
}

/// What a server on the backup would show. This ends the disk, but `after` can still copy it.
fn restored(disk: &MemoryDisk) -> String {
    let disk = disk.after(End::Killed, &mut Random::new(1));
    settle(&disk).unwrap();
    read(&disk)
}

/// Two states of a source. In the older one, a committed transaction lies behind an open one in only one of its logs.
fn two_cuts() -> [TestSource; 2] {
    let older = TestSource::new();
    older.abort(&older.begin(&["a", "b"], "aborted"));
    let open = older.begin(&["a"], "slow");
    older.commit(&older.begin(&["a", "b"], "first"));
    let newer = older.fork();
    newer.commit(&open);
    newer.commit(&newer.begin(&["a", "b", "kv"], "second"));
    newer.abort(&newer.begin(&["b"], "aborted"));
    newer.save("b");
    [older, newer]
}

const OLDER: &str = "a: first, b: first, cursor 1";
const NEWER: &str = "a: slow first second, b: first second, kv: second, cursor 3";

#[test]
fn a_backup_that_ends_at_any_call_restores_as_one_of_two_cuts() {
    let [older, newer] = two_cuts();
    let random = &mut Random::new(1);
    let first = MemoryDisk::new(true);
    back_up(&older, &first);
    assert_eq!(read(&first), "a: …, b: first, cursor 1");
    for n_calls in (0..).step_by(3) {
        let disk = first.after(End::Killed, random);
        disk.end_after(n_calls);
        let result = pass(newer.path(), &disk).map(drop);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        let disk = disk.after(if n_calls % 2 == 0 { End::Killed } else { End::PowerCut }, random);
        let found = restored(&disk);
        let disk = disk.after(End::Killed, random);
        assert!(found == NEWER || (found == OLDER && result.is_err()), "{n_calls} calls: {found}");
        assert_eq!(read(&disk).contains("second"), found == NEWER, "{n_calls} calls");
        back_up(&newer, &disk);
        assert_eq!(read(&disk), NEWER, "{n_calls} calls");
        if !was_interrupted {
            return assert!(n_calls > 50, "the backup does nothing");
        }
    }
}

/// Copies frames and outcomes, like an attempt that ends before it writes its catalog.
fn attempt(pass: &BackupPass<'_>, outcome: &mut Outcome) -> Result<(), BackupError> {
    let catalog = pass.backup.catalog().unwrap();
    let logs = pass.source.list(None)?;
    logs.iter().try_for_each(|log| pass.copy(pass.check(log, &catalog)?, false, outcome).map(drop))
}

fn copy_without_catalog(source: &TestSource, disk: &MemoryDisk) {
    drop(with_pass(source.path(), disk, attempt).unwrap());
}

#[test]
fn a_second_attempt_that_ends_at_any_call_never_claims_the_offsets_that_it_has_skipped() {
    for (n_calls, end) in (0..).flat_map(|n| [(n, End::Killed), (n, End::PowerCut)]) {
        let source = TestSource::new();
        let open = vec![("a", source.join("a"))];
        let disk = MemoryDisk::new(true);
        let result = with_pass(source.path(), &disk, |pass, outcome| {
            attempt(pass, outcome).unwrap();
            ["x", "y", "z"].into_iter().for_each(|value| source.append("a", 0, value));
            source.commit(&open);
            source.truncate("a", 2);
            disk.end_after(n_calls);
            attempt(pass, outcome)
        });
        let result = result.map(drop);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        let disk = disk.after(end, &mut Random::new(1));
        if let Err(error) = pass(source.path(), &disk) {
            panic!("STUCK after {n_calls} calls: {error}");
        }

        let reader = CatalogReader::open_on(Arc::new(disk), Path::new(BACKUP)).unwrap();
        let copy = reader.read(reader.load().unwrap().get(&LogName::new("a").unwrap()).unwrap());
        assert_eq!(copy.unwrap().lowest_offset(), Offset(2), "a GAP after {n_calls} calls");
        if !was_interrupted && end == End::PowerCut {
            return assert!(n_calls > 10, "the attempt does nothing");
        }
    }
}

#[test]
fn an_unfinished_first_copy_has_the_committed_records_for_a_repair_to_accept() {
    let [older, _] = two_cuts();
    let disk = MemoryDisk::new(true);
    copy_without_catalog(&older, &disk);
    assert_eq!(restored(&disk), "a: first, b: first, cursor 0");
}

#[test]
fn settling_survives_a_crash_at_any_call_and_gives_no_number_twice() {
    let [older, newer] = two_cuts();
    let random = &mut Random::new(1);
    let unfinished = MemoryDisk::new(true);
    back_up(&older, &unfinished);
    copy_without_catalog(&newer, &unfinished);
    for n_calls in 0.. {
        let disk = unfinished.after(End::Killed, random);
        disk.end_after(n_calls);
        let is_done = settle(&disk).is_ok() && !disk.has_ended();
        let disk = disk.after(End::PowerCut, random);
        assert!(!read(&disk).contains("second") && !read(&disk).contains("slow"));
        settle(&disk).unwrap();
        assert_eq!(read(&disk), OLDER, "{n_calls} calls");
        let reader = CatalogReader::open_on(Arc::new(disk), Path::new(BACKUP)).unwrap();
        let catalog = reader.load().unwrap();
        assert_eq!(Vec::from_iter(catalog.logs().map(|log| log.numbers.next())), [1, 5, 5, 1, 2]);
        assert!(catalog.logs().all(|log| !reader.read(log).unwrap().outcomes().is_backup()));
        if is_done {
            return assert!(n_calls > 10, "nothing is settled");
        }
    }
}

/// A disk on which something else happens before a certain call opens a file.
#[derive(Clone)]
struct Interrupted {
    disk: MemoryDisk,
    n_opens_left: Arc<AtomicU64>,
    action: Arc<dyn Fn() + Send + Sync>,
}

impl std::fmt::Debug for Interrupted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.disk.fmt(f)
    }
}

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $kind:ty),*) -> $value:ty;)*) => {
        $(fn $name(&self, $($argument: $kind),*) -> io::Result<$value> {
            self.disk.$name($($argument),*)
        })*
    };
}

impl FileSystem for Interrupted {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        if self.n_opens_left.fetch_sub(1, Ordering::Relaxed) == 0 {
            (self.action)();
        }
        self.disk.open(path, access)
    }

    forward! {
        fn create_dir(dir: &Path) -> ();
        fn is_dir(path: &Path) -> bool;
        fn resolve(path: &Path) -> PathBuf;
        fn list(dir: &Path) -> Vec<DirEntry>;
        fn remove_file(path: &Path) -> ();
        fn remove_dir(dir: &Path) -> ();
        fn rename(from: &Path, to: &Path) -> ();
        fn sync_dir(dir: &Path) -> ();
        fn lock_dir(dir: &Path, kind: LockKind) -> Option<DirLock>;
    }
}

#[test]
fn a_pass_is_a_cut_whenever_a_commit_and_a_compaction_come_in_between() {
    let original = TestSource::new();
    original.commit(&original.begin(&["kv", "a"], "k1"));
    let cuts =
        ["a: k1, kv: k1, cursor 1", "a: k1 k2, kv: k1 k2, cursor 2", "a: k1 k2, kv: k2, cursor 2"];
    for n_opens in (0..).step_by(7) {
        let source = Arc::new(original.fork());
        let changed = Arc::clone(&source);
        let action = Arc::new(move || {
            changed.commit(&changed.begin(&["kv", "a"], "k2"));
            changed.compact();
        });
        let disk = Interrupted {
            disk: MemoryDisk::new(true),
            n_opens_left: Arc::new(n_opens.into()),
            action,
        };
        drop(pass(source.path(), &disk).unwrap());
        let found = restored(&disk.disk);
        assert!(cuts.contains(&&*found), "{n_opens} opens: {found}");
        if disk.n_opens_left.load(Ordering::Relaxed) < n_opens {
            return assert!(n_opens > 20, "the backup does nothing");
        }
    }
}

#[test]
fn a_copy_keeps_the_aborts_that_its_source_has_dropped() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    let open = source.begin(&["a"], "aborted");
    back_up(&source, &disk);
    source.abort(&open);
    source.save("a");
    // The copy ends where the source has saved the abort, and now begins. It doesn't know the abort yet.
    source.commit(&source.begin(&["a"], "first"));
    source.truncate("a", 1);
    source.save("a");
    back_up(&source, &disk);
    assert_eq!(read(&disk), "a: first, cursor 1");

    source.commit(&source.begin(&["a"], "second"));
    source.truncate("a", 2);
    source.save("a");
    back_up(&source, &disk);
    assert_eq!(read(&disk), "a: first second, cursor 2");
}

#[test]
fn a_copy_never_gets_beyond_an_abort_that_it_does_not_know() {
    let source = Arc::new(TestSource::new());
    let open = source.begin(&["a"], "aborted");
    let disk = MemoryDisk::new(true);
    let changed = Arc::clone(&source);
    let once = std::sync::Once::new();
    // The source moves on while the pass saves the outcomes that it has read.
    disk.intercept(move |call, path| {
        if call == Call::Sync && path.to_string_lossy().contains("outcomes") {
            once.call_once(|| {
                changed.abort(&open);
                changed.save("a");
                changed.append("a", 0, "removed");
                changed.append("a", 0, "kept");
            });
        }
        Ok(())
    });
    back_up(&source, &disk);
    source.truncate("a", 2);
    source.save("a");
    let result = pass(source.path(), &disk).map(drop);
    assert_eq!(read(&disk), "a: …, cursor 0");
    assert_eq!(result.unwrap_err().code(), "backup_gap");
}

#[test]
fn accepting_a_gap_aborts_what_the_source_has_forgotten() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    let open = source.begin(&["a"], "aborted");
    back_up(&source, &disk);
    source.abort(&open);
    source.save("a");
    for value in ["lost", "kept"] {
        source.commit(&source.begin(&["a"], value));
    }
    source.truncate("a", 2);
    source.save("a");
    assert_eq!(rejection(&source, &disk), "backup_gap");
    assert_eq!(read(&disk), "a: …, cursor 2");

    let options = &Options { accepts_loss: true, ..Options::default() };
    drop(with_options(source.path(), &disk, options, |pass, it| pass.run(false, it)).unwrap());
    back_up(&source, &disk);
    assert_eq!(read(&disk), "a: kept, cursor 2");
}

#[test]
fn equal_frames_with_other_outcomes_are_a_mismatch() {
    let undecided = TestSource::new();
    let open = undecided.begin(&["a"], "value");
    let [committed, aborted, joined] = [(); 3].map(|()| undecided.fork());
    committed.commit(&open);
    aborted.abort(&open);
    joined.join("a");
    for (first, second) in [
        (&committed, &aborted),
        (&aborted, &committed),
        (&committed, &undecided),
        (&joined, &undecided),
    ] {
        let disk = MemoryDisk::new(true);
        back_up(first, &disk);
        let has_value = read(&disk).contains("value");
        assert_eq!(rejection(second, &disk), "backup_mismatch");
        assert_eq!(read(&disk).contains("value"), has_value);
    }
}

#[test]
fn a_long_transaction_is_compared_although_later_aborts_were_dropped() {
    let committed = TestSource::new();
    let long = committed.begin(&["a"], "early");
    committed.abort(&committed.begin(&["a"], "aborted"));
    committed.save("a");
    for value in ["middle", "late"] {
        committed.append("a", long[0].1, value);
    }
    let aborted = committed.fork();
    committed.commit(&long);
    aborted.abort(&long);
    committed.truncate("a", 3);
    committed.save("a");
    let disk = MemoryDisk::new(true);
    back_up(&committed, &disk);
    assert_eq!(read(&disk), "a: late, cursor 1");
    assert_eq!(rejection(&aborted, &disk), "backup_mismatch");
}

#[test]
fn a_copy_continues_after_compaction_has_removed_its_aborted_last_record() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    source.commit(&source.begin(&["kv"], "k1"));
    let open = source.begin(&["kv"], "x1");
    back_up(&source, &disk);
    source.abort(&open);
    source.commit(&source.begin(&["kv"], "l1"));
    source.compact();
    back_up(&source, &disk);
    assert_eq!(read(&disk), "kv: k1 l1, cursor 2");
}

#[test]
fn a_copy_is_compacted_only_by_what_its_catalog_has_committed() {
    let source = TestSource::new();
    let disk = MemoryDisk::new(true);
    for value in ["k1", "k2"] {
        source.commit(&source.begin(&["kv"], value));
    }
    source.begin(&["kv"], "k3");
    let options = &Options { prunes: true, ..Options::default() };
    drop(with_options(source.path(), &disk, options, |pass, it| pass.run(true, it)).unwrap());
    assert_eq!(restored(&disk), "kv: k2, cursor 2");
}
