//! Isolation, like Kafka's `read_committed`: a reader begins after the deleted records, skips aborted ones, and stops
//! at the stable offset.
//!
//! It applies to all that users read. Recovery, copies, producer tables and lookups of timestamps read raw.

use std::sync::Arc;

use super::view::View;
use crate::log::format::record::{Record, RecordRef, TYPE_LOST};
use crate::log::transactions::{OUTCOMES_FILE, Outcomes, RecordOutcome};
use crate::log::types::{CorruptReason, Corruption, LogError, Offset};

/// What a reader does with a record of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadAction {
    Show,
    Skip,
    /// The record is undecided. The reader lowers the stable offset to it, and looks at that offset again.
    Wait,
    /// The file `outcomes` is damaged, so the record counts as corrupt.
    Unknown,
}

impl View {
    pub(in crate::log) fn first_readable(&self) -> Offset {
        self.visibility().deleted_to().min(self.append_offset()).max(self.first_local())
    }

    /// Fails unless a reader may begin at this offset.
    pub(in crate::log) fn check_start(&self, offset: Offset) -> Result<(), LogError> {
        let lowest = self.first_readable();
        let next = self.append_offset();
        if (lowest..=next).contains(&offset) {
            return Ok(());
        }
        Err(self.unless_evicted(LogError::OutOfRange { offset, lowest, next }))
    }

    pub(in crate::log) fn stable_offset(&self) -> Offset {
        let end = self.append_offset();
        let limit = self.visibility().limit();
        if limit < end { limit.max(self.first_readable()).min(end) } else { end }
    }

    pub(in crate::log) fn outcomes(&self) -> Arc<Outcomes> {
        self.visibility().outcomes()
    }

    /// The error if the file `outcomes` is missing, outdated or damaged.
    pub(in crate::log) fn outcomes_damage(&self) -> Option<LogError> {
        let reason = self.visibility().damage()?;
        Some(LogError::OutcomesDamaged { path: self.dir().join(OUTCOMES_FILE), reason })
    }

    /// Decides about the record at `offset`, which has been read already.
    pub(super) fn read_action(&self, offset: Offset, number: u64) -> Result<ReadAction, LogError> {
        let outcomes = self.outcomes();
        // The record has been removed since it was read, and its abort may have been dropped.
        if offset < outcomes.complete_from() {
            return Err(self.out_of_range(offset));
        }
        Ok(match outcomes.record_outcome(number) {
            RecordOutcome::Committed => ReadAction::Show,
            RecordOutcome::Aborted => ReadAction::Skip,
            RecordOutcome::Undecided if self.visibility().damage().is_some() => ReadAction::Unknown,
            RecordOutcome::Undecided => ReadAction::Wait,
        })
    }

    /// Whether a reader gets the record at `offset`. `number` is that of its transaction, or 0.
    pub(super) fn shows(&self, offset: Offset, number: u64) -> bool {
        number == 0 || matches!(self.read_action(offset, number), Ok(ReadAction::Show))
    }

    /// The error for a record whose action is [`ReadAction::Unknown`].
    pub(super) fn unknown_outcome(&self, record: &RecordRef<'_>) -> LogError {
        LogError::Corrupt(Corruption {
            segment: record.segment,
            offset: record.offset,
            position: record.position,
            reason: CorruptReason::UnknownOutcome,
            path: self.dir().join(OUTCOMES_FILE),
        })
    }

    /// Reads one record with isolation. One from the stable offset on counts as not yet written.
    pub(in crate::log) fn read_stable(&self, offset: Offset) -> Result<Record, LogError> {
        loop {
            let stable = self.stable_offset();
            if offset >= stable {
                return Err(LogError::OutOfRange {
                    offset,
                    lowest: self.first_readable(),
                    next: stable,
                });
            }
            let read = |()| self.with_record(offset, |record| self.copy_if_shown(record));
            match self.check_start(offset).and_then(read) {
                Ok(Ok(Some(record))) => return Ok(record),
                Ok(Ok(None)) => {}
                Err(LogError::OutOfRange { lowest, .. }) => {
                    let next = self.stable_offset();
                    return Err(LogError::OutOfRange { offset, lowest, next });
                }
                Ok(Err(error)) | Err(error) => return Err(error),
            }
        }
    }

    /// `None` if the record is undecided.
    fn copy_if_shown(&self, record: &RecordRef<'_>) -> Result<Option<Record>, LogError> {
        let offset = record.offset;
        if record.record_type == TYPE_LOST {
            return Err(LogError::Lost { offset });
        }
        let number = record.transaction();
        match if number == 0 { ReadAction::Show } else { self.read_action(offset, number)? } {
            ReadAction::Show => Ok(Some(record.to_record())),
            ReadAction::Skip => Err(LogError::Aborted { offset }),
            ReadAction::Unknown => Err(self.unknown_outcome(record)),
            ReadAction::Wait => {
                self.visibility().stop_at(offset, number);
                Ok(None)
            }
        }
    }
}
