//! Kafka's DeleteRecords in a slot's log. `src/log/log/deletion.rs` explains where the new start is stored.

use std::sync::Arc;

use super::Slot;
use crate::log::{Change, LogError, Offset, RemovalKind};

impl Slot {
    /// See [`Backend::delete_records`](crate::service::Backend::delete_records). Blocks.
    pub(crate) fn delete_records(self: &Arc<Self>, offset: Offset) -> Result<Offset, LogError> {
        let _removing = self.removing.lock();
        let (entry, segments) = self.entry_and_segments()?;
        let facts = self.facts(&entry, &segments);
        let plan = facts.plan(RemovalKind::Deletion { needs_space: false }, offset)?;
        plan.warn_if_unread();
        let start = plan.deleted_to.unwrap_or_default();

        // The start is stored first, so that a backup never takes the removed segments for a gap.
        match self.store_start(start) {
            Ok(()) if plan.first_local > facts.first_local || plan.eviction.is_some() => {
                self.remove_segments(&plan)?;
            }
            Err(error) if error.is_full_disk() => {
                self.remove_segments(
                    &facts.plan(RemovalKind::Deletion { needs_space: true }, offset)?,
                )?;
                self.store_start(start)?;
            }
            stored => stored?,
        }
        Ok(self.info().lowest)
    }

    /// Raises the log start offset durably. Repeating the call completes one that has failed.
    fn store_start(self: &Arc<Self>, start: Offset) -> Result<(), LogError> {
        let owner = &self.owner;
        self.changing(|log| {
            // After a failed write, the start that readers see may not be durable.
            let is_unsure = log.deleted_to() > Offset(0) && !owner.is_catalog_durable();
            if start > self.info().lowest || is_unsure {
                // No power cut may leave the log shorter than its start.
                if log.durable_offset() < start {
                    log.sync()?;
                }
                owner.commit(Change::DeleteRecords(self.name.clone(), self.id, start))?;
                self.hide_before(start);
            }
            if log.has_unsaved_deletion() { self.save(log) } else { Ok(()) }
        })
    }

    /// Hides the records that the catalog calls deleted. Never waits for the disk.
    pub(crate) fn hide_before(&self, deleted_to: Offset) {
        self.state.send_modify(|now| {
            now.deleted_to = now.deleted_to.max(deleted_to);
            if let Some(log) = now.files.log() {
                log.hide_before(deleted_to);
            }
        });
    }
}
