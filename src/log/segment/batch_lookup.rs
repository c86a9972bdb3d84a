//! Finds the stored batch that holds a record, and estimates the size of expansions, without decompressing.

use std::ops::Range;

use super::Segment;
use crate::log::format::stored_batch::{EXPECTED_GROWTH_BYTES, StoredBatch};
use crate::log::frames::frame_error::FrameError;
use crate::log::segment::pack::Span;
use crate::log::types::{LogError, Offset};

impl Segment {
    /// The stored batch that holds a record which readers see. `None` if the record has its own frame, or is damaged.
    pub(in crate::log) fn stored_batch_at(
        &self,
        offset: Offset,
    ) -> Result<Option<StoredBatch>, LogError> {
        let files = self.files()?;
        if let Some(pack) = &files.pack {
            if offset < pack.head.first_marker_or_batch {
                return Ok(None);
            }
            return Ok(match pack.span_holding(offset).map_err(|error| self.io(error))? {
                Span::Block(block) => block.stored_frame().map(|stored| stored.batch),
                Span::Damaged(_) => None,
            });
        }
        if self.read_indexed_in(&files, offset, &|_| ())?.is_some() {
            return Ok(None);
        }
        match self.cursor_at(&files, offset)?.stored_batch(self.extent().end) {
            Ok(batch) => Ok(batch),
            Err(FrameError::Corrupt(_)) => Ok(None),
            Err(FrameError::Io(error)) => Err(self.io(error)),
        }
    }

    /// About the size of the expanded frames of a range, which isn't empty. In a plain segment, the stored batch
    /// at the end of the range stands for the compression of all of it.
    pub(in crate::log) fn expanded_bytes(&self, range: Range<Offset>) -> Result<u64, LogError> {
        let start = if range.start > self.base { self.position_of(range.start)? } else { 0 };
        let n_bytes = self.position_of(range.end)?.saturating_sub(start);
        let files = self.files()?;
        // The index gives a record no frame of its own if the next record is in the same batch.
        let sample = Offset(range.end.min(self.next()).0.saturating_sub(2)).max(self.base);
        if files.pack.is_some() || self.frame_range(&files, sample).is_some() {
            return Ok(n_bytes);
        }
        let Some(StoredBatch { summary, .. }) = self.stored_batch_at(sample)? else {
            return Ok(n_bytes);
        };
        if summary.codec.is_none() {
            return Ok(n_bytes + range.end.since(range.start) * EXPECTED_GROWTH_BYTES as u64);
        }
        Ok(n_bytes.max(n_bytes / summary.compressed_bytes as u64 * summary.plain_bytes as u64))
    }
}
