//! Writes a pack: collects frames into blocks, and ends with the table and the head.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::block::Block;
use super::{Pack, Span};
use crate::log::format::columns;
use crate::log::format::compression::{self, Effort};
use crate::log::format::pack::{
    BlockHeader, BlockKind, HEAD_BYTES, MAX_DECODED_BYTES, PackHead, Table,
};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::StoredFrame;
use crate::log::frames::frame_error::{FrameError, if_intact};
use crate::log::system::fs::{StorageFile, write_full};
use crate::log::types::Offset;

/// A raw block ends with the frame that passes this size. Larger blocks slow down random reads.
const MIN_BLOCK_BYTES: usize = 32 << 10;

/// The size of a compressed block. It compresses about as well as a whole file, or as a Kafka producer's full batch.
const MAX_BLOCK_BYTES: usize = 1 << 20;

/// The most that one block of each partition of a topic takes together. A reader takes turns between the partitions,
/// and has to cache a large block in between or decode it again.
const TOPIC_BYTES: usize = 8 << 20;

const WRITE_BYTES: usize = 1 << 20;

/// How the new packs of a log are written. The default suits a log without a catalog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackLayout {
    /// Whether the head goes without a count. A server would take the records of such a pack for an older version's.
    pub(crate) omits_count: bool,
    /// Whether blocks are compressed in columns. The catalog has to have the mark for those.
    pub(crate) has_columns: bool,
    /// How often the size of compressed blocks is halved, because the log's topic has many partitions.
    pub(crate) n_halvings: u32,
    pub(crate) effort: Effort,
}

impl PackLayout {
    /// The layout of a new gap, which has no records to count.
    pub(in crate::log) const GAP: PackLayout =
        PackLayout { omits_count: true, has_columns: false, n_halvings: 0, effort: Effort::Usual };

    /// The same layout with the smallest blocks, of which a test needs only a few records to fill several.
    pub(crate) const fn with_small_blocks(self) -> PackLayout {
        PackLayout { n_halvings: (MAX_BLOCK_BYTES / MIN_BLOCK_BYTES).ilog2(), ..self }
    }

    /// The `n_halvings` for a topic. `has_partition` says whether it has the partition with a number.
    pub(in crate::log) fn halvings_for(has_partition: impl Fn(u32) -> bool) -> u32 {
        let is_too_large = |n_halvings: &u32| {
            let block_bytes = MAX_BLOCK_BYTES >> n_halvings;
            block_bytes > MIN_BLOCK_BYTES && has_partition((TOPIC_BYTES / block_bytes) as u32)
        };
        (0..usize::BITS).take_while(is_too_large).count() as u32
    }
}

/// A pack that is being written.
#[derive(Debug)]
pub(in crate::log) struct PackWriter {
    file: Arc<dyn StorageFile>,
    /// The head so far. Its `table_position` is where the next block will begin.
    pub(in crate::log) head: PackHead,
    pub(super) layout: PackLayout,
    first_marker_or_batch: Option<Offset>,
    table: Table,
    /// The block that is being collected: its first offset, and its records.
    block_start: Offset,
    n_block_records: u64,
    frames: Vec<u8>,
    /// If above `block_start`: the end of a lost block that may still grow.
    lost_end: Offset,
    /// The tombstones that have become lost offsets. The head doesn't count them as records.
    pub(in crate::log) n_tombstones: u64,
    /// The field `unsynced` of the last record, if the pack has one.
    last_unsynced: Option<u32>,
    /// The positions of the blocks that another pack has compressed, in order.
    copied_blocks: Vec<u64>,
    /// The end of the file, which isn't written yet.
    unwritten: Vec<u8>,
    n_written: u64,
    /// If false, the owner calls [`PackWriter::flush`], so that it can check the free space before each write.
    pub(in crate::log) flushes_itself: bool,
}

impl PackWriter {
    /// Takes from `head` the base, and all that doesn't describe the records. A count in `head` is inherited.
    pub(in crate::log) fn new(
        file: Arc<dyn StorageFile>,
        head: PackHead,
        layout: PackLayout,
    ) -> PackWriter {
        let head = PackHead {
            end: head.base,
            first_timestamp_us: 0,
            last_timestamp_us: 0,
            n_records: 0,
            frame_bytes: 0,
            table_position: HEAD_BYTES,
            count: head.count.or((!layout.omits_count).then_some(0)),
            ..head
        };

        PackWriter {
            file,
            head,
            layout,
            first_marker_or_batch: None,
            table: Table::default(),
            block_start: head.base,
            n_block_records: 0,
            frames: Vec::new(),
            lost_end: head.base,
            n_tombstones: 0,
            last_unsynced: None,
            copied_blocks: Vec::new(),
            unwritten: Vec::new(),
            n_written: HEAD_BYTES,
            flushes_itself: true,
        }
    }

    /// Adds what some of the pack's records have counted before. The owner has to call this for all of them.
    pub(in crate::log) fn inherit(&mut self, n_bytes: u64) {
        self.head.count = self.head.count.map(|count| count.saturating_add(n_bytes));
    }

    /// Adds a record after all others. The offsets in between count as removed.
    pub(in crate::log) fn put(&mut self, record: &RecordRef<'_>, frame: &[u8]) -> io::Result<()> {
        debug_assert!(record.offset >= self.head.end, "the pack's records would be out of order");
        // A lost block is copied as a tombstone for each offset, and after compaction those may be millions.
        if record.record_type == TYPE_LOST && self.head.compacted_to > Offset(0) {
            self.n_tombstones += 1;
            self.put_lost(record.offset..record.offset.next())?;
            self.note_time(record.timestamp_us.unwrap_or(0));
            return Ok(());
        }
        self.add_to_block(record, frame)?;
        let block_bytes = if self.head.is_compressed {
            MAX_BLOCK_BYTES >> self.layout.n_halvings
        } else {
            MIN_BLOCK_BYTES
        };
        if self.frames.len() >= block_bytes { self.end_block() } else { Ok(()) }
    }

    /// Like [`PackWriter::put`] for a record that isn't a tombstone, but never ends the block.
    #[inline]
    pub(in crate::log) fn add_to_block(
        &mut self,
        record: &RecordRef<'_>,
        frame: &[u8],
    ) -> io::Result<()> {
        self.end_lost_block()?;
        self.last_unsynced = Some(record.unsynced);
        self.frames.extend_from_slice(frame);
        self.n_block_records += 1;
        self.head.n_records += 1;
        self.head.frame_bytes += frame.len() as u64;
        self.head.end = record.offset.next();
        self.note_time(record.timestamp_us.unwrap_or(0));
        if self.first_marker_or_batch.is_none() && record.is_delete_marker() {
            self.first_marker_or_batch = Some(record.offset);
        }
        Ok(())
    }

    /// Lets the next record begin a block. To copy one that another pack has compressed, the owner then passes all of
    /// its records to [`PackWriter::add_to_block`], and calls [`PackWriter::end_copied_block`].
    pub(in crate::log) fn begin_block(&mut self) -> io::Result<()> {
        if self.frames.is_empty() { Ok(()) } else { self.end_block() }
    }

    /// Whether the pack may have a block of this kind.
    pub(in crate::log) fn accepts(&self, kind: BlockKind) -> bool {
        kind != BlockKind::Columns || self.layout.has_columns
    }

    /// Ends the block. `compressed` has to decode to its frames.
    pub(in crate::log) fn end_copied_block(
        &mut self,
        kind: BlockKind,
        compressed: &[u8],
    ) -> io::Result<()> {
        debug_assert!(
            Block::decode(self.header(kind).encode(compressed))
                .and_then(|block| block.frames())
                .is_ok_and(|it| it == self.frames),
            "the block would hold other records than its header says"
        );
        self.copied_blocks.push(self.head.table_position);
        self.put_block(kind, Some(compressed))
    }

    /// Whether [`PackWriter::end_copied_block`] has written the block at `position`.
    pub(in crate::log) fn has_copied(&self, position: u64) -> bool {
        self.copied_blocks.binary_search(&position).is_ok()
    }

    /// The most that the field `unsynced` may be if the next record has this offset. It grows by at most one from an
    /// offset to the next. A pack begins with 0, since it may be merged with the segment before it.
    pub(in crate::log) fn max_unsynced(&self, offset: Offset) -> u32 {
        if offset > self.head.end {
            return u32::MAX;
        }
        self.last_unsynced.map_or(0, |last| last.saturating_add(1))
    }

    /// Adds a stored batch as a block of its own, without expanding it.
    pub(in crate::log) fn put_batch(&mut self, stored: &StoredFrame<'_>) -> io::Result<()> {
        let batch = &stored.batch;
        debug_assert!(batch.offset >= self.head.end, "the pack's records would be out of order");
        self.extend_to(batch.offset);
        self.end_block()?;
        let n_later = (batch.summary.n_records - 1) as u32;
        self.last_unsynced = Some(batch.unsynced.saturating_add(n_later));
        self.frames.extend_from_slice(stored.bytes);
        self.n_block_records = batch.summary.n_records;
        self.head.n_records += batch.summary.n_records;
        self.head.frame_bytes += batch.summary.plain_bytes as u64;
        self.head.end = batch.end();
        self.note_time(batch.timestamp_us);
        self.note_time(batch.last_timestamp_us());
        // Only the expansion could tell whether the batch has a delete marker.
        self.first_marker_or_batch.get_or_insert(batch.offset);
        self.put_block(BlockKind::Batch, None)
    }

    /// Notes the time of a record, also of one that is left out.
    pub(in crate::log) fn note_time(&mut self, timestamp_us: u64) {
        if self.head.first_timestamp_us == 0 {
            self.head.first_timestamp_us = timestamp_us;
        }
        self.head.last_timestamp_us = self.head.last_timestamp_us.max(timestamp_us);
    }

    /// Lets the offsets up to `end` count as removed.
    pub(in crate::log) fn extend_to(&mut self, end: Offset) {
        self.head.end = self.head.end.max(end);
    }

    /// Adds lost records. Adjacent ones share a block.
    pub(in crate::log) fn put_lost(&mut self, offsets: Range<Offset>) -> io::Result<()> {
        if offsets.is_empty() {
            return Ok(());
        }
        if offsets.start != self.lost_end {
            self.extend_to(offsets.start);
            self.end_block()?;
        }
        self.extend_to(offsets.end);
        self.lost_end = offsets.end;
        Ok(())
    }

    fn end_lost_block(&mut self) -> io::Result<()> {
        if self.block_start < self.lost_end {
            self.put_block(BlockKind::Lost, None)
        } else {
            Ok(())
        }
    }

    fn end_block(&mut self) -> io::Result<()> {
        self.end_lost_block()?;
        if self.block_start == self.head.end {
            return Ok(());
        }
        match self.compress().filter(|(_, compressed)| compressed.len() < self.frames.len()) {
            Some((kind, compressed)) => self.put_block(kind, Some(&compressed)),
            None => self.put_block(BlockKind::Raw, None),
        }
    }

    /// The kind and the data of the current block, if it is to be compressed.
    fn compress(&self) -> Option<(BlockKind, Vec<u8>)> {
        if !self.head.is_compressed || self.frames.len() as u64 > MAX_DECODED_BYTES {
            return None;
        }
        if self.layout.has_columns
            && let Some(data) = columns::encode(&self.frames, self.layout.effort)
        {
            return Some((BlockKind::Columns, data));
        }
        Some((BlockKind::Zstd, compression::compress_block(&self.frames, self.layout.effort)?))
    }

    /// The header of the current block.
    fn header(&self, kind: BlockKind) -> BlockHeader {
        let end = if kind == BlockKind::Lost { self.lost_end } else { self.head.end };
        BlockHeader {
            kind,
            position: self.head.table_position,
            offsets: self.block_start..end,
            n_records: self.n_block_records,
            decoded_bytes: self.frames.len() as u64,
            timestamp_us: self.head.last_timestamp_us,
        }
    }

    fn put_block(&mut self, kind: BlockKind, compressed: Option<&[u8]>) -> io::Result<()> {
        let header = self.header(kind);
        let stored = header.encode(compressed.unwrap_or(&self.frames));
        self.table.push(&header);
        self.head.table_position += stored.len() as u64;
        self.unwritten.extend_from_slice(&stored);
        self.block_start = header.offsets.end;
        self.n_block_records = 0;
        self.frames.clear();
        if self.flushes_itself && self.needs_flush() { self.flush() } else { Ok(()) }
    }

    pub(in crate::log) const fn needs_flush(&self) -> bool {
        self.unwritten.len() >= WRITE_BYTES
    }

    /// Writes the finished blocks. The file then has the size `head.table_position`.
    pub(in crate::log) fn flush(&mut self) -> io::Result<()> {
        write_full(&*self.file, &self.unwritten, self.n_written)?;
        self.discard_unwritten();
        Ok(())
    }

    /// Like [`PackWriter::flush`], for a dry run that only measures the pack.
    pub(in crate::log) fn discard_unwritten(&mut self) {
        self.n_written += self.unwritten.len() as u64;
        self.unwritten.clear();
    }

    /// Ends the last block, and returns the size that the finished file will have.
    pub(in crate::log) fn end_blocks(&mut self) -> io::Result<u64> {
        self.end_block()?;
        Ok(self.head.table_position + self.table.encode().len() as u64 + HEAD_BYTES)
    }

    /// Writes the rest, without a sync.
    pub(in crate::log) fn finish(&mut self) -> io::Result<Pack> {
        let n_bytes = self.end_blocks()?;
        self.head.count = self.head.count.map(|inherited| inherited.min(n_bytes));
        self.head.first_marker_or_batch = self.first_marker_or_batch.unwrap_or(self.head.end);
        let head = self.head.encode();
        self.unwritten.extend_from_slice(&self.table.encode());
        self.unwritten.extend_from_slice(&head);
        self.flush()?;
        write_full(&*self.file, &head, 0)?;
        Ok(Pack { store: Arc::clone(&self.file), head: self.head, len: self.n_written })
    }
}

// Writes a pack anew for a repair: intact records stay byte for byte, and lost blocks replace the others.

/// Writes to `file` a pack of `offsets`. Those that `source` doesn't cover are lost.
pub(in crate::log) fn rewrite(
    source: &Pack,
    offsets: Range<Offset>,
    file: &Arc<dyn StorageFile>,
) -> io::Result<()> {
    let count = source.head.count.or(Some(source.len));
    let head = PackHead { base: offsets.start, count, ..source.head };
    let mut writer = PackWriter::new(Arc::clone(file), head, PackLayout::default());
    writer.note_time(source.head.first_timestamp_us);

    source.walk(|span| {
        let end = span.end().offset;
        if let Span::Block(block) = &span
            && let Some(stored) = block.stored_frame()
            && stored.batch.offset >= offsets.start
            && stored.expand().is_ok()
        {
            return writer.put_batch(&stored);
        }

        if let Span::Block(block) = span
            && block.header.kind != BlockKind::Lost
        {
            // A repair writes columns only into a pack that has some, so it never rules out a rollback.
            writer.layout.has_columns |= block.header.kind == BlockKind::Columns;
            let copied = block.for_each(|record, frame| match record.offset >= offsets.start {
                true => writer.put(record, frame).map_err(FrameError::Io),
                false => Ok(()),
            });
            if if_intact(copied)?.is_some() {
                writer.extend_to(end);
                // The blocks keep their sizes, which may have been chosen for a topic with many partitions.
                writer.begin_block()?;
            }
        }
        writer.put_lost(writer.head.end..end)
    })?;

    writer.note_time(source.head.last_timestamp_us);
    writer.put_lost(writer.head.end..offsets.end)?;
    writer.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_shrink_with_the_number_of_partitions() {
        for (n_partitions, kib) in
            [(1, 1024), (8, 1024), (9, 512), (128, 64), (1000, 32), (9000, 32)]
        {
            let n_halvings = PackLayout::halvings_for(|number| number < n_partitions);
            assert_eq!(MAX_BLOCK_BYTES >> n_halvings, kib << 10, "{n_partitions} partitions");
        }
    }
}
