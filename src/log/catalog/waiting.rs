//! Remembers which records of a log wait for the packer, so that no change of its settings makes them count towards its
//! size limit. The leader stores this with the baselines, and so every node and every copy knows it.

use super::settings::{LogSettings, SettingKey};
use crate::log::reading::segment_size::SegmentSize;
use crate::log::types::Offset;

/// What the records of a log wait for. By default, nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waiting {
    /// Under a size limit, the segments that begin below this offset get compressed: all while the log is compressed,
    /// and afterwards those that it had by then.
    pub(crate) compress_to: Offset,
    /// The end of the records that waited when compaction was last turned off, or got a longer minimum lag. The
    /// segments that begin below it go on waiting until they are compacted, which may be never.
    pub(crate) compact_to: Offset,
    /// The minimum lag in milliseconds, while the log is compacted. Comparing it with the settings shows such a change.
    pub(crate) lag_ms: Option<u64>,
}

impl Waiting {
    /// Stands for the end of a log that may still grow.
    pub(crate) const NO_END: Offset = Offset(u64::MAX);

    /// The state for a log that now has these settings, and ends at `end`.
    pub(crate) fn follow(self, settings: &LogSettings, compresses: bool, end: Offset) -> Waiting {
        let lag_ms =
            settings.compact.then(|| settings.number(SettingKey::CompactMinLag).unwrap_or(0));
        let is_put_off = self.lag_ms.is_some_and(|old| lag_ms.is_none_or(|new| new > old));
        Waiting {
            compress_to: if compresses { Waiting::NO_END } else { self.compress_to.min(end) },
            compact_to: if is_put_off { self.compact_to.max(end) } else { self.compact_to },
            lag_ms,
        }
    }

    /// Whether a segment waits for a pass that the log's present settings don't call for.
    pub(crate) fn is_left_over(self, segment: &SegmentSize) -> bool {
        let start = segment.offsets.start;
        let has_ended = self.compress_to != Waiting::NO_END;
        (has_ended && start < self.compress_to && !segment.is_compressed)
            || (start < self.compact_to && !segment.is_compacted)
    }
}
