//! Kafka's DeleteRecords in a slot's log. `src/log/log/deletion.rs` explains where the new start is stored.

use std::sync::Arc;

use super::{Slot, SlotOwner};
use crate::log::{Change, LogError, Offset};
use crate::service::{Deletion, LogInfo};

impl Slot {
    /// See [`Backend::delete_records`](crate::service::Backend::delete_records). Blocks.
    pub(in crate::service) fn delete_records(
        self: &Arc<Self>,
        offset: Offset,
    ) -> Result<Offset, LogError> {
        let owner = &*self.owner;
        let _removing = self.removing.lock();
        let LogInfo { lowest, next: stable, .. } = self.info();
        let next = self.append_offset();
        if offset > next {
            return Err(LogError::OutOfRange { offset, lowest, next });
        }

        let before = offset.min(stable);
        let held = owner.held_before(self, before)?;
        let catalog = owner.cached_catalog().ok_or_else(|| owner.damaged_catalog())?;
        let entry = catalog.find(&self.name, Some(self.id))?;
        let segments = self.segments();
        let Deletion { start, remove_before } =
            Deletion::plan(&segments, before, entry.hold(), held);

        // The start is stored first, so that a backup never takes the removed segments for a gap.
        match self.store_start(owner, start) {
            Err(error) if error.is_full_disk() => {
                self.remove_segments(start)?;
                self.store_start(owner, start)?;
            }
            stored => stored?,
        }

        let frees_segment =
            segments.first().is_some_and(|first| first.next_offset <= remove_before);
        if frees_segment || entry.eviction.has_records() {
            self.remove_segments(remove_before)?;
        }
        Ok(self.info().lowest)
    }

    /// Raises the log start offset durably. Repeating the call completes one that has failed.
    fn store_start(self: &Arc<Self>, owner: &dyn SlotOwner, start: Offset) -> Result<(), LogError> {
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
    pub(in crate::service) fn hide_before(&self, deleted_to: Offset) {
        self.state.send_modify(|now| {
            now.deleted_to = now.deleted_to.max(deleted_to);
            if let Some(log) = now.files.log() {
                log.hide_before(deleted_to);
            }
        });
    }
}
