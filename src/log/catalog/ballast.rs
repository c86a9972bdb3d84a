//! The ballast: files that hold no data, and only reserve some disk space and inodes. When the disk is completely full,
//! they are removed one by one, so that the node can still vote, commit a deletion, and take the checkpoint that frees
//! space. A standalone directory may have a ballast, too, so that a server can still end transactions, and a reader can
//! still move the hold that keeps a pipe waiting.

use std::path::PathBuf;

use super::file::CatalogFile;
use super::folder::LogsFolder;
use super::state::Catalog;
use crate::locks::Mutex;
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::system::fs::{self, Access};
use crate::log::types::LogError;

const N_FILES: u64 = 16;

/// This many files are removed only for a checkpoint, because the node can't free any space without taking one.
const N_FOR_CHECKPOINTS: u64 = 4;

/// The ballast of a catalog has room for a new copy of it, and at least this much more.
const SPARE_BYTES: u64 = 256 << 10;

/// The folder `raft/ballast` of a node, or `logs/ballast` of a standalone directory.
#[derive(Debug)]
pub(crate) struct Ballast {
    folder: LogsFolder,
    dir: LogDir,
    /// Whether all files are known to exist. The lock is held while files are created or removed.
    is_whole: Mutex<bool>,
}

impl Ballast {
    pub(in crate::log) fn of(root: &LogDir) -> Ballast {
        let dir = root.join(RAFT_DIR).join("ballast");
        Ballast { folder: LogsFolder::of(root), dir, is_whole: Mutex::new(false) }
    }

    /// The ballast that makes room for a change of a standalone catalog.
    pub(crate) fn of_catalog(file: &CatalogFile) -> Ballast {
        let folder = file.folder.clone();
        let dir = folder.dir.join("ballast");
        Ballast { folder, dir, is_whole: Mutex::new(false) }
    }

    /// The size that the ballast of this catalog should have.
    pub(crate) fn bytes_for(catalog: &Catalog) -> u64 {
        let used_bytes = catalog.usage_bytes().0 + catalog.access().n_bytes() as u64;
        (used_bytes + SPARE_BYTES).next_power_of_two()
    }

    /// Whether the files take `n_bytes`, whichever process has used them. The last one is the first to be removed, and
    /// the last to be filled.
    pub(in crate::log) fn has(&self, n_bytes: u64) -> bool {
        let last = self.dir.fs.identify(&self.path(N_FILES - 1));
        last.is_ok_and(|(_, len)| len >= n_bytes / N_FILES)
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.path.join(number.to_string())
    }

    /// Creates the files that are missing, so that all take `n_bytes` together.
    pub(crate) fn fill(&self, n_bytes: u64) -> Result<(), LogError> {
        let mut is_whole = self.is_whole.lock();
        if *is_whole {
            return Ok(());
        }
        self.folder.create(&self.dir)?;
        for path in (0..N_FILES).map(|number| self.path(number)) {
            let file = match self.dir.open_file(&path, Access::ReadWrite) {
                Err(error) if error.is_not_found() => {
                    self.dir.open_file(&path, Access::CreateNew)?
                }
                // Removing a file with a hard link would free no space.
                Ok(file) if matches!(file.is_hard_linked(), Ok(true)) => {
                    self.dir.remove_if_there(&path)?;
                    self.dir.open_file(&path, Access::CreateNew)?
                }
                opened => opened?,
            };
            let reserved = file.len().and_then(|len| fs::reserve(&*file, len, n_bytes / N_FILES));
            reserved.map_err(|error| LogError::io("allocate space in", &path, error))?;
        }
        *is_whole = true;
        Ok(())
    }

    /// Runs a write. While it fails because the disk is full, removes one file of the ballast and tries again. Leaves
    /// the files that are reserved for checkpoints.
    pub(crate) fn retry<T>(
        &self,
        write: impl FnMut() -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.retry_keeping(N_FOR_CHECKPOINTS, write)
    }

    /// Like [`Ballast::retry`], but may also remove the files that are reserved for checkpoints.
    pub(in crate::log) fn retry_checkpoint<T>(
        &self,
        write: impl FnMut() -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.retry_keeping(0, write)
    }

    /// Like [`Ballast::retry`], but leaves `n_kept` files.
    pub(crate) fn retry_keeping<T>(
        &self,
        n_kept: u64,
        mut write: impl FnMut() -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        loop {
            match write() {
                Err(error) if error.is_full_disk() && self.release(n_kept) => {}
                written => return written,
            }
        }
    }

    /// Removes one file, and returns whether there was one to spare.
    fn release(&self, n_kept: u64) -> bool {
        let mut is_whole = self.is_whole.lock();
        *is_whole = false;
        (n_kept..N_FILES).rev().any(|number| self.dir.fs.remove_file(&self.path(number)).is_ok())
    }
}
