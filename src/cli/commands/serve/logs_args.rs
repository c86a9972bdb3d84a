//! The limits of named logs, cursors, producers and transactions, and the formats that they may use.

use std::ffi::OsStr;
use std::time::Duration;

use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Arg, Args, Command};

use crate::log::Release;
use crate::service::{LocalLogSetConfig, Retention};
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_positive};

/// The limits of a server's logs.
#[derive(Args, Clone, Debug)]
pub(super) struct LogSetArgs {
    /// Create no more named logs than this
    #[arg(long, env = "PROGLOG_MAX_LOGS", value_name = "N", default_value = "10000")]
    pub(super) max_logs: u64,

    /// Keep at most this many named logs open; capped at a 16th of `ulimit -Hn` [default: that cap]
    // Each takes three file descriptors. The least recently used log is closed.
    #[arg(long, env = "PROGLOG_MAX_OPEN_LOGS", value_name = "N", value_parser = parse_positive)]
    max_open_logs: Option<u64>,

    /// Let cursors with a hold keep at most this much of a log beyond its retention
    #[arg(long, env = "PROGLOG_HOLD_BYTES", value_name = "SIZE", default_value = "10GiB")]
    #[arg(value_parser = parse_bytes)]
    #[arg(help_heading = "Retention and disk space")]
    hold_bytes: u64,

    /// Read this much of a log's end to recognize retries, if its table of producers isn't saved
    // A standalone server also syncs a log that has producers, and saves its table, each time it has grown this much.
    #[arg(long, env = "PROGLOG_DEDUP_BYTES", value_name = "SIZE", default_value = "64MiB")]
    #[arg(value_parser = parse_bytes)]
    dedup_bytes: u64,

    /// Reject producers with a longer `transaction.timeout.ms`; an open transaction holds up the readers and the
    /// retention of its logs
    #[arg(long, env = "PROGLOG_TRANSACTION_MAX_TIMEOUT", value_name = "DURATION")]
    #[arg(default_value = "1h", allow_negative_numbers = true, value_parser = parse_max_timeout)]
    #[arg(help_heading = "Kafka")]
    pub(super) transaction_max_timeout: Duration,

    /// In a cluster: keep this much of the WAL for nodes that lag; one that lags further copies a snapshot [default:
    /// 1GiB, at most 5 % of the disk]
    // The size counts compressed entries. A node that lags by more than about an hour gets a snapshot, too.
    #[arg(long, env = "PROGLOG_WAL_BYTES", value_name = "SIZE", value_parser = parse_bytes)]
    #[arg(help_heading = "Retention and disk space")]
    pub(super) wal_bytes: Option<u64>,

    /// Turn off the features that would prevent a rollback to this release; one node with this flag does so for its
    /// whole cluster
    #[arg(long, env = "PROGLOG_COMPATIBLE_WITH", value_name = "VERSION")]
    #[arg(value_parser = OlderRelease)]
    #[arg(help_heading = "Upgrades")]
    compatible_with: Option<Release>,
}

/// Parses `--compatible-with`. For an older release, clap's own error would suggest a newer one, without saying that
/// this gives up the rollback.
#[derive(Clone)]
struct OlderRelease;

impl TypedValueParser for OlderRelease {
    type Value = Release;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Release, clap::Error> {
        let parse = |text: &str| {
            Release::OLDER.into_iter().find(|release| release.name() == text).ok_or_else(|| {
                format!(
                    "it has to be {}; after an upgrade from an older release, leave it out, and keep a backup as \
                     the way back",
                    Release::OLDER.map(Release::name).join(" or ")
                )
            })
        };
        parse.parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(Release::OLDER.into_iter().map(|release| PossibleValue::new(release.name()))))
    }
}

/// Parses a timeout that Kafka's protocol can express: a positive number of milliseconds that fits into 31 bits.
fn parse_max_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    if i32::try_from(timeout.as_millis()).is_ok_and(|timeout_ms| timeout_ms > 0) {
        return Ok(timeout);
    }
    Err("it has to be between 1ms and 24d".to_owned())
}

impl LogSetArgs {
    /// `file_limit` is the limit of open files. Connections may take half of them, and sealed segments a quarter.
    pub(super) fn to_config(
        &self,
        retention: Retention,
        file_limit: Option<u64>,
    ) -> LocalLogSetConfig {
        let cap = file_limit.map_or(u64::MAX, |limit| limit / 16);
        let max_open_logs = self.max_open_logs.unwrap_or(cap).min(cap);
        LocalLogSetConfig {
            retention,
            max_logs: self.max_logs,
            max_open_logs: usize::try_from(max_open_logs).unwrap_or(usize::MAX),
            hold_bytes: self.hold_bytes,
            dedup_bytes: self.dedup_bytes,
            compatible_with: self.compatible_with,
            ..LocalLogSetConfig::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Serve {
        #[command(flatten)]
        logs: LogSetArgs,
    }

    #[test]
    fn the_file_limit_decides_how_many_logs_stay_open_unless_the_flag_is_lower() {
        let max_open = |line: &str, file_limit| {
            let logs = Serve::parse_from(line.split(' ')).logs;
            logs.to_config(Retention::default(), Some(file_limit)).max_open_logs
        };
        assert_eq!(max_open("serve", 65_536), 4096);
        assert_eq!(max_open("serve", 1024), 64);
        assert_eq!(max_open("serve --max-open-logs 100", 65_536), 100);
        assert_eq!(max_open("serve --max-open-logs 100", 1024), 64);
    }
}
