//! Decides how far Kafka's DeleteRecords goes in one log, for both backends.

use crate::log::{Offset, SegmentInfo};

/// A smaller active segment stays although all its records are deleted. Kafka Streams deletes up to the end twice a
/// minute, and starting a new segment takes several syncs.
const MIN_REMOVED_ACTIVE_BYTES: u64 = 1 << 20;

/// The effect of a DeleteRecords request on one log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deletion {
    /// The new log start offset, unless the log starts later already.
    pub(crate) start: Offset,
    /// The segments that lie wholly below this offset leave the disk.
    pub(crate) remove_before: Offset,
}

impl Deletion {
    /// Plans a deletion up to `before`, which is at most the stable offset. `hold` is the oldest holding cursor, which
    /// keeps no segment that lies wholly below `held`.
    pub(crate) fn plan(
        segments: &[SegmentInfo],
        before: Offset,
        hold: Option<Offset>,
        held: Offset,
    ) -> Deletion {
        let last_unheld =
            segments.iter().rfind(|it| it.base_offset < it.next_offset && it.next_offset <= held);
        let start = hold.map_or(before, |hold| hold.min(before));
        let start = last_unheld.map_or(start, |segment| segment.next_offset.max(start));
        let kept = segments.last().filter(|active| active.store_bytes < MIN_REMOVED_ACTIVE_BYTES);
        Deletion {
            start,
            remove_before: kept.map_or(start, |active| active.base_offset.min(start)),
        }
    }
}
