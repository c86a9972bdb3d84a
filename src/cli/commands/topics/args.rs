//! The subcommands, flags and help of `topics`.

use clap::{Args, Subcommand, ValueEnum};

#[cfg(feature = "program")]
use super::restore::RestoreArgs;
use crate::cli::parsing::name_pattern::NamePattern;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings_args::SettingsArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::log::LogName;

const DETAILS: &str = "\
The topic orders is the logs orders, orders~1, orders~2 and so on: one for each partition. A change
applies to all of them, or to none. `proglog read --topic NAME` reads them all. While a server has the
directory, use --server.

A change that tightens a limit or switches compaction needs --yes, unless it removes no stored record.

Examples:
  proglog topics create orders --partitions 6 --retain-age 7d
  proglog topics list --server localhost:8400
  proglog topics list 'orders-*' --sort size
  proglog topics describe orders
  proglog topics set orders --partitions 12 --retain-bytes 10GiB --yes
  proglog topics set orders --retain-age 12h --dry-run
  proglog topics delete orders --yes";

/// List, create, grow, configure and delete topics
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TopicsArgs {
    #[command(subcommand)]
    pub(super) command: TopicsCommand,
}

#[derive(Subcommand, Clone, Debug)]
pub(super) enum TopicsCommand {
    /// Show topics with their partitions, offsets, sizes and settings
    #[command(
        after_long_help = "OFFSETS also counts those without a readable record: compacted, aborted and lost ones."
    )]
    List {
        /// Only topics whose name contains this; with * or ?, those whose whole name matches
        #[arg(value_parser = NamePattern::parse)]
        pattern: Option<NamePattern>,

        /// The order of the topics; numbers are sorted from the largest down
        #[arg(long, value_enum, value_name = "COLUMN", default_value = "name")]
        sort: TopicOrder,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show each partition of a topic
    Describe {
        /// The name of the topic
        #[arg(value_parser = LogName::parse_topic)]
        name: LogName,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Create a topic with empty partitions
    Create(ShapeArgs),
    /// Add partitions to a topic, or change settings of all; the other settings stay
    Set {
        #[command(flatten)]
        shape: ShapeArgs,

        /// Only say which records the change would remove
        #[arg(long)]
        dry_run: bool,

        /// Make the change even if it removes stored records
        #[arg(short, long)]
        yes: bool,
    },
    /// Delete all partitions of a topic with their records and cursors
    Delete {
        /// The name of the topic
        #[arg(value_parser = LogName::parse_topic)]
        name: LogName,

        /// Really delete it
        #[arg(short, long)]
        yes: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
    #[cfg(feature = "program")]
    Restore(RestoreArgs),
}

#[derive(ValueEnum, Clone, Copy, Debug)]
pub(super) enum TopicOrder {
    Name,
    Partitions,
    Records,
    Size,
}

/// A topic, with the partitions and the settings that it is to have.
#[derive(Args, Clone, Debug)]
pub(super) struct ShapeArgs {
    /// The name of the topic
    #[arg(value_parser = LogName::parse_topic)]
    pub(super) name: LogName,

    /// The number of partitions, up to 10000; it can only grow [default for a new topic: 1]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(super) partitions: Option<u32>,

    #[command(flatten)]
    pub(super) settings: SettingsArgs,

    /// In a directory: create no more named logs than this; each partition is one
    #[arg(long, env = "PROGLOG_MAX_LOGS", value_name = "N", default_value = "10000")]
    pub(super) max_logs: u64,

    #[command(flatten)]
    server: ServerArgs,
}

impl TopicsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        match &mut self.command {
            TopicsCommand::List { server, .. }
            | TopicsCommand::Describe { server, .. }
            | TopicsCommand::Create(ShapeArgs { server, .. })
            | TopicsCommand::Set { shape: ShapeArgs { server, .. }, .. }
            | TopicsCommand::Delete { server, .. } => server,
            #[cfg(feature = "program")]
            TopicsCommand::Restore(args) => &mut args.server,
        }
    }

    /// Drops the values to store that come from a configuration file.
    pub(crate) fn keep_only_given(&mut self, typed: &TypedFlags) {
        match &mut self.command {
            TopicsCommand::Create(shape) | TopicsCommand::Set { shape, .. } => {
                shape.settings.keep_only_given(typed);
                if !typed.has("--partitions") {
                    shape.partitions = None;
                }
            }
            #[cfg(feature = "program")]
            TopicsCommand::Restore(args) => args.keep_only_given(typed),
            _ => {}
        }
    }
}
