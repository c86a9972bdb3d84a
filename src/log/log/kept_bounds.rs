//! Keeps the file with a log's [`Bounds`]: a server or `append --rotate` begins that, and every later writer continues
//! it.
//!
//! A log that has lost its end is damaged. One that has lost its start works as before, because people remove old
//! segments by hand. That loss is reported until the log is truncated up to its oldest segment or further.

use std::ops::Range;

use crate::log::base::types::{CorruptReason, Corruption, LogError, Offset};
use crate::log::log::Log;
use crate::log::single::bounds::{Bounds, lost_start_damage};

impl Log {
    /// Makes the log save its start while it is open, and its end when it is closed.
    pub(crate) fn keep_bounds(&self) {
        self.bounds.lock().is_kept = true;
        self.continue_bounds();
    }

    /// Lets the writer save the start, unless the file proves a loss or the log has never had one.
    pub(super) fn continue_bounds(&self) {
        let kept = self.bounds.lock();
        let is_due = kept.is_kept && kept.lost_start.is_none() && self.recovery.damage.is_empty();
        drop(kept);
        if is_due {
            self.group_commit.writer().begin_saving_start();
        }
    }

    /// The offsets that are missing before the oldest segment, unless all of them are deleted anyway.
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        self.bounds.lock().lost_start.clone().filter(|lost| lost.end > self.deleted_to())
    }

    /// The segments that were missing when the log was opened: at its start, in its middle, or at its end.
    pub(crate) fn lost_segments(&self) -> Vec<Corruption> {
        let is_gap = |damage: &&Corruption| matches!(damage.reason, CorruptReason::Missing { .. });
        let later = self.recovery.damage.iter().filter(is_gap).cloned();
        let first = self.lost_start().map(|lost| lost_start_damage(&self.dir, &lost));
        first.into_iter().chain(later).collect()
    }

    /// Forgets a lost start, if a truncation before `offset` would have removed those records.
    pub(super) fn forget_lost_start(&self, offset: Offset) -> Result<(), LogError> {
        let is_covered = self.bounds.lock().lost_start.as_ref().is_some_and(|it| it.end <= offset);
        // The file of a damaged log may also prove that its end is lost.
        if is_covered && self.permanent_rejection().is_none() {
            Bounds::remove(&self.dir)?;
            self.bounds.lock().lost_start = None;
            self.continue_bounds();
            self.sync_start()?;
        }
        Ok(())
    }

    /// Makes a raised start durable, while appends continue. If that fails, as it may on a full disk, the log goes
    /// without the file until its next segment.
    pub(super) fn sync_start(&self) -> Result<(), LogError> {
        let is_kept = self.bounds.lock().is_kept;
        if is_kept && let Err(error) = Bounds::sync(&self.dir) {
            tracing::debug!(%error, "a loss of this log's first segment would go unnoticed");
            return self.writer().withdraw_start();
        }
        Ok(())
    }

    /// Removes the file durably, so that no power cut brings it back after a tail truncation.
    pub(super) fn withdraw_bounds(&self) -> Result<(), LogError> {
        if !self.bounds.lock().is_kept {
            return Ok(());
        }
        Bounds::remove(&self.dir)?;
        self.dir.sync()
    }

    /// Saves the bounds of a log that has just been closed. A damaged log keeps its old file.
    pub(super) fn save_bounds(&self) {
        let mut kept = self.bounds.lock();
        let first = kept.lost_start.as_ref().map_or(self.first_local(), |lost| lost.start);
        let end = self.durable_offset();
        let is_due = std::mem::take(&mut kept.is_kept);
        if !is_due || end == Offset(0) || !self.recovery.damage.is_empty() {
            return;
        }
        if let Err(error) = (Bounds { first, end }).save(&self.dir) {
            tracing::warn!(%error, "a loss of this log's first or last segment would go unnoticed");
        }
    }
}
