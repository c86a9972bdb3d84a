//! The configuration of a log: sizes, durability, and what makes a record committed.

use std::time::Duration;

use thiserror::Error;

use super::observer::ObserverHandle;
use super::offset::Offset;

/// The greatest value of `max_record_bytes` that a log accepts: 1 GiB - 1 KiB.
pub(crate) const MAX_RECORD_BYTES_LIMIT: u64 = (1 << 30) - 1024;

/// Default of [`LogConfig::max_record_bytes`]: 4 MiB - 1 KiB. A gRPC message with one such record
/// stays below 4 MiB, which is the most that gRPC clients accept by default.
pub const DEFAULT_MAX_RECORD_BYTES: u64 = (4 << 20) - 1024;

/// Default of [`LogConfig::segment_bytes`]: 1 GiB.
pub(crate) const DEFAULT_SEGMENT_BYTES: u64 = 1 << 30;

/// Default of [`LogConfig::max_waiting_bytes`]: 8 MiB.
pub(crate) const DEFAULT_MAX_WAITING_BYTES: u64 = 8 << 20;

/// When appended records are synced to disk (fsync).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Syncs before an append is acknowledged, so the append survives a power cut.
    #[default]
    Always,
    /// At least this often, in the background. Acknowledged records survive a crash of the process,
    /// but after a power cut those since the last sync may be missing.
    Interval(Duration),
    /// At the latest when a segment is sealed, and at close. Acknowledged records survive a crash
    /// of the process, but after a power cut the newest may be missing.
    Never,
}

/// The kind of failure that an acknowledged append survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The record is synced to disk, and survives a power cut.
    Fsync,
    /// The record is in the page cache, and survives a crash of the process.
    Os,
}

impl Durability {
    /// `fsync` or `os`, as shown to users.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Durability::Fsync => "fsync",
            Durability::Os => "os",
        }
    }
}

impl SyncPolicy {
    /// The durability of an acknowledged append under this policy.
    #[must_use]
    pub const fn durability(self) -> Durability {
        match self {
            SyncPolicy::Always => Durability::Fsync,
            SyncPolicy::Interval(_) | SyncPolicy::Never => Durability::Os,
        }
    }
}

/// The rule for when a record is committed, so that a tail truncation can no longer remove it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CommitPolicy {
    /// The append. For a standalone log.
    #[default]
    OnAppend,
    /// A call of `Log::commit`, for a cluster's node. Until then, the newest records may be removed again.
    #[doc(hidden)]
    Explicit,
}

/// The configuration of a log. `LogConfig::default()` is for a standalone log that syncs each append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// A segment is sealed before the append that would take its store past this many bytes.
    /// Default 1 GiB, at least 1 KiB. A single larger batch still goes into one segment.
    pub segment_bytes: u64,
    /// The most bytes that value, key and headers of a record may have together. Default 4 MiB - 1
    /// KiB, at most 1 GiB - 1 KiB. Limits appends only: longer records in the log can
    /// be read.
    pub max_record_bytes: u64,
    /// When appends are synced. Default [`SyncPolicy::Always`].
    pub sync: SyncPolicy,
    /// Offset of the first record, if the log is created. Default 0.
    pub initial_offset: Offset,
    /// Bytes of appends that may wait to be written. Further appends block (backpressure). Default 8 MiB.
    pub max_waiting_bytes: u64,
    /// The rule for when a record is committed. Default [`CommitPolicy::OnAppend`].
    pub commit: CommitPolicy,
    /// Receives reports of what the log does, for metrics. Default none.
    pub observer: Option<ObserverHandle>,
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: DEFAULT_SEGMENT_BYTES,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            sync: SyncPolicy::default(),
            initial_offset: Offset(0),
            max_waiting_bytes: DEFAULT_MAX_WAITING_BYTES,
            commit: CommitPolicy::default(),
            observer: None,
        }
    }
}

impl LogConfig {
    const MIN_SEGMENT_BYTES: u64 = 1024;

    /// Checks that all values are in range.
    ///
    /// # Errors
    /// The first value that is out of range.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.segment_bytes < Self::MIN_SEGMENT_BYTES {
            let bytes = self.segment_bytes;
            return Err(ConfigError::SegmentTooSmall { bytes, min: Self::MIN_SEGMENT_BYTES });
        }
        if self.max_record_bytes == 0 || self.max_record_bytes > MAX_RECORD_BYTES_LIMIT {
            let bytes = self.max_record_bytes;
            return Err(ConfigError::RecordLimit { bytes, max: MAX_RECORD_BYTES_LIMIT });
        }
        if self.sync == SyncPolicy::Interval(Duration::ZERO) {
            return Err(ConfigError::ZeroInterval);
        }
        Ok(())
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_limits_are_rejected() {
        assert_eq!(LogConfig::default().validate(), Ok(()));
        let config = LogConfig { segment_bytes: 1023, ..LogConfig::default() };
        assert!(matches!(config.validate(), Err(ConfigError::SegmentTooSmall { bytes: 1023, .. })));
        for bytes in [0, MAX_RECORD_BYTES_LIMIT + 1] {
            let config = LogConfig { max_record_bytes: bytes, ..LogConfig::default() };
            assert!(matches!(config.validate(), Err(ConfigError::RecordLimit { .. })));
        }
    }
}
