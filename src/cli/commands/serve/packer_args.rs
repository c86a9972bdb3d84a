//! How a server compresses and compacts its logs.

use std::time::Duration;

use clap::Args;

use crate::cli::parsing::pack_args::PackingArgs;
use crate::service::Packing;
use crate::text::time::parse_duration;

#[derive(Args, Clone, Debug)]
pub(super) struct PackerArgs {
    #[command(flatten)]
    packing: PackingArgs,

    /// Compact a sealed segment only after this long, so that consumers and retries see its records; a full disk, or
    /// a log above its size limit, is compacted at once
    #[arg(long, env = "PROGLOG_COMPACT_DELAY", value_name = "DURATION", default_value = "10m")]
    #[arg(value_parser = parse_duration)]
    compact_delay: Duration,
}

impl PackerArgs {
    pub(super) const fn to_packing(&self) -> Packing {
        let PackingArgs { compress, retain_deletes, compact_memory } = self.packing;
        Packing {
            compress,
            retain_deletes,
            delay: self.compact_delay,
            memory_bytes: compact_memory,
            is_eager: false,
        }
    }
}
