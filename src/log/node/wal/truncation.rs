//! Removes entries: truncates the tail when it conflicts with a new leader's log, and compacts the head up to a
//! snapshot.

use super::{MemberLog, RaftFiles};
use crate::log::raft::{Boundary, Keep, Pending};
use crate::log::types::{EntryId, LogError};

impl MemberLog {
    /// Truncates the tail: removes the entries after `index`, or all of them if it is `None`. Returns once the removal
    /// is durable.
    ///
    /// # Errors
    /// `Committed`: one of them is committed, and nothing is removed. Why the log rejects entries, or an I/O error.
    pub fn undo_after(&self, index: Option<u64>) -> Result<(), LogError> {
        let mut files = self.files();
        files.check(&self.log)?;
        let first_removed = index.map_or(0, |index| index + 1);
        if first_removed >= self.index().next_index() {
            return Ok(());
        }
        let offset = self.start_of(first_removed)?;
        let committed = self.committed().map_or(0, |committed| committed.index + 1);
        if first_removed < committed.max(self.index().first_index()) {
            return Err(LogError::Committed { offset, committed: self.log.committed_offset() });
        }
        let last = match index {
            Some(index) => self.id_at(index)?,
            None => None,
        };
        {
            let mut durable_file = self.durable_file();
            durable_file.lower(offset)?;
            files.journal.begin_truncation(index)?;
            let mut entries = self.index();
            entries.begin_removal(files.journal.state().clone());
            entries.truncate(first_removed, last, offset);
        }
        self.finish_removal(&mut files)
    }

    /// Installs a snapshot, so that the log begins after a committed entry. If the log has that very entry, the later
    /// ones are kept; otherwise all of its entries are removed, whatever their indexes are.
    ///
    /// # Errors
    /// Why the log rejects entries, or an I/O error.
    pub fn install(&self, snapshot: &Boundary) -> Result<(), LogError> {
        self.move_snapshot(snapshot)?;
        // This also removes older segments that an earlier call has left, because removing them failed.
        self.remove_purged()
    }

    /// Like [`MemberLog::install`], but leaves the segments before the snapshot to [`MemberLog::remove_purged`].
    fn move_snapshot(&self, snapshot: &Boundary) -> Result<(), LogError> {
        let mut files = self.files();
        let _purging = self.purged_bytes.lock();
        // Removing records may be what frees space on a full disk.
        files.check_controls(&self.log)?;
        let Some(id) = snapshot.last else { return Ok(()) };
        if self.boundary().last.is_some_and(|last| last.index >= id.index) {
            return Ok(());
        }
        if self.id_at(id.index)? == Some(id) {
            // The snapshot implies that all entries up to it were durable here.
            self.log.sync()?;
            files.journal.replace(snapshot.clone(), Keep::EntriesAfter)?;
            self.index().begin_removal(files.journal.state().clone());
            self.raise_watermark();
            return self.commit(id.index);
        }
        files.check(&self.log)?;
        {
            let mut durable_file = self.durable_file();
            durable_file.lower(snapshot.next_offset)?;
            files.journal.replace(snapshot.clone(), Keep::Nothing)?;
            let mut entries = self.index();
            entries.begin_removal(files.journal.state().clone());
            entries.reset();
        }
        self.finish_removal(&mut files)
    }

    /// Removes the segments that lie wholly before the snapshot. That may take long, so entries are appended meanwhile.
    pub(crate) fn remove_purged(&self) -> Result<(), LogError> {
        // With this lock, no snapshot can empty the log and let it begin again below `start`.
        let mut purged_bytes = self.purged_bytes.lock();
        // The snapshot lies beyond the log's end if a full disk has interrupted its installation.
        let start = self.boundary().next_offset.min(self.log.append_offset());
        let purgeable_bytes = || -> u64 {
            let segments = self.log.view().segments();
            let successors = segments.iter().skip(1).take_while(|next| next.base <= start);
            segments.iter().zip(successors).map(|(segment, _)| segment.extent().end).sum()
        };
        let before = purgeable_bytes();
        let removed = self.log.truncate_before(start);
        *purged_bytes += before.saturating_sub(purgeable_bytes());
        removed.map(drop)
    }

    /// Finishes the removal that the journal has recorded. Until then entries are rejected: records that are still
    /// there would be removed at the next start, with all that were appended after them.
    pub(super) fn finish_removal(&self, files: &mut RaftFiles) -> Result<(), LogError> {
        let next_offset = self.index().next_offset;
        let removed = match files.journal.state().pending() {
            Some(Pending::Truncate { .. }) => self.log.truncate_after(next_offset),
            Some(Pending::Wipe) => self.wipe(files.journal.state().snapshot()),
            None => Ok(()),
        };
        let finished = removed.and_then(|()| files.journal.finish());
        finished.map_err(|failure| files.interrupt(failure, &self.log))?;
        files.interruption = None;
        self.raise_watermark();
        Ok(())
    }

    /// Removes all records, and lets the log begin after the snapshot.
    fn wipe(&self, snapshot: &Boundary) -> Result<(), LogError> {
        self.log.reset_to(snapshot.next_offset)?;
        self.log.raise_trimmed_to(snapshot.floor);
        // Only now, since a caller that sees a committed entry reads its records next.
        self.index().committed = snapshot.last;
        Ok(())
    }

    /// Moves the snapshot durably to a committed entry, unless it is there or later. [`MemberLog::remove_purged`] then
    /// removes the segments before it.
    pub(crate) fn forget_up_to(&self, id: EntryId) -> Result<(), LogError> {
        let mut snapshot = self.boundary();
        if snapshot.last.is_none_or(|last| last.index < id.index) {
            snapshot = self.boundary_after(id)?;
        }
        self.move_snapshot(&snapshot)
    }

    /// The snapshot as of this entry: what another node needs to continue after it.
    ///
    /// # Errors
    /// `NoSuchEntry`: the log doesn't have it. A failed read.
    pub fn boundary_after(&self, id: EntryId) -> Result<Boundary, LogError> {
        self.consistently(|| {
            let snapshot = self.boundary();
            if snapshot.last == Some(id) {
                return Ok(snapshot);
            }
            if self.id_at(id.index)? != Some(id) {
                let first = self.index().first_index();
                return Err(LogError::NoSuchEntry { index: id.index, first });
            }
            let next_offset = self.start_of(id.index + 1)?;
            let entries = self.index();
            let membership = entries.controls.membership_at(id.index);
            Ok(Boundary {
                last: Some(id),
                next_offset,
                membership: membership.map(|(id, members)| (id, members.to_vec())),
                floor: entries.controls.log_start_at(id.index),
            })
        })
    }
}
