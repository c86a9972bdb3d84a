//! Finds the records that a copy should have and lacks, because it has lost segments, or begins later than its source.
//!
//! A lost end is copied again. Records before the copy's start can't be added, so such a log gets all new records, and
//! then fails. Its bounds keep that lack, so every command finds it as it finds a lost segment.

use std::ops::Range;

use super::{BackupPass, Finished, Warning};
use crate::backup::error::{BackupError, Lack};
use crate::backup::outcome::Outcome;
use crate::backup::source::Bounds;
use crate::log::copies::backup::LogCopy;
use crate::log::{LogEntry, Offset};
use crate::text::words::{offset_range, quoted};

impl BackupPass<'_> {
    /// Fails if the copy has lost an end that the source doesn't reach. The copy's bounds then stay as the only proof.
    pub(super) fn check_lost_end(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        bounds: &Bounds,
    ) -> Result<(), BackupError> {
        match copy.lost_end() {
            Some(lost) if bounds.offsets.end < lost.end && !self.options.accepts_loss => {
                Err(self.lacks(log, lost, Lack::End))
            }
            _ => Ok(()),
        }
    }

    /// Tells of a lost end before it is copied again, and gives it up if the source is too short for that.
    pub(super) fn admit_lost_end(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &Bounds,
    ) -> Result<(), BackupError> {
        let Some(lost) = copy.lost_end() else { return Ok(()) };
        self.check_lost_end(log, copy, bounds)?;
        // A first copy has promised nothing yet.
        if !self.is_first_copy(log) && self.is_new_warning(log, Warning::LostEnd) {
            tracing::warn!(
                "log {}: the backup has lost {}, so this run copies what the source has of them again",
                log.name,
                offset_range(&lost)
            );
        }
        if bounds.offsets.end < lost.end { self.own(copy.accept_lost_end()) } else { Ok(()) }
    }

    /// Hands a lost start of the source on to a copy that lacks those records, too.
    pub(super) fn inherit_lost_start(
        &self,
        copy: &mut LogCopy,
        bounds: &Bounds,
    ) -> Result<(), BackupError> {
        let is_accepted = self.options.accepts_loss && !self.options.is_restore;
        match lost_in_both(copy, bounds) {
            Some(lost) if !is_accepted => self.own(copy.expect_start(lost.start)),
            _ => Ok(()),
        }
    }

    /// Notes in the bounds of a copy that it begins later than its source, unless its owner has chosen that start. The
    /// source's `bounds` have to be newer than that start.
    pub(super) fn note_late_start(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &Bounds,
    ) -> Result<(), BackupError> {
        let start = bounds.offsets.start;
        if self.options.is_restore || copy.offsets().start <= start {
            return Ok(());
        }
        // Only bounds tell a truncation from a loss of files. Once they have had the source's start, they decide.
        if copy.has_bounds() {
            let expected = self.own(self.backup.expected_start(log.id))?;
            if expected.is_some_and(|it| it <= start) || self.begun_at(log, copy)? <= start {
                return Ok(());
            }
        }
        self.own(copy.expect_start(start))?;
        self.own(self.backup.note_expected_start(log.id, start))
    }

    /// Returns the failure for the records that a copy lacks before its start, or warns of them. The source's `bounds`
    /// have to be newer than that start.
    pub(super) fn judge_start(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &Bounds,
    ) -> Result<Option<BackupError>, BackupError> {
        if self.options.is_restore {
            return Ok(None);
        }
        let only_in_source = bounds.offsets.start..copy.offsets().start;
        if !only_in_source.is_empty() {
            self.note_late_start(log, copy, bounds)?;
            return self.judge_late_start(log, copy, only_in_source);
        }
        let Some(lost) = copy.lost_start().or_else(|| lost_in_both(copy, bounds)) else {
            return Ok(None);
        };

        if copy.has_hole() {
            return Ok(Some(self.lacks(log, lost, Lack::Middle)));
        }
        if self.options.accepts_loss {
            if copy.lost_start().is_some() {
                self.own(copy.accept_lost_start())?;
            }
            self.warn_of_start(
                log,
                &lost,
                "The source lacks them, too, and --accept-loss accepts that",
            );
            return Ok(None);
        }
        if let Some(offsets) = lost_in_both(copy, bounds) {
            let source_start = bounds.offsets.start;
            let log = log.name.clone();
            return Ok(Some(BackupError::SourceLacksRecords { log, offsets, source_start }));
        }
        // A copy that began earlier has had these records, and was perhaps the only one to keep them.
        if self.begun_at(log, copy)? < lost.end {
            return Ok(Some(self.lacks(log, lost, Lack::Start)));
        }

        // The source has removed records that this copy never had, unless damage explains its start.
        if bounds.damage.is_none() {
            self.own(copy.accept_lost_start())?;
        }
        Ok(None)
    }

    /// Judges a copy whose source has older `offsets` than it has.
    fn judge_late_start(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        offsets: Range<Offset>,
    ) -> Result<Option<BackupError>, BackupError> {
        if copy.has_hole() {
            return Ok(Some(self.lacks(log, offsets, Lack::MiddleInSource)));
        }
        if copy.lost_start().is_some() {
            if !self.options.accepts_loss {
                let has_begun_later = offsets.start < self.begun_at(log, copy)?;
                let lack = if has_begun_later { Lack::BegunLater } else { Lack::StartInSource };
                return Ok(Some(self.lacks(log, offsets, lack)));
            }
            self.own(copy.accept_lost_start())?;
        }

        let cause = format!(
            "The source still has them, but they were given up in {}, by a truncation or with --accept-loss. Only a \
             new backup gets them",
            quoted(self.path.as_os_str())
        );
        self.warn_of_start(log, &offsets, &cause);
        Ok(None)
    }

    /// The start that a run has given the copy, by beginning or pruning it.
    fn begun_at(&self, log: &LogEntry, copy: &LogCopy) -> Result<Offset, BackupError> {
        if self.is_first_copy(log) {
            return Ok(copy.offsets().start);
        }
        self.own(self.backup.begun_at(log.id))
    }

    /// Notes the starts that tell a copy which began late from one that has lost its start, or was truncated.
    pub(super) fn note_beginnings(&self, logs: &[Finished]) -> Result<(), BackupError> {
        if self.options.is_restore {
            return Ok(());
        }
        let starts = logs.iter().filter_map(|log| Some((log.entry.id, log.begun_at?)));
        self.own(self.backup.note_beginnings(&Vec::from_iter(starts)))
    }

    fn lacks(&self, log: &LogEntry, offsets: Range<Offset>, lack: Lack) -> BackupError {
        let backup = self.path.to_owned();
        BackupError::LacksRecords { log: log.name.clone(), offsets, lack, backup }
    }

    fn warn_of_start(&self, log: &LogEntry, offsets: &Range<Offset>, cause: &str) {
        if self.is_new_warning(log, Warning::LateStart) {
            tracing::warn!("log {}: the backup lacks {}. {cause}", log.name, offset_range(offsets));
        }
    }
}

/// The offsets that the source has lost before its start, and that the copy lacks, too.
fn lost_in_both(copy: &LogCopy, bounds: &Bounds) -> Option<Range<Offset>> {
    let lost = bounds.removed_to..bounds.offsets.start.min(copy.offsets().start);
    (!lost.is_empty()).then_some(lost)
}

/// Fails the logs that lack older records. They are part of the cut, and later passes copy their new records.
pub(super) fn report_lacking(logs: &mut [Finished], outcome: &mut Outcome) {
    for failure in logs.iter_mut().filter_map(|log| log.lack.take()) {
        outcome.failures.push(failure);
        outcome.may_recover = true;
    }
}
