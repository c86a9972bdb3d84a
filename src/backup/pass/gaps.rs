//! Decides whether a copy may continue although its source begins beyond its end, and marks that gap.
//!
//! A copy that a run has finished promises to have all records, so it needs `--accept-loss`. A first copy promises
//! nothing yet. It begins with the records that retention removes next, so it passes that gap by itself.
//!
//! A gap that opens during a pass may leave nothing of the cut, so the pass then takes a new one.

use std::ops::Range;

use super::BackupPass;
use crate::backup::error::BackupError;
use crate::backup::source::Bounds;
use crate::log::copies::backup::{LogCopy, MAX_GAP_RECORDS};
use crate::log::{LogEntry, ONLY_GAPS, Offset};
use crate::text::words::offset_range;

/// A wider gap is marked with one lost block, since a tombstone takes 47 bytes. The offsets that a promotion has skipped
/// make such a gap once the source has removed them.
const MAX_TOMBSTONES: u64 = 100_000;

impl BackupPass<'_> {
    /// Whether this is a backup, and no run has finished its copy of the log.
    pub(super) fn is_first_copy(&self, log: &LogEntry) -> bool {
        !self.options.is_restore && self.backup.is_first_copy(log)
    }

    /// Whether the copy is new, and has no record yet. It then begins wherever the source does.
    pub(super) fn is_unbegun(&self, log: &LogEntry, copy: &LogCopy) -> bool {
        copy.offsets().is_empty()
            && !copy.has_hole()
            && (self.created.lock().contains(&log.id) || self.is_first_copy(log))
    }

    /// Fails if the source begins beyond `next`, unless the copy may pass that gap.
    pub(super) fn check_gap(
        &self,
        log: &LogEntry,
        next: Offset,
        bounds: &Bounds,
    ) -> Result<(), BackupError> {
        let lost = next..bounds.offsets.start;
        // Records that the source has lost rather than removed may come back.
        let is_overtaken = || lost.end <= bounds.removed_to && self.is_first_copy(log);
        let is_accepted = || self.options.accepts_loss || is_overtaken();
        if lost.is_empty() || lost.end.since(lost.start) <= MAX_GAP_RECORDS && is_accepted() {
            return Ok(());
        }
        Err(BackupError::Gap { log: log.name.clone(), lost })
    }

    /// Fails unless the copy may continue where the source begins. Returns the offset from which the records before
    /// that have to be marked as lost.
    pub(super) fn admit_start(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &Bounds,
    ) -> Result<Offset, BackupError> {
        let start = bounds.offsets.start;
        let next = self.end_of_deleted(log, copy.offsets().end..start)?;
        if next >= start {
            return Ok(next);
        }
        if self.is_unbegun(log, copy) {
            self.own(copy.begin_at(start))?;
            return Ok(start);
        }

        self.check_gap(log, next, bounds)?;
        if !self.options.accepts_loss {
            tracing::warn!(
                "log {}: the source has removed {} before the first copy got there, so the backup marks them as lost",
                log.name,
                offset_range(&(next..start))
            );
        }
        self.note_gap(log, copy, next..start)?;
        Ok(next)
    }

    /// Fails if the source has removed the offsets `skipped` since the pass has checked the log.
    pub(super) fn check_not_outrun(
        &self,
        log: &LogEntry,
        skipped: Range<Offset>,
    ) -> Result<(), BackupError> {
        if self.options.is_restore || self.end_of_deleted(log, skipped.clone())? >= skipped.end {
            return Ok(());
        }
        Err(BackupError::Outrun { log: log.name.clone() })
    }

    /// Tells a restore that the gap of a compacted log may have deleted keys. This has to come before the copy goes on.
    pub(super) fn note_gap(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        gap: Range<Offset>,
    ) -> Result<(), BackupError> {
        if self.options.is_restore || !is_compacted(log, copy) {
            return Ok(());
        }
        self.own(self.backup.note_gap(log.id, gap))
    }

    /// Marks the offsets from the copy's end up to `end` as lost.
    pub(super) fn mark_lost(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        end: Offset,
    ) -> Result<(), BackupError> {
        let lost = copy.offsets().end..end;
        if is_compacted(log, copy) {
            return self.own(copy.mark_compacted_lost(end));
        }
        if !lost.is_empty() && lost.end.since(lost.start) > MAX_GAP_RECORDS {
            return Err(BackupError::Gap { log: log.name.clone(), lost });
        }
        if lost.end.since(lost.start) > MAX_TOMBSTONES {
            return self.own(copy.mark_compacted_lost(end));
        }
        self.own(copy.mark_lost(end))
    }
}

fn is_compacted(log: &LogEntry, copy: &LogCopy) -> bool {
    log.may_be_compacted() || copy.whole_at() > ONLY_GAPS
}
