//! Checks that a log of the backup is a prefix of its source, and that the source is the backup's at all.

use std::ops::Range;

use super::super::{mismatch, source};
use super::{BackupPass, Checked};
use crate::cli::reporting::failure::Failure;
use crate::log::backup::{LogCopy, MAX_GAP_RECORDS};
use crate::log::{Catalog, Frames, LogEntry, Offset};

impl BackupPass<'_> {
    /// Fails unless the backup's log with this id, if there is one, is a prefix of the source's.
    pub(in crate::cli::commands::backup) fn check(
        &self,
        log: &LogEntry,
        catalog: &Catalog,
    ) -> Result<Checked, Failure> {
        let entry = self.source.with_cursors(log)?;
        if catalog.find(&log.name, Some(log.id)).is_ok() {
            return self.check_copy(entry);
        }
        if let Some(dir) = self.own(self.backup.find_set_aside(log))? {
            let checked = self.check_copy(entry).map_err(|it| mismatch::of_set_aside(it, &dir))?;
            // Like a new log, this one has yet to enter the catalog.
            return Ok(Checked { copied: None, ..checked });
        }
        let bounds = self.source.bounds_to_copy(log, Offset(0))?;
        Ok(Checked { entry, bounds, copied: None, has_common_record: false })
    }

    fn check_copy(&self, entry: LogEntry) -> Result<Checked, Failure> {
        let log = &entry;
        let copy = self.own(self.backup.open_log(log))?;
        let copied = copy.offsets();
        let bounds = self.source.bounds_to_copy(log, copied.end)?;
        let Range { start: lowest, end: next } = bounds.offsets;
        if next < copied.end {
            let beyond = next..copied.end;
            return Err(bounds.damage.unwrap_or_else(|| mismatch::shorter(&log.name, &beyond)));
        }
        self.check_gap(log, copied.end..lowest)?;
        let is_compacted = !log.name.is_default() && copy.whole_at() > Offset(0);
        if is_compacted && lowest < copied.end {
            self.check_last_record(log, &copy, Offset(copied.end.0 - 1))?;
        }
        let has_common_record = self.compare(log, &copy, lowest.max(copied.start)..copied.end)?;
        Ok(Checked { entry, bounds, copied: Some(copied), has_common_record })
    }

    /// Fails if only the copy has lost its last record, as after the repair of an unfinished copy. Continuing it would
    /// leave keys missing, and deleted ones alive.
    fn check_last_record(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        last: Offset,
    ) -> Result<(), Failure> {
        if !copy.has_lost(last) {
            return Ok(());
        }
        let frames = self.source.frames(log, last..last.next())?;
        let is_tombstone = frames.records().any(|record| record.is_none());
        if is_tombstone { Ok(()) } else { Err(mismatch::lost_end(&log.name, self.path)) }
    }

    /// Whether a named log's id or a record of the default log shows that the backup was made from this source. Logs
    /// that aren't to be copied count, too.
    pub(super) fn recognizes_source(&self, catalog: &Catalog) -> Result<bool, Failure> {
        let (default, named): (Vec<_>, Vec<_>) =
            source::logs(self.source, None)?.into_iter().partition(|log| log.name.is_default());
        let has_common_record =
            |log| self.check(log, catalog).is_ok_and(|log| log.has_common_record);
        Ok(named.iter().any(|log| catalog.find(&log.name, Some(log.id)).is_ok())
            || default.iter().any(has_common_record))
    }

    pub(super) fn check_gap(&self, log: &LogEntry, lost: Range<Offset>) -> Result<(), Failure> {
        let is_accepted =
            || self.options.accepts_loss && lost.end.since(lost.start) <= MAX_GAP_RECORDS;
        if lost.is_empty() || is_accepted() { Ok(()) } else { Err(mismatch::gap(&log.name, &lost)) }
    }

    /// Compares the newest of the `common` offsets at which both sides have a record, and the first one. Returns
    /// whether any record could be compared.
    fn compare(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        common: Range<Offset>,
    ) -> Result<bool, Failure> {
        if common.is_empty() {
            return Ok(false);
        }
        let is_equal_before = |end: Offset| match self.source.frames(log, end..end) {
            Ok(frames) => self.follows(log, copy, end, &frames),
            // Retention has removed it meanwhile.
            Err(failure) if failure.code == "offset_out_of_range" => Ok(false),
            Err(failure) => Err(failure),
        };
        let is_equal =
            is_equal_before(common.end)? || self.compare_histories(log, copy, common.clone())?;
        Ok(is_equal_before(common.start.next())? || is_equal)
    }

    /// Fails if the source has another record before `offset` than the backup. Returns whether both have one.
    pub(super) fn follows(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        offset: Offset,
        frames: &Frames,
    ) -> Result<bool, Failure> {
        match self.own(copy.tag_before(offset))?.zip(frames.previous_tag) {
            Some((own, its)) if own != its => {
                Err(mismatch::other_record(&log.name, &copy.offsets(), Offset(offset.0 - 1)))
            }
            both => Ok(both.is_some()),
        }
    }
}
