//! A decoded block of a pack, and the records in it.

use crate::log::format::compression;
use crate::log::format::frame;
use crate::log::format::pack::{BlockHeader, BlockKind, MALFORMED_PACK, split_frame};
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredFrame;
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
    /// The frames of its records, back to back, or the frame of its stored batch.
    pub(in crate::log) frames: Vec<u8>,
}

impl Block {
    pub(in crate::log) fn decode(stored: &[u8]) -> Result<Block, CorruptReason> {
        let (header, data) = BlockHeader::decode(stored)?;
        let frames = match header.kind {
            BlockKind::Raw => data.to_vec(),
            BlockKind::Zstd => compression::decompress(data, header.decoded_bytes as usize)?,
            BlockKind::Lost => Vec::new(),
            BlockKind::Batch => {
                // The block's checksum covers that of the batch.
                let batch = StoredFrame::decode_verified(data).ok_or(MALFORMED_PACK)?.batch;
                if header.offsets != (batch.offset..batch.end()) || !header.is_dense() {
                    return Err(MALFORMED_PACK);
                }
                data.to_vec()
            }
        };
        Ok(Block { header, stored_bytes: stored.len() as u64, frames })
    }

    /// Where the next block begins.
    pub(in crate::log) fn end(&self) -> BlockStart {
        let position = self.header.position + self.stored_bytes;
        BlockStart { offset: self.header.offsets.end, position }
    }

    /// The block's stored batch, if it has one.
    pub(in crate::log) fn stored_frame(&self) -> Option<StoredFrame<'_>> {
        match self.header.kind {
            BlockKind::Batch => StoredFrame::decode_verified(&self.frames),
            BlockKind::Raw | BlockKind::Zstd | BlockKind::Lost => None,
        }
    }

    /// Checks each record, and calls `on_record` with it and its frame.
    pub(in crate::log) fn for_each<E: From<CorruptReason>>(
        &self,
        mut on_record: impl FnMut(&RecordRef<'_>, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let expansion = self.stored_frame().map(|stored| stored.expand()).transpose()?;
        let mut rest = expansion.as_ref().map_or(&self.frames[..], |expansion| expansion.frames());
        let mut allowed = self.header.offsets.clone();
        for _ in 0..self.header.n_records {
            let (bytes, after) = split_frame(rest)?;
            let record = frame::decode(bytes)?;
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
