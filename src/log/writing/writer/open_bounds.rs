//! Keeps the file with the [`Bounds`] of an open standalone log current. Without that, another process, or this one
//! after a crash, would take a deleted oldest segment for the work of retention, and wouldn't miss a deleted newest
//! one.
//!
//! Invariant: a writer that keeps bounds never removes its newest segment. Only cluster nodes and backups do that, and
//! neither lets its writer keep them.

use std::sync::Arc;

use crate::log::segment::bounds::{Bounds, OpenBounds, WriterProgress};
use crate::log::system::fs::StorageFile;
use crate::log::types::{DEFAULT_GAP_OFFSETS, LogError, Offset};
use crate::log::writing::writer::Writer;

/// The writer saves its progress again after this many offsets, so that a gap covers a lost segment of any size.
const OFFSETS_BETWEEN_SAVES: u64 = DEFAULT_GAP_OFFSETS / 10;

impl Writer {
    /// Begins to keep the bounds of a log that should begin at `first`.
    pub(in crate::log) fn begin_bounds(&mut self, first: Offset, has_file: bool) {
        let due_at = self.next;
        let dir_id = self.dir.id();
        self.bounds =
            Some(OpenBounds { first, has_file, saves_end: false, saved: None, due_at, dir_id });
        self.renew_bounds();
    }

    /// Makes even a log with a single segment save its bounds when it is closed.
    pub(in crate::log) const fn save_bounds_at_close(&mut self) {
        if let Some(bounds) = &mut self.bounds {
            bounds.saves_end = true;
        }
    }

    #[inline]
    pub(super) fn renew_bounds_if_due(&mut self) {
        if self.bounds.as_ref().is_some_and(|bounds| self.next >= bounds.due_at) {
            self.renew_bounds();
        }
    }

    /// Saves the start and the active segment. That also keeps a clean-up of old files from taking the file together
    /// with the oldest segments. A failure stops nothing, since the old content claims no more than is true.
    pub(super) fn renew_bounds(&mut self) {
        if let Err(error) = self.save_progress() {
            tracing::debug!(%error, "a loss of this log's first or last segment may go unnoticed");
        }
    }

    /// Has to come before the segments below `first` are removed, and a sync of the returned file has to follow. Fails
    /// only if the old start stays in the file, since a full disk needs that removal most.
    pub(in crate::log) fn raise_start(
        &mut self,
        first: Offset,
    ) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(None) };
        bounds.first = bounds.first.max(first);
        self.save_progress().or_else(|error| {
            tracing::debug!(%error, "a loss of this log's first or last segment would go unnoticed");
            self.withdraw_bounds().map(|()| None)
        })
    }

    /// Removes the file, until the next segment or the close saves it again.
    pub(in crate::log) fn withdraw_bounds(&mut self) -> Result<(), LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(()) };
        bounds.saved = None;
        Bounds::remove(&self.dir)
    }

    fn save_progress(&mut self) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(None) };
        bounds.due_at = Offset(self.next.0.saturating_add(OFFSETS_BETWEEN_SAVES));
        bounds.has_file |= self.view.segments().iter().nth(1).is_some();
        if !bounds.has_file {
            return Ok(None);
        }

        let progress = Some(WriterProgress { newest_base: self.active.base, given_to: self.next });
        let new = Bounds { progress, ..Bounds::without_end(bounds.first) };
        let file = new.save(&self.dir)?;
        bounds.saved = Some(new);
        Ok(Some(file))
    }

    /// Saves the bounds of a log that has just been closed, with all its records durable.
    pub(super) fn save_end(&self) {
        let Some(bounds) = self.bounds.as_ref().filter(|it| it.has_file || it.saves_end) else {
            return;
        };
        let end = self.view.append_offset();
        if end > Offset(0)
            && let Err(error) = Bounds::new(bounds.first, end).save(&self.dir)
        {
            tracing::warn!(%error, "a loss of this log's first or last segment would go unnoticed");
        }
    }

    /// Like [`Writer::save_end`] after the active store was lost, so that its offsets aren't used again. The directory
    /// may hold another log by now, which must not get these bounds.
    pub(super) fn save_lost_end(&mut self) {
        let dir_id = self.dir.id();
        let Some(bounds) = self.bounds.as_mut().filter(|it| it.dir_id == dir_id) else { return };
        let Ok(listing) = self.dir.list() else { return };
        bounds.saves_end |= listing.segments.is_empty();
        let is_own = || Bounds::load(&self.dir).is_ok_and(|found| found == bounds.saved);
        if listing.segments.is_empty() || is_own() {
            self.save_end();
        }
    }
}
