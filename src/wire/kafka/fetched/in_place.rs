//! Takes stored batches without copying them. Their frames are read into the buffer of the response, and Kafka's header
//! is written over the fields before each batch's records. The rest of those fields is a gap, which isn't sent.
//!
//! A spare buffer isn't cleared first, because the read would overwrite the zeros at once. So its gaps and its end
//! may hold bytes of an earlier response. Only the pieces are sent, and all their bytes were verified or written here.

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
        let mut start = self.batches.end_of_pieces() + HEADER_BYTES;
        if start + run.first_bytes() > max_len {
            return (None, RunEnd::NoRoom(HEADER_BYTES + run.first_bytes()));
        }

        let capacity = max_len.min(start + run.available_bytes());
        if self.is_empty() {
            self.batches.bytes = SPARE_BUFFERS.take(capacity);
        }
        self.batches.bytes.reserve_exact(capacity.saturating_sub(self.batches.bytes.len()));

        let mut next = None;
        let end = loop {
            match self.push_next(run, start, &allows) {
                Ok((offset, end_of_frame)) => {
                    next = Some(offset);
                    start = end_of_frame;
                }
                Err(end) => break end,
            }
        };

        if self.is_empty() {
            SPARE_BUFFERS.give_back(mem::take(&mut self.batches.bytes));
        }
        (next, end)
    }

    /// Adds the batch whose frame goes to `start` in the buffer. Returns the offset after it, and the end of its frame.
    fn push_next(
        &mut self,
        run: &mut BatchRun,
        start: usize,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> Result<(Offset, usize), RunEnd> {
        let first_free = self.batches.end_of_pieces();
        let BatchInBuffer { stored, records, end } =
            run.read_next(&mut self.batches.bytes, start, self.options.max_bytes)?;
        let batch = stored.batch;
        let piece = records.start - HEADER_BYTES..records.end;
        // A frame leaves out the fields that are 0, so in rare cases the header would reach into the batch before it.
        if !allows(&batch) || piece.start < first_free {
            return Err(RunEnd::NeedsScan);
        }
        let header = BatchHeader::of_stored(&stored);
        self.batches.bytes[piece.start..records.start].copy_from_slice(&header);
        self.batches.pieces.push(piece);
        self.count_stored(&batch.summary);
        Ok((batch.end(), end))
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
        if self.pieces.is_empty() {
            return;
        }
        let len = self.end_of_pieces();
        if len - self.n_bytes > len / 16 {
            self.close_gaps();
        } else if self.bytes.capacity() > len + len / 3 {
            self.bytes.truncate(len);
            self.bytes.shrink_to_fit();
        }
    }
}
