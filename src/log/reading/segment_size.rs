//! What a segment counts towards a size limit.

use std::ops::Range;

use super::view::{SegmentInfo, View};
use crate::log::segment::Segment;
use crate::log::segment::segment_list::SegmentList;
use crate::log::types::Offset;

/// The size of a segment, or of a pack in a bucket.
#[derive(Clone, Debug)]
pub(crate) struct SegmentSize {
    pub(crate) offsets: Range<Offset>,
    /// The count of a pack, or the size of a plain segment's store and index.
    pub(crate) count: u64,
    /// The size of its frames before compression.
    pub(crate) frame_bytes: u64,
    pub(crate) is_compressed: bool,
    /// Whether it is compacted, and shares no key with the other segments that are.
    pub(crate) is_compacted: bool,
}

impl SegmentSize {
    /// The sizes of all segments at one moment, the oldest first. A gap has none.
    pub(in crate::log) fn of_all(view: &View) -> Vec<SegmentSize> {
        let segments = view.segments();
        let is_compacted = compacted_segments(&segments);
        Vec::from_iter(segments.without_gaps().map(|segment| SegmentSize {
            offsets: segment.base..segment.next(),
            count: segment.counted_bytes()
                + if segment.pack.is_some() { 0 } else { segment.index_bytes() },
            frame_bytes: segment.frame_bytes(),
            is_compressed: segment.is_compressed(),
            is_compacted: is_compacted(segment),
        }))
    }

    /// The size of a segment that isn't a pack. For a pack, the count is an upper bound.
    pub(crate) const fn of_plain(segment: &SegmentInfo) -> SegmentSize {
        SegmentSize {
            offsets: segment.base_offset..segment.next_offset,
            count: segment.store_bytes + segment.index_bytes,
            frame_bytes: segment.store_bytes,
            is_compressed: false,
            is_compacted: false,
        }
    }

    /// The part of the segment within `range`, if there is one. Nobody knows the size of a part, so it counts nothing.
    pub(crate) fn within(self, range: &Range<Offset>) -> Option<SegmentSize> {
        let offsets = self.offsets.start.max(range.start)..self.offsets.end.min(range.end);
        if offsets.is_empty() {
            None
        } else if offsets == self.offsets {
            Some(self)
        } else {
            Some(SegmentSize { offsets, count: 0, frame_bytes: 0, ..self })
        }
    }
}

/// Tells which segments count as compacted. Packs of different passes may hold the same keys, so this takes the larger
/// of two sets, neither of which has a key twice:
///
/// - The *clean* packs, up to which the whole log is compacted.
/// - The packs of the *newest* pass. After a damaged segment, no pack becomes clean. Those with delete markers are left
///   out, because markers that can't be purged must not displace live keys.
fn compacted_segments(segments: &SegmentList) -> impl Fn(&Segment) -> bool + use<> {
    let clean_to = segments.clean_to();
    let newest_to = segments.compacted_to();
    let is_clean = move |it: &Segment| it.pack.is_some() && it.next() <= clean_to;
    let is_newest = move |it: &Segment| {
        it.pack.as_ref().is_some_and(|head| {
            head.compacted_to == newest_to
                && head.end <= newest_to
                && !head.has_marker_below(head.end)
        })
    };
    let clean_bytes: u64 =
        segments.without_gaps().filter(|it| is_clean(it)).map(|it| it.counted_bytes()).sum();
    let newest_bytes: u64 =
        segments.without_gaps().filter(|it| is_newest(it)).map(|it| it.counted_bytes()).sum();
    move |it: &Segment| if newest_bytes > clean_bytes { is_newest(it) } else { is_clean(it) }
}

/// The share `part / whole` of `n_bytes`, rounded down. It is at most all of them.
pub(crate) fn share(n_bytes: u64, part: u64, whole: u64) -> u64 {
    (u128::from(n_bytes) * u128::from(part.min(whole)) / u128::from(whole.max(1))) as u64
}
