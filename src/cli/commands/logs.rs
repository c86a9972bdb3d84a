//! `proglog logs`: lists, creates, configures and deletes named logs, in a directory or on a server.

mod args;
pub(super) mod forecast;
mod report;

use std::io::Write;

use serde_json::json;

pub(crate) use self::args::LogsArgs;
use self::args::LogsCommand;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::cli::reporting::topic_notes::{note_holes, several_partitions};
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::{LogChoice, LogEntry, LogName, SettingsChange};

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
        LogsCommand::List { .. } => {
            let logs = target.summaries()?;
            // A default log that has only its bounds left is listed with its problem.
            if let ([only], Some(root)) = (&logs[..], target.root())
                && only.name.is_default()
                && only.n_segments == 0
                && (only.problem.is_none() || !log_dir::is_log(root))
            {
                return Err(log_dir::failure(root).into());
            }
            report::print(&logs, context, out)?;
            note_holes(logs.iter().map(|log| &log.name), context);
        }
        LogsCommand::Create { name, settings, max_logs, .. } => {
            let name = &name.log;
            let others = logs_of_topic(&target, name)?;
            let inherited = others.first().map(|log| log.settings).unwrap_or_default();
            let log = target.create_log(name, inherited.changed(settings.change()), *max_logs)?;
            let sentence = format!("created log {name}");
            print_result(out, context.output, &sentence, &report::document(&log))?;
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
        forecast::print_with(&forecast, report::document(&logs[0]), out)?;
    } else {
        report::print(&logs, context, out)?;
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
