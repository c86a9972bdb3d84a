//! How often a server verifies its records, and whether a node repairs them.

use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;

use crate::text::time::parse_duration;

#[derive(Args, Clone, Debug)]
pub(super) struct ScrubArgs {
    /// Verify all records this often in the background, at up to 16 MiB a second; or `off`
    #[arg(long, env = "PROGLOG_SCRUB_INTERVAL", value_name = "DURATION", default_value = "7d")]
    #[arg(value_parser = parse_interval)]
    scrub_interval: Interval,

    /// In a cluster, only report damaged segments, instead of repairing them from the peers
    #[arg(long, env = "PROGLOG_NO_REPAIR", value_parser = BoolishValueParser::new())]
    pub(super) no_repair: bool,
}

/// `None` stands for `off`. The alias keeps clap from taking the flag for one without a default.
type Interval = Option<Duration>;

impl ScrubArgs {
    pub(super) const fn interval(&self) -> Interval {
        self.scrub_interval
    }
}

fn parse_interval(text: &str) -> Result<Interval, String> {
    if text == "off" {
        return Ok(None);
    }
    match parse_duration(text) {
        Ok(interval) if interval >= Duration::from_secs(1) => Ok(Some(interval)),
        _ => Err("use a duration of at least 1s, such as 12h or 7d, or `off`".to_owned()),
    }
}
