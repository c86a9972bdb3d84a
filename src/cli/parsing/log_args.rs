//! Flags for opening a log for writing and for packing it, which several commands share.

use std::time::Duration;

use clap::Args;

use crate::log::{LogConfig, SyncPolicy};
use crate::text::settings::parse_lag;
use crate::text::values::{parse_bytes, parse_sync_policy};

/// Durability and sizes.
#[derive(Args, Clone, Debug)]
pub(crate) struct LogArgs {
    /// When records are synced to disk: always, interval:DURATION or never
    ///
    /// Only with `always` does every acknowledged record survive a power cut. With all three, it survives a crash of
    /// the process. `never` syncs only a full segment, and at the end.
    #[arg(long, env = "PROGLOG_FSYNC", value_name = "POLICY", default_value = "always")]
    #[arg(value_parser = parse_sync_policy)]
    pub(crate) fsync: SyncPolicy,

    /// Start a new segment before one gets larger than this
    #[arg(long, env = "PROGLOG_SEGMENT_BYTES", value_name = "SIZE", default_value = "1GiB")]
    #[arg(value_parser = parse_bytes)]
    pub(crate) segment_bytes: u64,

    /// Reject records larger than this, counting key and headers; at most 8MiB in a cluster
    #[arg(long, env = "PROGLOG_MAX_RECORD_BYTES", value_name = "SIZE", default_value = "4095KiB")]
    #[arg(value_parser = parse_bytes)]
    pub(crate) max_record_bytes: u64,
}

impl LogArgs {
    pub(crate) fn to_config(&self) -> LogConfig {
        LogConfig {
            segment_bytes: self.segment_bytes,
            max_record_bytes: self.max_record_bytes,
            sync: self.fsync,
            ..LogConfig::default()
        }
    }
}

// The flags about packing that `serve` and `pack` share.

/// A smaller map of keys would take a pass for every few thousand.
const MIN_MEMORY_BYTES: u64 = 1 << 20;

#[derive(Args, Clone, Debug)]
pub(crate) struct PackingArgs {
    /// Compress the sealed segments of all logs that have no setting of their own
    ///
    /// This flag also rewrites batches of lz4 and snappy, which then take less space and cost more to serve.
    #[arg(long)]
    pub(crate) compress: bool,

    /// Remove delete markers this long after compaction, unless a log has its own setting
    ///
    /// By default they stay. A consumer or a backup that lags further misses deletes.
    #[arg(long, env = "PROGLOG_RETAIN_DELETES", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_lag)]
    pub(crate) retain_deletes: Option<Duration>,

    /// The memory for the keys of a compaction; with more keys than fit, it takes several passes
    #[arg(long, env = "PROGLOG_COMPACT_MEMORY", value_name = "SIZE", default_value = "100MiB")]
    #[arg(value_parser = parse_memory)]
    pub(crate) compact_memory: u64,
}

fn parse_memory(text: &str) -> Result<u64, String> {
    let bytes = parse_bytes(text)?;
    (bytes >= MIN_MEMORY_BYTES).then_some(bytes).ok_or_else(|| "use at least 1MiB".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        log: LogArgs,
    }

    #[test]
    fn defaults_are_those_of_the_log() {
        let only = Only::parse_from(["test"]);
        assert_eq!(only.log.to_config(), LogConfig::default());
    }
}
