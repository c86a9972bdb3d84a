//! Splits the decompressed frames of a stored batch or of a block into slices, so that a part of them can be cached.

use std::ops::Range;
use std::sync::Arc;

use crate::log::format::frame;
use crate::log::format::pack::split_frame;
use crate::log::types::Offset;

/// A slice ends with the frame that reaches this size.
const SLICE_BYTES: usize = 8 << 10;

/// The frames of a range of offsets, back to back. Compaction has removed the offsets that have no frame.
#[derive(Debug)]
pub(in crate::log) struct Slice {
    pub(in crate::log) offsets: Range<Offset>,
    pub(in crate::log) frames: Vec<u8>,
    /// The length of all frames of its batch or block.
    pub(in crate::log) whole_bytes: usize,
}

impl Slice {
    /// All frames of a batch or block.
    pub(in crate::log) const fn whole(offsets: Range<Offset>, frames: Vec<u8>) -> Slice {
        Slice { offsets, whole_bytes: frames.len(), frames }
    }

    fn part(&self, offsets: Range<Offset>, frames: &[u8]) -> Arc<Slice> {
        Arc::new(Slice { offsets, frames: frames.to_vec(), whole_bytes: self.whole_bytes })
    }

    /// Returns slices that cover all offsets and all bytes. If the frames are malformed, the last slice takes the rest
    /// of them, and its reader reports the damage.
    pub(in crate::log) fn split(&self) -> Vec<Arc<Slice>> {
        let Range { mut start, end } = self.offsets;
        let mut rest = &self.frames[..];
        let mut slices = Vec::new();
        while let Some((n_bytes, next)) = second_slice(rest)
            && start < next
            && next < end
        {
            slices.push(self.part(start..next, &rest[..n_bytes]));
            rest = &rest[n_bytes..];
            start = next;
        }
        slices.push(self.part(start..end, rest));
        slices
    }
}

/// The position and the offset at which the second slice of these frames begins, if they have one.
fn second_slice(frames: &[u8]) -> Option<(usize, Offset)> {
    let mut position = 0;
    while position < SLICE_BYTES {
        position += split_frame(&frames[position..]).ok()?.0.len();
    }
    let (first, _) = split_frame(&frames[position..]).ok()?;
    Some((position, frame::decode(first).ok()?.offset))
}
