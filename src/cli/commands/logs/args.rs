//! The subcommands, flags and help of `logs`.

use clap::{ArgMatches, Args, Subcommand};

use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings_args::SettingsArgs;
use crate::log::LogChoice;

const DETAILS: &str = "\
A directory, and a server, has a default log and any number of named ones. Other commands choose one
with --log. A name has 1 to 249 of A-Z a-z 0-9 . _ -. While a server has the directory, use --server.

NAME~0, NAME~1 and so on are the partitions of the topic NAME. `set NAME` changes them all; `create` and
`delete` are for one log. `proglog topics` manages whole topics.

A change that tightens a limit or switches compaction needs --yes, unless it removes no stored record.

Examples:
  proglog logs create orders --retain-age 7d
  proglog logs create prices --compact --compress
  echo hello | proglog --log orders append
  proglog logs list --server localhost:8400
  proglog logs set orders --retain-age default --retain-bytes 10GiB --yes
  proglog logs delete orders --yes";

/// List, create, configure and delete named logs
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct LogsArgs {
    #[command(subcommand)]
    pub(super) command: LogsCommand,
}

#[derive(Subcommand, Clone, Debug)]
pub(super) enum LogsCommand {
    /// Show all logs with their offsets, sizes and settings
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Create an empty log; a partition gets its topic's settings by default
    Create {
        /// The name of the log
        #[arg(value_parser = LogChoice::parse)]
        name: LogChoice,

        #[command(flatten)]
        settings: SettingsArgs,

        /// In a directory: create no more named logs than this
        #[arg(long, env = "PROGLOG_MAX_LOGS", value_name = "N", default_value = "10000")]
        max_logs: u64,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Change settings of a log, or of all partitions of a topic; the other settings stay
    Set {
        /// The name of the log
        #[arg(value_parser = LogChoice::parse)]
        name: LogChoice,

        #[command(flatten)]
        settings: SettingsArgs,

        /// Only say which records the change would remove
        #[arg(long)]
        dry_run: bool,

        /// Make the change even if it removes stored records
        #[arg(short, long)]
        yes: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Delete a log with its records and cursors
    Delete {
        /// The name of the log
        #[arg(value_parser = LogChoice::parse)]
        name: LogChoice,

        /// Really delete it
        #[arg(short, long)]
        yes: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
}

impl LogsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (LogsCommand::List { server }
        | LogsCommand::Create { server, .. }
        | LogsCommand::Set { server, .. }
        | LogsCommand::Delete { server, .. }) = &mut self.command;
        server
    }

    /// Drops the settings that come from a configuration file.
    pub(crate) fn keep_only_given(&mut self, matches: &ArgMatches) {
        let leaf = matches.subcommand().and_then(|(_, logs)| logs.subcommand());
        if let LogsCommand::Create { settings, .. } | LogsCommand::Set { settings, .. } =
            &mut self.command
            && let Some((_, matches)) = leaf
        {
            settings.keep_only_given(matches);
        }
    }
}
