//! A node's part in deleted records, which `log/deletion.rs` explains.

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::transactions::Outcomes;
use crate::log::types::Offset;

impl Replica {
    /// The first offset that clients can read, from the disk or from the bucket.
    pub(crate) fn log_start(&self, log: &AppliedLog) -> Offset {
        let extent = log.extent();
        let deleted_to = self.state().catalog.deleted_to(&log.name);
        self.first_retained(&log.name, extent.first_local).max(deleted_to.min(extent.append_offset))
    }

    /// Hides the records that the entry which is being applied has deleted in the catalog.
    pub(super) fn hide_deleted(&self, log: &AppliedLog, before: Offset) {
        if let Some(open) = log.files().log() {
            open.hide_before(before);
        }
        // Readers of the directory learn of a deletion from a checkpoint. That syncs all logs, so only a log's first
        // deletion asks for one: from then on, the directory shows that the log has deleted records.
        let mut state = self.state();
        if state.durable.catalog.deleted_to(&log.name) == Offset(0) {
            state.reshaped_before = state.next_index() + 1;
        }
    }

    /// Copies the checkpoint's deletions to the logs' files `outcomes`. The caller holds `checkpointing`. A failure
    /// loses nothing, and the next checkpoint tries again.
    pub(super) fn save_deletions(&self) {
        let durable = self.durable();
        for entry in durable.catalog.logs().filter(|entry| entry.deleted_to > Offset(0)) {
            let dir = self.folder.log_dir(&entry.name, entry.id);
            if let Err(error) = Outcomes::save_deleted_to(&dir, entry.deleted_to) {
                let log = entry.name.as_str();
                tracing::warn!(log, %error, "the log's folder doesn't have its new start offset yet");
            }
        }
    }
}
