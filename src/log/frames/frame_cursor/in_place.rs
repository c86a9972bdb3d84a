//! Lets a reader's cursor take the records of an uncompressed batch where they are, without reading or expanding all of
//! it.
//!
//! Recovery, `verify` and `repair` accept or reject a frame as a whole, and so do copies.

use super::run::RunRequest;
use super::{EnteredBatch, FrameCursor, RecordPosition, first_frame};
use crate::log::format::frame;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::uncompressed_records::UncompressedRecords;
use crate::log::format::stored_batch::{RecordBoundary, StoredBatch, StoredFrame};
use crate::log::frames::frame_error::FrameError;
use crate::log::frames::frame_reader::FrameReader;
use crate::log::frames::selection::Sieve;
use crate::log::frames::uncompressed_batch::UncompressedBatch;
use crate::log::types::{Offset, Position};

impl FrameCursor {
    /// A cursor at the start of an uncompressed batch, which takes over the reader of its outline.
    pub(in crate::log) fn at_uncompressed_batch(
        reader: FrameReader,
        base: Offset,
        uncompressed: UncompressedBatch,
    ) -> FrameCursor {
        let position = Position(uncompressed.position);
        let start = RecordPosition { offset: uncompressed.batch().offset, position };
        let mut cursor = FrameCursor::with_reader(reader, base, start);
        cursor.enter_in_place(uncompressed);
        cursor
    }

    /// Enters the next frame if this is a reader's cursor, and that frame is the expected uncompressed batch.
    #[inline]
    pub(super) fn enter_uncompressed_batch(&mut self, end: u64) -> bool {
        if self.cached_as.is_some()
            && let Ok(Some(uncompressed)) =
                UncompressedBatch::read(&mut self.reader, self.position, end)
        {
            return self.enter_in_place(uncompressed) && self.meets_demand(end);
        }
        false
    }

    /// Moves past the next frame if it is the expected uncompressed batch, and all of it is intact. Passes its first
    /// record and its last one to `take`; the latter counts all bytes of the frame. Returns `false` for any other kind
    /// of frame. After an error the cursor hasn't moved.
    pub(in crate::log) fn skip_uncompressed_batch(
        &mut self,
        end: u64,
        take: impl FnOnce(&RecordRef<'_>, &RecordRef<'_>),
    ) -> Result<bool, FrameError> {
        if self.current_batch().is_some() {
            return Ok(false);
        }
        let Some(uncompressed) = UncompressedBatch::read(&mut self.reader, self.position, end)?
        else {
            return Ok(false);
        };
        let batch = *uncompressed.batch();
        let n_bytes = uncompressed.n_bytes;
        let [first, last] = uncompressed.check(&mut self.reader)?;
        let first = frame::decode_with(&first, true)?;
        let last = frame::decode_with(&last, true)?;
        self.enter(batch, n_bytes)?;
        let segment = self.base;
        let position = Position(self.position);
        self.advance_in_batch(batch.end());
        take(
            &RecordRef { segment, position, frame_bytes: 0, ..first },
            &RecordRef { segment, position, frame_bytes: n_bytes, ..last },
        );
        Ok(true)
    }

    /// Makes the cursor return no record of an uncompressed batch that is damaged anywhere. A copy needs that, because
    /// a repair discards the whole batch, and the copy would then no longer match its source.
    pub(in crate::log) fn demand_whole_batches(&mut self, end: u64) {
        self.demands_whole_batches = true;
        self.meets_demand(end);
    }

    /// Leaves the current batch if it has to be whole and isn't. The next read then reports its frame as damaged.
    fn meets_demand(&mut self, end: u64) -> bool {
        let is_met = !self.demands_whole_batches || self.load_whole_batch(end);
        if !is_met {
            self.batch = None;
        }
        is_met
    }

    /// In an uncompressed batch, moves past the section with the next record. Returns `false` anywhere else.
    pub(in crate::log) fn skip_section(&mut self) -> bool {
        let uncompressed = self.current_batch().and_then(|entered| entered.uncompressed.as_ref());
        let Some(next) =
            uncompressed.and_then(|uncompressed| uncompressed.end_of_section(self.expected))
        else {
            return false;
        };
        self.advance_in_batch(next);
        true
    }

    fn enter_in_place(&mut self, uncompressed: UncompressedBatch) -> bool {
        let is_entered = self.enter(*uncompressed.batch(), uncompressed.n_bytes).is_ok();
        if is_entered && let Some(entered) = &mut self.batch {
            entered.uncompressed = Some(uncompressed);
        }
        is_entered
    }

    /// Reads the next frame, or in an uncompressed batch the section with the next record. An error is returned again
    /// when the record is requested.
    #[inline(never)]
    pub(super) fn read_next_bytes(&mut self, end: u64) {
        if self.current_batch().is_none() && !self.enter_uncompressed_batch(end) {
            if self.reader.held_frame_len(self.position, end).is_none() {
                let _ = self.reader.load_frame(self.position, end);
            }
        } else if let Some(uncompressed) = in_place(&mut self.batch) {
            let _ = uncompressed.load(&mut self.reader, self.expected);
        }
    }

    /// Makes sure that [`FrameCursor::stored_frame`] can return the current batch. Returns `false` if some of it is
    /// damaged or can't be read.
    pub(in crate::log) fn load_whole_batch(&mut self, end: u64) -> bool {
        let Some(uncompressed) = in_place(&mut self.batch) else { return true };
        uncompressed.forget_buffer();
        let read = self.reader.read_frame(uncompressed.position, end, uncompressed.batch().offset);
        let stored =
            read.ok().and_then(|n_bytes| self.reader.stored_batch(uncompressed.position, n_bytes));
        let is_intact = stored.is_some_and(|stored| stored.batch == *uncompressed.batch());
        if is_intact {
            uncompressed.trust_buffer();
        }
        is_intact
    }

    /// If the cursor reads an uncompressed batch in place: the number of its transaction, or 0.
    #[inline(always)]
    pub(in crate::log) fn transaction_in_place(&self) -> Option<u64> {
        Some(self.current_batch()?.uncompressed.as_ref()?.batch().transaction)
    }

    /// In an uncompressed batch, appends the frames of the next records before `until`, but never that of its last
    /// record. Returns the bytes that they take in the batch.
    pub(in crate::log) fn expand_run(&mut self, until: Offset, frames: &mut Vec<u8>) -> usize {
        let from = self.expected;
        let Some(uncompressed) = in_place(&mut self.batch) else { return 0 };
        let Some(start) = uncompressed.start_of_run(from) else { return 0 };
        let last = Offset(uncompressed.batch().end().0 - 1);
        let end = uncompressed.expand_run(&self.reader, until.min(last), frames);
        self.advance_in_batch(from.plus(end.n_records - start.n_records));
        end.position - start.position
    }

    /// [`FrameCursor::take_run`] within the current uncompressed batch. Returns the bytes that the run takes in it.
    #[inline(never)]
    pub(in crate::log) fn take_run_in_place(
        &mut self,
        RunRequest { until, selector, .. }: RunRequest<'_>,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> u64 {
        let segment = self.base;
        let position = Position(self.position);
        let from = self.expected;
        let Some(uncompressed) = in_place(&mut self.batch) else { return 0 };
        let Some(start) = uncompressed.start_of_run(from) else { return 0 };
        let end = uncompressed.take_run(
            &self.reader,
            until,
            selector,
            #[inline(always)]
            |record| take(&RecordRef { segment, position, ..record }),
        );
        self.advance_in_batch(from.plus(end.n_records - start.n_records));
        (end.position - start.position) as u64
    }

    /// [`FrameCursor::take_run`] for the next uncompressed batches, as far as they are whole in the buffer and `admits`
    /// accepts them. A small batch thus costs little more than its records. Returns the last batch in which the cursor
    /// has moved past a record.
    #[inline(never)]
    pub(in crate::log) fn take_batches(
        &mut self,
        RunRequest { until, end, selector }: RunRequest<'_>,
        admits: impl Fn(&StoredBatch) -> bool,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> Option<StoredFrame<'_>> {
        if !self.checksummed || self.current_batch().is_some() {
            return None;
        }

        let FrameCursor { base: segment, position: first, .. } = *self;
        let frames = self.reader.window.intact_from(first);
        let frames = &frames[..end.saturating_sub(first).min(frames.len() as u64) as usize];
        let mut sieve = Sieve::new(selector);
        let mut last = None;

        while let Some(bytes) = first_frame(&frames[(self.position - first) as usize..])
            && let Some(stored) = StoredFrame::decode_verified(bytes)
            && let batch = &stored.batch
            && batch.summary.codec.is_none()
            && batch.offset == self.expected
            && batch.end() <= until
            && admits(batch)
        {
            let position = Position(self.position);
            let start = stored.records_in(frames).start;
            let mut records =
                UncompressedRecords::new(batch, stored.compressed, RecordBoundary::default());
            let mut next = RecordBoundary::default();
            while next.n_records < batch.summary.n_records
                && let Ok((record, end)) = records.next_in_place()
                && let record = (RecordRef { segment, position, ..record })
                && (!sieve.selects(&record, frames, start + next.position..start + end)
                    || take(&record))
            {
                next = records.place();
            }

            if next.n_records > 0 {
                last = Some(self.position);
            }
            if next.n_records < batch.summary.n_records {
                let StoredFrame { batch, .. } = stored;
                let n_bytes = bytes.len() as u64;
                if next.n_records > 0 && self.enter(batch, n_bytes).is_ok() {
                    self.advance_in_batch(batch.offset.plus(next.n_records));
                }
                break;
            }
            self.position += bytes.len() as u64;
            self.expected = batch.end();
            self.timestamp_us = batch.last_timestamp_us();
        }
        first_frame(self.reader.held(last?)).and_then(StoredFrame::decode_verified)
    }
}

/// The batch that a cursor has entered, if it reads that in place.
fn in_place(entered: &mut Option<Box<EnteredBatch>>) -> Option<&mut UncompressedBatch> {
    entered.as_mut()?.uncompressed.as_mut()
}
