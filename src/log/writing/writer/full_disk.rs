//! Resuming appends after a full disk, without opening the log again.
//!
//! After a failed sync, or a write to a broken disk, the state on disk is unknown. A full disk is different: the store
//! is unchanged up to its end, and everything after that was never acknowledged and can be overwritten.

use crate::log::system::dir::SegmentFiles;
use crate::log::types::LogError;
use crate::log::writing::writer::{SpaceNeeded, Writer};

impl Writer {
    /// Rejects all further appends because of `failure`. If that is a full disk, [`Writer::resume`] accepts them again
    /// once there is space for `space_needed`.
    pub(super) fn latch_until_space(
        &mut self,
        failure: LogError,
        space_needed: SpaceNeeded,
    ) -> LogError {
        let is_full = matches!(failure, LogError::DiskFull { .. });
        let failure = self.latch(failure);
        self.space_needed = is_full.then_some(space_needed);
        failure
    }

    /// Why appends are rejected until the log is opened again. `None` if they are accepted, or if only a full disk is
    /// the reason. Removing old segments may help then.
    pub(in crate::log) fn permanent_rejection(&self) -> Option<LogError> {
        let needs_space = self.space_needed.is_some() && !self.closed;
        if needs_space { None } else { self.rejection() }
    }

    /// Makes sure that rejected batches don't appear when the log is opened again, also after a power cut. What follows
    /// the content was truncated when they were rejected, but that may have failed, and it wasn't synced.
    pub(in crate::log) fn discard_rejected(&mut self) -> Result<(), LogError> {
        let Some(SpaceNeeded::Bytes(_)) = self.space_needed else { return Ok(()) };
        self.store.trim()?;
        self.sync_or_latch()
    }

    /// Frees the preallocated space. A writer that rejects appends is left to [`Writer::resume`].
    pub(in crate::log) fn release_preallocation(&mut self) {
        if self.rejection().is_none() {
            self.store.release_preallocation();
        }
    }

    /// Like [`Writer::resume`], but doesn't wait until the rejected batches would fit.
    pub(in crate::log) fn resume_without_space(&mut self) -> Result<(), LogError> {
        self.discard_rejected()?;
        if let Some(SpaceNeeded::Bytes(n_bytes)) = &mut self.space_needed {
            *n_bytes = 0;
        }
        self.resume()
    }

    /// Syncs the store. After a failure appends are rejected until the log is opened again.
    fn sync_or_latch(&mut self) -> Result<(), LogError> {
        self.store.sync_all().map_err(|failure| self.latch(failure))
    }

    /// Accepts appends again if only a full disk stopped them, and there is free space now. It first allocates the
    /// space that the rejected batches needed: otherwise the next append might fail again.
    pub(in crate::log) fn resume(&mut self) -> Result<(), LogError> {
        let Some(rejection) = self.rejection() else { return Ok(()) };
        self.finish_early_sync().map_err(|failure| self.latch(failure))?;
        match self.space_needed.filter(|_| !self.closed) {
            Some(SpaceNeeded::Bytes(n_bytes)) => self.resume_store(n_bytes)?,
            Some(SpaceNeeded::Segment) => return self.resume_roll(),
            Some(SpaceNeeded::Truncation(offset)) => {
                self.failure = None;
                self.space_needed = None;
                return self.remove_tail(offset);
            }
            Some(SpaceNeeded::FirstSegment(offset)) => {
                // As after a failed roll, one of the segment's files may already exist.
                self.dir.remove_segment(SegmentFiles::whole(offset))?;
                self.failure = None;
                self.space_needed = None;
                return self.reset_to(offset);
            }
            None => return Err(rejection),
        }
        self.failure = None;
        self.space_needed = None;
        self.write_held_entries(self.synced)
    }

    /// Reserves space for the index entries of the rejected batches, and overwrites their `n_bytes` with zeros. That
    /// removes what was written of them, and shows whether they would fit now. The zeros are preallocated space for the
    /// next appends.
    fn resume_store(&mut self, n_bytes: u64) -> Result<(), LogError> {
        self.reserve_index()?;
        if n_bytes > 0 {
            self.store.allocate(n_bytes)?;
        }

        // Index entries of the rejected batches may be there without the first one. With the next append they would
        // count.
        let n_kept = self.active.extent().n_records;
        let n_rejected = self.next.since(self.active.next());
        let cleared = self.mapped()?.clear(n_kept, n_kept + n_rejected);
        cleared.map_err(|error| self.index_error("write to", error))?;

        // Linux may not have reported yet that writing back earlier pages failed. This sync would
        // report it.
        self.sync_or_latch()?;

        // A sync that is still in flight was meant to cover the rejected batches.
        self.n_truncations += 1;
        self.next = self.active.next();
        self.last_timestamp_us = self.published_timestamp_us;
        self.set_synced(self.next);
        Ok(())
    }

    /// Starts the segment that couldn't be started. One of its files may be there, and is empty.
    fn resume_roll(&mut self) -> Result<(), LogError> {
        self.dir.remove_segment(SegmentFiles::whole(self.next))?;
        self.failure = None;
        self.space_needed = None;
        self.start_next_segment()
    }

    /// Like [`Writer::roll`], for an active segment to which nothing may be added. Whichever step hits a full disk,
    /// resuming starts the next segment.
    pub(super) fn start_next_segment(&mut self) -> Result<(), LogError> {
        let rolled = self.roll();
        self.space_needed = self.space_needed.map(|_| SpaceNeeded::Segment);
        rolled
    }
}
