//! A hold: retention and truncation keep the records that a holding cursor hasn't read, up to a limit.

use crate::log::reading::segment_size::SegmentSize;
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{LogError, Offset};

/// The default limit on what holds keep of a log, so that a dead consumer can't fill the disk.
pub(crate) const DEFAULT_HOLD_BYTES: u64 = 10 << 30;

/// Gives packs their counts in place of their sizes, so that a hold keeps as much of a copy as of its source. `sizes`
/// may read files, so it is called only if the segments exceed `hold_bytes`.
pub(crate) fn counted_for_hold(
    mut segments: Vec<SegmentInfo>,
    hold_bytes: u64,
    sizes: impl FnOnce() -> Result<Vec<SegmentSize>, LogError>,
) -> Result<Vec<SegmentInfo>, LogError> {
    if segments.iter().map(|it| it.store_bytes + it.index_bytes).sum::<u64>() <= hold_bytes {
        return Ok(segments);
    }
    for size in sizes()? {
        if let Ok(at) = segments.binary_search_by_key(&size.offsets.start, |it| it.base_offset) {
            segments[at].store_bytes = segments[at].store_bytes.min(size.count);
        }
    }
    Ok(segments)
}

/// Lowers the offset `before` which segments are to be removed, so that those from `hold` on stay: the newest of them
/// that fit into `hold_bytes`.
pub(crate) fn held_before(
    segments: &[SegmentInfo],
    before: Offset,
    hold: Option<Offset>,
    hold_bytes: u64,
) -> Offset {
    let Some(hold) = hold else { return before };
    let removed = segments.iter().rev().filter(|segment| segment.next_offset <= before);
    let mut held_bytes = 0_u64;
    let held = removed.take_while(|segment| {
        held_bytes = held_bytes.saturating_add(segment.store_bytes + segment.index_bytes);
        segment.next_offset > hold && held_bytes <= hold_bytes
    });
    held.last().map_or(before, |oldest| oldest.base_offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_keeps_unread_segments_up_to_its_limit() {
        let segment = |base: u64| SegmentInfo::new(Offset(base)..Offset(base + 10), 90, 10);
        let segments = [0, 10, 20, 30].map(segment);
        for (before, hold, hold_bytes, expected) in [
            (30, None, 1000, 30),
            (30, Some(35), 1000, 30),
            (30, Some(30), 1000, 30),
            (30, Some(29), 1000, 20),
            (30, Some(10), 1000, 10),
            (30, Some(0), 200, 10),
            (30, Some(0), 99, 30),
            (40, Some(39), 1000, 30),
            (40, Some(40), 1000, 40),
        ] {
            let held = held_before(&segments, Offset(before), hold.map(Offset), hold_bytes);
            assert_eq!(held, Offset(expected), "before {before}, held at {hold:?}");
        }
    }
}
