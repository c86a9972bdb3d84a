//! Collects the compressed blocks whose frames a copy reads, so that it needn't compress those frames again.

use std::ops::Range;

use crate::log::format::pack::BlockKind;
use crate::log::segment::pack::block::Block;

/// A block of a pack, of which all records were read and verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompressedBlock {
    /// Where its frames are among all that were read.
    pub(in crate::log) frames: Range<usize>,
    pub(in crate::log) kind: BlockKind,
    /// Those frames, as a block of that kind stores them.
    pub(in crate::log) data: Vec<u8>,
}

/// Finds the blocks of which a read has all frames.
#[derive(Default)]
pub(super) struct BlockCollector {
    pub(super) blocks: Vec<CompressedBlock>,
    /// The position of the current block in its pack.
    position: u64,
    /// Where the first frame that was noted for this block begins, and the length of all of them.
    start: usize,
    n_bytes: u64,
}

impl BlockCollector {
    /// Notes a frame that a copy may store unchanged. A block with any other frame never becomes complete.
    pub(super) fn note(&mut self, block: &Block, frame: Range<usize>) {
        let header = &block.header;
        if header.position != self.position {
            self.position = header.position;
            self.start = frame.start;
            self.n_bytes = 0;
        }
        self.n_bytes += frame.len() as u64;
        if header.kind.is_compressed() && self.n_bytes == header.decoded_bytes {
            let data = block.data().to_vec();
            self.blocks.push(CompressedBlock {
                frames: self.start..frame.end,
                kind: header.kind,
                data,
            });
        }
    }
}
