//! The flags about packing that `serve` and `pack` share.

use std::time::Duration;

use clap::Args;

use crate::text::settings::parse_lag;
use crate::text::values::parse_bytes;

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
