//! What a segment counts towards a size limit.

use std::ops::Range;

use super::view::{SegmentInfo, View};
use crate::log::types::Offset;

/// The size of a segment, or of a pack in a bucket.
#[derive(Clone, Debug)]
pub(crate) struct SegmentSize {
    pub(crate) offsets: Range<Offset>,
    /// The size of its store and its index.
    pub(crate) n_bytes: u64,
    /// The size of its frames before compression.
    pub(crate) frame_bytes: u64,
    pub(crate) is_compressed: bool,
}

impl SegmentSize {
    /// The sizes of all segments at one moment, the oldest first.
    pub(in crate::log) fn of_all(view: &View) -> Vec<SegmentSize> {
        let segments = view.segments();
        Vec::from_iter(segments.iter().map(|segment| SegmentSize {
            offsets: segment.base..segment.next(),
            n_bytes: segment.extent().end + segment.index_bytes(),
            frame_bytes: segment.frame_bytes(),
            is_compressed: segment.pack.as_ref().is_some_and(|head| head.is_compressed),
        }))
    }

    /// The size of a segment that isn't a pack.
    pub(crate) const fn of_plain(segment: &SegmentInfo) -> SegmentSize {
        SegmentSize {
            offsets: segment.base_offset..segment.next_offset,
            n_bytes: segment.store_bytes + segment.index_bytes,
            frame_bytes: segment.store_bytes,
            is_compressed: false,
        }
    }

    /// Estimates the size of the records within `range` from their number. `None` if the segment has none of them.
    pub(crate) fn within(&self, range: &Range<Offset>) -> Option<SegmentSize> {
        let offsets = self.offsets.start.max(range.start)..self.offsets.end.min(range.end);
        if offsets.is_empty() {
            return None;
        }
        let n_within = u128::from(offsets.end.since(offsets.start));
        let n_offsets = u128::from(self.offsets.end.since(self.offsets.start));
        let share = |n_bytes: u64| (u128::from(n_bytes) * n_within / n_offsets) as u64;
        Some(SegmentSize {
            offsets,
            n_bytes: share(self.n_bytes),
            frame_bytes: share(self.frame_bytes),
            is_compressed: self.is_compressed,
        })
    }
}
