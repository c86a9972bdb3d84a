//! A configuration that cannot work, and what to use instead.

use thiserror::Error;

/// A configuration that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A log has evicted records and would be compacted, or the other way round.
    #[error("a log whose oldest records are only in a bucket can't be compacted")]
    CompactedAndEvicted,
    /// [`LogConfig::segment_bytes`](crate::log::LogConfig::segment_bytes) is too small.
    #[error("segment size of {bytes} bytes is too small: use at least {min}")]
    SegmentTooSmall {
        /// The configured size.
        bytes: u64,
        /// The smallest size that works.
        min: u64,
    },
    /// [`LogConfig::max_record_bytes`](crate::log::LogConfig::max_record_bytes) is out of range.
    #[error("record limit of {bytes} bytes is out of range: use 1 to {max}")]
    RecordLimit {
        /// The configured limit.
        bytes: u64,
        /// The largest limit that works.
        max: u64,
    },
    /// The interval of [`SyncPolicy::Interval`](crate::log::SyncPolicy::Interval) is zero.
    #[error("sync interval is zero: use a longer one, such as 1s, or sync each append")]
    ZeroInterval,
    /// A log's retention is zero, which some systems use to keep everything.
    #[error("a retention of zero would keep nothing: use a greater one, or none")]
    ZeroRetention,
    /// A log's maximum lag of compaction is zero, so that passes would never pause.
    #[error("a maximum compaction lag of zero can't be met: use a greater one, or none")]
    ZeroCompactionLag,
}
