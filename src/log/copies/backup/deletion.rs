//! Records that the source of a backup has deleted with DeleteRecords. The copy hides them as its source does, and only
//! pruning removes their segments. Until then, a restore can bring them back.

use super::{BackupDir, LogCopy};
use crate::log::catalog::LogEntry;
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, LogName, Offset};

impl BackupDir {
    /// Lets a copy that ends below `deleted_to` continue there.
    pub(crate) fn skip_deleted(
        &self,
        name: &LogName,
        copy: &mut LogCopy,
        deleted_to: Offset,
    ) -> Result<(), LogError> {
        if deleted_to <= copy.offsets().end {
            return Ok(());
        }
        // The start is stored first, so that the skipped offsets never look like a gap that compaction has left.
        self.hide_deleted(name, copy, deleted_to)?;
        copy.log().skip_deleted()
    }

    /// Hides the records below `deleted_to` durably, ahead of the cut.
    pub(crate) fn hide_deleted(
        &self,
        name: &LogName,
        copy: &mut LogCopy,
        deleted_to: Offset,
    ) -> Result<(), LogError> {
        copy.receiver.end_pack()?;
        Outcomes::save_deleted_to(copy.log().dir(), deleted_to)?;
        copy.outcomes.deleted_to = deleted_to;
        self.logs.catalog().file.update(|catalog| catalog.put_deleted_to(name, deleted_to))?;
        copy.log().hide_before(deleted_to);
        Ok(())
    }

    /// Copies the deletions of these entries to their logs' files `outcomes`, before the catalog gets them.
    pub(super) fn save_deletions(&self, entries: &[LogEntry]) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        entries.iter().try_for_each(|entry| {
            Outcomes::save_deleted_to(&folder.log_dir(&entry.name, entry.id), entry.deleted_to)
        })
    }
}

impl LogCopy {
    /// The offset below which the copy hides its records.
    pub(crate) fn deleted_to(&self) -> Offset {
        self.log().deleted_to()
    }
}
