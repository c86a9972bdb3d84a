//! The file `logs/catalog`. Any process may change it, under a lock on its folder: read, compare, replace.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::checkpoint::Checkpoint;
use super::codec;
use super::cursor::Cursor;
use super::folder::LogsFolder;
use super::state::{Catalog, Change};
use crate::locks::Mutex;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::DecodeError;
use crate::log::raft::RaftDir;
use crate::log::system::fs::{self, Access, DirLock, LockKind};
use crate::log::types::{CatalogError, LogError};

/// How long a change waits for those of other processes, and how often it tries the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_RETRY: Duration = Duration::from_millis(1);

/// The result of one change: the cursors that it has set.
pub(crate) type Changed = Result<Vec<Cursor>, LogError>;

/// The catalog of a directory.
#[derive(Debug)]
pub(crate) struct CatalogFile {
    pub(in crate::log) folder: LogsFolder,
    /// The bytes that were last read or written, so that only others need decoding. Locked during a change, so that
    /// this process never sees a change of its own before that is durable.
    last: Mutex<(Vec<u8>, Arc<Catalog>)>,
}

impl CatalogFile {
    pub(in crate::log) fn new(folder: LogsFolder) -> CatalogFile {
        CatalogFile { folder, last: Mutex::default() }
    }

    fn path(&self) -> PathBuf {
        self.folder.dir.path.join(FileKind::Catalog.name())
    }

    /// Reads the catalog. A directory without one has only the default log. That of a node is in its checkpoint.
    pub(crate) fn load(&self) -> Result<Arc<Catalog>, LogError> {
        let raft = RaftDir::of(&self.folder.root);
        if raft.has_checkpoint()? {
            return Ok(Checkpoint::load(&raft)?.catalog);
        }
        let mut last = self.last.lock();
        let read = self.read(&mut last);
        // A node that has lost `raft/id` or its checkpoint has no catalog file either, and must not be told to make one.
        let is_node = match &read {
            Ok(Some(_)) => false,
            Ok(None) => raft.has(FileKind::Checkpoint)?,
            Err(_) => {
                let wal = RaftDir::of(&self.folder.root.wal());
                self.read_bytes()?.is_none()
                    && (raft.has(FileKind::Checkpoint)? || raft.is_member()? || wal.is_member()?)
            }
        };
        if is_node {
            return Ok(Checkpoint::load(&raft)?.catalog);
        }
        Ok(read?.unwrap_or_default())
    }

    fn read(&self, last: &mut (Vec<u8>, Arc<Catalog>)) -> Result<Option<Arc<Catalog>>, LogError> {
        let damaged = |reason| CatalogError::Damaged { path: self.path(), reason }.into();
        let bytes = match self.read_bytes()? {
            Some(bytes) => bytes,
            None if self.folder.list()?.is_empty() => return Ok(None),
            // It is written before the first directory, which may have been just now.
            None => self.read_bytes()?.ok_or_else(|| damaged("it is missing"))?,
        };
        if bytes.is_empty() || bytes != last.0 {
            let catalog = codec::decode(&bytes).map_err(|error| match error {
                DecodeError::Newer => LogError::NewerFormat { path: self.path() },
                DecodeError::Damage(reason) => damaged(reason),
            })?;
            *last = (bytes, Arc::new(catalog));
        }
        Ok(Some(Arc::clone(&last.1)))
    }

    fn read_bytes(&self) -> Result<Option<Vec<u8>>, LogError> {
        if !self.folder.exists()? {
            return Ok(None);
        }
        let file = match self.folder.dir.open_file(&self.path(), Access::Read) {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        let read = file.len().and_then(|len| {
            let mut bytes = vec![0; len.min(item::MAX_BYTES as u64 + 1) as usize];
            let n_read = fs::read_full(&*file, &mut bytes, 0)?;
            bytes.truncate(n_read);
            Ok(bytes)
        });
        read.map(Some).map_err(|error| LogError::io("read", &self.path(), error))
    }

    /// Applies one change durably.
    pub(crate) fn change(&self, change: Change) -> Changed {
        self.change_all(&[change])?.pop().unwrap_or(Ok(Vec::new()))
    }

    /// Applies independent changes in order, with one write. Creates the file if there is none, even for no change.
    pub(crate) fn change_all(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        let apply = |catalog: &mut Catalog| -> Vec<Changed> {
            changes.iter().map(|change| Ok(catalog.apply(change)?)).collect()
        };
        if !self.folder.exists()? {
            // The Go original can't open a directory with this folder, so a rejected change must not create it.
            let results = apply(&mut Catalog::default());
            if !results.is_empty() && results.iter().all(Result::is_err) {
                return Ok(results);
            }
        }
        self.update(|catalog| {
            let results = apply(catalog);
            let has_changed = results.iter().any(Result::is_ok);
            (results, has_changed)
        })
    }

    /// Reads the catalog, and replaces it if there is none, or if `change` returns that it has changed it.
    pub(in crate::log) fn update<T>(
        &self,
        change: impl FnOnce(&mut Catalog) -> (T, bool),
    ) -> Result<T, LogError> {
        let mut last = self.last.lock();
        if !self.folder.exists()? {
            self.folder.create(&self.folder.dir)?;
        }
        let _lock = self.lock()?;
        let stored = self.read(&mut last)?;
        let mut catalog = stored.as_deref().cloned().unwrap_or_default();
        let (result, has_changed) = change(&mut catalog);
        if stored.is_none() {
            // Whoever created the folder may not have synced its name.
            self.folder.root.sync()?;
        }
        if stored.is_none() || has_changed {
            let bytes = codec::encode(&catalog)?;
            self.folder
                .dir
                .replace_file(&self.path(), |file| fs::write_full(&**file, &bytes, 0))?;
            *last = (bytes, Arc::new(catalog));
        }
        Ok(result)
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
