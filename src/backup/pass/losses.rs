//! Finds the records that a copy should have and lacks, because it has lost segments, or begins later than its source.
//!
//! A lost end is copied again. Records before the copy's start can't be added, so such a log gets all new records, and
//! then fails. Its bounds keep that lack, so every command finds it as it finds a lost segment.

use std::ops::Range;

use super::{BackupPass, Checked, Finished, Warning};
use crate::backup::error::{BackupError, LossCause};
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source::SourceBounds;
use crate::error::StableCode;
use crate::log::copies::backup::{LogCopy, MAX_GAP_RECORDS};
use crate::log::{LogEntry, ONLY_GAPS, Offset};
use crate::text::words::{offset_range, quoted};

impl BackupPass<'_> {
    /// Fails if the copy has lost an end that the source doesn't reach. The copy's bounds then stay as the only proof.
    pub(super) fn check_lost_end(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        bounds: &SourceBounds,
    ) -> Result<(), BackupError> {
        match copy.lost_end() {
            Some(lost) if bounds.offsets.end < lost.end && !self.options.accepts_loss => {
                Err(self.lacks(log, lost, LossCause::End))
            }
            _ => Ok(()),
        }
    }

    /// Tells of a lost end before it is copied again, and gives it up if the source is too short for that.
    pub(super) fn admit_lost_end(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &SourceBounds,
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
        bounds: &SourceBounds,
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
        bounds: &SourceBounds,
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
        bounds: &SourceBounds,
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
            return Ok(Some(self.lacks(log, lost, LossCause::Middle)));
        }
        if self.options.accepts_loss {
            if copy.lost_start().is_some() {
                self.own(copy.accept_lost_start())?;
            }
            let cause = "The source lacks them, too, and --accept-loss accepts that";
            self.warn_of_start(log, &lost, cause);
            return Ok(None);
        }
        if let Some(offsets) = lost_in_both(copy, bounds) {
            let source_start = bounds.offsets.start;
            let log = log.name.clone();
            return Ok(Some(BackupError::SourceLacksRecords { log, offsets, source_start }));
        }
        // A copy that began earlier has had these records, and was perhaps the only one to keep them.
        if self.begun_at(log, copy)? < lost.end {
            return Ok(Some(self.lacks(log, lost, LossCause::Start)));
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
            return Ok(Some(self.lacks(log, offsets, LossCause::MiddleInSource)));
        }
        if copy.lost_start().is_some() {
            if !self.options.accepts_loss {
                let has_begun_later = offsets.start < self.begun_at(log, copy)?;
                let loss =
                    if has_begun_later { LossCause::BegunLater } else { LossCause::StartInSource };
                return Ok(Some(self.lacks(log, offsets, loss)));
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

    fn lacks(&self, log: &LogEntry, offsets: Range<Offset>, loss: LossCause) -> BackupError {
        let backup = self.path.to_owned();
        BackupError::LacksRecords { log: log.name.clone(), offsets, loss, backup }
    }

    fn warn_of_start(&self, log: &LogEntry, offsets: &Range<Offset>, cause: &str) {
        if self.is_new_warning(log, Warning::LateStart) {
            tracing::warn!("log {}: the backup lacks {}. {cause}", log.name, offset_range(offsets));
        }
    }
}

/// The offsets that the source has lost before its start, and that the copy lacks, too.
fn lost_in_both(copy: &LogCopy, bounds: &SourceBounds) -> Option<Range<Offset>> {
    let lost = bounds.removed_to..bounds.offsets.start.min(copy.offsets().start);
    (!lost.is_empty()).then_some(lost)
}

/// Fails the logs that lack older records. They are part of the cut, and later passes copy their new records.
pub(super) fn report_lacking(logs: &mut [Finished], outcome: &mut Outcome) {
    for failure in logs.iter_mut().filter_map(|log| log.loss.take()) {
        outcome.failures.push(failure);
        outcome.may_recover = true;
    }
}

/// A wider gap is marked with one lost block, since a tombstone takes 47 bytes. The offsets that a promotion has
/// skipped make such a gap once the source has removed them.
const MAX_TOMBSTONES: u64 = 100_000;

/// Decides whether a copy may continue although its source begins beyond its end, and marks that gap.
///
/// A copy that a run has finished promises to have all records, so it needs `--accept-loss`. A first copy promises
/// nothing yet. It begins with the records that retention removes next, so it passes that gap by itself.
///
/// A gap that opens during a pass may leave nothing of the cut, so the pass then takes a new one.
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
        bounds: &SourceBounds,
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
        bounds: &SourceBounds,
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

/// Lets `--accept-loss` pass the files that a standalone source has lost, so that the backup gets all other records. A
/// server may have the only copy of those, in a deleted file that it still has open. A restore passes the files that
/// its backup has lost in the same way.
///
/// Other damage stops a copy even so, because a repair or another node may save the records.
impl BackupPass<'_> {
    /// If the source confirms that it has lost the file of this offset: the first offset after it that has one.
    pub(super) fn end_of_missing_files(&self, log: &LogEntry, offset: Offset) -> Option<Offset> {
        self.source.missing_files(log).ok()?.end_of(offset)
    }

    /// Lets a copy continue after the `failure` of a read, if the reason is a missing file and the loss is accepted.
    /// Returns how many offsets it has marked as lost, all of them below `limit`.
    pub(super) fn pass_missing_files(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        limit: Offset,
        failure: BackupError,
    ) -> Result<u64, BackupError> {
        let is_failed_read = matches!(failure, BackupError::Source(_))
            && [StableCode::Io, StableCode::Corrupt].contains(&failure.code());
        if !is_failed_read {
            return Err(failure);
        }
        let next = copy.offsets().end;
        let Some(end) = self.end_of_missing_files(log, next) else { return Err(failure) };
        let offsets = next..end.min(limit);
        if !self.options.accepts_loss {
            let cause = Box::new(failure);
            return Err(BackupError::MissingFiles { log: log.name.clone(), offsets, cause });
        }

        if !copy.offsets().is_empty() {
            self.note_gap(log, copy, offsets.clone())?;
        }
        self.mark_lost(log, copy, offsets.end)?;
        self.warned.lock().insert((log.id, Warning::LossInSource));
        // A restore has told of all missing files before it began.
        if !self.options.is_restore {
            tracing::warn!(
                "log {}: the source has lost the files with {}, so the backup marks them as lost",
                log.name,
                offset_range(&offsets)
            );
        }
        Ok(offsets.end.since(next))
    }

    /// Fails with the damage that opening the source's log has found, unless that is an accepted loss of files.
    pub(super) fn check_damage(
        &self,
        log: &LogEntry,
        damage: BackupError,
    ) -> Result<(), BackupError> {
        let is_accepted = self.options.accepts_loss
            && [StableCode::Corrupt, StableCode::Damaged].contains(&damage.code())
            && self.source.missing_files(log).is_ok_and(|missing| missing.explains_damage);
        if !is_accepted {
            return Err(damage);
        }
        self.warn_of_loss(log, "files");
        Ok(())
    }

    /// Lets a log pass whose check has failed because the source has lost all its segments, if that loss is accepted.
    pub(super) fn admit_lost_log(
        &self,
        log: LogEntry,
        failure: BackupError,
    ) -> Result<Checked, BackupError> {
        let is_lost =
            matches!(failure, BackupError::Source(_)) && failure.code() == StableCode::LogMissing;
        if !is_lost {
            return Err(failure);
        }
        if !self.options.accepts_loss {
            return Err(BackupError::LostLog { cause: Box::new(failure) });
        }
        self.warn_of_loss(&log, "all its segments");
        Ok(Checked { is_lost: true, ..Checked::new(log, SourceBounds::default()) })
    }

    /// Leaves the copy of such a log as it is. If there is none, creates an empty one, so that its topic is whole.
    pub(super) fn keep_lost_log(
        &self,
        log: Checked,
        outcome: &mut Outcome,
    ) -> Result<Option<Finished>, BackupError> {
        let Checked { mut entry, set_aside, .. } = log;
        let opened =
            self.create_copy(&entry, || Ok(Offset(0))).and_then(|()| self.open_copy(&entry));
        let Some(copy) = self.tolerate(&entry, opened, outcome)? else { return Ok(None) };
        entry.numbers = copy.numbers().clone();
        entry.deleted_to = copy.deleted_to();
        let offsets = self.own(copy.finish())?;

        let cursors = entry.cursors().map(|cursor| self.copy_cursor(cursor, offsets.end));
        let entry = entry.with_cursors(cursors);
        let offsets = Some(entry.without_deleted(offsets));
        let name = entry.name.clone();
        outcome.logs.push(Copied { name, offsets, set_aside, ..Copied::default() });
        Ok(Some(Finished { is_complete: true, ..Finished::unchanged(&entry) }))
    }

    /// Says once for each log that the source has lost `what`.
    fn warn_of_loss(&self, log: &LogEntry, what: &str) {
        if !self.options.is_restore && self.is_new_warning(log, Warning::LossInSource) {
            tracing::warn!(
                "log {}: the source has lost {what}, and the backup has only those of their records that it has \
                 copied earlier",
                log.name
            );
        }
    }
}
