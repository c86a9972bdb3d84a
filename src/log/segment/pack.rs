//! A pack: a sealed segment whose frames are stored in blocks, which may be compressed and may lack removed records.
//!
//! Invariants
//! - Blocks leave no hole, so only a block with a valid checksum can say that a record was removed.
//! - The table is a hint, like an index: the block that it leads to is checked.

pub(in crate::log) mod block;
pub(in crate::log) mod cursor;
pub(in crate::log) mod writer;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use self::block::{Block, BlockStart};
use crate::log::format::frame::{self, PREFIX_BYTES};
use crate::log::format::pack::{
    self, BLOCK_START_BYTES, HEAD_BYTES, MALFORMED_PACK, PackHead, TABLE_ENTRY_BYTES, TAG_PACK,
    Table,
};
use crate::log::frames::frame_error::FrameError;
use crate::log::frames::long_frame;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, StorageFile, read_full};
use crate::log::types::{CorruptReason, LogError, Offset};

/// A longer block proves its checksum in constant memory first, since its length may be damaged.
const MAX_UNPROVEN_BYTES: u64 = 1 << 20;

const SEARCH_BYTES: usize = 64 << 10;

/// An open pack.
#[derive(Debug)]
pub(in crate::log) struct Pack {
    pub(in crate::log) store: Arc<dyn StorageFile>,
    pub(in crate::log) head: PackHead,
    pub(in crate::log) len: u64,
}

/// A block, or the damage in its place.
#[derive(Debug)]
pub(in crate::log) enum Span {
    Block(Block),
    Damaged(DamagedBlocks),
}

/// Consecutive blocks that can't be read.
#[derive(Clone, Debug)]
pub(in crate::log) struct DamagedBlocks {
    pub(in crate::log) start: BlockStart,
    pub(in crate::log) end: BlockStart,
    pub(in crate::log) reason: CorruptReason,
}

impl DamagedBlocks {
    pub(in crate::log) fn offsets(&self) -> Range<Offset> {
        self.start.offset..self.end.offset
    }
}

impl Span {
    pub(in crate::log) fn start(&self) -> BlockStart {
        match self {
            Span::Block(Block { header, .. }) => {
                BlockStart { offset: header.offsets.start, position: header.position }
            }
            Span::Damaged(damaged) => damaged.start,
        }
    }

    /// Where the next block begins.
    pub(in crate::log) fn end(&self) -> BlockStart {
        match self {
            Span::Block(block) => block.end(),
            Span::Damaged(damaged) => damaged.end,
        }
    }
}

impl Pack {
    /// `None` if the store isn't a pack that begins at `base`. Takes one read for a plain store.
    pub(in crate::log) fn open(
        store: &Arc<dyn StorageFile>,
        base: Offset,
    ) -> io::Result<Option<Pack>> {
        let mut bytes = [0; HEAD_BYTES as usize];
        let n_read = read_full(&**store, &mut bytes, 0)?;
        if n_read < bytes.len() {
            return Ok(None);
        }
        if frame::may_start_with(&bytes) {
            // Damage may have given a head the tag of a record. The checksum tells them apart.
            bytes[PREFIX_BYTES as usize] = TAG_PACK;
            if PackHead::decode(&bytes).is_err() {
                return Ok(None);
            }
        }
        let len = store.len()?;
        let head = match PackHead::decode(&bytes) {
            Err(CorruptReason::Newer) => return Err(io::Error::other(CorruptReason::Newer)),
            Err(_) => {
                read_full(&**store, &mut bytes, len.saturating_sub(HEAD_BYTES))?;
                PackHead::decode(&bytes).ok()
            }
            Ok(head) => Some(head),
        };
        let head = head.filter(|head| head.base == base);
        Ok(head.map(|head| Pack { store: Arc::clone(store), head, len }))
    }

    /// The pack into which the segment at `base` was merged, after its store was found missing. Inputs are removed
    /// oldest first, so that pack is the nearest store before it.
    pub(in crate::log) fn covering(dir: &LogDir, base: Offset) -> Result<Option<Pack>, LogError> {
        let mut missing = base;
        loop {
            // The caller reports the missing store, whatever has happened to the directory.
            let segments = dir.list().map(|listing| listing.segments).unwrap_or_default();
            let before = segments.iter().rfind(|files| files.has_store && files.base < missing);
            let Some(before) = before else { return Ok(None) };
            let path = dir.store_path(before.base);
            match dir.open_file(&path, Access::Read) {
                Err(error) if error.is_not_found() => missing = before.base,
                store => {
                    let pack = Pack::open(&store?, before.base);
                    let pack = pack.map_err(|error| LogError::io("read", &path, error))?;
                    return Ok(pack.filter(|pack| base < pack.head.end));
                }
            }
        }
    }

    pub(in crate::log) fn start(&self) -> BlockStart {
        BlockStart { offset: self.head.base, position: HEAD_BYTES }
    }

    pub(in crate::log) fn blocks_end(&self) -> u64 {
        self.head.table_position.min(self.len)
    }

    /// Calls `on_span` for all blocks, in order.
    pub(in crate::log) fn walk(
        &self,
        mut on_span: impl FnMut(Span) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut at = self.start();
        while at.offset < self.head.end {
            let span = self.span_at(at)?;
            at = span.end();
            on_span(span)?;
        }
        Ok(())
    }

    /// The block that covers `offset`, which lies in the pack.
    pub(in crate::log) fn span_holding(&self, offset: Offset) -> io::Result<Span> {
        if offset >= self.head.end {
            return Err(io::Error::other(format!("the pack ends before offset {offset}")));
        }
        let mut span = self.span_before(offset)?;
        while span.end().offset <= offset {
            span = self.span_at(span.end())?;
        }
        Ok(span)
    }

    /// The nearest block at or before `offset` that the table leads to, or else the first one.
    fn span_before(&self, offset: Offset) -> io::Result<Span> {
        let mut low = self.count_entries_up_to(offset)?;
        let mut step = 1;
        while low > 1 {
            match self.block_at(self.entry(low - 1)?.position) {
                Ok(block) if block.header.offsets.start <= offset => return Ok(Span::Block(block)),
                Err(FrameError::Io(error)) => return Err(error),
                Ok(_) | Err(FrameError::Corrupt(_)) => {}
            }
            low = low.saturating_sub(step);
            step *= 2;
        }
        self.span_at(self.start())
    }

    /// Where the table says that a block begins with exactly this offset. That block isn't checked.
    pub(in crate::log) fn position_of(&self, offset: Offset) -> Option<u64> {
        let last = self.entry(self.count_entries_up_to(offset).ok()?.checked_sub(1)?).ok()?;
        (last.offset == offset).then_some(last.position)
    }

    /// The number of the table's entries whose blocks begin at or before `offset`.
    fn count_entries_up_to(&self, offset: Offset) -> io::Result<u64> {
        let mut low = 0;
        let (_, mut high) = self.entries();
        while low < high {
            let middle = low + (high - low) / 2;
            if self.entry(middle)?.offset <= offset { low = middle + 1 } else { high = middle }
        }
        Ok(low)
    }

    /// The position of the table's entries, and their number.
    fn entries(&self) -> (u64, u64) {
        let table_bytes = self.len.saturating_sub(self.head.table_position + HEAD_BYTES);
        let (start, n_entries) = Table::entries_in(table_bytes);
        (self.head.table_position + start, n_entries)
    }

    fn entry(&self, number: u64) -> io::Result<BlockStart> {
        let mut bytes = [0; TABLE_ENTRY_BYTES as usize];
        let position = self.entries().0 + number * TABLE_ENTRY_BYTES;
        read_full(&*self.store, &mut bytes, position)?;
        let entry = u128::from_be_bytes(bytes);
        Ok(BlockStart { offset: Offset((entry >> 64) as u64), position: entry as u64 })
    }

    /// The block that should begin at `start`.
    pub(in crate::log) fn span_at(&self, start: BlockStart) -> io::Result<Span> {
        let reason = match self.block_at(start.position) {
            Ok(block) if block.header.offsets.start == start.offset => {
                return Ok(Span::Block(block));
            }
            Ok(block) => CorruptReason::WrongOffset { found: block.header.offsets.start },
            Err(FrameError::Corrupt(reason)) => reason,
            Err(FrameError::Io(error)) => return Err(error),
        };
        Ok(Span::Damaged(DamagedBlocks { start, end: self.next_intact(start)?, reason }))
    }

    fn block_at(&self, position: u64) -> Result<Block, FrameError> {
        let available = self.blocks_end().saturating_sub(position);
        if available < PREFIX_BYTES {
            return Err(CorruptReason::Truncated { needed: PREFIX_BYTES, available }.into());
        }
        let mut prefix = [0; PREFIX_BYTES as usize];
        read_full(&*self.store, &mut prefix, position)?;
        let needed = u64::from_be_bytes(prefix).saturating_add(PREFIX_BYTES);
        if needed > available {
            return Err(CorruptReason::Truncated { needed, available }.into());
        }
        if needed > MAX_UNPROVEN_BYTES {
            long_frame::prove(&*self.store, position, needed, &mut 0)?;
        }
        let mut bytes = vec![0; needed as usize];
        read_full(&*self.store, &mut bytes, position)?;
        let block = Block::decode(bytes)?;
        let is_own = block.header.position == position
            && self.head.base <= block.header.offsets.start
            && block.header.offsets.end <= self.head.end;
        if is_own { Ok(block) } else { Err(MALFORMED_PACK.into()) }
    }

    /// The first intact block with later offsets than the damaged one, or the end of all blocks.
    fn next_intact(&self, damaged: BlockStart) -> io::Result<BlockStart> {
        let mut bytes = vec![0; SEARCH_BYTES + BLOCK_START_BYTES];
        for from in (damaged.position..self.blocks_end()).step_by(SEARCH_BYTES) {
            let n_read = read_full(&*self.store, &mut bytes, from)?;
            let tags = bytes[..n_read].get(PREFIX_BYTES as usize..).unwrap_or_default();
            for at in memchr::memchr_iter(TAG_PACK, tags) {
                let position = from + at as u64;
                if pack::claimed_position(&bytes[at..n_read]) != Some(position) {
                    continue;
                }
                match self.block_at(position) {
                    Ok(block) if block.header.offsets.start > damaged.offset => {
                        return Ok(BlockStart { offset: block.header.offsets.start, position });
                    }
                    Err(FrameError::Io(error)) => return Err(error),
                    Ok(_) | Err(FrameError::Corrupt(_)) => {}
                }
            }
        }
        Ok(BlockStart { offset: self.head.end, position: self.blocks_end().max(damaged.position) })
    }

    /// Whether both copies of the head, and the table of these blocks, are as they were written.
    pub(in crate::log) fn has_intact_outline(&self, table: &Table) -> io::Result<bool> {
        let head = self.head.encode();
        let tail = [table.encode(), head.clone()].concat();
        let has = |expected: &[u8], position| {
            let mut found = vec![0; expected.len()];
            read_full(&*self.store, &mut found, position).map(|_| found == expected)
        };
        Ok(self.len == self.head.table_position + tail.len() as u64
            && has(&head, 0)?
            && has(&tail, self.head.table_position)?)
    }
}
