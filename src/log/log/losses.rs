//! What an open log does about lost segments, as [`Purpose::tolerates`] says.
//!
//! A log that has lost its end is damaged. One that has lost its start works as before. That loss is reported until the
//! log is truncated up to its oldest segment or further.

use std::ops::Range;
use std::sync::Arc;

use crate::log::catalog::LogsFolder;
use crate::log::checking::rewrite::write_gap;
use crate::log::log::Log;
use crate::log::opening::inventory::{
    self, Inventory, LossKind, Purpose, advice_on_deleted_segments,
};
use crate::log::segment::bounds::{Bounds, create_empty_segment};
use crate::log::system::dir::{Listing, LogDir};
use crate::log::system::fs::StorageFile;
use crate::log::types::{CommitPolicy, LogConfig, LogError, Offset};

impl Log {
    /// Lets a log that has lost all segments continue after their offsets, if that suits the purpose. It then lacks
    /// only its start. Returns whether it has done so. The caller holds the lock.
    pub(in crate::log) fn continue_after_lost_segments(
        dir: &LogDir,
        purpose: Purpose,
        initial_offset: Offset,
    ) -> Result<bool, LogError> {
        if !purpose.tolerates(LossKind::AllSegments) {
            return Ok(false);
        }
        let Some(bounds) = Bounds::load(dir)? else { return Ok(false) };
        if bounds.safe_end() <= initial_offset || !dir.list()?.segments.is_empty() {
            return Ok(false);
        }
        // The next run of a backup copies a lost end again, but can't add a lost start.
        if dir.is_in_incomplete_copy() || LogsFolder::of(&dir.root()).has_copy_time() {
            return Ok(false);
        }

        dir.remove_producers()?;
        // After a crash the end is unknown. The offsets that may never have had a record become a gap, not a loss.
        Log::continue_after_gap(dir, bounds.least_end()..bounds.safe_end())?;
        Ok(true)
    }

    /// Makes a closed log continue at the end of a gap, which may be empty.
    pub(super) fn continue_after_gap(dir: &LogDir, gap: Range<Offset>) -> Result<(), LogError> {
        if gap.is_empty() { create_empty_segment(dir, gap.end) } else { write_gap(dir, gap) }
    }

    /// Reads the bounds of a log that is being opened, and updates the `listing` if that changes a file.
    ///
    /// A log that has lost all segments gets an empty one. It then opens as damaged, which a default log has to, or
    /// else its server and all named logs would be unavailable.
    pub(super) fn load_bounds(
        dir: &LogDir,
        listing: &mut Listing,
        config: &LogConfig,
    ) -> Result<Option<Bounds>, LogError> {
        if !listing.has_bounds {
            return Ok(None);
        }
        // A node's checkpoint has the bounds of its logs.
        let is_standalone = config.commit == CommitPolicy::OnAppend;
        let found = if is_standalone { Bounds::load(dir)? } else { None };
        if is_standalone && !listing.segments.is_empty() {
            return Ok(found);
        }

        // A caller that starts a new log behind the old one's end uses no offset twice.
        let is_lost = |found: &Bounds| found.safe_end() > config.initial_offset;
        let Some(found) = found.filter(|found| is_lost(found) && !dir.is_in_incomplete_copy())
        else {
            listing.has_bounds = false;
            return Bounds::remove(dir).map(|()| None);
        };
        // The empty segment could pass for the newest one, so only an end still proves the loss.
        let closed = Bounds::new(found.first, found.safe_end());
        if closed != found {
            closed.save_durably(dir)?;
        }
        create_empty_segment(dir, closed.start_without_segments())?;
        *listing = dir.list()?;
        Ok(Some(closed))
    }

    /// Takes over the bounds that opening has `found`. If damage stops the log, the file stays as it is, since it may
    /// be the proof.
    pub(super) fn begin_bounds(&self, found: Option<Bounds>, has_file: bool) {
        let oldest = self.view.segments_start();
        let first = found.map_or(oldest, |found| found.first.min(oldest));
        *self.missing_start.lock() = first..oldest;
        if self.permanent_rejection().is_some() {
            return;
        }

        if first < oldest {
            tracing::warn!(
                "the oldest segments in {} are missing, from offset {first} on; if that is intended, \
                 `truncate --before {oldest}` for this log accepts it. Until then, backups keep those \
                 records, so a restore brings them back; {}",
                self.dir.path.display(),
                advice_on_deleted_segments(self.dir.as_named().is_some())
            );
        }
        self.writer().begin_bounds(first, has_file);
    }

    /// Makes the log save its bounds when it is closed, even if it has a single segment.
    pub(crate) fn keep_bounds(&self) {
        self.writer().save_bounds_at_close();
    }

    /// The offsets that are missing before the oldest segment.
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        let missing = self.missing_start.lock().clone();
        inventory::lost_start(missing, self.deleted_to())
    }

    /// What was missing or damaged when the log was opened, without a lost start that has been accepted since.
    pub(crate) fn inventory(&self) -> Inventory {
        Inventory::take(&self.dir, self.lost_start(), &self.recovery)
    }

    /// Forgets a lost start, if a truncation before `offset` would have removed those records.
    pub(super) fn forget_lost_start(&self, offset: Offset) -> Result<(), LogError> {
        let missing = self.missing_start.lock().clone();
        // The file of a damaged log may also prove that its end is lost.
        if missing.is_empty() || missing.end > offset || self.permanent_rejection().is_some() {
            return Ok(());
        }
        let raised = self.writer().raise_start(missing.end)?;
        *self.missing_start.lock() = Range::default();
        self.sync_start(raised)
    }

    /// Makes a raised start durable, while appends continue. On a file system without a journal, a power cut could
    /// otherwise bring the earlier start back, and records that were removed on purpose would count as lost. If the
    /// sync fails, as it may on a full disk, the log goes without the file until its next segment.
    pub(super) fn sync_start(&self, raised: Option<Arc<dyn StorageFile>>) -> Result<(), LogError> {
        let Some(Err(error)) = raised.map(|file| file.sync_all()) else { return Ok(()) };
        tracing::debug!(%error, "a loss of this log's first or last segment would go unnoticed");
        self.writer().withdraw_bounds()
    }
}
