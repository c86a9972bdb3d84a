//! Checks, when a node's log is opened, that no entry is missing.
//!
//! Records are dense, which the segments ensure. What could be missing is a control entry, or the records next to one.
//! So what lies on both sides of each control entry has to continue its index. Among the newest records, which a crash
//! may have damaged, every batch is checked.

use super::MemberLog;
use super::read::entry_id;
use crate::log::format::frame::BatchFields;
use crate::log::raft::ControlLog;
use crate::log::reading::scan::Scan;
use crate::log::types::{EntryId, LogError, Offset};

/// How many bytes of the newest records are read: more than can have been in flight at a crash.
const MAX_CHECKED_BYTES: u64 = 64 << 20;

impl MemberLog {
    /// Checks the whole log, except batches that were durable long before the crash.
    pub(super) fn check_entries(&self, controls: &ControlLog) -> Result<(), LogError> {
        let start = controls.snapshot().next_offset;
        let end = self.log.append_offset();
        if self.log.first_readable() > start || end < start {
            let index = controls.snapshot().last.map_or(0, |last| last.index + 1);
            return Err(LogError::EntryMissing { index, offset: start });
        }

        for control in controls.entries().values() {
            let id = control.id;
            let offset = control.next_offset;
            let before = self.adjacent(controls, id.index.checked_sub(1), offset.0.checked_sub(1));
            let after = self.adjacent(controls, id.index.checked_add(1), Some(offset.0));

            // A record with bit rot is not a missing entry: other nodes have copies.
            let follows = match before {
                Err(LogError::Corrupt(_)) => true,
                before => before?.map_or(id.index == 0, |before| {
                    before.index + 1 == id.index && before.term <= id.term
                }),
            };
            let is_followed = match after {
                Err(LogError::Corrupt(_)) => true,
                after => {
                    after?.is_none_or(|after| id.index + 1 == after.index && id.term <= after.term)
                }
            };

            if !follows || !is_followed || offset > end {
                return Err(LogError::EntryMissing { index: id.index, offset });
            }
        }

        self.check_newest(controls, end)
    }

    /// The entry next to a control entry: another one with this index, or the batch of the record at this offset.
    /// `None` if there is neither.
    fn adjacent(
        &self,
        controls: &ControlLog,
        index: Option<u64>,
        offset: Option<u64>,
    ) -> Result<Option<EntryId>, LogError> {
        let snapshot = controls.snapshot();
        let Some(index) = index else { return Ok(None) };
        if let Some(control) = controls.entries().get(&index) {
            return Ok(Some(control.id));
        }
        if let Some(last) = snapshot.last.filter(|last| last.index >= index) {
            return Ok(Some(last));
        }
        let is_there =
            |offset: &u64| (snapshot.next_offset.0..self.log.append_offset().0).contains(offset);
        match offset.filter(is_there) {
            Some(offset) => self.entry_of(Offset(offset)).map(Some),
            None => Ok(None),
        }
    }

    /// Checks each batch of the newest records.
    fn check_newest(&self, controls: &ControlLog, end: Offset) -> Result<(), LogError> {
        let segments = self.log.segments();
        let Some(newest) = segments.last() else { return Ok(()) };
        let n_records = newest.next_offset.since(newest.base_offset);
        let mean_bytes = (newest.store_bytes / n_records.max(1)).max(1);
        let n_checked = n_records.min(MAX_CHECKED_BYTES / mean_bytes);
        let snapshot = controls.snapshot();
        let start = Offset(end.0 - n_checked).max(snapshot.next_offset);

        let mut previous = match start == snapshot.next_offset {
            true => snapshot.last.map(|last| (last, BatchFields::default())),
            false => None,
        };
        let is_first = previous.is_none() && start == snapshot.next_offset;
        let mut next_index = if is_first { Some(0) } else { None };

        let mut scan = Scan::with_tombstones(self.log.view(), start)?;
        while let Some(record) = scan.next_record() {
            let record = record?;
            let id = entry_id(&record);
            let continues = match previous {
                Some((last, batch)) if batch.has_more => last == id,
                Some((last, _)) => last.term <= id.term && controls.fills(last.index + 1, id.index),
                None => next_index.take().is_none_or(|first| controls.fills(first, id.index)),
            };
            if !continues {
                return Err(LogError::EntryMissing { index: id.index, offset: record.offset });
            }
            previous = Some((id, record.batch()));
        }
        Ok(())
    }
}
