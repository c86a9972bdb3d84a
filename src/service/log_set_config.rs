//! The limits of a server's logs.

use crate::log::producers::DEFAULT_DEDUP_BYTES;
use crate::log::{DEFAULT_HOLD_BYTES, DEFAULT_MAX_LOGS, Release};
use crate::service::{LocalLogConfig, Packing, Retention};

/// The limits of a server's logs, whether it is standalone or a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLogSetConfig {
    /// The limits of the appends that wait, for all logs together.
    pub queue: LocalLogConfig,
    /// The retention of the default log, and of named logs without settings of their own. Default none.
    pub retention: Retention,
    /// Compression and compaction, where a log has no settings of its own.
    pub packing: Packing,
    /// The most named logs. Default 10,000.
    pub max_logs: u64,
    /// The number of named logs beyond which the least recently used is closed. Default 1,024.
    pub max_open_logs: usize,
    /// The most bytes of a log that holding cursors keep from being removed. Default 10 GiB.
    pub hold_bytes: u64,
    /// How much of a log's end is read to recognize retries, if no saved producer table covers it. Default 64 MiB.
    pub dedup_bytes: u64,
    /// If set, the server may write only what this release can read.
    pub(crate) compatible_with: Option<Release>,
}

impl Default for LocalLogSetConfig {
    fn default() -> Self {
        LocalLogSetConfig {
            queue: LocalLogConfig::default(),
            retention: Retention::default(),
            packing: Packing::default(),
            max_logs: DEFAULT_MAX_LOGS,
            max_open_logs: 1024,
            hold_bytes: DEFAULT_HOLD_BYTES,
            dedup_bytes: DEFAULT_DEDUP_BYTES,
            compatible_with: None,
        }
    }
}
