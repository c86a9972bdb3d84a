//! Finds a record whose index entry doesn't lead to it, or that a scan starts at.

use std::sync::Arc;

use super::{Lookup, Segment, SegmentExtent};
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::FrameError;
use crate::log::frames::frame_reader::FrameReader;
use crate::log::frames::uncompressed_batch::UncompressedBatch;
use crate::log::index::Index;
use crate::log::segment::open_files::OpenFiles;
use crate::log::types::{LogError, Offset, Position};

/// If a store has no more than this after a record, all of it is read at once. One more call would cost as much.
const SHORT_REST_BYTES: u64 = 16 << 10;

/// The result of a search for a record.
struct Located {
    cursor: FrameCursor,
    /// Where the bytes of the earlier records end. Inside a damaged range, that is at the next intact frame.
    end_of_earlier: u64,
}

impl Segment {
    /// A cursor at the record `offset`. If that record is damaged, the cursor's next read says so.
    pub(in crate::log) fn cursor_at(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Result<FrameCursor, LogError> {
        let mut cursor = self.locate(files, offset)?.cursor;
        cursor.cached_as = Some(Arc::clone(&self.dir));
        Ok(cursor)
    }

    /// Where the frames of the records before `offset` end. Inside a stored batch, this is where that batch begins.
    pub(in crate::log) fn end_before(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Result<u64, LogError> {
        Ok(self.locate(files, offset)?.end_of_earlier)
    }

    /// Whether the index file has an entry for each record, as far as opening the log could tell.
    pub(in crate::log) fn relies_on_index(&self) -> bool {
        !matches!(self.lookup, Lookup::Sparse(_))
    }

    /// Whether the frames from `offset` on take only one short read, to judge by the average size of a record.
    pub(in crate::log) fn has_short_rest(&self, offset: Offset) -> bool {
        let SegmentExtent { n_records, end } = self.extent();
        let n_left = n_records.saturating_sub(offset.since(self.base));
        self.pack.is_none() && n_left.saturating_mul(end / n_records.max(1)) <= SHORT_REST_BYTES
    }

    fn locate(&self, files: &OpenFiles, offset: Offset) -> Result<Located, LogError> {
        let extent = self.extent();
        let mut cursor = self.cursor_before(files, offset, extent)?;
        while cursor.expected() < offset {
            match cursor.advance_towards(offset, extent.end) {
                Ok(()) => {}
                Err(FrameError::Io(error)) => return Err(self.io(error)),
                Err(FrameError::Corrupt(_)) => {
                    let damaged = RecordPosition { offset, position: Position(cursor.position()) };
                    let limit = self.base.plus(extent.n_records);
                    let resynced = cursor.resync(&files.index, limit, extent.end);
                    if !resynced.map_err(|error| self.io(error))? || cursor.expected() > offset {
                        // The damage reaches over the record. The cursor has to stay at the damaged frame, because a
                        // scan that skips the damage would otherwise skip the intact frame after it.
                        let end_of_earlier = cursor.position();
                        return Ok(Located { cursor: self.cursor(files, damaged), end_of_earlier });
                    }
                }
            }
        }
        Ok(Located { end_of_earlier: cursor.position(), cursor })
    }

    /// A cursor at the nearest frame, at or before `offset`, whose position is known and holds.
    fn cursor_before(
        &self,
        files: &OpenFiles,
        offset: Offset,
        extent: SegmentExtent,
    ) -> Result<FrameCursor, LogError> {
        let relative = offset.since(self.base);
        let mut reader = FrameReader::new(Arc::clone(&files.store), 0);
        let mut n_back = 0;
        while n_back <= relative {
            for at in self.known_positions(&files.index, relative - n_back).into_iter().flatten() {
                let rest_bytes = extent.end.saturating_sub(at.position.0);
                if rest_bytes <= SHORT_REST_BYTES {
                    reader.set_block_bytes(rest_bytes as usize);
                }

                if let Some(mut uncompressed) =
                    UncompressedBatch::read(&mut reader, at.position.0, extent.end)
                    && (uncompressed.batch().offset..uncompressed.batch().end())
                        .contains(&at.offset)
                {
                    // A cursor would read a whole block, where a single read needs only this section. If the section is
                    // damaged, the cursor reports that.
                    let _ = uncompressed.load(&mut reader, at.offset);
                    return Ok(FrameCursor::at_uncompressed_batch(reader, self.base, uncompressed));
                }

                match reader.frame_holding(at.position.0, extent.end, at.offset) {
                    Ok(frame) => {
                        let start = RecordPosition { offset: frame.offsets.start, ..at };
                        let mut cursor = FrameCursor::with_reader(reader, self.base, start);
                        cursor.enter_verified_batch();
                        return Ok(cursor);
                    }
                    Err(FrameError::Corrupt(_)) => {}
                    Err(FrameError::Io(error)) => return Err(self.io(error)),
                }
            }

            // Each step back is twice as long as the one before it, and the last one ends at the
            // first record.
            n_back = if n_back == relative { relative + 1 } else { (2 * n_back + 1).min(relative) };
        }
        Ok(self.cursor(files, RecordPosition { offset: self.base, position: Position(0) }))
    }

    /// The position of record `relative` from the index file, and the position of the nearest record at or before it
    /// from the in-memory index. Either may be missing or wrong.
    fn known_positions(&self, index: &Index, relative: u64) -> [Option<RecordPosition>; 2] {
        let in_file = index.exact_by_reading(relative);
        let in_file =
            in_file.map(|position| RecordPosition { offset: self.base.plus(relative), position });
        let in_memory = match &self.lookup {
            Lookup::Sparse(sparse) => sparse.floor(relative),
            Lookup::Mapped | Lookup::Read | Lookup::Withheld => None,
        };
        let in_memory = in_memory.map(|entry| {
            let offset = self.base.plus(u64::from(entry.relative.0));
            RecordPosition { offset, position: entry.position }
        });
        [in_file, in_memory]
    }

    fn cursor(&self, files: &OpenFiles, at: RecordPosition) -> FrameCursor {
        FrameCursor::new(Arc::clone(&files.store), self.base, at)
    }
}
