//! The one rule of size limits: the oldest segment goes only if the log exceeds its limit, and the rest still reaches
//! the *floor*. Kafka's `retention.bytes` is its own floor, and the floor of `--retain-bytes` is seven eighths of it.
//!
//! The same records have different sizes in different copies, so the rule doesn't measure the disk:
//! - A pack has a *count*, which no copy or rewrite raises. A plain segment counts its files.
//! - A segment that waits for compression or compaction is about to shrink, so it counts nothing yet. No change of
//!   the settings ends that, since the catalog remembers what the log has waited for.
//! - `legacy` protects the records from before packs had counts.

use super::legacy::Legacy;
use crate::log::{Catalog, LogEntry, Offset, SegmentSize, Waiting};

/// The size limit of one log, with its floor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SizeRule {
    pub(crate) limit_bytes: u64,
    floor_bytes: u64,
    pub(crate) pending: PendingSegments,
    pub(crate) legacy: Option<Legacy>,
}

/// Which segments of a log wait for the packer, by the offset at which they begin. By default, none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingSegments {
    pub(crate) compresses_before: Offset,
    /// The minimum lag protects the later segments from compaction.
    pub(crate) compacts_before: Offset,
    /// See [`Waiting::compact_to`].
    pub(crate) put_off_before: Offset,
}

impl PendingSegments {
    fn includes(self, segment: &SegmentSize) -> bool {
        let start = segment.offsets.start;
        (start < self.compresses_before && !segment.is_compressed)
            || (start < self.compacts_before.max(self.put_off_before) && !segment.is_compacted)
    }
}

impl SizeRule {
    /// The rule of `--retain-bytes` for a log that isn't packed.
    pub(crate) fn at_most(limit_bytes: u64) -> SizeRule {
        // The newest records stay even under a limit of 0, which the library accepts.
        let floor_bytes = (limit_bytes - limit_bytes / 8).max(1);
        SizeRule { limit_bytes, floor_bytes, pending: PendingSegments::default(), legacy: None }
    }

    /// The rule for a log of the catalog that has this limit, and whose records were last seen `waiting` like that.
    /// `compresses` is whether any node has `--compress`.
    pub(crate) fn of(
        catalog: &Catalog,
        log: &LogEntry,
        limit_bytes: u64,
        waiting: Waiting,
        compresses: bool,
    ) -> SizeRule {
        let mut rule = SizeRule::at_most(limit_bytes);
        if catalog.has_kafka_size_limit(&log.name, &log.settings) {
            rule.floor_bytes = limit_bytes;
        }
        // Until it is noted where a changed setting begins, all records go on waiting.
        let compresses = catalog.is_compressed(log, compresses);
        let waiting = waiting.follow(&log.settings, compresses, Waiting::NO_END);
        rule.pending.compresses_before = waiting.compress_to;
        rule.pending.put_off_before = waiting.compact_to;
        if log.settings.compact {
            rule.pending.compacts_before = Offset(u64::MAX);
        }
        rule
    }

    /// The size of the segments that don't count yet.
    pub(crate) fn waiting_bytes(&self, segments: &[SegmentSize]) -> u64 {
        segments.iter().filter(|it| self.pending.includes(it)).map(|it| it.count).sum()
    }

    /// What the segments count together.
    pub(crate) fn counted_bytes(&self, segments: &[SegmentSize]) -> u64 {
        self.counted(segments).iter().map(|it| it.count).sum()
    }

    /// The offset below which segments go; 0 if all stay. `segments` begin with the oldest.
    pub(crate) fn keep_from(&self, segments: &[SegmentSize]) -> Offset {
        let Some(legacy) = &self.legacy else { return self.keep_from_by_count(segments) };
        self.keep_from_by_count(segments).min(legacy.keep_from(segments))
    }

    /// Whether some segments stay only because the limit is older than this version.
    pub(crate) fn is_held_up_by_segment_size(&self, segments: &[SegmentSize]) -> bool {
        self.keep_from(segments) < self.keep_from_by_count(segments)
    }

    /// The segments with the counts that this rule gives them.
    fn counted(&self, segments: &[SegmentSize]) -> Vec<SegmentSize> {
        let mut segments = segments.to_vec();
        for segment in segments.iter_mut().filter(|it| self.pending.includes(it)) {
            segment.count = 0;
        }
        if let Some(legacy) = &self.legacy {
            legacy.lower_counts(&mut segments, self.floor_bytes);
        }
        segments
    }

    fn keep_from_by_count(&self, segments: &[SegmentSize]) -> Offset {
        let mut newer_bytes = 0_u64;
        for segment in self.counted(segments).iter().rev() {
            let n_bytes = newer_bytes.saturating_add(segment.count);
            let reaches_floor = newer_bytes >= self.floor_bytes;
            if n_bytes > self.limit_bytes && reaches_floor {
                return segment.offsets.end;
            }
            newer_bytes = n_bytes;
        }
        Offset(0)
    }
}
