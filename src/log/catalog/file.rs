//! The file `logs/catalog`. Any process may change it, under a lock on its folder: read, compare, replace. A server may
//! append instead.
//!
//! Invariant: lookups never wait for a sync. They show a change of this process only once it is durable, or if it has
//! failed and stays in the file all the same, because the next start would find it there.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;

use super::cached::{Cached, read_cached};
use super::change::{Change, Edit};
use super::checkpoint::Checkpoint;
use super::cursor::Cursor;
use super::feature::StoredFeature;
use super::folder::LogsFolder;
use super::state::Catalog;
use super::tail;
use super::version::Version;
use crate::locks::{Mutex, MutexGuard};
use crate::log::format::item::FileKind;
use crate::log::raft::RaftDir;
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::system::fs::{DirLock, LockKind, StorageFile};
#[cfg(feature = "program")]
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::{CatalogError, LogError, LogId};

/// How long a change waits for other processes' changes, and how often it tries the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_RETRY: Duration = Duration::from_millis(1);

const MISSING: &str = "it is missing";
const LOST_CREATION: &str =
    "it has lost its end, with the creation of a topic whose folders in `logs` have records";

/// The result of one change: the cursors that it has set.
pub(crate) type Changed = Result<Vec<Cursor>, LogError>;

/// The catalog of a directory.
#[derive(Debug)]
pub(crate) struct CatalogFile {
    pub(in crate::log) folder: LogsFolder,
    /// Held during a change. Locked first.
    changing: Mutex<()>,
    /// Held while the file is read, but never while it is written.
    seen: Mutex<Seen>,
    /// The content of `seen`, for callers that must not block. `None` if the file is there, but can't be read.
    cached: ArcSwapOption<Catalog>,
    checkpoint: Mutex<Option<Cached<Arc<Checkpoint>>>>,
    /// Whether the catalog gets no [id](Catalog::cluster_id) if this process creates it.
    pub(in crate::log) omits_id: AtomicBool,
    /// Whether a server runs on this catalog. It then takes a catalog with another id for the loss of its own.
    pub(crate) is_served: AtomicBool,
    /// What [`CatalogFile::load`] returns in place of the file, for reading logs that a backup has set aside.
    shown: Option<Arc<Catalog>>,
}

#[derive(Debug, Default)]
struct Seen {
    /// `None` if there has been no file, or it can't be read.
    version: Option<Version>,
    /// Whether there has been a file. No process removes it, so its absence is damage from then on.
    has_existed: bool,
    /// Whether this process is writing. It has the folder's lock then, so `version` is the newest durable one.
    is_frozen: bool,
}

/// A change in progress. Dropping it shows `version` to lookups, and releases the locks.
pub(in crate::log) struct LockedCatalog<'a> {
    file: &'a CatalogFile,
    version: Option<Version>,
    _lock: DirLock,
    _changing: MutexGuard<'a, ()>,
}

impl CatalogFile {
    pub(in crate::log) fn new(folder: LogsFolder) -> CatalogFile {
        CatalogFile {
            folder,
            changing: Mutex::default(),
            seen: Mutex::default(),
            cached: ArcSwapOption::empty(),
            checkpoint: Mutex::default(),
            omits_id: AtomicBool::new(false),
            is_served: AtomicBool::new(false),
            shown: None,
        }
    }

    /// The same directory with another catalog, only for reading.
    pub(in crate::log) fn showing(&self, catalog: Catalog) -> CatalogFile {
        CatalogFile { shown: Some(Arc::new(catalog)), ..CatalogFile::new(self.folder.clone()) }
    }

    /// Whether this shows another catalog than the directory's own, so that a node's checkpoint doesn't count.
    pub(in crate::log) const fn shows_other(&self) -> bool {
        self.shown.is_some()
    }

    /// Reads a catalog from another file, if that exists.
    pub(in crate::log) fn read_at(
        dir: &LogDir,
        path: &Path,
    ) -> Result<Option<Arc<Catalog>>, LogError> {
        let Some(file) = dir.open_if_there(path)? else { return Ok(None) };
        Ok(Some(Version::read(file, path)?.catalog))
    }

    /// Writes a catalog to another file, atomically and durably.
    pub(in crate::log) fn write_at(
        dir: &LogDir,
        path: &Path,
        catalog: Catalog,
    ) -> Result<(), LogError> {
        Version::write(dir, path, catalog).map(drop)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.folder.dir.path.join(FileKind::Catalog.name())
    }

    /// The catalog as it was last read or written; `None` if reading it has failed. It stays if the file is lost,
    /// so that a server can still deliver the records of which it may have the only copy. Never blocks.
    pub(crate) fn cached(&self) -> Option<Arc<Catalog>> {
        self.cached.load_full()
    }

    /// The catalog as it is now. The file is read only if it has changed. A directory that hasn't had one has only the
    /// default log. The catalog of a node is in its checkpoint.
    pub(crate) fn load(&self) -> Result<Arc<Catalog>, LogError> {
        if let Some(shown) = &self.shown {
            return Ok(Arc::clone(shown));
        }
        let raft = RaftDir::of(&self.folder.root);
        if raft.has_checkpoint()? {
            return Ok(Arc::clone(&self.checkpoint()?.catalog));
        }
        let read = self.refresh(&mut self.seen.lock());
        // A node that has lost `raft/id` or its checkpoint has no catalog file either, and must not be told to make one.
        let is_node = match &read {
            Ok(Some(_)) => false,
            Ok(None) => raft.has(FileKind::Checkpoint)?,
            Err(_) => {
                let wal = RaftDir::of(&self.folder.root.wal());
                self.open()?.is_none()
                    && (raft.has(FileKind::Checkpoint)? || raft.is_member()? || wal.is_member()?)
            }
        };
        if is_node {
            return Ok(Arc::clone(&self.checkpoint()?.catalog));
        }
        Ok(read?.map(|version| version.catalog).unwrap_or_default())
    }

    /// The checkpoint of a node's directory, as it is now. The file is read only if it has been replaced.
    pub(in crate::log) fn checkpoint(&self) -> Result<Arc<Checkpoint>, LogError> {
        let root = &self.folder.root;
        let path = root.path.join(RAFT_DIR).join(FileKind::Checkpoint.name());
        let read = || Checkpoint::load(&RaftDir::of(root)).map(Arc::new);
        read_cached(&mut self.checkpoint.lock(), root, &path, read)
    }

    /// Brings `seen` up to date, and returns its version.
    fn refresh(&self, seen: &mut Seen) -> Result<Option<Version>, LogError> {
        if seen.is_frozen {
            return Ok(seen.version.clone());
        }
        let version = self.read(seen).inspect_err(|error| {
            // After an I/O error the version may still be that of the file.
            if matches!(error, LogError::Catalog(_)) {
                seen.version = None;
            }
            self.cached.store(None);
        })?;
        self.check_not_lost(seen, version.as_ref())?;
        self.publish(seen, version.clone());
        Ok(version)
    }

    /// Fails if the file is gone, or if another process has begun a new one after the loss of a server's.
    fn check_not_lost(&self, seen: &Seen, found: Option<&Version>) -> Result<(), LogError> {
        let id_of = |version: Option<&Version>| version?.catalog.cluster_id;
        let is_other = id_of(seen.version.as_ref()).zip(id_of(found)).is_some_and(|(a, b)| a != b);
        let reason = match found {
            None if seen.has_existed => MISSING,
            Some(_) if is_other && self.is_served.load(Ordering::Relaxed) => {
                "it is missing, and another catalog has taken its place"
            }
            _ => return Ok(()),
        };
        Err(CatalogError::Damaged { path: self.path(), reason }.into())
    }

    fn publish(&self, seen: &mut Seen, version: Option<Version>) {
        seen.has_existed |= version.is_some();
        let catalog = version.as_ref().map(|version| Arc::clone(&version.catalog));
        self.cached.store(Some(catalog.unwrap_or_default()));
        seen.version = version;
    }

    fn read(&self, seen: &Seen) -> Result<Option<Version>, LogError> {
        let path = self.path();
        let missing = || CatalogError::Damaged { path: path.clone(), reason: MISSING };
        let file = match self.open()? {
            Some(file) => file,
            None if seen.has_existed || self.folder.list()?.is_empty() => return Ok(None),
            // The catalog is written before the first log's directory, so another process may have just created both.
            None => self.open()?.ok_or_else(missing)?,
        };
        let failed = |error| LogError::io("stat", &path, error);
        match &seen.version {
            Some(last) if last.is_in(&*file).map_err(failed)? => Ok(Some(last.clone())),
            _ => self.check_not_cut(Version::read(file, &path)?, seen),
        }
    }

    /// Fails if the file ends before the creation of a log that has got records. A writer would otherwise take that
    /// for a creation that a crash has interrupted, and remove the log's directory.
    fn check_not_cut(&self, version: Version, seen: &Seen) -> Result<Option<Version>, LogError> {
        if version.unfinished.is_empty() || !self.folder.has_records(&version.unfinished)? {
            return Ok(Some(version));
        }
        // A running server may have finished the creation since the file was read.
        let path = self.path();
        let is_current = self.open()?.map_or(Ok(false), |file| version.may_be_in(&*file));
        if is_current.map_err(|error| LogError::io("stat", &path, error))? {
            return Err(CatalogError::Damaged { path, reason: LOST_CREATION }.into());
        }
        self.read(seen)
    }

    fn open(&self) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        if !self.folder.exists()? {
            return Ok(None);
        }
        self.folder.dir.open_if_there(&self.path())
    }

    /// Creates the file, unless there is one.
    pub(crate) fn create(&self) -> Result<(), LogError> {
        let is_missing = self.refresh(&mut self.seen.lock())?.is_none();
        if is_missing { self.change_all(&[]).map(drop) } else { Ok(()) }
    }

    /// Applies one change durably.
    pub(crate) fn change(&self, change: Change) -> Changed {
        self.change_all(&[change])?.pop().unwrap_or(Ok(Vec::new()))
    }

    /// Applies independent changes in order, with one write. Creates the file if there is none, even for no change.
    pub(crate) fn change_all(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        self.apply(changes, false)
    }

    /// Like [`CatalogFile::change_all`], but may append to the file. The caller has to [fold](CatalogFile::fold) the
    /// tail when it starts and when it stops.
    pub(crate) fn append_all(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        self.apply(changes, true)
    }

    fn apply(&self, changes: &[Change], may_append: bool) -> Result<Vec<Changed>, LogError> {
        let has_existed = self.seen.lock().has_existed;
        if !has_existed && self.refresh(&mut self.seen.lock())?.is_none() {
            // A rejected change leaves the directory as it is, which may be the wrong one.
            let (results, _) = apply_all(&mut Catalog::default(), changes);
            if !results.is_empty() && results.iter().all(Result::is_err) {
                return Ok(results);
            }
        }
        let mut transaction = self.begin()?;
        let mut catalog = transaction.catalog();
        let (results, edits) = apply_all(&mut catalog, changes);
        // A retry has no edits. It needs a write only if what it repeats may not be durable.
        let needs_write = transaction.version.as_ref().is_none_or(|version| {
            !edits.is_empty() || !version.is_own && results.iter().any(Result::is_ok)
        });
        if needs_write {
            let suits_tail = transaction.version.as_ref().is_some_and(|it| it.suits_tail(&edits));
            let item = if may_append && suits_tail { tail::encode(&edits).ok() } else { None };
            transaction.write(catalog, item)?;
        }
        Ok(results)
    }

    /// Replaces the file by a changed catalog. No rule applies.
    pub(in crate::log) fn update(&self, change: impl FnOnce(&mut Catalog)) -> Result<(), LogError> {
        let mut transaction = self.begin()?;
        let mut catalog = transaction.catalog();
        change(&mut catalog);
        transaction.write(catalog, None)
    }

    /// Puts a feature into use, unless it is. Creates the file if there is none.
    pub(in crate::log) fn mark(&self, feature: StoredFeature) -> Result<(), LogError> {
        if self.load()?.features.contains(feature) {
            return Ok(());
        }
        self.change(Change::Use(feature)).map(drop)
    }

    /// Replaces a file that has a tail by one without. Afterwards all that the tail had is durable.
    pub(crate) fn fold(&self) -> Result<(), LogError> {
        self.fold_if(Version::has_tail)
    }

    /// Folds a tail that may differ on the disk: a killed server has left it, or an append has failed.
    pub(in crate::log) fn settle(&self) -> Result<(), LogError> {
        self.fold_if(Version::has_doubtful_tail)
    }

    fn fold_if(&self, is_needed: fn(&Version) -> bool) -> Result<(), LogError> {
        let version = self.refresh(&mut self.seen.lock())?;
        if version.as_ref().is_some_and(is_needed) { self.update(|_| {}) } else { Ok(()) }
    }

    /// Makes the file durable as it is now, whoever has written it. A killed process may have replaced it without
    /// syncing its name, or appended to it without a sync.
    pub(in crate::log) fn make_durable(&self) -> Result<(), LogError> {
        if !self.folder.exists()? {
            return Ok(());
        }
        // Folding also helps after a sync that has failed, but a full disk allows only another sync.
        if self.settle().is_err()
            && let Some(version) = self.seen.lock().version.as_ref()
        {
            version.sync(&self.path())?;
        }
        self.folder.dir.sync()
    }

    /// Takes the lock, and reads the catalog.
    pub(in crate::log) fn begin(&self) -> Result<LockedCatalog<'_>, LogError> {
        let changing = self.changing.lock();
        // A folder that was lost together with its catalog is an error, and isn't created again.
        if !self.folder.exists()? && self.refresh(&mut self.seen.lock())?.is_none() {
            self.folder.create(&self.folder.dir)?;
        }
        let lock = self.lock()?;
        let mut seen = self.seen.lock();
        let version = self.refresh(&mut seen)?;
        seen.is_frozen = true;
        Ok(LockedCatalog { file: self, version, _lock: lock, _changing: changing })
    }

    fn lock(&self) -> Result<DirLock, LogError> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match self.folder.dir.try_lock(LockKind::Exclusive)? {
                Some(lock) => return Ok(lock),
                None if Instant::now() < deadline => thread::sleep(LOCK_RETRY),
                None => return Err(LogError::InUse { dir: self.folder.dir.path.clone() }),
            }
        }
    }
}

/// Applies independent changes. Also returns the edits of those that were applied.
fn apply_all(catalog: &mut Catalog, changes: &[Change]) -> (Vec<Changed>, Vec<Edit>) {
    let mut edits = Vec::new();
    let apply = |change: &Change| {
        let own_edits = catalog.apply(change)?;
        let cursors = change.returned_cursors(&own_edits);
        edits.extend(own_edits);
        Ok(cursors)
    };
    (changes.iter().map(apply).collect(), edits)
}

impl LockedCatalog<'_> {
    pub(in crate::log) fn catalog(&self) -> Catalog {
        self.version.as_ref().map(|version| Catalog::clone(&version.catalog)).unwrap_or_default()
    }

    /// Applies a change durably, and keeps the lock.
    pub(in crate::log) fn commit(&mut self, change: &Change) -> Result<(), LogError> {
        let mut catalog = self.catalog();
        catalog.apply(change)?;
        self.write(catalog, None)
    }

    /// Makes `catalog` durable: by appending `item`, which leads to it, or else by replacing the file.
    fn write(&mut self, mut catalog: Catalog, item: Option<Vec<u8>>) -> Result<(), LogError> {
        let folder = &self.file.folder;
        let path = self.file.path();
        match (&mut self.version, item) {
            (Some(version), Some(item)) if version.may_append(&item) => {
                return version.append(&path, &item, catalog).inspect_err(|_| self.take_back());
            }
            (Some(version), _) if version.is_torn => tracing::warn!(
                path = %path.display(),
                "dropping a torn change of the catalog that was never acknowledged"
            ),
            (Some(_), _) => {}
            (None, _) => {
                // Whoever created the folder may not have synced its name.
                folder.root.sync()?;
                let has_id = !self.file.omits_id.load(Ordering::Relaxed);
                catalog.cluster_id = has_id.then(|| LogId::random().0);
            }
        }
        self.version = Some(Version::write(&folder.dir, &path, catalog)?);
        Ok(())
    }

    /// Replaces the file by one without the item whose append has failed. Otherwise a failed deletion would take effect
    /// at the next start, and destroy the records that were acknowledged meanwhile.
    ///
    /// If this fails too, the next lookup notices that the file has changed, and goes by its content.
    fn take_back(&mut self) {
        if let Err(error) = self.write(self.catalog(), None) {
            tracing::warn!(%error, "a change of the catalog that has failed may take effect all the same");
        }
    }
}

impl Drop for LockedCatalog<'_> {
    fn drop(&mut self) {
        let mut seen = self.file.seen.lock();
        seen.is_frozen = false;
        self.file.publish(&mut seen, self.version.take());
    }
}

// The scrub of the catalog. A server reads the file only when it is replaced or grows, so it misses damage in place.

#[cfg(feature = "program")]
impl CatalogFile {
    /// Writes the catalog anew if its file is damaged. Fails like [`CatalogFile::load`] if the file was also replaced
    /// or removed: another process may have changed it first, so the catalog in memory may be outdated.
    pub(crate) fn scrub(&self) -> Result<Option<FileFault>, LogError> {
        // A transaction would create the folder `logs/` only to lock it.
        if self.refresh(&mut self.seen.lock())?.is_none() {
            return Ok(None);
        }
        let mut transaction = self.begin()?;
        let Some(was_torn) = transaction.version.as_ref().map(|version| version.is_torn) else {
            return Ok(None);
        };
        let is_right =
            |bytes: &[u8]| tail::replay(bytes).is_ok_and(|replayed| replayed.is_torn == was_torn);
        let catalog = transaction.catalog();
        rewrite_if_damaged(&self.path(), is_right, || transaction.write(catalog, None))
    }
}
