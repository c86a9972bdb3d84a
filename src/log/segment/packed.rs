//! A segment whose store is a pack, and how its single records are read.

use std::ops::Range;
use std::sync::Arc;

use super::open_files::{FileSlot, OpenFiles};
use super::{Lookup, Segment, SegmentExtent};
use crate::log::format::frame;
use crate::log::format::pack::{BlockKind, MALFORMED_PACK};
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::frames::frame_cursor::FrameCursor;
use crate::log::frames::frame_error::FrameError;
use crate::log::segment::pack::cursor::{FoundInPack, PackCursor};
use crate::log::segment::pack::{DamagedBlocks, Pack, Span};
use crate::log::system::dir::LogDir;
use crate::log::types::{CorruptReason, Corruption, LogError, Offset, Position};

impl Segment {
    pub(in crate::log) fn packed(dir: Arc<LogDir>, pack: &Pack) -> Self {
        let head = pack.head;
        let extent = SegmentExtent { n_records: head.end.since(head.base), end: pack.len };
        Segment { pack: Some(head.into()), ..Segment::sealed(head.base, dir, Lookup::Read, extent) }
    }

    /// A pack that has no file in `dir`, and so stays open.
    pub(in crate::log) fn detached(dir: Arc<LogDir>, pack: Pack) -> Self {
        let segment = Segment::packed(dir, &pack);
        Segment { files: FileSlot::keeping(Arc::new(OpenFiles::of_pack(pack))), ..segment }
    }

    pub(in crate::log) fn is_gap(&self) -> bool {
        self.pack.as_ref().is_some_and(|head| head.is_gap())
    }

    /// Whether it is a compressed pack.
    pub(in crate::log) fn is_compressed(&self) -> bool {
        self.pack.as_ref().is_some_and(|head| head.is_compressed)
    }

    /// The `compacted_to` of a pack's head; 0 for a plain segment.
    pub(in crate::log) fn compacted_to(&self) -> Offset {
        self.pack.as_ref().map_or(Offset(0), |head| head.compacted_to)
    }

    /// A cursor in the segment's pack, and the frame cursor that it moves.
    pub(in crate::log) fn pack_cursor(&self, pack: &Arc<Pack>) -> (PackCursor, FrameCursor) {
        let (blocks, mut frames) = PackCursor::new(pack);
        frames.cached_as = Some(Arc::clone(&self.dir));
        (blocks, frames)
    }

    pub(super) fn with_packed_record<T>(
        &self,
        pack: &Arc<Pack>,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        let (mut cursor, mut frames) = self.pack_cursor(pack);
        let mut found = cursor.seek(&mut frames, offset).map_err(|error| self.io(error))?;
        if let FoundInPack::Lost { .. } = found {
            found = cursor.tombstones(&mut frames, offset);
        }
        match found {
            FoundInPack::Run { end, .. } => match frames.next(end) {
                Ok(record) => Ok(then(&record)),
                Err(error) => Err(self.explain(error, offset, Position(0))),
            },
            FoundInPack::Removed { .. } => Err(LogError::Compacted { offset }),
            FoundInPack::Lost { .. } => Err(LogError::Lost { offset }),
            FoundInPack::Damaged(damaged) => Err(self.explain_blocks(pack, damaged, offset)),
        }
    }

    /// The error for record `offset` in damaged blocks. The pack may have taken this segment's place.
    pub(in crate::log) fn explain_blocks(
        &self,
        pack: &Pack,
        damaged: DamagedBlocks,
        offset: Offset,
    ) -> LogError {
        LogError::Corrupt(Corruption {
            segment: pack.head.base,
            offset,
            position: Position(damaged.start.position),
            reason: damaged.reason,
            path: self.dir.store_path(pack.head.base),
        })
    }
}

/// What a segment stores.
pub(in crate::log) enum Item<'a> {
    /// A checked record, and its frame.
    Frame(&'a RecordRef<'a>, &'a [u8]),
    /// A stored batch that the caller takes whole.
    Batch(&'a StoredFrame<'a>),
    /// The offsets of a lost block.
    Lost(Range<Offset>),
}

enum BlockError<E> {
    Corrupt(CorruptReason),
    Caller(E),
}

// Reads all frames of a sealed segment, plain or packed, to rewrite it.

impl<E> From<CorruptReason> for BlockError<E> {
    fn from(reason: CorruptReason) -> Self {
        BlockError::Corrupt(reason)
    }
}

impl Segment {
    /// Calls `on_item` for all that the segment stores, in order. A stored batch is expanded unless `takes_whole`
    /// accepts it. Damage is an error.
    pub(in crate::log) fn for_each_frame<E: From<LogError>>(
        &self,
        files: &OpenFiles,
        takes_whole: impl Fn(&StoredBatch) -> bool,
        mut on_item: impl FnMut(Item<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        self.check_own(files, self.base)?;
        if let Some(pack) = &files.pack {
            return self.for_each_packed(pack, takes_whole, on_item);
        }

        let end = self.extent().end;
        let mut cursor = self.cursor_at(files, self.base)?;
        cursor.cached_as = None;
        while cursor.expected() < self.next() {
            let offset = cursor.expected();
            let position = Position(cursor.position());
            let explain = |error: FrameError| self.explain(error, offset, position);
            if let Some(batch) = cursor.stored_batch(end).map_err(explain)?
                && batch.offset == offset
                && takes_whole(&batch)
                && cursor.load_whole_batch(end)
            {
                on_item(Item::Batch(&cursor.stored_frame().map_err(explain)?))?;
                cursor.advance_in_batch(batch.end());
                continue;
            }

            let n_bytes = cursor.next(end).map_err(explain)?.frame_bytes;
            let bytes = cursor.last_frame(n_bytes);
            let record =
                frame::decode_with(bytes, true).map_err(|reason| explain(reason.into()))?;
            on_item(Item::Frame(&record, bytes))?;
        }
        Ok(())
    }

    fn for_each_packed<E: From<LogError>>(
        &self,
        pack: &Pack,
        takes_whole: impl Fn(&StoredBatch) -> bool,
        mut on_item: impl FnMut(Item<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut at = pack.start();
        while at.offset < self.next() {
            let explain =
                |it: CorruptReason| self.explain(it.into(), at.offset, Position(at.position));
            if at.offset >= pack.head.end || pack.head.base != self.base {
                return Err(explain(MALFORMED_PACK).into());
            }
            let block = match pack.span_at(at).map_err(|error| self.io(error))? {
                Span::Block(block) => block,
                Span::Damaged(damaged) => return Err(explain(damaged.reason).into()),
            };

            if block.header.kind == BlockKind::Lost {
                on_item(Item::Lost(block.header.offsets.clone()))?;
            }
            if let Some(stored) = block.stored_frame().filter(|stored| takes_whole(&stored.batch)) {
                on_item(Item::Batch(&stored))?;
                at = block.end();
                continue;
            }

            match block
                .for_each(|it, frame| on_item(Item::Frame(it, frame)).map_err(BlockError::Caller))
            {
                Ok(()) => at = block.end(),
                Err(BlockError::Corrupt(reason)) => return Err(explain(reason).into()),
                Err(BlockError::Caller(error)) => return Err(error),
            }
        }
        Ok(())
    }
}
