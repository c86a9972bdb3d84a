//! The subcommands, flags and help of `logs`.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand};

use crate::cli::parsing::server_args::ServerArgs;
use crate::log::{LogName, LogSettings, SettingsChange};
use crate::text::settings::{parse_retain_age, parse_retain_bytes};
use crate::text::values::parse_bytes;

const DETAILS: &str = "\
A directory, and a server, has a default log and any number of named ones. Other commands choose one
with --log. A name has 1 to 249 of A-Z a-z 0-9 . _ -. While a server has the directory, use --server.

Examples:
  proglog logs create orders --retain-age 7d
  echo hello | proglog --log orders append
  proglog logs list --server localhost:8400
  proglog logs set orders --retain-age default --retain-bytes 10GiB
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
    /// Create an empty log
    Create {
        /// The name of the log
        #[arg(value_parser = LogName::new)]
        name: LogName,

        #[command(flatten)]
        settings: SettingsArgs,

        /// In a directory: create no more named logs than this
        #[arg(long, env = "PROGLOG_MAX_LOGS", value_name = "N", default_value = "10000")]
        max_logs: u64,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Change settings of a log; the others stay
    Set {
        /// The name of the log
        #[arg(value_parser = LogName::new)]
        name: LogName,

        #[command(flatten)]
        settings: SettingsArgs,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Delete a log with its records and cursors
    Delete {
        /// The name of the log
        #[arg(value_parser = LogName::new)]
        name: LogName,

        /// Really delete it
        #[arg(long)]
        yes: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
}

/// The settings of a log. They have no environment variables, whose names would clash with the server's.
#[derive(Args, Clone, Debug)]
pub(super) struct SettingsArgs {
    /// Let a server remove records older than this; `unlimited` keeps all, `default` follows its flag
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = age)]
    retain_age: Option<Setting>,

    /// Let a server remove the oldest segments beyond this size; or `unlimited`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true, value_parser = retained_bytes)]
    retain_bytes: Option<Setting>,

    /// Start a new segment before one gets larger than this; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    segment_bytes: Option<Setting>,

    /// Reject records larger than this, which a server's own limit caps; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    max_record_bytes: Option<Setting>,
}

/// `None` follows the writer's flag.
#[derive(Clone, Copy, Debug)]
struct Setting(Option<u64>);

fn setting(text: &str, parse: fn(&str) -> Result<u64, String>) -> Result<Setting, String> {
    (text != "default").then(|| parse(text)).transpose().map(Setting)
}

fn age(text: &str) -> Result<Setting, String> {
    setting(text, |text| parse_retain_age(text).map(LogSettings::age_to_ms))
}

fn retained_bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_retain_bytes)
}

fn bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_bytes)
}

impl SettingsArgs {
    pub(super) fn change(&self) -> SettingsChange {
        let settings =
            [self.retain_age, self.retain_bytes, self.segment_bytes, self.max_record_bytes];
        SettingsChange(settings.map(|setting| Some(setting?.0)))
    }
}

impl LogsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (LogsCommand::List { server }
        | LogsCommand::Create { server, .. }
        | LogsCommand::Set { server, .. }
        | LogsCommand::Delete { server, .. }) = &mut self.command;
        server
    }

    /// Drops settings that come from a configuration file: they are a server's, and not meant to be stored.
    pub(crate) fn keep_only_given(&mut self, matches: &ArgMatches) {
        let leaf = matches.subcommand().and_then(|(_, logs)| logs.subcommand());
        let (
            LogsCommand::Create { settings, .. } | LogsCommand::Set { settings, .. },
            Some((_, matches)),
        ) = (&mut self.command, leaf)
        else {
            return;
        };
        for (id, setting) in [
            ("retain_age", &mut settings.retain_age),
            ("retain_bytes", &mut settings.retain_bytes),
            ("segment_bytes", &mut settings.segment_bytes),
            ("max_record_bytes", &mut settings.max_record_bytes),
        ] {
            setting.take_if(|_| matches.value_source(id) != Some(ValueSource::CommandLine));
        }
    }
}
