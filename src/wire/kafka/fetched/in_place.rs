//! Takes stored batches without copying them. Their frames are read into the buffer of the response, and Kafka's header
//! is written over the fields before each batch's records. The rest of those fields is a gap, which isn't sent.
//!
//! A spare buffer isn't cleared first, because the read would overwrite the zeros at once. So its gaps and its end
//! may hold bytes of an earlier response. Only the pieces are sent, and all their bytes were verified or newly written.

use std::mem;

use super::super::batch_header::{BatchHeader, HEADER_BYTES};
use super::super::spare_buffers::SPARE_BUFFERS;
use super::BatchWriter;
use crate::log::{BatchInBuffer, BatchRun, Offset, RunEnd, StoredBatch};

impl BatchWriter {
    /// Adds the batches of a run while `allows` accepts them, and while their frames fit within the limit. Returns the
    /// offset after the last one, if there was any.
    pub(crate) fn push_run(
        &mut self,
        run: &mut BatchRun,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> (Option<Offset>, RunEnd) {
        self.end_batch();
        self.batches.list_pieces();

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
        self.gap_bytes = records.end - self.batches.n_bytes;
        Ok((batch.end(), end))
    }
}
