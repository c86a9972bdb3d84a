//! The flags of `serve` with their help, and the defaults for topics that follow from them.

use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::{BoolishValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Args, Command};

use super::cluster_args::ClusterArgs;
use super::embedding::DevMode;
use super::kafka_args::KafkaArgs;
use super::limit_args::LimitArgs;
use super::listen_args::ListenArgs;
use super::security_args::SecurityArgs;
use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::parsing::log_args::{LogArgs, PackingArgs};
use crate::cli::parsing::settings::Settings;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::failure::Failure;
use crate::log::{LogSettings, Release, SyncPolicy};
use crate::service::kafka_settings::topic_settings::{TopicDefaults, TopicSettings};
use crate::service::{
    BucketSettings, LocalLogSetConfig, Packing, Retention, ServedBucket, Watermarks,
};
use crate::text::settings::{parse_retain_age, parse_retain_bytes_flag};
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_positive};

const EXAMPLES: &str = "\
Examples:
  proglog serve                                   HTTP on 127.0.0.1:8080, gRPC on 127.0.0.1:8400
  proglog serve --kafka-addr 127.0.0.1:9092       also for Kafka's clients
  proglog serve --http-addr localhost:0           any free port, which is printed
  proglog -v serve --fsync interval:1s            with one line per request on standard error
  proglog serve --retain-age 30d --retain-bytes 100GiB
  proglog serve --bucket s3://backups/proglog     with a backup that is updated each minute
  proglog --config proglog.toml serve --check-config
  proglog serve --node-name a --initial-nodes a=log-a:8401,b=log-b:8401,c=log-c:8401
                                                  one node of a three-node Raft cluster
  curl -d hello localhost:8080/v1/records
  curl localhost:8080/v1/records
  curl localhost:8080/readyz
  proglog read --server localhost:8400 --follow

The server listens at once, and prints its addresses when the log is open. After a crash that may take a
while; /startupz shows the progress. SIGTERM or SIGINT stops it: a cluster's leader transfers its
leadership, requests in flight are finished within --grace, and the log is synced and closed. A second
signal ends it at once; what was acknowledged is safe in any case.";

/// Serve the logs over HTTP, gRPC and Kafka's protocol
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ServeArgs {
    /// Check the settings and print each with its source, instead of serving
    ///
    /// Prints TOML that works as a configuration file, or JSON with --output json. Loads certificates, keys and
    /// policies, but doesn't open the log or listen. The exit code is 0, or the one with which `serve` would fail.
    ///
    /// In JSON, each setting has `key`, `value` (null if it is unset and has no fixed default) and `source`
    /// (command_line, environment, file or default), and then `variable`, or `path` and `line`.
    #[arg(long)]
    pub(crate) check_config: bool,

    /// The settings that `--check-config` prints. Empty without it.
    #[arg(skip)]
    pub(crate) settings: Settings,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,

    /// `None` unless `dev` runs this server.
    #[arg(skip)]
    pub(in crate::cli::commands) dev: Option<DevMode>,

    /// How long requests in flight may still take after a signal to stop
    #[arg(long, env = "PROGLOG_GRACE", value_name = "DURATION", default_value = "10s")]
    #[arg(value_parser = parse_duration)]
    pub(super) grace: Duration,

    // The help shows the groups in this order, so the common ones come first. A heading holds for all flags after it,
    // unless a flag has its own.
    #[command(flatten, next_help_heading = "Listeners")]
    pub(super) listen: ListenArgs,

    /// Listen on addresses that other machines can reach, even without encryption or authentication
    ///
    /// On a server with logins, this doesn't cover the peer port, which has --insecure-peers.
    #[arg(long, env = "PROGLOG_INSECURE", value_parser = BoolishValueParser::new())]
    pub(super) insecure: bool,

    /// Serve a schema registry with Confluent's API on the HTTP port; give this to every node
    ///
    /// The registry keeps its schemas in the topic _schemas, to which clients can't append.
    #[arg(long, env = "PROGLOG_REGISTRY", value_parser = BoolishValueParser::new())]
    pub(super) registry: bool,

    #[command(flatten)]
    pub(super) kafka: KafkaArgs,

    #[command(flatten, next_help_heading = "Storage")]
    pub(super) log: LogArgs,

    #[command(flatten, next_help_heading = "Retention and disk space")]
    pub(super) retention: RetentionArgs,

    #[command(flatten)]
    pub(super) disk: DiskArgs,

    #[command(flatten, next_help_heading = "Storage")]
    pub(super) scrub: ScrubArgs,

    #[command(flatten)]
    pub(super) logs: LogSetArgs,

    #[command(flatten)]
    pub(super) security: SecurityArgs,

    #[command(flatten, next_help_heading = "Bucket")]
    pub(super) bucket: BucketArgs,

    #[command(flatten, next_help_heading = "Compaction and compression")]
    pub(super) packer: PackerArgs,

    #[command(flatten)]
    pub(super) cluster: ClusterArgs,

    #[command(flatten)]
    pub(super) limits: LimitArgs,
}

impl ServeArgs {
    pub(in crate::cli::commands) const fn max_logs(&self) -> u64 {
        self.logs.max_logs
    }

    pub(in crate::cli::commands) fn topic_defaults(&self) -> TopicDefaults {
        TopicDefaults {
            n_partitions: self.kafka.kafka_partitions,
            auto_create: !self.kafka.no_kafka_auto_create,
            compresses_fetches: !self.kafka.no_kafka_fetch_compression,
            settings: default_settings(self),
            syncs_appends: self.log.fsync == SyncPolicy::Always,
            ignores_durability: self.dev.is_some(),
            max_timestamp_ahead: self.limits.max_timestamp_ahead,
        }
    }

    /// The rules for the settings of topics, if the server has neither a cluster nor a bucket.
    pub(in crate::cli::commands) fn standalone_topic_settings(&self) -> TopicSettings {
        TopicSettings {
            defaults: self.topic_defaults(),
            max_record_bytes: self.log.max_record_bytes,
            is_standalone: true,
            n_voters: 1,
            quorum: 1,
            ..TopicSettings::of_any_server()
        }
    }
}

/// The settings of a log that has none of its own.
fn default_settings(args: &ServeArgs) -> LogSettings {
    let retention = args.retention.to_retention();
    let packing = args.packer.to_packing();
    let log = args.log.to_config();
    LogSettings {
        retain_age: retention.max_age,
        retain_bytes: retention.max_bytes,
        segment_bytes: Some(log.segment_bytes),
        max_record_bytes: Some(log.max_record_bytes),
        compress: Some(packing.compress),
        retain_deletes: packing.retain_deletes,
        ..LogSettings::default()
    }
}

// The bucket in which a server keeps its backup, and whether it evicts the records that the backup has.

/// Records are evicted whatever their age from this many points below `--disk-low` on.
const PRESSURE_POINTS: u8 = 10;

const MIN_CACHE_BYTES: u64 = 1 << 20;
const MAX_INTERVAL: Duration = Duration::from_secs(24 * 3600);

#[derive(Args, Clone, Debug)]
pub(super) struct BucketArgs {
    /// Keep a backup in this S3 bucket: s3://NAME/PREFIX, the same on all nodes
    ///
    /// Endpoint, region and keys come from AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
    /// the other usual variables.
    // Appends never wait for the bucket.
    #[arg(long, env = "PROGLOG_BUCKET", value_name = "URL")]
    bucket: Option<String>,

    /// Upload what has changed this often; a loss of all machines costs the newer records
    #[arg(long, env = "PROGLOG_BUCKET_INTERVAL", value_name = "DURATION", default_value = "1m")]
    #[arg(value_parser = parse_duration)]
    bucket_interval: Duration,

    /// Keep older states of the backup for this time, for `restore --at`
    #[arg(long, env = "PROGLOG_BUCKET_KEEP", value_name = "DURATION", default_value = "3d")]
    #[arg(value_parser = parse_duration)]
    bucket_keep: Duration,

    /// The memory for records that are read from the bucket
    #[arg(long, env = "PROGLOG_BUCKET_CACHE", value_name = "SIZE", default_value = "128MiB")]
    #[arg(value_parser = parse_bytes)]
    bucket_cache: u64,

    /// Remove records from the disk once they are this old and in the bucket
    ///
    /// Clients can still read them, but the bucket has their only copy. Within 10 points of --disk-low, the oldest
    /// records go whatever their age. Compacted logs stay on the disk.
    #[arg(long, env = "PROGLOG_LOCAL_AGE", value_name = "DURATION", value_parser = parse_duration)]
    local_age: Option<Duration>,

    #[command(flatten)]
    credentials: CredentialArgs,
}

impl BucketArgs {
    /// The server's bucket, if it has one. No request is sent yet.
    pub(super) fn open(&self, disk_low: u8) -> Result<Option<Arc<ServedBucket>>, Failure> {
        let Some(url) = &self.bucket else {
            let failure = Failure::usage("--local-age needs a bucket that keeps the records");
            return self.local_age.map_or(Ok(None), |_| {
                Err(failure.hint("add --bucket, or use --retain-age to remove them"))
            });
        };
        if self.bucket_interval.is_zero() || self.bucket_interval > MAX_INTERVAL {
            return Err(Failure::usage("--bucket-interval has to be above 0, and at most 1d"));
        }
        if self.bucket_cache < MIN_CACHE_BYTES {
            return Err(Failure::usage("--bucket-cache has to be at least 1MiB"));
        }
        let settings = BucketSettings {
            interval: self.bucket_interval,
            keep: self.bucket_keep,
            cache_bytes: self.bucket_cache,
            local_age: self.local_age,
            pressure_percent: disk_low.saturating_sub(PRESSURE_POINTS),
            ..BucketSettings::default()
        };
        Ok(Some(ServedBucket::new(self.credentials.open(url)?, settings)))
    }
}

// How full the disk may get before a server rejects appends.

/// The value of `--disk-high` that turns the limits off.
const OFF: u8 = 100;

/// The disk watermarks at which appends stop and resume.
#[derive(Args, Clone, Debug)]
pub(super) struct DiskArgs {
    /// Reject appends once the disk or its inodes are this full, as df shows it; 100 is off
    // Reads, truncation and retention continue.
    #[arg(long, env = "PROGLOG_DISK_HIGH", value_name = "PERCENT", default_value = "95")]
    #[arg(value_parser = parse_percent)]
    disk_high: u8,

    /// Accept appends again once the disk is less full than this
    #[arg(long, env = "PROGLOG_DISK_LOW", value_name = "PERCENT", default_value = "90")]
    #[arg(value_parser = parse_percent)]
    pub(super) disk_low: u8,
}

impl DiskArgs {
    pub(super) fn to_watermarks(&self) -> Result<Option<Watermarks>, Failure> {
        if self.disk_high == OFF {
            return Ok(None);
        }
        Watermarks::new(self.disk_high, self.disk_low).map(Some).map_err(|_| {
            let high = self.disk_high;
            let low = self.disk_low;
            Failure::usage(format!("--disk-low {low} is not below --disk-high {high}"))
                .hint("appends stop at --disk-high and resume below --disk-low; --disk-high 100 turns both off")
        })
    }
}

/// Parses `95` or `95%`.
fn parse_percent(text: &str) -> Result<u8, String> {
    let digits = text.strip_suffix('%').unwrap_or(text);
    match digits.parse() {
        Ok(percent @ 1..=100) if !digits.starts_with('+') => Ok(percent),
        _ => Err(format!("`{text}` is not a percentage: use 1 to 100")),
    }
}

// How a server compresses and compacts its logs.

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

// How much of the log a server keeps.

/// The limits of what is kept. Without any, everything is kept.
#[derive(Args, Clone, Debug)]
pub(super) struct RetentionArgs {
    /// Remove segments whose newest record is older than this; `unlimited` or -1 keeps all
    ///
    /// The age counts from the append, or from the time that the producer gave the record.
    // A standalone server starts a new segment at a quarter of this age, so that quiet logs expire, too.
    #[arg(long, env = "PROGLOG_RETAIN_AGE", value_name = "DURATION")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_age)]
    retain_age: Option<Duration>,

    /// Remove a log's oldest segments once it is larger than this; `unlimited` or -1 keeps all
    ///
    /// At least seven eighths of this size stay.
    // Only whole segments are removed, so a log with a limit gets smaller segments.
    #[arg(long, env = "PROGLOG_RETAIN_BYTES", value_name = "SIZE")]
    #[arg(allow_negative_numbers = true, value_parser = parse_retain_bytes_flag)]
    retain_bytes: Option<u64>,
}

impl RetentionArgs {
    pub(super) fn to_retention(&self) -> Retention {
        Retention {
            max_age: self.retain_age.filter(|age| *age != Duration::MAX),
            max_bytes: self.retain_bytes.filter(|bytes| *bytes != u64::MAX),
        }
    }
}

// How often a server verifies its records, and whether a node repairs them.

#[derive(Args, Clone, Debug)]
pub(super) struct ScrubArgs {
    /// Verify all records this often in the background, at up to 16 MiB a second; or `off`
    #[arg(long, env = "PROGLOG_SCRUB_INTERVAL", value_name = "DURATION", default_value = "7d")]
    #[arg(value_parser = parse_interval)]
    pub(super) scrub_interval: Interval,

    /// In a cluster, only report damaged segments, instead of repairing them from the peers
    #[arg(long, env = "PROGLOG_NO_REPAIR", value_parser = BoolishValueParser::new())]
    pub(super) no_repair: bool,
}

/// `None` stands for `off`. The alias keeps clap from taking the flag for one without a default.
type Interval = Option<Duration>;

fn parse_interval(text: &str) -> Result<Interval, String> {
    if text == "off" {
        return Ok(None);
    }
    match parse_duration(text) {
        Ok(interval) if interval >= Duration::from_secs(1) => Ok(Some(interval)),
        _ => Err("use a duration of at least 1s, such as 12h or 7d, or `off`".to_owned()),
    }
}

// The limits of named logs, cursors, producers and transactions, and the formats that they may use.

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

    #[test]
    fn a_percent_is_a_number_up_to_100() {
        for (text, percent) in [("1", 1), ("95", 95), ("95%", 95), ("100", 100)] {
            assert_eq!(parse_percent(text), Ok(percent), "{text}");
        }
        for bad in ["", "%", "0", "101", "256", "-1", "+5", "9.5", "95%%", "high"] {
            assert!(parse_percent(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_low_mark_is_below_the_high_one() {
        let marks = |disk_high, disk_low| DiskArgs { disk_high, disk_low }.to_watermarks();
        assert_eq!(marks(95, 90).expect("good"), Watermarks::new(95, 90).ok());
        assert_eq!(marks(100, 100).expect("turned off"), None);
        let failure = marks(80, 90).expect_err("the wrong way round");
        assert_eq!(failure.message, "--disk-low 90 is not below --disk-high 80");
    }

    #[test]
    fn nothing_is_no_limit() {
        for text in ["0", "0B", "0 GiB", "0kB"] {
            assert!(
                parse_retain_bytes_flag(text).expect_err(text).contains("`unlimited`"),
                "{text}"
            );
        }
        for text in ["0", "0s", "0d", "0ms"] {
            assert!(parse_retain_age(text).expect_err(text).contains("`unlimited`"), "{text}");
        }
    }

    #[test]
    fn everything_is_kept_in_many_words() {
        for text in ["unlimited", "none", "off", "-1"] {
            let args = RetentionArgs {
                retain_age: Some(parse_retain_age(text).expect(text)),
                retain_bytes: Some(parse_retain_bytes_flag(text).expect(text)),
            };
            assert!(args.to_retention().keeps_all(), "{text}");
        }
    }

    #[test]
    fn only_a_large_size_may_do_without_a_unit() {
        assert!(parse_retain_age("30").expect_err("a number").contains("a unit"));
        for text in ["100", "1048575"] {
            assert!(parse_retain_bytes_flag(text).expect_err(text).contains("no unit"), "{text}");
        }
        for (text, bytes) in [("100B", 100), ("1048576", 1 << 20), ("100GiB", 100 << 30)] {
            assert_eq!(parse_retain_bytes_flag(text), Ok(bytes), "{text}");
        }
        assert_eq!(parse_retain_age("30d"), Ok(Duration::from_secs(30 * 86_400)));
    }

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
