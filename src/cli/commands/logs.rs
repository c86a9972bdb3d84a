//! `proglog logs`: lists, creates, configures and deletes named logs, in a directory or on a server.

pub(super) mod forecast;

use std::io::{self, Write};

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings_args::SettingsArgs;
use crate::cli::parsing::typed_flags::TypedFlags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_rows::log_row;
use crate::cli::reporting::output::{print_json, print_result, print_table};
use crate::cli::reporting::topic_notes::{note_holes, several_partitions};
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::{LogChoice, LogEntry, LogName, LogSummary, SettingsChange};
use crate::text::catalog_json::ListedLog;

/// Does what the subcommand says, and prints the logs that it is about.
pub(crate) fn run(
    mut args: LogsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    match &args.command {
        LogsCommand::Set { name, settings, .. } if settings.change() == Default::default() => {
            let hint = format!("such as `proglog logs set {name} --retain-age 7d`");
            return Err(Failure::usage("no setting is given").hint(hint).into());
        }
        LogsCommand::Delete { name, yes: false, .. } => {
            let message = format!("deleting log `{name}` removes its records and cursors for good");
            return Err(Failure::usage(message).hint("add --yes to do it").into());
        }
        _ => {}
    }

    let target = args.server_mut().target(&context.root)?;
    match &args.command {
        LogsCommand::List(_) => {
            let logs = target.summaries()?;
            // A default log that has only its bounds left is listed with its problem.
            if let ([only], Some(root)) = (&logs[..], target.root())
                && only.name.is_default()
                && only.n_segments == 0
                && (only.problem.is_none() || !log_dir::is_log(root))
            {
                return Err(log_dir::failure(root).into());
            }
            print(&logs, context, out)?;
            note_holes(logs.iter().map(|log| &log.name), context);
        }
        LogsCommand::Create { name, settings, max_logs, .. } => {
            let name = &name.log;
            let others = logs_of_topic(&target, name)?;
            let inherited = others.first().map(|log| log.settings).unwrap_or_default();
            let log = target.create_log(name, inherited.changed(settings.change()), *max_logs)?;
            let sentence = format!("created log {name}");
            print_result(out, context.output, &sentence, &document(&log))?;
            note_holes(others.iter().map(|log| &log.name).chain([name]), context);
        }
        LogsCommand::Set { name, settings, dry_run: true, .. } => {
            // A missing log gets the same error as without --dry-run.
            target.logs_covered_by(&name.log)?;
            forecast::preview(&target, name, settings.change(), context, out)?
        }
        LogsCommand::Set { name, settings, yes, .. } => {
            set(&target, name, settings.change(), *yes, context, out)?
        }
        LogsCommand::Delete { name, .. } => delete(&target, name, context, out)?,
    }
    Ok(Exit::Done)
}

/// The logs of the topic that a log belongs to, if there are any.
fn logs_of_topic(target: &Target, log: &LogName) -> Result<Vec<LogEntry>, Failure> {
    match target.logs_covered_by(&log.topic_name()) {
        Err(failure) if failure.code == StableCode::NoSuchLog => Ok(Vec::new()),
        logs => logs,
    }
}

/// Changes one log, or all that the name of a topic covers.
fn set(
    target: &Target,
    choice: &LogChoice,
    change: SettingsChange,
    is_confirmed: bool,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let name = &choice.log;
    let before = if name.is_default() { Vec::new() } else { target.logs_covered_by(name)? };
    let forecast = forecast::approve(target, choice, change, is_confirmed)?;
    let is_topic = choice.is_bare() && before.iter().any(|log| log.name != *name);
    let logs = if is_topic {
        target.configure_topic(name, None, change, 0)?.logs
    } else {
        vec![target.configure_log(name, change)?]
    };

    if context.is_json() {
        // Scripts expect one object.
        forecast::print_with(&forecast, document(&logs[0]), out)?;
    } else {
        print(&logs, context, out)?;
        forecast::note(&forecast, context);
        let has_limits =
            logs.iter().any(|it| !it.settings.compact && it.settings.retention_limits().is_some());
        if has_limits && !forecast.removals.is_empty() && target.root().is_some() {
            context.note("the limits apply while a server runs on this directory, or an `append` with --rotate");
        }
    }
    if is_topic {
        context.note(&format!("this has changed all partitions of topic {name}"));
        note_holes(logs.iter().map(|log| &log.name), context);
    }
    Ok(())
}

/// Deletes one log, and says what becomes of its topic.
fn delete(
    target: &Target,
    choice: &LogChoice,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let name = &choice.log;
    let mut others = logs_of_topic(target, name)?;
    let exists = others.iter().any(|log| log.name == *name);
    others.retain(|log| log.name != *name);
    if choice.is_bare() && exists && !others.is_empty() {
        let hint = format!(
            "`proglog topics delete {name} --yes` deletes all of them, and `proglog logs delete {} --yes` only the \
             first",
            name.alone()
        );
        return Err(several_partitions(name, None).hint(hint).into());
    }

    target.delete_log(name)?;
    let document = json!({"name": name.as_str(), "deleted": true});
    target.place().print_result(out, context.output, &format!("deleted log {name}"), &document)?;
    if !others.is_empty() {
        let topic = name.topic_name();
        context.note(&format!(
            "this was only partition {} of topic {topic}; `proglog topics delete {topic} --yes` deletes the others",
            name.partition_number()
        ));
        note_holes(others.iter().map(|log| &log.name), context);
    }
    Ok(())
}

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
    command: LogsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum LogsCommand {
    /// Show all logs with their offsets, sizes and settings
    List(ServerArgs),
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
        let (LogsCommand::List(server)
        | LogsCommand::Create { server, .. }
        | LogsCommand::Set { server, .. }
        | LogsCommand::Delete { server, .. }) = &mut self.command;
        server
    }

    /// Drops the settings that come from a configuration file.
    pub(crate) fn keep_only_given(&mut self, typed: &TypedFlags) {
        if let LogsCommand::Create { settings, .. } | LogsCommand::Set { settings, .. } =
            &mut self.command
        {
            settings.keep_only_given(typed);
        }
    }
}

/// Prints a table, or one object for each log.
fn print(logs: &[LogSummary], context: &Context, out: &mut impl Write) -> io::Result<()> {
    if context.is_json() {
        return logs.iter().try_for_each(|log| print_json(out, &document(log)));
    }
    print_table(out, ["NAME", " LOWEST", " NEXT", " SIZE", "SETTINGS"], logs.iter().map(log_row))?;
    for (log, problem) in logs.iter().filter_map(|log| Some((&log.name, log.problem.as_ref()?))) {
        context.note(&format!("{log}: {problem}"));
    }
    Ok(())
}

/// The fields of `GET /v1/logs`, sorted by name.
fn document(log: &LogSummary) -> Value {
    json!(ListedLog::of(log, None))
}
