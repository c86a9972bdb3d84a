//! Appends entries.

use std::iter;

use super::entry::{Entry, Payload, Stored};
use super::entry_index::Batch;
use super::{MemberLog, RaftFiles};
use crate::log::raft::{Control, ControlEntry};
use crate::log::types::{EntryId, LogError};
use crate::log::writing::batch::Origin;
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::{Appended, Writer};

/// The results of appending the run of batches with which a call's entries begin.
#[derive(Default)]
struct Batches {
    appended: Vec<(EntryId, Appended)>,
    /// Why the next batch was rejected.
    rejection: Option<LogError>,
}

impl MemberLog {
    /// Appends entries, and returns the result of each. They can be read at once, but are durable only after
    /// [`MemberLog::sync`].
    ///
    /// # Errors
    /// - `EntryRefused`: it doesn't follow the last entry, or isn't a whole batch; `RecordTooLarge`, `BatchTooLarge`,
    ///   `ReservedType`, `EmptyBatch`. Those before it were appended.
    /// - Why the log rejects entries, or an I/O error. Then it rejects entries until it's opened again, or resumed.
    pub fn append(&self, entries: &[Entry<'_>]) -> Result<Vec<Stored>, LogError> {
        let mut files = self.files();
        // A control entry may fit on a disk that is too full for records. Batches are checked later.
        files.check_controls(&self.log)?;
        self.check_order(entries)?;

        let mut stored = Vec::with_capacity(entries.len());
        while let Some(next) = entries.get(stored.len()) {
            if let Payload::Control(_) = next.payload {
                let controls =
                    entries[stored.len()..].iter().map_while(|entry| match &entry.payload {
                        Payload::Control(control) => Some((entry.id, control.clone())),
                        Payload::Batch { .. } | Payload::Frames(_) => None,
                    });
                let controls: Vec<_> = controls.collect();
                stored.extend(iter::repeat_n(Stored::Control, controls.len()));
                self.append_controls(&mut files, controls)?;
                continue;
            }

            let Batches { appended, rejection } = self.append_batches(&entries[stored.len()..])?;
            stored.extend(appended.iter().map(|(_, appended)| Stored::Records {
                first: appended.first_offset,
                next: appended.last_offset.next(),
            }));
            match rejection {
                None => {}
                Some(LogError::OffsetMismatch { expected, next }) => {
                    let void = Control::Void { expected, next };
                    self.append_controls(&mut files, vec![(entries[stored.len()].id, void)])?;
                    stored.push(Stored::Void { expected, next });
                }
                Some(rejection) => return Err(rejection),
            }
        }
        Ok(stored)
    }

    /// Checks that the indexes have no gap, and that terms never fall.
    fn check_order(&self, entries: &[Entry<'_>]) -> Result<(), LogError> {
        let index = self.index();
        let mut next_index = index.next_index();
        let mut term = index.last.map_or(0, |last| last.term);
        for EntryId { index, term: its_term } in entries.iter().map(|entry| entry.id) {
            if index != next_index || its_term < term {
                let reason = format!(
                    "the next entry has index {next_index} and at least term {term}, not term {its_term}"
                );
                return Err(LogError::EntryRefused { index, reason });
            }
            next_index = index + 1;
            term = its_term;
        }
        Ok(())
    }

    /// Writes control entries. First syncs all earlier records, and discards what is left of rejected batches: those
    /// may have the same indexes.
    fn append_controls(
        &self,
        files: &mut RaftFiles,
        controls: Vec<(EntryId, Control)>,
    ) -> Result<(), LogError> {
        self.log.sync()?;
        self.log.writer().discard_rejected()?;
        let next_offset = self.log.append_offset();
        let entry = |(id, control)| ControlEntry { id, next_offset, control };
        let controls: Vec<ControlEntry> = controls.into_iter().map(entry).collect();
        files.journal.add_entries(&controls)?;
        let mut index = self.index();
        index.last = controls.last().map(|entry| entry.id).or(index.last);
        index.controls.add(controls);
        Ok(())
    }

    /// Writes the batches at the start of `entries` with one call, up to the first one that is rejected.
    fn append_batches(&self, entries: &[Entry<'_>]) -> Result<Batches, LogError> {
        let mut batches = Batches::default();
        let mut writer = self.log.writer();
        for entry in entries {
            match stage(&mut writer, entry) {
                Ok(Some(appended)) => batches.appended.push((entry.id, appended)),
                Ok(None) => break,
                Err(rejection) => {
                    batches.rejection = Some(rejection);
                    break;
                }
            }
        }
        let written = writer.write_staged();
        drop(writer);
        // Before a write failed, an earlier one may have filled a segment.
        let next_offset = self.log.append_offset();
        let mut index = self.index();
        for &(id, Appended { first_offset, last_offset, .. }) in &batches.appended {
            if last_offset < next_offset {
                index.add_batch(Batch { id, first_offset }, last_offset.next());
            }
        }
        written.map(|()| batches)
    }
}

/// Stages a batch; `None` for a control entry.
fn stage(writer: &mut Writer, entry: &Entry<'_>) -> Result<Option<Appended>, LogError> {
    match &entry.payload {
        Payload::Control(_) => Ok(None),
        Payload::Batch { records, expected_offset } => {
            let size = writer.check(records.iter(), *expected_offset)?;
            writer.roll_if_full(size)?;
            writer.stage(records.iter(), entry.id, size, Origin::default(), None).map(Some)
        }
        Payload::Frames(frames) => {
            let batch = ReceivedBatch::new(frames, entry.id)?;
            writer.check_received(&batch)?;
            writer.roll_if_full(batch.size)?;
            writer.stage_received(&batch).map(Some)
        }
    }
}
