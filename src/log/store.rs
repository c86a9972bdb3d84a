//! The store: the file that holds the records of a segment, one after the other.
//!
//! Each record is a *frame*: a length, and a payload with the record's value, its offset and a checksum. The place
//! where a frame starts is its *position*. New frames are only ever added at the end.
//!
//! ```text
//! position 0                  38                            82 = end
//!          +--------+---------+--------+--------------------+- - - - - - - -+
//!          | n = 30 | payload | n = 36 | payload            | preallocated  |
//!          +--------+---------+--------+--------------------+- - - - - - - -+
//!           8 bytes   n bytes
//! ```
//!
//! [`Store`] is the writing side, so a log has only one, for its newest segment. It knows bytes, but no records:
//! `format/frame.rs` encodes and checks those. Readers need no more than the file and a position, and read a frame
//! in `segment.rs`. `docs/internals/format-segments.md` specifies the bytes.
//!
//! Invariants
//! - The file has whole frames up to `end`. Whatever follows them was never acknowledged, and may be overwritten.
//! - A frame is durable only after a sync. Once a sync of a file has failed, all later ones fail, too.
//!
//! A store can't tell at which position a record is. Read `index.rs` next.

mod preallocation;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rustix::io::Errno;
use tracing::info_span;

use self::preallocation::Preallocation;
use crate::log::system::fs::{self, StorageFile};
use crate::log::system::threading::Mutex;
use crate::log::types::{LogError, SPANS};

/// The store of the active segment, which takes the appends.
#[derive(Debug)]
pub(in crate::log) struct Store {
    file: Arc<StoreFile>,
    /// Where the last frame ends, and the next one goes.
    end: u64,
    preallocation: Preallocation,
}

impl Store {
    /// A store whose frames, and whose file, end at `end`.
    pub(in crate::log) fn new(file: StoreFile, end: u64, is_wal: bool) -> Store {
        Store { file: Arc::new(file), end, preallocation: Preallocation::none(end, is_wal) }
    }

    /// Continues in the store of another segment. Preallocation remembers how busy the log is.
    pub(in crate::log) fn switch_to(&mut self, file: StoreFile, end: u64) {
        self.file = Arc::new(file);
        self.end = end;
        self.preallocation.reset(end);
    }

    pub(in crate::log) const fn end(&self) -> u64 {
        self.end
    }

    /// The file, for a thread that syncs it while appends continue.
    pub(in crate::log) fn file(&self) -> Arc<StoreFile> {
        Arc::clone(&self.file)
    }

    /// Writes frames at the end, and returns the position of the first. Preallocates nothing beyond `max_bytes`.
    #[inline]
    pub(in crate::log) fn append(
        &mut self,
        frames: &[u8],
        max_bytes: u64,
    ) -> Result<u64, LogError> {
        let file = &*self.file.handle;
        let start = self.end;
        let n_bytes = frames.len() as u64;
        self.preallocation.reserve(file, start, n_bytes, max_bytes);

        let _writing = info_span!(target: SPANS, "write", n_bytes).entered();
        if let Err(error) = fs::write_full(file, frames, start) {
            // The rejected records must not appear when the log is opened again, since the caller may append them once
            // more. If truncating them fails as well, a prefix of them may.
            let _ = file.set_len(start);
            return Err(self.file.error("write to", error));
        }
        self.end += n_bytes;
        Ok(start)
    }

    /// Makes the frames durable, with `fdatasync`.
    pub(in crate::log) fn sync(&self) -> Result<(), LogError> {
        self.file.sync()
    }

    /// Like [`Store::sync`] with `fsync`, which also covers all of the file's metadata.
    pub(in crate::log) fn sync_all(&self) -> Result<(), LogError> {
        self.file.sync_with(|file| file.sync_all()).map_err(|error| self.file.error("sync", error))
    }

    /// Whether the file still has its path, as far as the file system can tell.
    pub(in crate::log) fn has_its_name(&self) -> bool {
        self.file.handle.is_at(&self.file.path)
    }

    /// Takes back the append that began at `start`, also for a power cut. [`Store::trim`] makes up for a failure.
    pub(in crate::log) fn undo_append(&mut self, start: u64) {
        self.end = start;
        let _ = self.file.set_len_durably(start);
    }

    /// Removes the frames from the position `to` on. After a power cut at any moment, the disk has the start of the
    /// store without a gap.
    ///
    /// The kernel zeroes the rest of the page after the new end. Some sectors of that page may reach the disk before
    /// the new length does, and a record after zeros would look as if those in between were lost. So the last page is
    /// truncated sector by sector, and each step is synced.
    pub(in crate::log) fn truncate(&mut self, to: u64) -> Result<(), LogError> {
        const PAGE_BYTES: u64 = 4096;
        const SECTOR_BYTES: u64 = 512;
        let mut len = to.next_multiple_of(PAGE_BYTES).min(self.end.next_multiple_of(SECTOR_BYTES));
        self.end = to;
        self.preallocation.reset(to);

        let failed = |error| self.file.error("truncate", error);
        while len > to {
            self.file.set_len_durably(len).map_err(failed)?;
            len -= SECTOR_BYTES;
        }
        self.file.set_len_durably(to).map_err(failed)
    }

    /// Cuts off whatever follows the frames: preallocated space, or the remains of a failed write.
    pub(in crate::log) fn trim(&mut self) -> Result<(), LogError> {
        self.file.handle.set_len(self.end).map_err(|error| self.file.error("truncate", error))?;
        self.preallocation.reset(self.end);
        Ok(())
    }

    /// Whether the file or its blocks may reach past the frames.
    pub(in crate::log) fn has_preallocation(&self) -> bool {
        self.preallocation.reaches_past(self.end)
    }

    /// Writes zeros after the frames if that speeds up later syncs. The last append had `n_bytes`, and is synced next.
    pub(in crate::log) fn zero_fill(&mut self, n_bytes: u64, max_bytes: u64) {
        self.preallocation.zero_fill(&*self.file.handle, self.end, n_bytes, max_bytes);
    }

    /// Overwrites the `n_bytes` after the frames with zeros, which shows whether the disk has space for them.
    pub(in crate::log) fn allocate(&mut self, n_bytes: u64) -> Result<(), LogError> {
        let file = &*self.file.handle;
        if let Err(error) = fs::write_zeros(file, self.end, self.end + n_bytes) {
            let _ = file.set_len(self.end);
            return Err(self.file.error("allocate space in", error));
        }
        self.preallocation.reset(self.end + n_bytes);
        Ok(())
    }

    /// Frees the preallocated space for something else. Returns whether there may be more free space now.
    pub(in crate::log) fn release_preallocation(&mut self) -> bool {
        self.preallocation.release(&*self.file.handle, self.end)
    }
}

/// The file of a [`Store`], which any thread may sync.
#[derive(Debug)]
pub(in crate::log) struct StoreFile {
    handle: Arc<dyn StorageFile>,
    path: PathBuf,
    /// Error number of the first sync that failed. Locked during each sync.
    failed_sync: Mutex<Option<i32>>,
}

impl StoreFile {
    pub(in crate::log) fn new(handle: Arc<dyn StorageFile>, path: PathBuf) -> StoreFile {
        StoreFile { handle, path, failed_sync: Mutex::new(None) }
    }

    pub(in crate::log) fn sync(&self) -> Result<(), LogError> {
        self.sync_with(|file| file.sync_data()).map_err(|error| self.error("sync", error))
    }

    /// After one failure every further call fails: Linux reports a failed write-back once, and then treats the pages
    /// that didn't reach the disk as clean.
    fn sync_with(&self, sync: impl FnOnce(&dyn StorageFile) -> io::Result<()>) -> io::Result<()> {
        let mut failed = self.failed_sync.lock();
        if let Some(error) = *failed {
            return Err(io::Error::from_raw_os_error(error));
        }
        sync(&*self.handle).inspect_err(|error| {
            *failed = Some(error.raw_os_error().unwrap_or(Errno::IO.raw_os_error()));
        })
    }

    fn set_len_durably(&self, len: u64) -> io::Result<()> {
        self.handle.set_len(len)?;
        self.sync_with(|file| file.sync_all())
    }

    fn error(&self, action: &'static str, error: io::Error) -> LogError {
        LogError::io(action, &self.path, error)
    }
}
