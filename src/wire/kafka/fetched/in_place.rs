//! Takes stored batches without copying them. Their frames are read into the buffer of the response, and Kafka's header
//! is written over the fields before each batch's records. The rest of those fields is a gap, which isn't sent.

use std::mem;

use super::super::batch_header::{BatchHeader, HEADER_BYTES};
use super::super::spare_buffers::SPARE_BUFFERS;
use super::{BatchWriter, Batches};
use crate::log::{BatchInBuffer, BatchRun, Offset, RunEnd, StoredBatch};

impl BatchWriter {
    /// Adds the batches of a run while `allows` accepts them, and while their frames fit within the limit. Returns the
    /// offset after the last one, if there was any. Nothing but other runs may have been added before.
    pub(crate) fn push_run(
        &mut self,
        run: &mut BatchRun,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> (Option<Offset>, RunEnd) {
        let max_len = self.options.max_bytes;
        // The fields before the records of a single frame are shorter than the header.
        let start = self.batches.bytes.len() + HEADER_BYTES;
        if start + run.first_bytes() > max_len {
            return (None, RunEnd::NoRoom(HEADER_BYTES + run.first_bytes()));
        }
        let capacity = max_len.min(start + run.available_bytes());
        if self.is_empty() {
            self.batches.bytes = SPARE_BUFFERS.take(capacity);
        }
        self.batches.bytes.reserve_exact(capacity - self.batches.bytes.len());
        self.batches.bytes.resize(start, 0);
        let mut next = None;
        let end = loop {
            match self.push_next(run, &allows) {
                Ok(offset) => next = Some(offset),
                Err(end) => break end,
            }
        };
        let len = self.batches.end_of_pieces();
        self.batches.bytes.truncate(len);
        if self.is_empty() {
            SPARE_BUFFERS.give_back(mem::take(&mut self.batches.bytes));
        }
        (next, end)
    }

    fn push_next(
        &mut self,
        run: &mut BatchRun,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> Result<Offset, RunEnd> {
        let first_free = self.batches.end_of_pieces();
        let BatchInBuffer { stored, records } =
            run.read_next(&mut self.batches.bytes, self.options.max_bytes)?;
        let batch = stored.batch;
        let start = records.start - HEADER_BYTES;
        // A frame leaves out the fields that are 0, so in rare cases the header would reach into the batch before it.
        if !allows(&batch) || start < first_free {
            return Err(RunEnd::NeedsScan);
        }
        let header = BatchHeader::of_stored(&stored);
        self.batches.bytes[start..records.start].copy_from_slice(&header);
        self.batches.pieces.push(start..records.end);
        self.count_stored(&batch.summary);
        Ok(batch.end())
    }
}

impl Batches {
    /// The memory that the batches take until they are sent.
    pub(crate) const fn memory_bytes(&self) -> usize {
        if self.pieces.is_empty() { self.bytes.len() } else { self.bytes.capacity() }
    }

    fn end_of_pieces(&self) -> usize {
        self.pieces.last().map_or(0, |piece| piece.end)
    }

    /// Moves the batches together.
    pub(super) fn close_gaps(&mut self) {
        if self.pieces.is_empty() {
            return;
        }
        let mut len = 0;
        for piece in mem::take(&mut self.pieces) {
            self.bytes.copy_within(piece.clone(), len);
            len += piece.len();
        }
        self.bytes.truncate(len);
    }

    /// Keeps the memory below one and a half times what is sent, as the budget for responses expects. Up to there the
    /// buffer keeps its size, so that it can serve the next response.
    pub(super) fn limit_waste(&mut self) {
        let len = self.bytes.len();
        if len - self.n_bytes > len / 16 {
            self.close_gaps();
        } else if !self.pieces.is_empty() && self.bytes.capacity() > len + len / 3 {
            self.bytes.shrink_to_fit();
        }
    }
}
