//! Lets `--accept-loss` pass the files that a standalone source has lost, so that the backup gets all other records. A
//! server may have the only copy of those, in a deleted file that it still has open. A restore passes the files that
//! its backup has lost in the same way.
//!
//! Other damage stops a copy even so, because a repair or another node may save the records.

use super::{BackupPass, Checked, Finished, Warning};
use crate::backup::error::BackupError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source::Bounds;
use crate::error::StableCode;
use crate::log::copies::backup::LogCopy;
use crate::log::{LogEntry, Offset};
use crate::text::words::offset_range;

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
        let bounds = Bounds {
            offsets: Offset(0)..Offset(0),
            removed_to: Offset(0),
            record_bytes: 0,
            damage: None,
        };
        Ok(Checked { is_lost: true, ..Checked::new(log, bounds) })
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
        outcome.logs.push(Copied {
            name: entry.name.clone(),
            offsets,
            set_aside,
            ..Copied::default()
        });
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
