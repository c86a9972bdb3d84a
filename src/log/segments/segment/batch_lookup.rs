//! Finds the stored batch that holds a record, without expanding it.

use super::Segment;
use crate::log::format::stored_batch::StoredBatch;
use crate::log::segments::frame_error::FrameError;
use crate::log::segments::pack::Span;
use crate::log::types::{LogError, Offset};

impl Segment {
    /// The stored batch that holds a record which readers see. `None` if the record has its own frame, or is damaged.
    pub(in crate::log) fn stored_batch_at(
        &self,
        offset: Offset,
    ) -> Result<Option<StoredBatch>, LogError> {
        let files = self.files()?;
        if let Some(pack) = &files.pack {
            return Ok(match pack.span_holding(offset).map_err(|error| self.io(error))? {
                Span::Block(block) => block.stored_frame().map(|stored| stored.batch),
                Span::Damaged(_) => None,
            });
        }
        match self.cursor_at(&files, offset)?.stored_batch(self.extent().end) {
            Ok(batch) => Ok(batch),
            Err(FrameError::Corrupt(_)) => Ok(None),
            Err(FrameError::Io(error)) => Err(self.io(error)),
        }
    }
}
