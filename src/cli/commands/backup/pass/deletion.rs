//! Follows Kafka's DeleteRecords. What a client has deleted is no gap, and must not return with a restore.

use std::ops::Range;

use super::{BackupPass, Finished};
use crate::cli::reporting::failure::Failure;
use crate::log::{LogEntry, LogName, Offset};

impl BackupPass<'_> {
    /// The first of the `missing` offsets, which neither the copy nor the source has, that wasn't deleted.
    pub(super) fn end_of_deleted(
        &self,
        log: &LogEntry,
        missing: Range<Offset>,
    ) -> Result<Offset, Failure> {
        let mut deleted_to = log.deleted_to;
        if deleted_to.max(missing.start) < missing.end {
            // The deletion may be newer than the cut.
            deleted_to =
                self.source.cut(Some(&log.name))?.unwrap_or_default().entry(log).deleted_to;
        }
        Ok(deleted_to.min(missing.end).max(missing.start))
    }

    /// Fits the deletions of the cut to a copy that had the offsets `before`, and now has the offsets `after`.
    pub(super) fn follow_deletions(
        &self,
        finished: &mut Finished,
        before: Option<&Range<Offset>>,
        after: &Range<Offset>,
    ) -> Result<(), Failure> {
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

pub(super) fn warn_of_passed_cursor(log: &LogName) {
    tracing::warn!(
        "records of {log} are deleted as fast as they are copied, so a cursor in the backup points to deleted ones; \
         the next run moves it"
    );
}
