//! Follows Kafka's DeleteRecords. What a client has deleted is no gap, and must not return with a restore.

use std::ops::Range;

use super::{BackupPass, Finished};
use crate::backup::error::BackupError;
use crate::backup::outcome::Outcome;
use crate::log::{LogEntry, Offset};

impl BackupPass<'_> {
    /// The first of the `missing` offsets, which neither the copy nor the source has, that wasn't deleted.
    pub(super) fn end_of_deleted(
        &self,
        log: &LogEntry,
        missing: Range<Offset>,
    ) -> Result<Offset, BackupError> {
        let mut deleted_to = log.deleted_to;
        if deleted_to.max(missing.start) < missing.end {
            // The deletion may be newer than the cut.
            deleted_to = self.source.cut(Some(&log.name))?.entry(log).deleted_to;
        }
        Ok(deleted_to.min(missing.end).max(missing.start))
    }

    /// Fits the deletions of the cut to a copy that had the offsets `before`, and now has the offsets `after`.
    pub(super) fn follow_deletions(
        &self,
        finished: &mut Finished,
        before: Option<&Range<Offset>>,
        after: &Range<Offset>,
    ) -> Result<(), BackupError> {
        let entry = &mut finished.entry;
        let of_cut = entry.deleted_to;
        let of_copy = self.own(self.backup.catalog())?.deleted_to(&entry.name);
        entry.deleted_to = of_cut.min(after.end).max(of_copy);
        let start = after.start.max(of_copy);
        let has_moved =
            before.is_none_or(|before| before.start < after.start || before.end < start);
        finished.has_passed_cursor = has_moved
            && entry.deleted_to > Offset(0)
            && entry.cursors().any(|cursor| (of_cut..start).contains(&cursor.offset));
        Ok(())
    }
}

/// Fails the logs in which a consumer would skip records after a restore. Their cut is stored even so, because the
/// cursors of the previous one are further behind.
pub(super) fn report_passed_cursors(logs: &[Finished], outcome: &mut Outcome) {
    for log in logs.iter().filter(|log| log.has_passed_cursor) {
        outcome.failures.push(BackupError::PassedCursor { log: log.entry.name.clone() });
        outcome.may_recover = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorClass;

    #[test]
    fn a_cursor_at_deleted_records_fails_a_run_but_does_not_end_one_that_follows() {
        let mut logs = [Finished::unchanged(&LogEntry::default())];
        let mut outcome = Outcome { n_logs: 1, ..Outcome::default() };
        report_passed_cursors(&logs, &mut outcome);
        assert!(outcome.failures.is_empty());
        logs[0].has_passed_cursor = true;
        report_passed_cursors(&logs, &mut outcome);
        assert!(outcome.may_continue());
        assert_eq!(outcome.failures[0].class(), ErrorClass::Damaged);
    }
}
