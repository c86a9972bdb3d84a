//! Keeps the file with a log's [`Bounds`]: a server begins that, and every later writer continues it.
//!
//! A log that has lost its end is damaged. One that has lost its start works as before, because people remove old
//! segments by hand. That loss is reported until the log is truncated up to its oldest segment or further.

use std::ops::Range;

use crate::log::log::Log;
use crate::log::opening::bounds::{Bounds, lost_start_damage};
use crate::log::system::dir::{Listing, LogDir};
use crate::log::types::{CommitPolicy, CorruptReason, Corruption, LogConfig, LogError, Offset};

#[derive(Debug, Default)]
pub(super) struct KeptBounds {
    /// The content of the file when the log was opened.
    pub(super) found: Option<Bounds>,
    /// Whether closing the log saves the file.
    is_kept: bool,
    /// The offsets that are missing before the oldest segment. The file stays while there are any.
    lost_start: Option<Range<Offset>>,
}

impl KeptBounds {
    /// Reads the file of a log that is being opened.
    pub(super) fn load(
        dir: &LogDir,
        listing: &Listing,
        config: &LogConfig,
    ) -> Result<KeptBounds, LogError> {
        if !listing.has_bounds {
            return Ok(KeptBounds::default());
        }
        // A node's checkpoint has the bounds of its logs, and a copy that isn't finished may be cut back.
        if config.commit != CommitPolicy::OnAppend || dir.is_in_incomplete_copy() {
            return Bounds::remove(dir).map(|()| KeptBounds::default());
        }
        let found = Bounds::load(dir)?;
        let oldest = listing.segments.first();
        let lost_start =
            found.zip(oldest).and_then(|(found, oldest)| found.missing_before(oldest.base));
        Ok(KeptBounds { found, is_kept: true, lost_start })
    }

    /// Gives a log that has lost all segments an empty one, and returns the new listing. The log then opens as damaged,
    /// which a default log has to, or else its server and all named logs would be unavailable.
    pub(super) fn ensure_segment(
        &self,
        dir: &LogDir,
        listing: Listing,
    ) -> Result<Listing, LogError> {
        let Some(found) = self.found else { return Ok(listing) };
        if !listing.segments.is_empty() {
            return Ok(listing);
        }
        let base = found.start_without_segments();
        for path in [dir.store_path(base), dir.index_path(base)] {
            dir.replace_file(&path, |_| Ok(()))?;
        }
        dir.list()
    }

    /// Removes the file of an intact log that is about to change, unless it proves a loss.
    pub(super) fn begin_writing(&self, dir: &LogDir) -> Result<(), LogError> {
        match &self.lost_start {
            Some(Range { start, end }) => tracing::warn!(
                "the oldest segments in {} are missing, from offset {start} on; if that is intended, \
                 `proglog truncate --before {end}` for this log accepts it. Otherwise restore a state from \
                 before the loss, since a bucket and `backup --prune` remove those records, too",
                dir.path.display()
            ),
            None if self.is_kept => Bounds::remove(dir)?,
            None => {}
        }
        Ok(())
    }
}

impl Log {
    /// Makes closing the log save its bounds.
    pub(crate) fn keep_bounds(&self) {
        self.bounds.lock().is_kept = true;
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
        let first = kept.lost_start.as_ref().map_or(self.first_stored(), |lost| lost.start);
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
