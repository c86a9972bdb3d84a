//! The one rule of size limits: the oldest segment goes only if the log exceeds its limit, and the rest still reaches
//! the *floor*.
//!
//! - Kafka's `retention.bytes` is its own floor. The floor of `--retain-bytes` is seven eighths of it.
//! - Records that wait for compression are about to shrink, so they don't count towards the floor. That holds for at
//!   most one configured segment of them, so that a failing packer doesn't stop retention.
//! - A packed log also keeps one configured segment of records, counted before compression. The packer may need that
//!   much to make the log fit.

use crate::log::{Catalog, LogEntry, Offset, SegmentSize};

/// The size limit of one log, with its floor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SizeRule {
    pub(crate) limit_bytes: u64,
    floor_bytes: u64,
    /// The most uncompressed bytes that don't count towards the floor.
    max_waiting_bytes: u64,
    /// The least size of the frames that stay.
    min_frame_bytes: u64,
}

/// The sizes of the newest segments together.
#[derive(Default)]
struct Kept {
    n_bytes: u64,
    frame_bytes: u64,
    uncompressed_bytes: u64,
}

impl SizeRule {
    /// The rule of `--retain-bytes` for a log that isn't packed.
    pub(crate) fn at_most(limit_bytes: u64) -> SizeRule {
        // The newest records stay even under a limit of 0, which the library accepts.
        let floor_bytes = (limit_bytes - limit_bytes / 8).max(1);
        SizeRule { limit_bytes, floor_bytes, max_waiting_bytes: 0, min_frame_bytes: 0 }
    }

    /// The rule for a log of the catalog that has this limit, and isn't packed.
    pub(crate) fn of(catalog: &Catalog, log: &LogEntry, limit_bytes: u64) -> SizeRule {
        let mut rule = SizeRule::at_most(limit_bytes);
        if catalog.has_kafka_size_limit(&log.name, &log.settings) {
            rule.floor_bytes = limit_bytes;
        }
        rule
    }

    /// This rule for a packed log, whose configured segment size is `segment_bytes`.
    pub(crate) const fn packed(self, segment_bytes: u64, is_compressed: bool) -> SizeRule {
        let max_waiting_bytes = if is_compressed { segment_bytes } else { 0 };
        SizeRule { max_waiting_bytes, min_frame_bytes: segment_bytes, ..self }
    }

    /// The offset below which segments go; 0 if all stay. `segments` begin with the oldest.
    pub(crate) fn keep_from(&self, segments: &[SegmentSize]) -> Offset {
        let mut kept = Kept::default();
        for segment in segments.iter().rev() {
            let n_bytes = kept.n_bytes.saturating_add(segment.n_bytes);
            if n_bytes > self.limit_bytes && self.is_enough(&kept) {
                return segment.offsets.end;
            }
            kept.n_bytes = n_bytes;
            kept.frame_bytes = kept.frame_bytes.saturating_add(segment.frame_bytes);
            if !segment.is_compressed {
                kept.uncompressed_bytes += segment.n_bytes;
            }
        }
        Offset(0)
    }

    /// Whether some segments stay only because a packed log keeps one configured segment of records.
    pub(crate) fn is_held_up_by_segment_size(&self, segments: &[SegmentSize]) -> bool {
        let without = SizeRule { min_frame_bytes: 0, ..*self };
        self.keep_from(segments) < without.keep_from(segments)
    }

    fn is_enough(&self, kept: &Kept) -> bool {
        let waiting_bytes = kept.uncompressed_bytes.min(self.max_waiting_bytes);
        let reaches_floor = kept.n_bytes - waiting_bytes >= self.floor_bytes;
        reaches_floor && kept.frame_bytes >= self.min_frame_bytes
    }
}
