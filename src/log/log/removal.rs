//! Removes the oldest segments.
//!
//! Invariant: readers no longer see a segment when its files are removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::log::log::Log;
use crate::log::log::producers::unserved;
use crate::log::system::dir::SegmentFiles;
use crate::log::system::fs::StorageFile;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CommitPolicy, LogError, Offset};

/// How many segments leave the list at once. Each change copies a part of the list, which may be
/// long.
const MAX_REMOVED_TOGETHER: usize = 64;

/// How far a removal of old segments has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Removal {
    Partial,
    Complete,
}

/// A segment that readers no longer see.
struct Hidden {
    base: Offset,
    /// The file with the log's bounds, which has to be synced before the segment is removed.
    raised_start: Option<Arc<dyn StorageFile>>,
}

impl Log {
    /// Removes the segments that lie wholly below `offset`, but never the active one, and returns the new lowest
    /// offset. A scan that is reading a removed segment continues to the end of that segment. Appends continue
    /// meanwhile. Works also while appends are rejected because the disk is full. It stops at the stable offset.
    ///
    /// # Errors
    /// `OutOfRange` if `offset` is past the end, `Damaged`, `Closed`, or an I/O error. Segments that were removed
    /// before the failure stay removed.
    pub fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let mut lock = self.removing.lock();
        if offset > self.view.append_offset() {
            return Err(self.view.out_of_range(offset));
        }
        self.forget_lost_start(offset)?;
        // A node that lags may have trimmed beyond a transaction that is still open in its own catalog.
        let limit = self.view.stable_offset().max(self.committed.first_local());
        self.save_unserved_producers(offset.min(limit));
        self.remove_below(offset.min(limit), &mut lock)?;
        if !self.recovery.damage.is_empty() && self.permanent_rejection().is_none() {
            // The list lacks an index without a store, and a segment whose offsets are all in another one.
            self.remove_files_before_start(&mut lock)?;
        }
        Ok(self.first_readable())
    }

    /// Keeps the saved producer table usable although the segments below `offset` are about to go. A server and a node
    /// do that themselves.
    fn save_unserved_producers(&self, offset: Offset) {
        let is_served = self.config.commit == CommitPolicy::Explicit
            || self.has_producer_table.load(Ordering::Relaxed);
        if is_served {
            return;
        }
        let segments = self.view.segments();
        let later_bases = segments.iter().skip(1).map(|segment| segment.base);
        if let Some(new_start) = later_bases.take_while(|base| *base <= offset).last()
            && self.permanent_rejection().is_none()
        {
            unserved::save_before_removal(self, new_start);
        }
    }

    /// Seals the active segment and starts the next one, so that [`Log::truncate_before`] can remove it. Does nothing
    /// if it is empty.
    ///
    /// # Errors
    /// `Damaged`, `Closed`, or an I/O error, after which the log rejects appends.
    pub fn seal(&self) -> Result<(), LogError> {
        let mut writer = self.group_commit.writer();
        if writer.is_active_empty() { Ok(()) } else { writer.roll() }
    }

    /// Like [`Log::truncate_before`], but the next offset empties the log: the active segment is sealed, and removed.
    /// Returns the first offset that is still stored.
    pub(crate) fn trim(&self, offset: Offset) -> Result<Offset, LogError> {
        // This comes first, since a full disk has no space for the next segment.
        self.truncate_before(offset)?;
        if self.first_local() == offset || offset.min(self.stable_offset()) < self.append_offset() {
            return Ok(self.first_local());
        }
        match self.seal() {
            Err(error) if error.is_full_disk() => {}
            sealed => _ = sealed.and_then(|()| self.truncate_before(offset))?,
        }
        Ok(self.first_local())
    }

    /// Removes the segments that lie wholly below `offset`, but never the active one.
    pub(super) fn remove_below(
        &self,
        offset: Offset,
        lock: &mut WriterLock,
    ) -> Result<(), LogError> {
        loop {
            let mut n_removed = 0;
            let removed = self.remove_oldest(offset, lock, &mut n_removed);
            self.unlist_oldest(n_removed);
            if removed? == Removal::Complete {
                return Ok(());
            }
        }
    }

    /// Removes the segments that [`Log::recover_copy`] has left out, oldest first.
    pub(in crate::log) fn remove_segments_before_hole(&self) -> Result<(), LogError> {
        self.remove_files_before_start(&mut self.removing.lock())
    }

    fn remove_files_before_start(&self, lock: &mut WriterLock) -> Result<(), LogError> {
        let start = self.view.segments_start();
        for files in self.dir.list()?.segments.into_iter().take_while(|files| files.base < start) {
            lock.pass_on(&self.dir, start, || self.dir.remove_segment(files))?;
        }
        Ok(())
    }

    /// Takes the oldest `n_removed` segments out of the list.
    fn unlist_oldest(&self, n_removed: usize) {
        if n_removed == 0 {
            return;
        }
        let writer = self.group_commit.writer();
        let mut segments = (*self.view.segments()).clone();
        segments.remove_first(n_removed);
        let previous = self.view.set_segments(segments);
        // The previous list may hold the last handles of the removed files. Closing them frees their
        // blocks, which can take long: appends mustn't wait for that.
        drop(writer);
        drop(previous);
    }

    /// Removes the files of the oldest segments, up to [`MAX_REMOVED_TOGETHER`], and counts them in `n_removed`. A
    /// segment leaves the list only once its files are gone, so that the next call retries if they can't be removed.
    fn remove_oldest(
        &self,
        offset: Offset,
        lock: &mut WriterLock,
        n_removed: &mut usize,
    ) -> Result<Removal, LogError> {
        while *n_removed < MAX_REMOVED_TOGETHER {
            let Some(Hidden { base: oldest, raised_start }) = self.hide(*n_removed, offset)? else {
                return Ok(Removal::Complete);
            };
            self.sync_start(raised_start)?;
            let remove = || self.dir.remove_segment(SegmentFiles::whole(oldest));
            lock.pass_on(&self.dir, self.view.segments_start(), remove)?;
            *n_removed += 1;
        }
        Ok(Removal::Partial)
    }

    /// Hides segment `number` of the list from readers, if it lies wholly below `offset` and isn't
    /// the active one. It has to be the oldest that they still see.
    fn hide(&self, number: usize, offset: Offset) -> Result<Option<Hidden>, LogError> {
        let mut writer = self.group_commit.writer();
        if let Some(rejection) = writer.permanent_rejection() {
            return Err(rejection);
        }
        let segments = self.view.segments();
        let mut oldest_first = segments.iter().skip(number);
        let (Some(oldest), Some(second)) = (oldest_first.next(), oldest_first.next()) else {
            return Ok(None);
        };
        if oldest.next() > offset {
            return Ok(None);
        }
        let raised_start = writer.raise_start(second.base)?;
        self.view.set_segments_start(second.base);
        Ok(Some(Hidden { base: oldest.base, raised_start }))
    }
}
