//! A block of a pack, and the records in it. It is decompressed only when they are asked for.

use crate::log::format::columns::{self, Columns};
use crate::log::format::pack::{BlockHeader, BlockKind, MALFORMED_PACK, split_frame};
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::{CHECKSUM_FIELD_BYTES, StoredFrame};
use crate::log::format::{compression, frame};
use crate::log::frames::expansion_cache::ExpansionKey;
use crate::log::types::{CorruptReason, Offset};

/// Where a block should begin, and its first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct BlockStart {
    pub(in crate::log) offset: Offset,
    pub(in crate::log) position: u64,
}

/// A block whose checksum holds.
#[derive(Debug)]
pub(in crate::log) struct Block {
    pub(in crate::log) header: BlockHeader,
    /// The length of the block in the store.
    pub(in crate::log) stored_bytes: u64,
    stored: Vec<u8>,
    data_bytes: usize,
}

impl Block {
    pub(in crate::log) fn decode(stored: Vec<u8>) -> Result<Block, CorruptReason> {
        let (header, data) = BlockHeader::decode(&stored)?;
        if header.kind == BlockKind::Batch && header.batch_in(data).is_none() {
            return Err(MALFORMED_PACK);
        }
        Ok(Block { header, stored_bytes: stored.len() as u64, data_bytes: data.len(), stored })
    }

    /// The block's frames as they are stored, compressed or not.
    pub(in crate::log) fn data(&self) -> &[u8] {
        let end = self.stored.len() - CHECKSUM_FIELD_BYTES;
        &self.stored[end - self.data_bytes..end]
    }

    /// The frames of its records, back to back, or the frame of its stored batch.
    pub(in crate::log) fn frames(&self) -> Result<Vec<u8>, CorruptReason> {
        match self.header.kind {
            BlockKind::Raw | BlockKind::Batch => Ok(self.data().to_vec()),
            BlockKind::Zstd => {
                compression::decompress(self.data(), self.header.decoded_bytes as usize)
            }
            BlockKind::Columns => Columns::parse(&self.header, self.data())?.frames(),
            BlockKind::Lost => Ok(Vec::new()),
        }
    }

    /// The block's columns, if it has intact ones that say that every reader sees all of its records.
    pub(in crate::log) fn ordinary_columns(&self) -> Option<Columns<'_>> {
        if self.header.kind != BlockKind::Columns {
            return None;
        }
        Columns::parse(&self.header, self.data()).ok().filter(|columns| columns.are_ordinary)
    }

    pub(super) fn cache_key(&self) -> ExpansionKey {
        let checksum = self.stored.last_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes));
        ExpansionKey { offsets: self.header.offsets.clone(), n_bytes: self.stored_bytes, checksum }
    }

    /// Where the next block begins.
    pub(in crate::log) fn end(&self) -> BlockStart {
        let position = self.header.position + self.stored_bytes;
        BlockStart { offset: self.header.offsets.end, position }
    }

    /// The block's stored batch, if it has one.
    pub(in crate::log) fn stored_frame(&self) -> Option<StoredFrame<'_>> {
        match self.header.kind {
            BlockKind::Batch => StoredFrame::decode_verified(self.data()),
            BlockKind::Raw | BlockKind::Zstd | BlockKind::Columns | BlockKind::Lost => None,
        }
    }

    /// Checks each record, and calls `on_record` with it and its frame.
    pub(in crate::log) fn for_each<E: From<CorruptReason>>(
        &self,
        mut on_record: impl FnMut(&RecordRef<'_>, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let frames = match self.stored_frame() {
            Some(stored) => stored.expand()?.frames,
            None => self.frames()?,
        };
        // The checksums of frames that come from columns have just been computed and compared.
        let is_checked = self.header.kind == BlockKind::Columns;
        let are_ordinary = self.ordinary_columns().is_some();

        let mut rest = &frames[..];
        let mut allowed = self.header.offsets.clone();
        for _ in 0..self.header.n_records {
            let (bytes, after) = split_frame(rest)?;
            let record = frame::decode_with(bytes, is_checked)?;
            if are_ordinary && !columns::is_ordinary(&record) {
                return Err(MALFORMED_PACK.into());
            }
            if !allowed.contains(&record.offset) {
                return Err(CorruptReason::WrongOffset { found: record.offset }.into());
            }
            on_record(&record, bytes)?;
            allowed.start = record.offset.next();
            rest = after;
        }
        if rest.is_empty() { Ok(()) } else { Err(MALFORMED_PACK.into()) }
    }
}
