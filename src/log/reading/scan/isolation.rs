//! Applies isolation to the next record of a scan, before the scan lends it out.

use std::sync::Arc;

use super::isolation_state::{IsolationState, Step};
use super::{Scan, ScanPosition};
use crate::log::format::frame::{self, TransactionHint};
use crate::log::format::stored_batch::StoredBatch;
use crate::log::frames::frame_error::FrameError;
use crate::log::reading::isolation::ReadAction;
use crate::log::reading::view::View;
use crate::log::types::{LogError, Offset, Position};

impl Scan {
    /// A scan with isolation. `from` may be at most the log's end.
    pub(in crate::log) fn stable(view: &Arc<View>, from: Offset) -> Result<Self, LogError> {
        view.check_start(from)?;
        Ok(Scan {
            isolation: IsolationState { is_raw: false, ..IsolationState::RAW },
            ..Scan::new(view, from)?
        })
    }

    /// Bounds the work of [`Scan::next_record`]: each time that the scan has skipped `n_bytes` of aborted frames, it
    /// returns `None` once. [`Scan::position`] has moved on then.
    pub(crate) const fn limit_skipping(&mut self, n_bytes: u64) {
        self.isolation.skipped_since_pause = 0;
        self.isolation.max_skipped_bytes = n_bytes;
    }

    /// The bytes of the aborted frames that this scan has skipped.
    pub(crate) const fn skipped_bytes(&self) -> u64 {
        self.isolation.skipped_bytes
    }

    /// The end of the records that this scan may return by now.
    pub(super) fn visible_end(&self) -> Offset {
        if self.isolation.is_raw { self.view.append_offset() } else { self.view.stable_offset() }
    }

    /// Decides about the next record, and steps over it if it is aborted.
    pub(super) fn apply_isolation(&mut self) -> Result<Step, LogError> {
        let Scan { view, at, isolation, current: Some(current), .. } = self else {
            return Ok(Step::Lend);
        };
        let hint = current.hint();
        if hint == TransactionHint::NONE {
            return Ok(Step::Lend);
        }
        if isolation.is_raw {
            return Ok(isolation.pass(hint));
        }

        let number = current.next_number().map_err(|error| current.failure(view, error, *at))?;
        if number == 0 {
            return Ok(Step::Lend);
        }

        match view.read_action(*at, number)? {
            ReadAction::Show => Ok(isolation.pass(hint)),
            ReadAction::Skip => {
                if let Some(batch) = current.whole_batch(*at) {
                    current.cursor.advance_in_batch(batch.end());
                    *at = batch.end();
                    return Ok(isolation.count_skipped(batch.summary.plain_bytes as u64));
                }
                let skipped = current.cursor.next(current.end).map(|record| record.frame_bytes);
                let n_bytes = skipped.map_err(|error| current.failure(view, error, *at))?;
                *at = at.next();
                Ok(isolation.count_skipped(n_bytes))
            }
            ReadAction::Wait => {
                // A damaged number must be reported, not waited for.
                let checked = current.cursor.peek(current.end).map(drop);
                checked.map_err(|error| current.failure(view, error, *at))?;
                view.stop_at(*at, number);
                current.until = *at;
                Ok(Step::Repeat)
            }
            ReadAction::Unknown => {
                let error = current.cursor.peek(current.end).map(|it| view.unknown_outcome(&it));
                isolation.unknown = error.is_ok().then_some(*at);
                Err(error.unwrap_or_else(|error| current.failure(view, error, *at)))
            }
        }
    }

    /// Steps over the next record if only its outcome is unknown. The records beside it are intact.
    pub(super) fn skip_unknown(&mut self) -> bool {
        let is_skipped = self.isolation.unknown.take() == Some(self.at)
            && self
                .current
                .as_mut()
                .is_some_and(|current| current.cursor.next(current.end).is_ok());
        if is_skipped {
            self.at = self.at.next();
        }
        is_skipped
    }
}

impl ScanPosition {
    fn hint(&self) -> TransactionHint {
        self.cursor.held_frame().map_or(TransactionHint::UNKNOWN, TransactionHint::of)
    }

    /// The number in the next frame. Its checksum may not have been verified yet.
    fn next_number(&mut self) -> Result<u64, FrameError> {
        if let Some(batch) = self.cursor.stored_batch(self.end)? {
            return Ok(batch.transaction);
        }
        match self.cursor.held_frame().map(|bytes| frame::decode_with(bytes, true)) {
            Some(Ok(record)) => Ok(record.transaction()),
            _ => self.cursor.peek(self.end).map(|record| record.transaction()),
        }
    }

    /// The stored batch that begins at the next record, which has this offset, if all of its records are visible.
    pub(super) fn whole_batch(&mut self, offset: Offset) -> Option<StoredBatch> {
        let batch = self.cursor.stored_batch(self.end).ok()??;
        (batch.offset == offset && batch.end() <= self.until).then_some(batch)
    }

    /// The error for the record at `offset`, which the cursor has failed to read.
    pub(super) fn failure(&self, view: &View, error: FrameError, offset: Offset) -> LogError {
        let error = self.segment.explain(error, offset, Position(self.cursor.position()));
        view.unless_removed(offset, error)
    }
}
