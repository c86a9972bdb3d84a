//! Checks that each log of the backup matches the start of the source's log, and that the backup was made from this
//! source at all.

use std::ops::Range;
use std::thread;
use std::time::Duration;

use super::{BackupPass, Checked, Compared, Warning};
use crate::backup::error::BackupError;
use crate::backup::{mismatch, source};
use crate::error::StableCode;
use crate::log::copies::backup::LogCopy;
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::{Catalog, Frames, LogEntry, Offset};
use crate::text::words::offset_range;

/// How long a source may take to write down a deletion that its catalog already shows.
const NOTE_DELAY: Duration = Duration::from_millis(500);

impl BackupPass<'_> {
    /// If the backup has a log with this id, fails unless that copy matches the start of the source's log.
    pub(crate) fn check(&self, log: &LogEntry, catalog: &Catalog) -> Result<Checked, BackupError> {
        let entry = log.clone();
        if catalog.find(&log.name, Some(log.id)).is_ok() {
            return self.check_copy(entry);
        }
        if let Some(dir) = self.own(self.backup.find_set_aside(log))? {
            let checked = match self.check_copy(entry) {
                Err(cause) if cause.is_mismatch() => {
                    return Err(BackupError::InSetAside { dir, cause: Box::new(cause) });
                }
                checked => checked?,
            };
            // A copy that was set aside isn't in the backup's catalog, so the copy step has to add it like a new log.
            return Ok(Checked { copied: None, has_prunable: false, ..checked });
        }
        let bounds = self.source.bounds_to_copy(log, Offset(0))?;
        Ok(Checked::new(entry, bounds))
    }

    fn check_copy(&self, entry: LogEntry) -> Result<Checked, BackupError> {
        let log = &entry;
        let copy = self.open_copy(log)?;
        let copied = copy.offsets();
        let (bounds, outcomes) = self.read_source(log, copied.end, copy.has_transactions())?;
        if copied.start < bounds.offsets.start {
            self.warn_of_lost_start(log, &bounds);
        }

        let Range { start: lowest, end: next } = bounds.offsets;
        if next < copied.end {
            let beyond = next..copied.end;
            return Err(bounds.damage.unwrap_or_else(|| mismatch::shorter(&log.name, &beyond)));
        }
        self.check_lost_end(log, &copy, &bounds)?;
        self.check_outcomes(log, &copy, &outcomes)?;

        if self.options.is_restore && lowest < copied.start {
            return Err(mismatch::begun_later(&log.name, &(lowest..copied.start)));
        }
        if lowest < copy.deleted_to() {
            return Err(mismatch::undeleted(&log.name, &(lowest..copy.deleted_to())));
        }
        if !self.is_unbegun(log, &copy) {
            self.check_gap(log, self.end_of_deleted(log, copied.end..lowest)?, &bounds)?;
        }

        let is_compacted = !log.name.is_default() && copy.whole_at() > Offset(0);
        if is_compacted && lowest < copied.end {
            self.check_last_record(log, &copy, Offset(copied.end.0 - 1))?;
        }
        let common = lowest.max(copied.start)..copied.end;
        let compared = self.compare(log, &copy, common, &outcomes)?;
        let has_outcomes = copy.has_outcomes_of(&log.numbers);

        let lacks_start = copy.lost_start().is_some();
        let is_sound = !lacks_start
            && copied.start <= bounds.removed_to
            && copy.lost_end().is_none()
            && !copy.has_unsaved_bounds();
        let may_prune = self.may_prune(&copy, &bounds);
        let has_prunable = may_prune && (lacks_start || copied.start < bounds.removed_to);
        Ok(Checked {
            copied: Some(copied),
            compared,
            has_outcomes,
            is_sound,
            may_prune,
            has_prunable,
            ..Checked::new(entry, bounds)
        })
    }

    /// Opens the copy of a log. A first copy has no segment after a crash in [`LogCopy::begin_at`], and begins again.
    pub(super) fn open_copy(&self, log: &LogEntry) -> Result<LogCopy, BackupError> {
        self.own(match self.backup.open_log(log) {
            Err(error)
                if error.stable_code() == StableCode::LogMissing && self.is_first_copy(log) =>
            {
                self.backup.begin_again(log).and_then(|()| self.backup.open_log(log))
            }
            opened => opened,
        })
    }

    /// Says once for each log that the source has lost its oldest segments.
    fn warn_of_lost_start(&self, log: &LogEntry, bounds: &source::Bounds) {
        let lost = bounds.removed_to..bounds.offsets.start;
        if !lost.is_empty() && self.is_new_warning(log, Warning::LossInSource) {
            self.observer.warn(&format!(
                "log {0}: the source has lost {1}. The backup keeps what it has of them, until `proglog truncate \
                 --before {2} --log {3}` accepts the loss in the source",
                log.name,
                offset_range(&lost),
                lost.end,
                log.name.alone()
            ));
        }
    }

    /// Fails if the copy has a tombstone at `last` and the source doesn't. That happens when `repair` has accepted an
    /// unfinished copy of a compacted log. Continuing such a copy would leave some keys missing, and would keep others
    /// that were deleted.
    fn check_last_record(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        last: Offset,
    ) -> Result<(), BackupError> {
        if !copy.has_lost(last) || self.end_of_missing_files(log, last).is_some() {
            return Ok(());
        }
        let frames = self.source.frames(log, last..last.next())?;
        let is_tombstone = frames.records().any(|record| record.is_none());
        if is_tombstone {
            return Ok(());
        }
        Err(BackupError::LostEnd { log: log.name.clone(), backup: self.path.to_owned() })
    }

    /// Whether the backup was made from this source: both have a named log with the same id, or the same record in the
    /// default log, or the source has deleted one of the backup's logs. This also considers the logs that `--log` or
    /// `--exclude` leave out.
    pub(super) fn recognizes_source(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let (default, named): (Vec<_>, Vec<_>) =
            source::logs(self.source, None)?.into_iter().partition(|log| log.name.is_default());
        let has_common_record =
            |log| self.check(log, catalog).is_ok_and(|log| log.compared > Compared::Nothing);
        Ok(named.iter().any(|log| catalog.find(&log.name, Some(log.id)).is_ok())
            || default.iter().any(has_common_record)
            || self.has_deleted_any(catalog)?)
    }

    /// Asks a source that wasn't recognized once more. Otherwise a standby could end in the middle of a deletion.
    pub(super) fn is_deletion_noted_soon(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        thread::sleep(NOTE_DELAY);
        self.has_deleted_any(catalog)
    }

    /// Ids are random, so no other source has one of the backup's on its list of deleted logs.
    fn has_deleted_any(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let named = catalog.logs().filter(|log| !log.name.is_default());
        let ids = Vec::from_iter(named.map(|log| log.id));
        Ok(!self.source.deleted_among(&ids)?.is_empty())
    }

    /// Whether all named logs of the backup have come back under new ids, as `topics restore` gives them. The newest
    /// record that one of them shares with its old copy shows that.
    pub(super) fn has_restored(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let has_common_record = |log: &LogEntry| -> Result<bool, BackupError> {
            let Ok(own) = catalog.get(&log.name) else { return Ok(false) };
            let copy = self.own(self.backup.open_log(own))?;
            let end =
                copy.offsets().end.min(self.source.bounds_to_copy(log, Offset(0))?.offsets.end);
            self.follows(log, &copy, end, &self.source.frames(log, end..end)?)
        };
        let mut restored = source::logs(self.source, None)?;
        restored.retain(|log| !log.name.is_default() && catalog.get(&log.name).is_ok());
        Ok(restored.len() == catalog.logs().filter(|own| !own.name.is_default()).count()
            && restored.iter().any(|log| has_common_record(log).unwrap_or(false)))
    }

    /// Compares the backup with the source at two of the `common` offsets: the newest one at which both have a record,
    /// and the first one. Fails if they differ.
    fn compare(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        common: Range<Offset>,
        outcomes: &SourceOutcomes,
    ) -> Result<Compared, BackupError> {
        if common.is_empty() {
            return Ok(Compared::Nothing);
        }
        let is_equal_before = |end: Offset| match self.source.frames(log, end..end) {
            Ok(frames) => self.follows(log, copy, end, &frames),
            // The source's retention has just removed the record, so it can't be compared.
            Err(failure) if failure.is_removed_record() => Ok(false),
            Err(failure) => Err(failure),
        };
        let compared = match is_equal_before(common.end)? {
            true => Compared::ToEnd,
            false => self.compare_histories(log, copy, common.clone(), outcomes)?,
        };
        let is_first_equal = is_equal_before(common.start.next())?;
        Ok(if is_first_equal { compared.max(Compared::Beginning) } else { compared })
    }

    /// Fails if the source and the backup have different records just before `offset`, where `frames` begin. Returns
    /// whether both have a record there.
    pub(super) fn follows(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        offset: Offset,
        frames: &Frames,
    ) -> Result<bool, BackupError> {
        match self.own(copy.tag_before(offset))?.zip(frames.previous_tag) {
            Some((own, its)) if own != its => {
                Err(mismatch::other_record(&log.name, &copy.offsets(), Offset(offset.0 - 1)))
            }
            both => Ok(both.is_some()),
        }
    }
}
