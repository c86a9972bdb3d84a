//! The [`Bounds`] of a log in a backup, which show that its first or its last segment is missing.
//!
//! The backup writes that file itself. Other writers remove it while they have the log open, and so a run that is
//! killed would erase the proof of a loss. Here the file stays, and a pass without new records doesn't touch it.
//!
//! Invariants, also after a power cut
//! - The saved end is raised only once its records are durable, and lowered only by accepting a loss.
//! - The saved start is raised durably before a segment is removed.

use std::ops::Range;

use super::LogCopy;
use crate::log::base::system::dir::LogDir;
use crate::log::base::types::{LogError, Offset};
use crate::log::log::Log;
use crate::log::single::bounds::{Bounds, lost_start_damage};

/// What the files of a copy say about its offsets.
#[derive(Debug)]
pub(super) struct CopyBounds {
    saved: Option<Bounds>,
    /// Whether finishing the copy saves its bounds.
    is_kept: bool,
    /// The base offset of the oldest segment, if a later one is missing. The open log begins after the missing one.
    before_hole: Option<Offset>,
}

impl CopyBounds {
    pub(super) fn load(log: &Log, keeps_bounds: bool) -> Result<CopyBounds, LogError> {
        let listing = log.dir().list()?;
        let saved = if listing.has_bounds { Bounds::load(log.dir())? } else { None };
        let oldest = listing.segments.first().map(|oldest| oldest.base);
        let before_hole = oldest.filter(|base| *base < log.first_local());
        Ok(CopyBounds { saved, is_kept: keeps_bounds || saved.is_some(), before_hole })
    }

    /// Gives an empty segment to a copy that has lost all of them, if its bounds say where it began. The copy then
    /// lacks only its end. Returns whether there are such bounds.
    pub(super) fn replace_lost_segments(dir: &LogDir) -> Result<bool, LogError> {
        let Some(Bounds { first, .. }) = Bounds::load(dir)?.filter(Bounds::has_end) else {
            return Ok(false);
        };
        for path in [dir.store_path(first), dir.index_path(first)] {
            dir.replace_file(&path, |_| Ok(()))?;
        }
        Ok(true)
    }
}

impl LogCopy {
    /// The offsets before the copy's start that it should have. If it [has a hole](LogCopy::has_hole), it still has
    /// some of them.
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        let lost = self.first_expected()..self.offsets().start;
        // Nobody misses the records that a client has deleted.
        let is_missed = self.has_hole() || lost.end > self.deleted_to();
        (!lost.is_empty() && is_missed).then_some(lost)
    }

    /// The offsets after the copy's end that it once had.
    pub(crate) fn lost_end(&self) -> Option<Range<Offset>> {
        let lost = self.offsets().end..self.saved_end();
        (!lost.is_empty()).then_some(lost)
    }

    /// Whether a segment is missing between two others. [`LogCopy::offsets`] then begin after it.
    pub(crate) const fn has_hole(&self) -> bool {
        self.bounds.before_hole.is_some()
    }

    /// Whether [`LogCopy::finish`] would write the bounds.
    pub(crate) fn has_unsaved_bounds(&self) -> bool {
        self.bounds_to_save(self.offsets().end).is_some()
    }

    /// Durably notes that the copy should begin at `first`, because its source has lost the records from there on.
    pub(crate) fn expect_start(&mut self, first: Offset) -> Result<(), LogError> {
        if first >= self.first_expected() {
            return Ok(());
        }
        self.save_durably(Bounds { first, end: self.saved_end() })
    }

    /// Durably forgets the lost start of a copy without a hole.
    pub(crate) fn accept_lost_start(&mut self) -> Result<(), LogError> {
        self.save_durably(Bounds { first: self.offsets().start, end: self.saved_end() })
    }

    /// Durably forgets a lost end.
    pub(crate) fn accept_lost_end(&mut self) -> Result<(), LogError> {
        self.save_durably(Bounds::without_end(self.first_expected()))
    }

    /// Fails if the copy has lost a segment before its start, for a caller that can't go on then.
    pub(super) fn check_start(&self) -> Result<(), LogError> {
        let Some(lost) = self.lost_start() else { return Ok(()) };
        Err(LogError::Corrupt(lost_start_damage(self.log().dir(), &lost)))
    }

    /// The base offset of the oldest segment, even if that lies before a hole.
    pub(super) fn first_stored(&self) -> Offset {
        self.bounds.before_hole.unwrap_or(self.offsets().start)
    }

    /// Prepares for the removal of the records below `first`, and removes the segments before a hole.
    pub(super) fn raise_start(&mut self, first: Offset) -> Result<(), LogError> {
        if let Some(saved) = self.bounds.saved.filter(|saved| saved.first < first) {
            match self.save_durably(Bounds { first, ..saved }) {
                // A full disk needs the removal most.
                Err(error) if error.is_full_disk() => self.withdraw_bounds()?,
                saved => saved?,
            }
        }
        if self.has_hole() {
            self.log().remove_segments_before_hole()?;
            self.bounds.before_hole = None;
        }
        Ok(())
    }

    /// Durably removes the file.
    pub(super) fn withdraw_bounds(&mut self) -> Result<(), LogError> {
        if self.bounds.saved.take().is_none() {
            return Ok(());
        }
        Bounds::remove(self.log().dir())?;
        self.log().dir().sync()
    }

    /// Saves the bounds of a copy that is durable up to `end`. That needs no sync, since the old ones claim no more.
    pub(super) fn save_bounds(&self, end: Offset) {
        if let Some(bounds) = self.bounds_to_save(end)
            && let Err(error) = bounds.overwrite(self.log().dir())
        {
            tracing::warn!(%error, "a loss of this copy's first or last segment would go unnoticed");
        }
    }

    fn bounds_to_save(&self, end: Offset) -> Option<Bounds> {
        let bounds = Bounds { first: self.first_expected(), end: end.max(self.saved_end()) };
        let is_due = self.bounds.is_kept && bounds.has_end() && self.bounds.saved != Some(bounds);
        is_due.then_some(bounds)
    }

    fn save_durably(&mut self, bounds: Bounds) -> Result<(), LogError> {
        let dir = self.log().dir();
        let synced = bounds.overwrite(dir)?.sync_all();
        synced.map_err(|error| LogError::io("sync", &dir.bounds_path(), error))?;
        dir.sync()?;
        self.bounds.saved = Some(bounds);
        Ok(())
    }

    fn first_expected(&self) -> Offset {
        let stored = self.first_stored();
        self.bounds.saved.map_or(stored, |saved| saved.first.min(stored))
    }

    fn saved_end(&self) -> Offset {
        self.bounds.saved.map_or(Offset(0), |saved| saved.end)
    }
}
