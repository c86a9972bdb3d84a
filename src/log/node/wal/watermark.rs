//! Keeps the files `durable` and `committed` up to date.

use super::MemberLog;
use crate::locks::MutexGuard;
use crate::log::raft::{CommittedEnd, DurableFile, Watermark};
use crate::log::types::LogError;

impl MemberLog {
    /// A removal holds this lock from lowering the watermark until the index has dropped the entries, so that nobody
    /// raises it in between.
    pub(super) fn durable_file(&self) -> MutexGuard<'_, DurableFile> {
        self.durable_file.lock()
    }

    /// Raises the watermark to the entries that are durable. To be called before they are acknowledged.
    pub(super) fn raise_watermark(&self) {
        let mut file = self.durable_file();
        let mut watermark = file.watermark();
        let (control, next_offset) = {
            let entries = self.index();
            (entries.controls.newest(), entries.next_offset)
        };
        // Read after the index: until a tail truncation is finished, this offset still counts the records that are
        // being removed.
        let durable = self.log.durable_offset();
        watermark.next_offset = watermark.next_offset.max(next_offset.min(durable));
        if let Some(control) = control.filter(|control| watermark.is_reached_by(Some(*control))) {
            watermark.control_index = control.index;
            watermark.control_term = control.term;
        }
        file.raise(watermark);
    }

    /// Notes the term of a vote that is durable.
    pub(super) fn note_vote(&self, vote_term: u64) {
        let mut file = self.durable_file();
        let watermark = Watermark { vote_term, ..file.watermark() };
        file.raise(watermark);
    }

    /// Saves which records are committed, for readers in other processes. To be called about once a second. Writes
    /// nothing if nothing has changed.
    ///
    /// # Errors
    /// A failed write.
    pub fn save_committed(&self) -> Result<(), LogError> {
        let next_index = self.committed().map_or(0, |committed| committed.index + 1);
        let next_offset = self.records.stable_offset();
        // Committed records are never truncated, so this copy never has to be lowered.
        let copy = self.durable_file().watermark().up_to(next_offset);
        self.committed_file.store(CommittedEnd { next_offset, next_index }, copy)
    }
}
