//! Moves a frame cursor through the blocks of a pack, from one run of consecutive records to the next.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::block::{Block, BlockStart};
use super::{DamagedBlocks, Pack, Span};
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::{BlockHeader, BlockKind, HEAD_BYTES, MALFORMED_PACK, split_frame};
use crate::log::format::record::{NewRecord, TYPE_LOST};
use crate::log::frames::expansion_cache::Slices;
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::system::dir::LogDir;
use crate::log::types::{CorruptReason, Offset, Position};

/// How many tombstones of a lost block are made at once.
const MAX_TOMBSTONES: usize = 1024;

/// A smaller block is decompressed so quickly that caching it would only slow down random reads.
const MIN_CACHED_BYTES: u64 = 128 << 10;

/// What a pack has at an offset.
#[derive(Debug)]
pub(in crate::log) enum FoundInPack {
    /// The frame cursor is at the record, and reads all before `until`. Their frames end at or before `end`.
    Run {
        until: Offset,
        end: u64,
    },
    /// Compaction has removed the records before `until`.
    Removed {
        until: Offset,
    },
    /// A repair has discarded the records before `until`.
    Lost {
        until: Offset,
    },
    Damaged(DamagedBlocks),
}

/// A position in a pack. Offsets have to be asked for in ascending order.
#[derive(Debug)]
pub(in crate::log) struct PackCursor {
    pack: Arc<Pack>,
    entered: Option<EnteredBlock>,
}

/// The block that a cursor is in.
#[derive(Debug)]
struct EnteredBlock {
    block: Block,
    slices: Slices,
    /// The frame cursor holds the frames before this offset, and they take `loaded_bytes`. It gets a small block whole,
    /// and a large one slice by slice.
    loaded_to: Offset,
    loaded_bytes: u64,
}

impl PackCursor {
    /// The cursor, and the frame cursor that it moves.
    pub(in crate::log) fn new(pack: &Arc<Pack>) -> (PackCursor, FrameCursor) {
        let start = RecordPosition { offset: pack.head.base, position: Position(0) };
        let frames = FrameCursor::new(Arc::clone(&pack.store), pack.head.base, start);
        (PackCursor { pack: Arc::clone(pack), entered: None }, frames)
    }

    pub(in crate::log) fn pack(&self) -> &Pack {
        &self.pack
    }

    /// The block that the cursor is in.
    pub(in crate::log) fn block(&self) -> Option<&Block> {
        self.entered.as_ref().map(|entered| &entered.block)
    }

    /// Enters the block that has `offset`, and decodes nothing. Returns it if it begins there. A failure is left for
    /// [`PackCursor::seek`] to report.
    pub(in crate::log) fn block_starting_at(&mut self, offset: Offset) -> Option<&Block> {
        if self.block().is_none_or(|block| block.end().offset <= offset) {
            let Ok(Span::Block(block)) = self.next_span(offset) else { return None };
            self.entered = Some(EnteredBlock::new(block));
        }
        self.block().filter(|block| block.header.offsets.start == offset)
    }

    /// The span that has `offset`, which lies after the current block.
    fn next_span(&self, offset: Offset) -> io::Result<Span> {
        match self.block().map(Block::end) {
            Some(end) if end.offset == offset => self.pack.span_at(end),
            _ => self.pack.span_holding(offset),
        }
    }

    /// The part of the pack's count that falls to each decoded byte of the current block. Blocks share the count by
    /// their stored sizes.
    pub(in crate::log) fn count_ratio(&self) -> f64 {
        let Some(EnteredBlock { block, .. }) = &self.entered else { return 0.0 };
        let header = &block.header;
        if header.decoded_bytes == 0 {
            return 0.0;
        }
        let head = &self.pack.head;
        let share = block.stored_bytes as f64 / (head.table_position - HEAD_BYTES) as f64;
        share * head.count.unwrap_or(self.pack.len) as f64 / header.decoded_bytes as f64
    }

    /// The offsets of the current block, if that is a lost one.
    pub(in crate::log) fn lost_offsets(&self) -> Option<&Range<Offset>> {
        let header = &self.entered.as_ref()?.block.header;
        (header.kind == BlockKind::Lost).then_some(&header.offsets)
    }

    /// Moves `frames` to `offset`, which lies in the pack.
    pub(in crate::log) fn seek(
        &mut self,
        frames: &mut FrameCursor,
        offset: Offset,
    ) -> io::Result<FoundInPack> {
        loop {
            let span = match &mut self.entered {
                Some(entered) if offset < entered.block.end().offset => {
                    let start = BlockStart { offset, position: entered.block.header.position };
                    let end = entered.block.end();
                    let damaged =
                        |reason| FoundInPack::Damaged(DamagedBlocks { start, end, reason });
                    return Ok(entered.seek(frames, offset).unwrap_or_else(damaged));
                }
                _ => self.next_span(offset)?,
            };
            match span {
                Span::Block(block) => self.entered = Some(EnteredBlock::new(block)),
                Span::Damaged(damaged) => return Ok(FoundInPack::Damaged(damaged)),
            }
        }
    }

    /// After [`FoundInPack::Lost`]: loads the tombstones that stand for the first lost records from `offset` on.
    pub(in crate::log) fn tombstones(
        &self,
        frames: &mut FrameCursor,
        offset: Offset,
    ) -> FoundInPack {
        let Some(entered) = &self.entered else { return FoundInPack::Lost { until: offset } };
        let header = &entered.block.header;
        let tombstone = NewRecord { record_type: TYPE_LOST, ..NewRecord::default() };
        let timestamp_us = Some(header.timestamp_us);
        let until = header.offsets.end.min(offset.plus(MAX_TOMBSTONES as u64));
        let mut bytes = Vec::new();
        for offset in (offset.0..until.0).map(Offset) {
            frame::encode(
                &mut bytes,
                &tombstone,
                &Stamp { offset, timestamp_us, ..Stamp::default() },
            );
        }
        let end = bytes.len() as u64;
        frames.load(bytes, offset);
        FoundInPack::Run { until, end }
    }
}

impl EnteredBlock {
    fn new(block: Block) -> EnteredBlock {
        let loaded_to = block.header.offsets.start;
        EnteredBlock { block, slices: Slices::default(), loaded_to, loaded_bytes: 0 }
    }

    fn seek(
        &mut self,
        frames: &mut FrameCursor,
        offset: Offset,
    ) -> Result<FoundInPack, CorruptReason> {
        if offset >= self.loaded_to {
            let (offsets, bytes) = self.frames_around(offset, frames.cached_as.as_deref())?;
            self.loaded_to = offsets.end;
            self.loaded_bytes = bytes.len() as u64;
            frames.load(bytes, offsets.start);
            if self.block.header.kind == BlockKind::Batch {
                // The block's checksum covers the batch.
                frames.enter_verified_batch();
            }
        }
        seek_in_loaded(&self.block.header, frames, offset, self.loaded_to, self.loaded_bytes)
    }

    /// The offsets and the frames of the part of the block that has `offset`.
    fn frames_around(
        &mut self,
        offset: Offset,
        log: Option<&LogDir>,
    ) -> Result<(Range<Offset>, Vec<u8>), CorruptReason> {
        let EnteredBlock { block, slices, .. } = self;
        let header = &block.header;
        let is_cached = log.is_some()
            && header.kind.is_compressed()
            && header.decoded_bytes >= MIN_CACHED_BYTES
            && header.n_records > 1;
        if !is_cached {
            return Ok((header.offsets.clone(), block.frames()?));
        }
        let slice = slices.holding(offset, log, &block.cache_key(), || block.frames())?;
        Ok((slice.offsets.clone(), slice.frames.clone()))
    }
}

/// Moves `frames` to `offset`. It holds the block's frames before `until`, which end at `end`.
fn seek_in_loaded(
    header: &BlockHeader,
    frames: &mut FrameCursor,
    offset: Offset,
    until: Offset,
    end: u64,
) -> Result<FoundInPack, CorruptReason> {
    if header.kind == BlockKind::Lost {
        return Ok(FoundInPack::Lost { until });
    }

    if header.kind == BlockKind::Batch {
        if frames.expected() < offset {
            // The frame is in memory, and was checked with its block.
            frames.advance_towards(offset, end).map_err(|_| MALFORMED_PACK)?;
        }
        return Ok(FoundInPack::Run { until, end });
    }

    if header.is_dense() {
        while frames.expected() < offset {
            let (skipped, _) = split_frame(frames.held())?;
            frames.skip(skipped.len() as u64, frames.expected().next());
        }
        return Ok(FoundInPack::Run { until, end });
    }

    while !frames.held().is_empty() {
        let (bytes, _) = split_frame(frames.held())?;
        // The block's checksum holds, and the cursor verifies the record's own when it reads it.
        let found = frame::decode_with(bytes, true)?.offset;
        if found > offset {
            return Ok(FoundInPack::Removed { until: found.min(until) });
        }
        if found == offset {
            frames.skip(0, offset);
            return Ok(FoundInPack::Run { until: offset.next(), end });
        }
        frames.skip(bytes.len() as u64, found.next());
    }
    Ok(FoundInPack::Removed { until })
}
