//! Two machines share a directory on a file server. As with NFS, locks on files hold on both
//! machines, but locks on directories hold on one only.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use proglog::testing::log::fs::{
    Access, DirEntry, DirLock, FileId, FileSystem, LockKind, Mapping, OsFileSystem, StorageFile,
};
use proglog::testing::log::{
    CommitPolicy, Consent, Log, LogConfig, LogError, LogReader, Offset, repair_on,
};
use proglog::testing::private_methods::*;
use tempfile::TempDir;

use crate::support::{LogDir, append, damage, records, small_segments};
use crate::waiting::PATIENCE;

const EIO: i32 = 5;
const ESTALE: i32 = 116;

/// A machine that has mounted the directory. It takes locks on directories on one of its own.
#[derive(Clone, Debug)]
struct Machine {
    own: Arc<TempDir>,
    /// An outdated listing, which the next call of `list` returns.
    outdated: Arc<Mutex<Option<Vec<DirEntry>>>>,
    /// Whether the next removal of a file fails.
    fails_removal: Arc<AtomicBool>,
}

impl Machine {
    fn new() -> Machine {
        let own = Arc::new(tempfile::tempdir().expect("a directory"));
        Machine { own, outdated: Arc::default(), fails_removal: Arc::default() }
    }

    fn open(&self, dir: &LogDir) -> Result<Log, LogError> {
        Log::open_on(Arc::new(self.clone()), &dir.path(), small_segments())
    }
}

impl FileSystem for Machine {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        OsFileSystem.create_dir(dir)
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        OsFileSystem.is_dir(path)
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        OsFileSystem.resolve(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let outdated = self.outdated.lock().expect("no panic").take();
        outdated.map_or_else(|| OsFileSystem.list(dir), Ok)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        let inner = OsFileSystem.open(path, access)?;
        Ok(Arc::new(ServerFile { path: path.to_path_buf(), inner }))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        if self.fails_removal.swap(false, Ordering::SeqCst) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        OsFileSystem.remove_file(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFileSystem.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsFileSystem.sync_dir(dir)
    }

    fn lock_dir(&self, _: &Path, kind: LockKind) -> io::Result<Option<DirLock>> {
        OsFileSystem.lock_dir(self.own.path(), kind)
    }

    fn needs_file_lock(&self, _: &Path) -> io::Result<bool> {
        Ok(true)
    }

    fn lock_file(&self, file: &Path) -> io::Result<Option<DirLock>> {
        OsFileSystem.lock_file(file)
    }
}

/// A file on the server. Once another machine has removed it, every call fails with ESTALE.
#[derive(Debug)]
struct ServerFile {
    path: PathBuf,
    inner: Arc<dyn StorageFile>,
}

impl ServerFile {
    fn known(&self) -> io::Result<&dyn StorageFile> {
        if self.path.exists() {
            Ok(&*self.inner)
        } else {
            Err(io::Error::from_raw_os_error(ESTALE))
        }
    }
}

impl StorageFile for ServerFile {
    fn len(&self) -> io::Result<u64> {
        self.known()?.len()
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        self.known()?.id()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.known()?.set_len(len)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.known()?.read_at(buffer, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        self.known()?.write_at(bytes, position)
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        self.known()?.reserve(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.known()?.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.known()?.sync_all()
    }

    fn map(&self, position: u64, n_bytes: usize, access: Access) -> io::Result<Mapping> {
        self.known()?.map(position, n_bytes, access)
    }
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(outcome: Result<T, LogError>) {
    assert!(matches!(outcome, Err(LogError::InUse { .. })), "{outcome:?}");
}

#[test]
fn a_writer_on_another_machine_is_rejected_until_the_first_has_closed() {
    let dir = LogDir::new();
    let one = Machine::new();
    let other = Machine::new();
    let log = one.open(&dir).expect("a new log");
    assert_rejected(one.open(&dir));
    assert_rejected(other.open(&dir));
    append(&log, &[b"mine"]).expect("an append");
    assert_rejected(repair_on(Arc::new(other.clone()), &dir.path(), Consent::AcceptLoss));
    drop(log);
    let log = other.open(&dir).expect("the next writer");
    assert_eq!(log.next_offset(), Offset(1));
    assert_rejected(one.open(&dir));
}

#[test]
fn the_lock_is_kept_while_segments_come_and_go() {
    let dir = LogDir::new();
    let one = Machine::new();
    let other = Machine::new();
    let log = one.open(&dir).expect("a new log");
    for round in 0..4 {
        let before = OsFileSystem.list(&dir.path()).expect("names");
        while log.segments().len() < 4 {
            append(&log, &[&[7; 100]]).expect("an append");
        }
        assert_rejected(other.open(&dir));
        log.truncate_before(log.next_offset()).expect("a truncated log");
        assert_eq!(log.segments().len(), 1, "in round {round}");
        assert_rejected(other.open(&dir));
        *other.outdated.lock().expect("no panic") = Some(before);
        assert_rejected(other.open(&dir));
    }
}

#[test]
fn the_lock_is_kept_when_a_truncation_follows_a_failed_removal() {
    let dir = LogDir::new();
    let one = Machine::new();
    let other = Machine::new();
    let config = LogConfig { commit: CommitPolicy::Explicit, ..small_segments() };
    let log = Log::open_on(Arc::new(one.clone()), &dir.path(), config).expect("a new log");
    while log.segments().len() < 4 {
        append(&log, &[&[7; 100]]).expect("an append");
    }
    one.fails_removal.store(true, Ordering::SeqCst);
    let second = log.segments()[1].base_offset;
    assert!(log.truncate_before(second).is_err());
    log.truncate_after(second).expect("a tail truncation");
    while log.segments().len() < 3 {
        append(&log, &[&[7; 100]]).expect("an append");
    }
    log.truncate_before(second).expect("a truncated log");
    assert_eq!(log.lowest_offset(), second);
    assert_rejected(other.open(&dir));
}

/// A link whose target is missing, for example.
#[test]
fn a_store_that_is_listed_and_can_not_be_opened_is_an_error() {
    let dir = LogDir::new();
    let machine = Machine::new();
    fs::create_dir(dir.path()).expect("a directory");
    symlink("nowhere", dir.file("0.store")).expect("a link");
    let (outcome, answered) = mpsc::channel();
    // If the call never returns, its thread ends with the test process.
    thread::spawn(move || outcome.send(machine.open(&dir).map(drop)));
    let opened = answered.recv_timeout(PATIENCE).expect("a result");
    assert!(matches!(opened, Err(LogError::Io { .. })), "{opened:?}");
}

#[test]
fn what_another_machine_removes_is_truncated_and_not_a_failed_read() {
    let dir = LogDir::new();
    let config = LogConfig { segment_bytes: 200_000, ..small_segments() };
    let log = Log::open(&dir.path(), config).expect("a new log");
    for _ in 0..40 {
        append(&log, &[&[7; 50_000]]).expect("an append");
    }
    let reader = LogReader::open_on(Arc::new(Machine::new()), &dir.path()).expect("a reader");
    reader.read(Offset(0)).expect("a record");
    let mut scan = reader.scan(Offset(0)).expect("a scan");
    scan.next_record().expect("a record").expect("a record");
    let lowest = log.truncate_before(Offset(20)).expect("a truncated log");
    let is_truncated = |error: &LogError| matches!(error, LogError::OutOfRange { lowest: now, .. } if *now == lowest);
    let scanned = scan.next_record().expect("a result").map(|record| record.offset);
    assert!(scanned.as_ref().is_err_and(is_truncated), "{scanned:?}");
    let read = reader.read(Offset(0));
    assert!(read.as_ref().is_err_and(is_truncated), "{read:?}");
    reader.refresh().expect("a look");
    let n_left = records(reader.scan(lowest).expect("a scan")).expect("records").len();
    assert_eq!(n_left as u64, 40 - lowest.0);
}

#[test]
fn a_repair_that_writes_the_oldest_store_anew_ends_with_the_log_free() {
    let dir = LogDir::new();
    let one = Machine::new();
    let other = Machine::new();
    let log = one.open(&dir).expect("a new log");
    for _ in 0..30 {
        append(&log, &[&[7; 100]]).expect("an append");
    }
    log.close().expect("a clean close");
    drop(log);
    damage(&dir, 1);
    let repaired = repair_on(Arc::new(one), &dir.path(), Consent::AcceptLoss).expect("repaired");
    assert!(repaired.left.is_empty(), "{repaired:?}");
    assert_eq!(other.open(&dir).expect("a log").next_offset(), Offset(30));
}
