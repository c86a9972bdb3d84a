//! Keeps an upgrade from removing records. This concerns the logs that were packed before packs had counts.
//!
//! - The records of the log's [`Baseline`] count no more in any copy than on the server that took it.
//! - A *legacy limit* was set for an older version, and hasn't been lowered since. Under it, those records count at most
//!   the floor, since that server's own copy may be inflated. So nothing goes until records are appended.
//! - Under a legacy limit, a log also keeps one configured segment of records, counted before compression, as the older
//!   versions did.

use crate::log::{Baseline, Offset, SegmentSize, share};

/// The baseline of a log, with its configured segment size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Legacy {
    pub(crate) baseline: Baseline,
    pub(crate) segment_bytes: u64,
}

/// What becomes of a legacy limit now that the log has `limit`. Raising it must remove nothing, so it stays one then.
pub(crate) fn follow_limit(legacy_limit: Option<u64>, limit: Option<u64>) -> Option<u64> {
    limit.filter(|limit| legacy_limit.is_some_and(|legacy| *limit >= legacy))
}

impl Legacy {
    /// Lowers the counts of the baseline's records, all by the same factor. Those that were removed have taken their
    /// share of the allowed total with them, by their number.
    pub(super) fn lower_counts(&self, segments: &mut [SegmentSize], floor_bytes: u64) {
        let Baseline { ref offsets, n_bytes, legacy_limit } = self.baseline;
        let n_old = |it: &SegmentSize| {
            it.offsets.end.min(offsets.end).since(it.offsets.start.max(offsets.start))
        };
        let old_bytes =
            |it: &SegmentSize| share(it.count, n_old(it), it.offsets.end.since(it.offsets.start));
        let max_bytes = if legacy_limit.is_some() { n_bytes.min(floor_bytes) } else { n_bytes };
        let allowed_bytes =
            share(max_bytes, segments.iter().map(n_old).sum(), offsets.end.since(offsets.start));
        let total_bytes = segments.iter().map(old_bytes).sum();
        for segment in segments {
            let n_bytes = old_bytes(segment);
            segment.count -= n_bytes - share(n_bytes, allowed_bytes, total_bytes);
        }
    }

    /// The offset from which the older versions kept all records, whatever the limit.
    pub(super) fn keep_from(&self, segments: &[SegmentSize]) -> Offset {
        if self.baseline.legacy_limit.is_none() {
            return Offset(u64::MAX);
        }
        let mut frame_bytes = 0_u64;
        let oldest_kept = segments.iter().rfind(|segment| {
            frame_bytes = frame_bytes.saturating_add(segment.frame_bytes);
            frame_bytes >= self.segment_bytes
        });
        oldest_kept.map_or(Offset(0), |segment| segment.offsets.start)
    }
}
