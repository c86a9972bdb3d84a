//! Keeps an upgrade from removing records, in logs that were packed before packs stored their size for limits.
//!
//! - A copy of an old pack may be larger than its source. So size limits use at most the size that its records had at
//!   the upgrade, which the log's [`Baseline`] holds.
//! - A *legacy limit*, which the manual calls *old*, is one that an older version has enforced on packed records, and
//!   that hasn't been lowered since. Under it, those records count at most the floor, since that server's own copy may
//!   be inflated. So nothing goes until records are appended.
//! - Under a legacy limit, a log also keeps one configured segment of records, counted before compression, as the older
//!   versions did.

use crate::log::{Baseline, LogSettings, Offset, SegmentSize};

/// The baseline of a log, with its configured segment size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Legacy {
    pub(crate) baseline: Baseline,
    pub(crate) segment_bytes: u64,
}

/// What becomes of the legacy limit of a log that now has these settings, on a server whose own limit is `of_server`.
/// Raising it must remove nothing, so only a lower limit ends it.
pub(super) fn follow_limit(
    legacy_limit: u64,
    settings: &LogSettings,
    of_server: Option<u64>,
) -> Option<u64> {
    match settings.size_limit(of_server) {
        Some(limit) if limit < legacy_limit => None,
        limit if settings.retain_bytes.is_some() => limit,
        // A raised flag isn't stored, because a node that still has the old one would seem to lower it.
        _ => Some(legacy_limit),
    }
}

/// The baseline of a log that now has these settings. See [`follow_limit`].
pub(crate) fn followed(
    baseline: &Baseline,
    settings: &LogSettings,
    of_server: Option<u64>,
) -> Baseline {
    let legacy_limit = baseline.legacy_limit.and_then(|it| follow_limit(it, settings, of_server));
    Baseline { legacy_limit, ..baseline.clone() }
}

impl Legacy {
    /// Lowers the counts of the baseline's records.
    pub(super) fn lower_counts(&self, segments: &mut [SegmentSize], floor_bytes: u64) {
        for SegmentSize { offsets, count, .. } in segments {
            *count = self.baseline.lower(offsets, *count, floor_bytes);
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
