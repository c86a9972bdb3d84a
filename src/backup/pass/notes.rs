//! What a pass leaves for a later restore: which topics are copied completely, and where the source's logs begin.

use std::collections::BTreeSet;

use super::{BackupPass, Checked, Finished};
use crate::backup::error::BackupError;
use crate::log::{LogEntry, LogName, Offset};

impl BackupPass<'_> {
    /// Removes the marks of the topics whose `listed` logs are all complete. The backup must have the pass's cut.
    pub(super) fn mark_finished(
        &self,
        listed: &[LogName],
        excluded: &[LogEntry],
        finished: &[Finished],
    ) -> Result<(), BackupError> {
        if self.options.is_rescue {
            return Ok(());
        }
        let complete = finished.iter().filter(|log| log.is_complete).map(|log| &log.entry.name);
        let complete = BTreeSet::from_iter(complete);
        // A run that leaves out partitions can't vouch for a copy that an earlier run has left marked.
        let partition = self.options.listed().filter(|only| only.partition_number() > 0);
        let narrowed = excluded.iter().map(|log| &log.name).chain(partition);
        let narrowed = BTreeSet::from_iter(narrowed.map(|name| name.topic()));
        let created = self.created.lock().clone();
        let doubtful = finished.iter().map(|log| &log.entry).filter(|log| {
            narrowed.contains(log.name.topic())
                && !created.contains(&log.id)
                && self.backup.is_unfinished(log)
        });
        let doubtful = doubtful.map(|log| &log.name);
        let lacking = listed.iter().filter(|name| !complete.contains(name)).chain(doubtful);
        let unfinished = BTreeSet::from_iter(lacking.map(|name| name.topic()));
        for log in finished.iter().filter(|log| !unfinished.contains(log.entry.name.topic())) {
            self.own(self.backup.mark_finished(&log.entry))?;
        }
        Ok(())
    }
}

/// The start offset to note for a log after its check, or 0 if the copy has no older records. `None` if the check has
/// failed without telling it.
pub(super) fn source_start(checked: &Result<Checked, BackupError>) -> Option<Offset> {
    match checked {
        Ok(Checked { bounds, copied: Some(copied), .. }) => {
            let start = bounds.offsets.start;
            Some(if copied.start < start { start } else { Offset(0) })
        }
        Err(BackupError::Gap { lost, .. }) => Some(lost.end),
        _ => None,
    }
}
