//! Tracks which records are durable, and the syncs that run concurrently with appends.

use super::space_needed::SpaceNeeded;
use super::sync_task::SyncTask;
use super::{Role, Writer};
use crate::log::types::{LogError, Offset, SyncPolicy};

impl Writer {
    /// A sync that covers all records written so far; `None` if all of them are durable.
    pub(in crate::log) fn sync_task(&self) -> Option<SyncTask> {
        let task = || SyncTask {
            file: self.store.file(),
            up_to: self.next,
            n_truncations: self.n_truncations,
        };
        (self.synced < self.next).then(task)
    }

    /// Notes that a sync has succeeded. If the tail was truncated meanwhile, it is ignored: other records may have
    /// those offsets.
    pub(in crate::log) fn note_synced(&mut self, task: &SyncTask) -> Result<(), LogError> {
        self.check_synced_store()?;
        if task.n_truncations == self.n_truncations {
            self.write_held_entries(task.up_to)?;
            self.set_synced(self.synced.max(task.up_to));
        }
        Ok(())
    }

    /// Writes the index entries that waited for the records below `synced` to be durable.
    pub(super) fn write_held_entries(&mut self, synced: Offset) -> Result<(), LogError> {
        if self.role == Role::Standalone || self.failure.is_some() {
            return Ok(());
        }
        let written = self.mapped()?.write_held(synced.since(self.active.base));
        written.map_err(|error| {
            // The index entries are still held in memory, so writing them can be retried.
            let failure = self.index_error("write to", error);
            self.latch_until_space(failure, SpaceNeeded::Bytes(0))
        })
    }

    pub(super) fn set_synced(&mut self, synced: Offset) {
        self.synced = synced;
        self.view.set_durable_offset(synced);
    }

    /// Starts an early sync if one is due. Only for a log that doesn't sync its appends.
    pub(super) fn start_early_sync(&mut self) {
        if self.config.sync != SyncPolicy::Never || !self.early_sync.is_due(self.store.end()) {
            return;
        }
        if let Some(task) = self.sync_task() {
            self.early_sync.start(task, self.store.end(), &self.config);
        }
    }

    /// Takes the result of an early sync that has ended. After a failed one nothing more may be
    /// written.
    pub(super) fn poll_early_sync(&mut self) -> Result<(), LogError> {
        if self.early_sync.is_done() { self.finish_early_sync() } else { Ok(()) }
    }

    /// Waits for the early sync, if one is running, and takes its result.
    pub(super) fn finish_early_sync(&mut self) -> Result<(), LogError> {
        if let Some(task) = self.early_sync.finish()? {
            self.note_synced(&task)?;
        }
        Ok(())
    }
}
