//! One version of the file `logs/catalog`: its content, and how to tell whether the file has changed since.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use super::change::Edit;
use super::state::Catalog;
use super::{codec, tail};
use crate::log::format::item;
use crate::log::format::message::DecodeError;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{self, FileId, StorageFile};
use crate::log::types::{CatalogError, LogError, LogId};

/// Up to this size, replacing the file writes no more pages than appending does.
const MAX_REPLACED_BYTES: u64 = 4 << 10;

/// With cursors or transactional ids, even a small file gets a tail of up to this size. Appending takes one sync and
/// replacing takes two, and a client waits for each commit.
const SMALL_TAIL_BYTES: u64 = 256 << 10;

/// In a large file, the tail stays shorter than the first item.
const MAX_FILE_BYTES: u64 = 2 * item::MAX_BYTES as u64;

/// The file as this process has last read or written it.
#[derive(Clone, Debug)]
pub(super) struct Version {
    pub(super) catalog: Arc<Catalog>,
    /// Stays open, so that no later file gets its inode number.
    file: Arc<dyn StorageFile>,
    id: Option<FileId>,
    n_bytes: u64,
    /// The length of the first item.
    first_bytes: u64,
    pub(super) is_torn: bool,
    /// Whether the first item marks any log as deleted.
    has_marks_in_first: bool,
    /// If another process has written the file: the logs whose creation the tail begins, but doesn't finish.
    pub(super) unfinished: BTreeSet<LogId>,
    /// Whether this process has written and synced all of the file. Only then may it append: an item must never
    /// follow one that may not be durable.
    pub(super) is_own: bool,
}

impl Version {
    pub(super) fn read(file: Arc<dyn StorageFile>, path: &Path) -> Result<Version, LogError> {
        let failed = |error| LogError::io("read", path, error);
        let damaged = |reason| CatalogError::Damaged { path: path.to_owned(), reason }.into();
        let n_bytes = file.len().map_err(failed)?;
        if n_bytes > MAX_FILE_BYTES {
            return Err(damaged("it is too long"));
        }
        let mut bytes = vec![0; n_bytes as usize];
        let n_read = fs::read_full(&*file, &mut bytes, 0).map_err(failed)?;
        let replayed = tail::replay(&bytes[..n_read]).map_err(|error| match error {
            DecodeError::Newer => LogError::NewerFormat { path: path.to_owned() },
            DecodeError::Damage(reason) => damaged(reason),
        })?;
        Ok(Version {
            catalog: Arc::new(replayed.catalog),
            id: file.id().map_err(failed)?,
            file,
            n_bytes: n_read as u64,
            first_bytes: replayed.first_bytes as u64,
            is_torn: replayed.is_torn,
            has_marks_in_first: replayed.has_marks_in_first,
            unfinished: replayed.unfinished,
            is_own: false,
        })
    }

    /// Replaces the file atomically by one without a tail.
    pub(super) fn write(dir: &LogDir, path: &Path, catalog: Catalog) -> Result<Version, LogError> {
        let bytes = codec::encode(&catalog)?;
        let file = dir.replace_file(path, |file| fs::write_full(&**file, &bytes, 0))?;
        let has_marks_in_first = catalog.deleted().next().is_some();
        Ok(Version {
            catalog: Arc::new(catalog),
            // Without an id, the next lookup reads the file.
            id: file.id().unwrap_or_default(),
            file,
            n_bytes: bytes.len() as u64,
            first_bytes: bytes.len() as u64,
            is_torn: false,
            has_marks_in_first,
            unfinished: BTreeSet::new(),
            is_own: true,
        })
    }

    /// Whether `file` is still this version. Writers replace the file or append to it, but never overwrite it.
    pub(super) fn is_in(&self, file: &dyn StorageFile) -> io::Result<bool> {
        Ok(self.id.is_some() && self.id == file.id()? && self.n_bytes == file.len()?)
    }

    /// Like [`Version::is_in`], but `true` for the same length on a file system whose files have no ids.
    pub(super) fn may_be_in(&self, file: &dyn StorageFile) -> io::Result<bool> {
        Ok(self.id == file.id()? && self.n_bytes == file.len()?)
    }

    pub(super) const fn has_tail(&self) -> bool {
        self.n_bytes > self.first_bytes
    }

    /// Whether a power cut or a restart may leave another tail than this version shows.
    pub(super) const fn has_doubtful_tail(&self) -> bool {
        self.has_tail() && !self.is_own
    }

    pub(super) fn sync(&self, path: &Path) -> Result<(), LogError> {
        self.file.sync_data().map_err(|error| LogError::io("sync", path, error))
    }

    /// Whether these edits may go into the tail. A tail that has lost its end looks like one that a crash has torn, so
    /// it gets only what has to be fast.
    pub(super) fn suits_tail(&self, edits: &[Edit]) -> bool {
        // The first item doesn't tell the marks of a creation from those of a deletion. If the tail then lost the
        // creation, the next start would remove the new logs.
        if self.has_marks_in_first && edits.iter().any(|edit| edit.added_log().is_some()) {
            return false;
        }
        self.first_bytes > MAX_REPLACED_BYTES
            || self.catalog.n_transactional_ids() > 0
            || edits.iter().all(Edit::is_commit)
    }

    pub(super) fn may_append(&self, item: &[u8]) -> bool {
        let tail_bytes = self.n_bytes - self.first_bytes + item.len() as u64;
        let is_large = self.first_bytes > MAX_REPLACED_BYTES && tail_bytes < self.first_bytes;
        self.is_own
            && (is_large || (tail_bytes < SMALL_TAIL_BYTES && self.expects_commits()))
            && matches!(self.file.is_hard_linked(), Ok(false))
    }

    fn expects_commits(&self) -> bool {
        self.catalog.n_transactional_ids() > 0
            || self.catalog.logs().any(|log| log.cursors().next().is_some())
    }

    /// Appends the item that leads to `catalog`, and syncs it.
    ///
    /// After a failure this version is unchanged, but the file may have the item or a part of it.
    pub(super) fn append(
        &mut self,
        path: &Path,
        item: &[u8],
        catalog: Catalog,
    ) -> Result<(), LogError> {
        let written = fs::write_full(&*self.file, item, self.n_bytes);
        written.map_err(|error| LogError::io("write", path, error))?;
        let synced = self.file.sync_data();
        synced.map_err(|error| LogError::io("sync", path, error).into_unknown())?;

        self.n_bytes += item.len() as u64;
        self.catalog = Arc::new(catalog);
        Ok(())
    }
}
