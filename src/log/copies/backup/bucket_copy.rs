//! What a restore from a bucket writes besides records: the outcomes of a manifest, and the state of the bucket.

use std::sync::Arc;

use super::kept_ids::KeptIds;
use super::{BackupDir, LogCopy};
use crate::log::catalog::{BucketState, LogEntry};
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::types::LogError;

impl BackupDir {
    /// Replaces the catalog's state of a bucket.
    pub(crate) fn put_bucket(&self, state: BucketState) -> Result<(), LogError> {
        self.logs.catalog().file.update(|catalog| catalog.bucket = Some(Arc::new(state)))
    }

    /// Gives the catalog these entries, ids and state in one write. The logs' files have their aborts already.
    pub(crate) fn finish_restore(
        &self,
        logs: &[LogEntry],
        ids: &KeptIds,
        state: Option<BucketState>,
    ) -> Result<(), LogError> {
        self.save_deletions(logs)?;
        self.logs.catalog().file.update(|catalog| {
            for log in logs {
                catalog.put_entry(log.clone());
                catalog.put_numbers(&log.name, log.numbers.without_aborts());
            }
            ids.put_into(catalog);
            catalog.bucket = state.map(Arc::new);
        })
    }
}

impl LogCopy {
    /// Saves the outcomes of a manifest as a backup's, for a log with these `numbers` in the cut. No abort is dropped,
    /// because the log's older records may stay in the bucket.
    pub(crate) fn put_outcomes(
        &self,
        outcomes: Option<&Outcomes>,
        numbers: &Numbers,
    ) -> Result<(), LogError> {
        let outcomes =
            outcomes.cloned().unwrap_or_default().with_numbers(numbers, self.offsets().end);
        if outcomes.is_unused() {
            return Ok(());
        }
        Outcomes { is_backup: true, ..outcomes }.save(self.log().dir())
    }
}
