//! The flags of `serve` with their help, and the defaults for topics that follow from them.

use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;

use super::bucket_args::BucketArgs;
use super::cluster_args::ClusterArgs;
use super::disk_args::DiskArgs;
use super::embedding::DevMode;
use super::kafka_args::KafkaArgs;
use super::limit_args::LimitArgs;
use super::listen_args::ListenArgs;
use super::logs_args::LogSetArgs;
use super::packer_args::PackerArgs;
use super::retention_args::RetentionArgs;
use super::scrub_args::ScrubArgs;
use super::security_args::SecurityArgs;
use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::settings::Settings;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::log::{LogSettings, SyncPolicy};
use crate::service::kafka_settings::topic_settings::{TopicDefaults, TopicSettings};
use crate::text::time::parse_duration;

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
        let syncs_appends = self.log.fsync == SyncPolicy::Always;
        let max_ahead = self.limits.max_timestamp_ahead;
        let defaults = self.kafka.topic_defaults(default_settings(self), syncs_appends, max_ahead);
        TopicDefaults { ignores_durability: self.dev.is_some(), ..defaults }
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
