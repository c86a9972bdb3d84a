//! Finds a record whose index entry doesn't lead to it, or that a scan starts at, and looks up its time and its batch.

use std::ops::Range;
use std::sync::Arc;

use super::{Lookup, Segment, SegmentExtent};
use crate::log::format::frame::{self, MAX_NUMBERS_BYTES, VALUE_HEAD_BYTES};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::{EXPECTED_GROWTH_BYTES, StoredBatch};
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::if_intact;
use crate::log::frames::frame_reader::FrameReader;
use crate::log::frames::uncompressed_batch::UncompressedBatch;
use crate::log::index::Index;
use crate::log::segment::open_files::OpenFiles;
use crate::log::segment::pack::Span;
use crate::log::system::fs::read_full;
use crate::log::types::{LogError, Offset, Position};

/// If a store has no more than this after a record, all of it is read at once. One more call would cost as much.
const SHORT_REST_BYTES: u64 = 16 << 10;

/// A way to look up a record's position in the index.
type EntryLookup = fn(&Index, u64) -> Option<Position>;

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
        self.cursor_by(files, offset, Index::exact_by_reading)
    }

    /// Like [`Segment::cursor_at`]. A single read passes [`Index::exact`], which saves it a system call.
    pub(super) fn cursor_by(
        &self,
        files: &OpenFiles,
        offset: Offset,
        lookup: EntryLookup,
    ) -> Result<FrameCursor, LogError> {
        let mut cursor = self.locate(files, offset, lookup)?.cursor;
        cursor.cached_as = Some(Arc::clone(&self.dir));
        Ok(cursor)
    }

    /// Where the frames of the records before `offset` end. Inside a stored batch, this is where that batch begins.
    pub(in crate::log) fn end_before(
        &self,
        files: &OpenFiles,
        offset: Offset,
    ) -> Result<u64, LogError> {
        Ok(self.locate(files, offset, Index::exact_by_reading)?.end_of_earlier)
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

    fn locate(
        &self,
        files: &OpenFiles,
        offset: Offset,
        lookup: EntryLookup,
    ) -> Result<Located, LogError> {
        let extent = self.extent();
        let mut cursor = self.cursor_before(files, offset, extent, lookup)?;
        while cursor.expected() < offset {
            let advanced = if_intact(cursor.advance_towards(offset, extent.end));
            if advanced.map_err(|error| self.io(error))?.is_none() {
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
        Ok(Located { end_of_earlier: cursor.position(), cursor })
    }

    /// A cursor at the nearest frame, at or before `offset`, whose position is known and holds.
    fn cursor_before(
        &self,
        files: &OpenFiles,
        offset: Offset,
        extent: SegmentExtent,
        lookup: EntryLookup,
    ) -> Result<FrameCursor, LogError> {
        let relative = offset.since(self.base);
        let mut reader = FrameReader::new(Arc::clone(&files.store), 0);
        let mut n_back = 0;
        while n_back <= relative {
            let in_file = lookup(&files.index, relative - n_back);
            for at in self.known_positions(relative - n_back, in_file).into_iter().flatten() {
                let rest_bytes = extent.end.saturating_sub(at.position.0);
                if rest_bytes <= SHORT_REST_BYTES {
                    reader.set_block_bytes(rest_bytes as usize);
                }

                if let Ok(Some(mut uncompressed)) =
                    UncompressedBatch::read(&mut reader, at.position.0, extent.end)
                    && (uncompressed.batch().offset..uncompressed.batch().end())
                        .contains(&at.offset)
                {
                    // A cursor would read a whole block, where a single read needs only this section. If the section is
                    // damaged, the cursor reports that.
                    let _ = uncompressed.load(&mut reader, at.offset);
                    return Ok(FrameCursor::at_uncompressed_batch(reader, self.base, uncompressed));
                }

                let frame = if_intact(reader.frame_holding(at.position.0, extent.end, at.offset));
                if let Some(frame) = frame.map_err(|error| self.io(error))? {
                    let start = RecordPosition { offset: frame.offsets.start, ..at };
                    let mut cursor = FrameCursor::with_reader(reader, self.base, start);
                    cursor.enter_verified_batch();
                    return Ok(cursor);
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
    fn known_positions(
        &self,
        relative: u64,
        in_file: Option<Position>,
    ) -> [Option<RecordPosition>; 2] {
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

/// A longer frame isn't read whole for its summary, only the fields after the value.
const MAX_WHOLE_FRAME_BYTES: u64 = 16 << 10;

/// A record's metadata, without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct RecordSummary {
    /// When it was appended; `None` for records of the Go original.
    pub(in crate::log) timestamp_us: Option<u64>,
    pub(in crate::log) has_checksum: bool,
}

impl RecordSummary {
    /// The summary of a record that its index entry led to. Such a record has a checksum. `None` for a tombstone.
    fn of(record: &RecordRef<'_>) -> Option<RecordSummary> {
        let summary = RecordSummary { timestamp_us: record.timestamp_us, has_checksum: true };
        (record.record_type != TYPE_LOST).then_some(summary)
    }
}

/// A record's time, read without its value.
impl Segment {
    /// Summarizes a record in at most two short reads, however long it is. The checksum of a long
    /// record isn't verified. `None` if the index doesn't lead to the record, or it has no
    /// checksum: the caller has to scan.
    pub(in crate::log) fn summary(
        &self,
        offset: Offset,
    ) -> Result<Option<RecordSummary>, LogError> {
        let files = self.own_files(offset)?;
        let Some(Range { start, end }) = self.frame_range(&files, offset) else { return Ok(None) };
        if end - start <= MAX_WHOLE_FRAME_BYTES {
            let summary = self.read_indexed_in(&files, offset, &RecordSummary::of);
            return Ok(summary?.flatten());
        }
        let read = |buffer: &mut [u8], position| {
            read_full(&*files.store, buffer, position).map_err(|error| self.io(error))
        };
        let mut head = [0; VALUE_HEAD_BYTES];
        read(&mut head, start)?;
        let Some(value_end) = frame::end_of_value(&head) else { return Ok(None) };
        let mut numbers = [0; MAX_NUMBERS_BYTES];
        let n_read = read(&mut numbers, start + value_end)?;
        let record = frame::numbers_after_value(&numbers[..n_read]);
        let record = record.ok().filter(|record| record.offset == offset);
        let timestamp_us = record.and_then(|record| record.timestamp_us);
        // If there is a timestamp, proglog wrote the frame, and it has a checksum.
        Ok(timestamp_us.is_some().then_some(RecordSummary { timestamp_us, has_checksum: true }))
    }
}

/// Finds the stored batch that holds a record, and estimates the size of expansions, without decompressing.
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
        let batch = self.cursor_at(&files, offset)?.stored_batch(self.extent().end);
        Ok(if_intact(batch).map_err(|error| self.io(error))?.flatten())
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
