//! Resuming appends after a full disk, without opening the log again.
//!
//! After a failed sync, or a write to a broken device, it is unknown what the device holds. A call
//! that finds no room is different: the store is unchanged before `position`, and everything after
//! it was never acknowledged and can be overwritten.

use std::sync::Arc;

use super::space_needed::Shortage;
use crate::log::system::dir::SegmentFiles;
use crate::log::system::fs;
use crate::log::types::LogError;
use crate::log::writing::writer::Writer;

impl Writer {
    /// Refuses all further appends because of `failure`. If that is a full disk, [`Writer::resume`]
    /// can take them again once there is room for `shortage`.
    pub(super) fn latch_with_shortage(
        &mut self,
        failure: LogError,
        shortage: Shortage,
    ) -> LogError {
        let is_full = matches!(failure, LogError::DiskFull { .. });
        let failure = self.latch(failure);
        self.shortage = is_full.then_some(shortage);
        failure
    }

    /// Why appends are refused until the log is opened again. `None` if they are accepted, or if
    /// only a full disk is the reason. Removing old segments may help then.
    pub(in crate::log) fn lasting_refusal(&self) -> Option<LogError> {
        let lacks_room = self.shortage.is_some() && !self.closed;
        self.refusal().filter(|_| !lacks_room)
    }

    /// Makes sure that refused batches don't appear when the log is opened again, also after a power
    /// cut. What follows the content was cut off when they were refused, but that may have failed,
    /// and it wasn't synced.
    pub(in crate::log) fn forget_refused(&mut self) -> Result<(), LogError> {
        let Some(Shortage::Bytes(_)) = self.shortage else { return Ok(()) };
        let cut = self.files.store.set_len(self.position);
        cut.map_err(|error| self.store_error("shorten", error))?;
        self.space.restart(self.position);
        self.sync_or_refuse()
    }

    /// Syncs the store. After a failure nothing is taken until the log is opened again.
    fn sync_or_refuse(&mut self) -> Result<(), LogError> {
        let synced = self.files.sync(|store| store.sync_all());
        synced.map_err(|error| {
            let failure = self.store_error("sync", error);
            self.latch(failure)
        })
    }

    /// Takes appends again if they are refused only because of a full disk, and there is room now.
    /// The room for the refused batches is filled first: otherwise the log would take appends, and
    /// the next one might fail again.
    pub(in crate::log) fn resume(&mut self) -> Result<(), LogError> {
        let Some(refusal) = self.refusal() else { return Ok(()) };
        self.finish_early_sync().map_err(|failure| self.latch(failure))?;
        match self.shortage.filter(|_| !self.closed) {
            Some(Shortage::Bytes(n_bytes)) => self.resume_store(n_bytes)?,
            Some(Shortage::Segment) => return self.resume_roll(),
            Some(Shortage::Cut(offset)) => {
                (self.failure, self.shortage) = (None, None);
                return self.cut(offset);
            }
            Some(Shortage::FirstSegment(offset)) => {
                // As after a roll, one of its files may be there.
                self.dir.remove_segment(SegmentFiles::whole(offset))?;
                (self.failure, self.shortage) = (None, None);
                return self.restart_at(offset);
            }
            None => return Err(refusal),
        }
        (self.failure, self.shortage) = (None, None);
        self.write_held_entries(self.synced)
    }

    /// Makes room for the index entries of the refused batches, and overwrites their `n_bytes` with zeros. That removes what
    /// was written of them, and shows whether they would fit now. The zeros are prepared space for the next appends.
    fn resume_store(&mut self, n_bytes: u64) -> Result<(), LogError> {
        self.reserve_index()?;
        let (store, end) = (Arc::clone(&self.files.store), self.position + n_bytes);
        if n_bytes > 0 {
            if let Err(error) = fs::write_zeros(&*store, self.position, end) {
                let _ = store.set_len(self.position);
                return Err(self.store_error("make room in", error));
            }
            self.space.restart(self.position);
            self.space.note_zeros(end);
        }
        // Index entries of the refused batches may be there without the first one. With the next
        // append they would count.
        let n_kept = self.active.extent().n_records;
        let n_refused = self.next.since(self.active.next());
        let cleared = self.mapped()?.clear(n_kept, n_kept + n_refused);
        cleared.map_err(|error| self.index_error("write to", error))?;
        // Linux may not have reported yet that writing back earlier pages failed. This sync would
        // report it.
        self.sync_or_refuse()?;
        // A sync that is still under way was to cover the refused batches.
        self.n_cuts += 1;
        self.next = self.active.next();
        self.last_timestamp_us = self.published_timestamp_us;
        self.set_synced(self.next);
        Ok(())
    }

    /// Starts the segment that couldn't be started. One of its files may be there, and is empty.
    fn resume_roll(&mut self) -> Result<(), LogError> {
        self.dir.remove_segment(SegmentFiles::whole(self.next))?;
        (self.failure, self.shortage) = (None, None);
        self.start_next_segment()
    }

    /// Like [`Writer::roll`], for an active segment to which nothing may be added. Whatever has no room, resuming starts the
    /// next segment.
    pub(super) fn start_next_segment(&mut self) -> Result<(), LogError> {
        let rolled = self.roll();
        self.shortage = self.shortage.map(|_| Shortage::Segment);
        rolled
    }
}
