//! The buffer with one partition's batches for a response. It may have small gaps, which saves moving the batches.

use std::mem;
use std::ops::Range;

use super::super::batch_header::take_batch;
use super::super::compressor::compress_batch;
use crate::log::BatchCodec;

/// Finished batches. Without records there are none, because an empty batch breaks some clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batches {
    pub(crate) bytes: Vec<u8>,
    /// The parts of the buffer that are sent, each with whole batches. If there are none, all of it is sent.
    pub(crate) pieces: Vec<Range<usize>>,
    /// The length that counts towards the limits of a fetch. Batches that were built may still be compressed.
    pub(crate) n_bytes: usize,
    /// The part of that length which belongs to stored batches. Those are sent as they are.
    pub(crate) stored_bytes: usize,
    pub(crate) n_records: u64,
    /// How many of the records are in stored batches.
    pub(crate) n_stored_records: u64,
    /// The bytes of keys, values and headers.
    pub(crate) content_bytes: u64,
}

impl Batches {
    /// The memory that the batches take until they are sent.
    pub(crate) const fn memory_bytes(&self) -> usize {
        if self.pieces.is_empty() { self.bytes.len() } else { self.bytes.capacity() }
    }

    /// Compresses each batch that is uncompressed, and gains from it. That leaves a gap after the batch.
    pub(crate) fn compress(&mut self, codec: BatchCodec) {
        let had_gaps = !self.pieces.is_empty();
        self.list_pieces();
        for piece in mem::take(&mut self.pieces) {
            let mut start = piece.start;
            while let Some(batch) = take_batch(&mut &self.bytes[start..piece.end]) {
                let end = start + batch.len();
                let n_bytes = compress_batch(codec, &mut self.bytes[start..end]);
                match self.pieces.last_mut() {
                    Some(last) if last.end == start => last.end += n_bytes,
                    _ => self.pieces.push(start..start + n_bytes),
                }
                start = end;
            }
        }

        // The budget for responses has counted only the length of a buffer without gaps, so it has to stay one.
        if had_gaps { self.limit_waste() } else { self.close_gaps() }
    }

    /// Makes a buffer without gaps one piece, so that others can follow.
    pub(super) fn list_pieces(&mut self) {
        if self.pieces.is_empty() && !self.bytes.is_empty() {
            self.pieces.push(0..self.bytes.len());
        }
    }

    /// Drops the bytes after the last piece, so that a batch can be appended to it.
    pub(super) fn truncate_to_pieces(&mut self) {
        if let Some(last) = self.pieces.last() {
            self.bytes.truncate(last.end);
        }
    }

    /// Adds the batch that was appended since [`Batches::truncate_to_pieces`] to the last piece.
    pub(super) fn extend_last_piece(&mut self) {
        if let Some(last) = self.pieces.last_mut() {
            last.end = self.bytes.len();
        }
    }

    pub(super) fn end_of_pieces(&self) -> usize {
        self.pieces.last().map_or(0, |piece| piece.end)
    }

    /// Moves the batches together.
    fn close_gaps(&mut self) {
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
        let n_sent: usize = self.pieces.iter().map(Range::len).sum();
        if len - n_sent > len / 16 {
            self.close_gaps();
        } else if self.bytes.capacity() > len + len / 3 {
            self.bytes.truncate(len);
            self.bytes.shrink_to_fit();
        }
    }
}
