//! A log's directory: its segment files, and other names in it.
//!
//! Invariant: a segment's files are named by its base offset in decimal without padding. So each offset has exactly one
//! name, and `verify` reports any other spelling as an unknown file.
//!
//! The constants below name the other files and folders that belong in the directory. `verify` doesn't report those as
//! unknown files.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::fs::{
    Access, DirLock, FileId, FileSystem, LockKind, StorageFile, copy, read_full, write_full,
};
use super::system_names::is_systems;
use crate::log::types::{LogError, LogId, Offset};

/// The folder in which a cluster node keeps its own files.
pub(in crate::log) const RAFT_DIR: &str = "raft";

/// The folder for a repair's copies if there is no place for them next to the log.
pub(in crate::log) const QUARANTINE_DIR: &str = "quarantine";

/// The folder with the catalog and the named logs.
pub(in crate::log) const LOGS_DIR: &str = "logs";

/// The folder with the WAL of a cluster node.
pub(in crate::log) const WAL_DIR: &str = "wal";

/// An empty file that exists while a backup or a restore into this directory is unfinished. In the folder of a named
/// log, it concerns the first copy of that log's topic. During a promotion, it holds the plan.
const INCOMPLETE_FILE: &str = "incomplete";

/// The file with a backup's random id, which distinguishes it from other backups.
pub(in crate::log) const BACKUP_ID_FILE: &str = "backup-id";

/// The file that names the Kafka cluster of which this directory is a backup.
pub(in crate::log) const KAFKA_SOURCE_FILE: &str = "kafka-source";

/// The file with the catalog entries of a topic that a backup has set aside.
pub(in crate::log) const SET_ASIDE_FILE: &str = "set-aside";

/// The file with the log's saved producer table.
const PRODUCERS_FILE: &str = "producers";

/// The file with the outcomes of the log's transactions.
const OUTCOMES_FILE: &str = "outcomes";

/// The file with the bounds of a closed log. It has the name of an unfinished index, so a writer that doesn't know the
/// file deletes it, instead of removing segments without updating it.
pub(crate) const BOUNDS_FILE: &str = "18446744073709551615.index.new";

/// The file with the log's time index, and the one that is about to replace it. Version 0.1.9 takes these names
/// for unfinished indexes. So its `verify` accepts them, and its writers delete them before they change the log.
const TIME_INDEX_FILE: &str = "18446744073709551614.index.new";
const NEXT_TIME_INDEX_FILE: &str = "18446744073709551613.index.new";

/// The suffix of the temporary file that [`LogDir::replace_file`] writes.
const UNFINISHED: &str = ".new";

/// A log's directory on some file system.
#[derive(Clone, Debug)]
pub(in crate::log) struct LogDir {
    pub(in crate::log) fs: Arc<dyn FileSystem>,
    pub(in crate::log) path: PathBuf,
}

/// The files of one segment that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct SegmentFiles {
    pub(in crate::log) base: Offset,
    pub(in crate::log) has_store: bool,
    pub(in crate::log) has_index: bool,
    /// The base offset of the next segment, if there is one.
    pub(in crate::log) next_base: Option<Offset>,
}

impl SegmentFiles {
    /// A segment that has both files.
    pub(in crate::log) fn whole(base: Offset) -> Self {
        SegmentFiles { base, has_store: true, has_index: true, next_base: None }
    }

    /// Adds an index that has appeared since the listing. A writer creates a segment's index after its store.
    pub(in crate::log) fn with_index_of(self, [_, index]: &SegmentIdentity) -> Self {
        SegmentFiles { has_index: self.has_index || index.is_some(), ..self }
    }
}

/// The result of [`LogDir::identify_segment`]. A file that is missing has `None`.
pub(in crate::log) type SegmentIdentity = [Option<(Option<FileId>, u64)>; 2];

/// The content of a log's directory.
#[derive(Debug, Default)]
pub(in crate::log) struct DirListing {
    /// The segments, sorted by base offset.
    pub(in crate::log) segments: Vec<SegmentFiles>,
    /// New files that may not be complete: a process is writing them, or was killed meanwhile.
    pub(in crate::log) unfinished: Vec<String>,
    /// Names that don't belong to the log. `verify` reports them as unknown files.
    pub(in crate::log) strays: Vec<String>,
    /// Whether the directory is marked as a first copy that hasn't finished.
    pub(in crate::log) is_incomplete: bool,
    /// Whether there is a saved producer table.
    pub(in crate::log) has_producers: bool,
    /// Whether there is a file with the outcomes of transactions.
    pub(in crate::log) has_outcomes: bool,
    /// Whether there is a file with the log's bounds.
    pub(in crate::log) has_bounds: bool,
    /// Whether there is a saved time index.
    pub(in crate::log) has_time_index: bool,
}

impl LogDir {
    /// Opens a directory that exists.
    pub(in crate::log) fn open(fs: Arc<dyn FileSystem>, path: &Path) -> Result<LogDir, LogError> {
        match fs.is_dir(path) {
            Ok(true) => Ok(LogDir { fs, path: path.to_path_buf() }),
            Ok(false) => Err(LogError::NotADirectory { path: path.to_path_buf() }),
            Err(error) if error.kind() == ErrorKind::NotFound => Err(absent(&*fs, path)),
            Err(error) if error.kind() == ErrorKind::NotADirectory => {
                Err(LogError::NotADirectory { path: path.to_path_buf() })
            }
            Err(error) => Err(LogError::io("stat", path, error)),
        }
    }

    /// Opens a directory, and creates it and its parents if they are missing.
    pub(in crate::log) fn open_or_create(
        fs: Arc<dyn FileSystem>,
        path: &Path,
    ) -> Result<LogDir, LogError> {
        match LogDir::open(Arc::clone(&fs), path) {
            Err(LogError::NoSuchLog { .. }) => {
                create_durably(&*fs, path)?;
                LogDir::open(fs, path)
            }
            result => result,
        }
    }

    /// Another directory on the same file system. It may not exist.
    pub(in crate::log) fn at(&self, path: impl Into<PathBuf>) -> LogDir {
        LogDir { fs: Arc::clone(&self.fs), path: path.into() }
    }

    /// A folder in this directory. It may not exist.
    pub(in crate::log) fn join(&self, name: &str) -> LogDir {
        self.at(self.path.join(name))
    }

    /// The folder in which a node keeps its WAL.
    pub(in crate::log) fn wal(&self) -> LogDir {
        self.join(WAL_DIR)
    }

    /// If this is `ROOT/logs/NAME@ID`: that root, and the id.
    pub(in crate::log) fn as_named(&self) -> Option<(LogDir, LogId)> {
        let id = LogId::parse(self.path.file_name()?.to_str()?.rsplit_once('@')?.1)?;
        let folder = self.path.parent().filter(|folder| folder.ends_with(LOGS_DIR))?;
        Some((self.at(parent_of(folder)), id))
    }

    /// If this directory is called `NAME@ID`: the name, of which a very long one has only its beginning there.
    pub(in crate::log) fn name(&self) -> Option<&str> {
        Some(self.path.file_name()?.to_str()?.rsplit_once('@')?.0)
    }

    /// The directory of the default log, which may be this one.
    pub(in crate::log) fn root(&self) -> LogDir {
        self.as_named().map_or_else(|| self.clone(), |(root, _)| root)
    }

    /// Whether a writer on this machine holds the lock.
    pub(in crate::log) fn has_writer(&self) -> Result<bool, LogError> {
        Ok(self.try_lock(LockKind::Shared)?.is_none())
    }

    /// Locks the directory without waiting; see [`WriterLock`](super::writer_lock::WriterLock).
    /// `None` if another holder is in the way.
    pub(in crate::log) fn try_lock(&self, kind: LockKind) -> Result<Option<DirLock>, LogError> {
        self.fs.lock_dir(&self.path, kind).map_err(|error| self.failed("lock", error))
    }

    /// The error for an I/O error on the directory, which may have been removed since it was opened.
    fn failed(&self, action: &'static str, error: io::Error) -> LogError {
        if error.kind() == ErrorKind::NotFound {
            return absent(&*self.fs, &self.path);
        }
        LogError::io(action, &self.path, error)
    }

    pub(in crate::log) fn store_path(&self, base: Offset) -> PathBuf {
        self.path.join(format!("{base}.store"))
    }

    pub(in crate::log) fn index_path(&self, base: Offset) -> PathBuf {
        self.path.join(format!("{base}.index"))
    }

    pub(in crate::log) fn producers_path(&self) -> PathBuf {
        self.path.join(PRODUCERS_FILE)
    }

    pub(in crate::log) fn bounds_path(&self) -> PathBuf {
        self.path.join(BOUNDS_FILE)
    }

    pub(in crate::log) fn time_index_path(&self) -> PathBuf {
        self.path.join(TIME_INDEX_FILE)
    }

    /// Like [`LogDir::replace_unsynced`], for the time index.
    pub(in crate::log) fn replace_time_index(&self, bytes: &[u8]) -> Result<(), LogError> {
        self.replace_through(&self.path.join(NEXT_TIME_INDEX_FILE), &self.time_index_path(), bytes)
    }

    /// Removes the saved producer table durably, if there is one.
    pub(in crate::log) fn remove_producers(&self) -> Result<(), LogError> {
        if !self.list()?.has_producers {
            return Ok(());
        }
        self.remove_if_there(&self.producers_path())?;
        self.sync()
    }

    pub(in crate::log) fn open_file(
        &self,
        path: &Path,
        access: Access,
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        let action = if access == Access::CreateNew { "create" } else { "open" };
        self.fs.open(path, access).map_err(|error| LogError::io(action, path, error))
    }

    /// Opens a file for reading. `None` if there is none.
    pub(in crate::log) fn open_if_there(
        &self,
        path: &Path,
    ) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        match self.open_file(path, Access::Read) {
            Err(error) if error.is_not_found() => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Reads a file up to `max_bytes`. `None` if there is none.
    pub(in crate::log) fn read_if_there(
        &self,
        path: &Path,
        max_bytes: u64,
    ) -> Result<Option<Vec<u8>>, LogError> {
        self.open_if_there(path)?.map(|file| read_start(&*file, path, max_bytes)).transpose()
    }

    /// Opens an existing file in order to change it. One with a hard link is replaced by a copy first, because its other
    /// name may belong to another log, whose writer has a lock of its own.
    pub(in crate::log) fn open_unshared(
        &self,
        path: &Path,
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        self.unshare(path, self.open_file(path, Access::ReadWrite)?, u64::MAX)
    }

    /// Like [`LogDir::open_unshared`], for a file that is open already. The copy ends after `max_bytes`.
    pub(in crate::log) fn unshare(
        &self,
        path: &Path,
        file: Arc<dyn StorageFile>,
        max_bytes: u64,
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        if !file.is_hard_linked().map_err(|error| LogError::io("stat", path, error))? {
            return Ok(file);
        }
        let copied =
            self.replace_file(path, |new| copy(&*file, &**new, 0..file.len()?.min(max_bytes)));
        copied.inspect_err(|_| {
            tracing::warn!(
                "{} has a hard link, and can't be copied: free space for it, or remove the directory that links to it",
                path.display()
            );
            // A part of the copy must not keep the disk full.
            let _ = self.remove_if_there(&successor_of(path));
        })
    }

    pub(in crate::log) fn sync(&self) -> Result<(), LogError> {
        self.fs.sync_dir(&self.path).map_err(|error| LogError::io("sync", &self.path, error))
    }

    pub(in crate::log) fn sync_file(&self, path: &Path) -> Result<(), LogError> {
        let synced = self.open_file(path, Access::Read)?.sync_all();
        synced.map_err(|error| LogError::io("sync", path, error))
    }

    /// Renames a file or a folder, without a sync.
    pub(in crate::log) fn rename(&self, from: &Path, to: &Path) -> Result<(), LogError> {
        self.fs.rename(from, to).map_err(|error| LogError::io("rename to", to, error))
    }

    /// Removes the files of a segment: first the index, then the store, with a sync after each. A
    /// crash may then leave a store without an index, which can be rebuilt, but never an index
    /// without a store.
    pub(in crate::log) fn remove_segment(&self, files: SegmentFiles) -> Result<(), LogError> {
        if files.has_index {
            self.remove_if_there(&self.index_path(files.base))?;
            self.sync()?;
        }
        if files.has_store {
            let reclaim = self.fs.prepare_removal(&self.store_path(files.base));
            self.remove_if_there(&self.store_path(files.base))?;
            self.sync()?;
            if let Some(reclaim) = reclaim {
                reclaim();
            }
        }
        Ok(())
    }

    /// Replaces a file atomically: after a crash it's the old file or the new one, and its name is durable. `write`
    /// gets the new file, which is empty. Returns that file.
    pub(in crate::log) fn replace_file(
        &self,
        path: &Path,
        write: impl FnOnce(&Arc<dyn StorageFile>) -> io::Result<()>,
    ) -> Result<Arc<dyn StorageFile>, LogError> {
        let (new, file) = self.create_successor(path)?;
        write(&file).map_err(|error| LogError::io("write", &new, error))?;
        file.sync_all().map_err(|error| LogError::io("sync", &new, error))?;
        self.rename(&new, path)?;
        self.sync().map_err(LogError::into_unknown)?;
        Ok(file)
    }

    /// Like [`LogDir::replace_file`], for content that is in memory.
    pub(in crate::log) fn write_file(&self, path: &Path, bytes: &[u8]) -> Result<(), LogError> {
        self.replace_file(path, |file| write_full(&**file, bytes, 0)).map(drop)
    }

    /// Replaces a file without a sync: after a kill it's the old file or the new one, but a power cut may tear it.
    pub(in crate::log) fn replace_unsynced(
        &self,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(), LogError> {
        self.replace_through(&successor_of(path), path, bytes)
    }

    fn replace_through(&self, new: &Path, path: &Path, bytes: &[u8]) -> Result<(), LogError> {
        // A crash may have left one.
        self.remove_if_there(new)?;
        let file = self.open_file(new, Access::CreateNew)?;
        if let Err(error) = write_full(&*file, bytes, 0) {
            // The disk may be full.
            self.remove_if_there(new)?;
            return Err(LogError::io("write", new, error));
        }
        self.rename(new, path)
    }

    /// Creates the empty file that will replace `path`.
    pub(in crate::log) fn create_successor(
        &self,
        path: &Path,
    ) -> Result<(PathBuf, Arc<dyn StorageFile>), LogError> {
        let new = successor_of(path);
        // A crash may have left one.
        self.remove_if_there(&new)?;
        self.open_file(&new, Access::CreateNew).map(|file| (new, file))
    }

    /// Removes the files that killed writers have left unfinished. The caller holds the lock.
    pub(in crate::log) fn remove_unfinished(&self) -> Result<(), LogError> {
        let unfinished = self.list()?.unfinished;
        unfinished.iter().try_for_each(|name| self.remove_if_there(&self.path.join(name)))
    }

    /// Removes a file, unless an earlier attempt has removed it already.
    pub(in crate::log) fn remove_if_there(&self, path: &Path) -> Result<(), LogError> {
        match self.fs.remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(LogError::io("remove", path, error))
            }
            _ => Ok(()),
        }
    }

    /// Marks the directory as an unfinished copy, durably.
    pub(in crate::log) fn mark_incomplete(&self) -> Result<(), LogError> {
        if !self.list()?.is_incomplete {
            let path = self.path.join(INCOMPLETE_FILE);
            let synced = self.open_file(&path, Access::CreateNew)?.sync_all();
            synced.map_err(|error| LogError::io("sync", &path, error))?;
        }
        self.sync()
    }

    /// Removes the file `incomplete`, durably.
    pub(in crate::log) fn mark_complete(&self) -> Result<(), LogError> {
        self.remove_if_there(&self.path.join(INCOMPLETE_FILE))?;
        self.sync()
    }

    /// Whether this very directory is marked as an unfinished copy. Unlike a listing, this takes one system call.
    pub(in crate::log) fn is_marked_incomplete(&self) -> bool {
        self.fs.is_dir(&self.path.join(INCOMPLETE_FILE)).is_ok_and(|is_dir| !is_dir)
    }

    pub(in crate::log) fn incomplete_path(&self) -> PathBuf {
        self.path.join(INCOMPLETE_FILE)
    }

    /// Whether the file `incomplete` holds the plan of a promotion. Only that promotion may remove it.
    pub(in crate::log) fn is_half_promoted(&self) -> bool {
        let n_bytes = || self.fs.open(&self.incomplete_path(), Access::Read)?.len();
        self.is_marked_incomplete() && n_bytes().is_ok_and(|n_bytes| n_bytes > 0)
    }

    /// Whether the directory that this log belongs to is marked as an unfinished copy.
    pub(in crate::log) fn is_in_incomplete_copy(&self) -> bool {
        self.root().list().is_ok_and(|listing| listing.is_incomplete)
    }

    /// Makes the name of the directory itself durable.
    pub(in crate::log) fn sync_parent(&self) -> Result<(), LogError> {
        sync_parent(&*self.fs, &self.path)
    }

    /// Lists the segments for a reader. A listing isn't atomic: of two files that a writer creates meanwhile, it may have
    /// only the later one. So it is repeated until two agree.
    pub(in crate::log) fn list_for_reader(&self) -> Result<Vec<SegmentFiles>, LogError> {
        const MAX_REPEATS: u32 = 5;
        let mut segments = self.list()?.segments;
        for _ in 0..MAX_REPEATS {
            if std::mem::replace(&mut segments, self.list()?.segments) == segments {
                break;
            }
        }
        Ok(segments)
    }

    /// The identities and lengths of a segment's store and index. A writer that seals or packs it changes them.
    pub(in crate::log) fn identify_segment(&self, base: Offset) -> SegmentIdentity {
        [self.store_path(base), self.index_path(base)].map(|path| self.fs.identify(&path).ok())
    }

    /// The identity of the directory that is at the path now, if the file system provides one.
    pub(in crate::log) fn id(&self) -> Option<FileId> {
        self.fs.identify(&self.path).ok()?.0
    }

    /// Whether a file of a listed segment has been removed since.
    pub(in crate::log) fn was_removed(&self, listed: SegmentFiles) -> Result<bool, LogError> {
        let names = |files: SegmentFiles| (files.base, files.has_store, files.has_index);
        Ok(self.list()?.segments.into_iter().all(|files| names(files) != names(listed)))
    }

    pub(in crate::log) fn list(&self) -> Result<DirListing, LogError> {
        let entries = self.fs.list(&self.path).map_err(|error| self.failed("list", error))?;
        let mut listing = DirListing::default();
        let mut segments = BTreeMap::new();
        for entry in entries {
            match parse_name(&entry.name) {
                Some(name) if !entry.is_dir => note(&mut segments, name),
                _ if entry.is_dir
                    && [RAFT_DIR, QUARANTINE_DIR, LOGS_DIR, WAL_DIR].contains(&&*entry.name) => {}
                _ if is_systems(&entry.name)
                    || [BACKUP_ID_FILE, KAFKA_SOURCE_FILE, SET_ASIDE_FILE]
                        .contains(&&*entry.name) => {}
                _ if !entry.is_dir && entry.name == INCOMPLETE_FILE => listing.is_incomplete = true,
                _ if !entry.is_dir && entry.name == PRODUCERS_FILE => listing.has_producers = true,
                _ if !entry.is_dir && entry.name == OUTCOMES_FILE => listing.has_outcomes = true,
                _ if !entry.is_dir && entry.name == BOUNDS_FILE => listing.has_bounds = true,
                _ if !entry.is_dir && entry.name == TIME_INDEX_FILE => {
                    listing.has_time_index = true
                }
                _ if !entry.is_dir && is_unfinished(&entry.name) => {
                    listing.unfinished.push(entry.name);
                }
                _ => listing.strays.push(entry.name),
            }
        }
        listing.segments = segments.into_values().collect();
        for number in 1..listing.segments.len() {
            listing.segments[number - 1].next_base = Some(listing.segments[number].base);
        }
        listing.strays.sort();
        Ok(listing)
    }
}

/// Reads the file that was opened at `path`, up to `max_bytes`.
pub(in crate::log) fn read_start(
    file: &dyn StorageFile,
    path: &Path,
    max_bytes: u64,
) -> Result<Vec<u8>, LogError> {
    let failed = |error| LogError::io("read", path, error);
    let mut bytes = vec![0; file.len().map_err(failed)?.min(max_bytes) as usize];
    read_full(file, &mut bytes, 0).map_err(failed)?;
    Ok(bytes)
}

/// The name of the file that will replace `path`.
fn successor_of(path: &Path) -> PathBuf {
    let mut new = path.as_os_str().to_owned();
    new.push(UNFINISHED);
    new.into()
}

/// The file of a segment that a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileName {
    Store(Offset),
    Index(Offset),
}

fn parse_name(name: &str) -> Option<FileName> {
    let (stem, kind) = name.split_once('.')?;
    let base = stem.parse::<u64>().ok()?;
    // Only the canonical spelling counts: no sign, no padding.
    if base.to_string() != stem {
        return None;
    }
    match kind {
        "store" => Some(FileName::Store(Offset(base))),
        "index" => Some(FileName::Index(Offset(base))),
        _ => None,
    }
}

/// Whether this is the name of a new file that has to take the place of one of the directory's own files.
fn is_unfinished(name: &str) -> bool {
    name.strip_suffix(UNFINISHED).is_some_and(|old| {
        [PRODUCERS_FILE, OUTCOMES_FILE, KAFKA_SOURCE_FILE, SET_ASIDE_FILE, INCOMPLETE_FILE]
            .contains(&old)
            || parse_name(old).is_some()
    })
}

fn note(segments: &mut BTreeMap<Offset, SegmentFiles>, name: FileName) {
    let (FileName::Store(base) | FileName::Index(base)) = name;
    let missing = SegmentFiles { base, has_store: false, has_index: false, next_base: None };
    let files = segments.entry(base).or_insert(missing);
    match name {
        FileName::Store(_) => files.has_store = true,
        FileName::Index(_) => files.has_index = true,
    }
}

/// The error for a path that doesn't exist. If the path or a directory above it is a link whose
/// target is missing, the error names that link.
fn absent(fs: &dyn FileSystem, path: &Path) -> LogError {
    // `components` removes a slash at the end, which would make the system follow the link.
    let mut places = path.components().as_path().ancestors();
    let is_missing = |path: &Path| fs.is_dir(path).is_err();
    let link = places.find(|place| fs.read_link(place).is_ok());
    let Some(link) = link.filter(|link| is_missing(link)) else {
        return LogError::NoSuchLog { dir: path.to_path_buf() };
    };
    let mut target = link.to_path_buf();
    // The target may be a link itself. Linux follows up to 40 links.
    for _ in 0..40 {
        let Ok(next) = fs.read_link(&target) else { break };
        target = parent_of(&target).join(next);
    }
    LogError::DanglingLink { link: link.to_path_buf(), target }
}

pub(in crate::log) fn parent_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Creates `path` and its missing parents, and syncs each new name in its parent.
fn create_durably(fs: &dyn FileSystem, path: &Path) -> Result<(), LogError> {
    let parent = parent_of(path);
    match fs.is_dir(parent) {
        Ok(true) => {}
        Ok(false) => return Err(LogError::NotADirectory { path: parent.to_path_buf() }),
        Err(error) if error.kind() == ErrorKind::NotFound => create_durably(fs, parent)?,
        Err(error) => return Err(LogError::io("stat", parent, error)),
    }
    match fs.create_dir(path) {
        Ok(()) => {}
        // Another process has created it in the meantime.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(LogError::io("create the directory", path, error)),
    }
    sync_parent(fs, path)
}

fn sync_parent(fs: &dyn FileSystem, path: &Path) -> Result<(), LogError> {
    let parent = parent_of(path);
    fs.sync_dir(parent).map_err(|error| LogError::io("sync", parent, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_name_is_a_segments() {
        assert_eq!(parse_name("0.store"), Some(FileName::Store(Offset(0))));
        assert_eq!(
            parse_name("18446744073709551615.index"),
            Some(FileName::Index(Offset(u64::MAX)))
        );
        for stray in ["00.store", "+1.store", "1.STORE", "1.store.bak", "x.store", "1", ".store"] {
            assert_eq!(parse_name(stray), None, "{stray}");
        }
    }
}
