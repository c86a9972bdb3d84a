//! `proglog logs`: lists, creates, configures and deletes named logs, in a directory or on a server.

mod args;
mod report;

use std::io::Write;

use serde_json::json;

pub(crate) use self::args::LogsArgs;
use self::args::LogsCommand;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::cli::system::log_dir;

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
            if matches!(&logs[..], [only] if only.name.is_default() && only.n_segments == 0) {
                return Err(log_dir::failure(&context.root).into());
            }
            report::print(&logs, context, out)?;
        }
        LogsCommand::Create { name, settings, max_logs, .. } => {
            let log = target.create_log(name, settings.change().settings(), *max_logs)?;
            let sentence = format!("created log {name}");
            print_result(out, context.output, &sentence, &report::document(&log))?;
        }
        LogsCommand::Set { name, settings, .. } => {
            report::print(&[target.configure_log(name, settings.change())?], context, out)?;
        }
        LogsCommand::Delete { name, .. } => {
            target.delete_log(name)?;
            let document = json!({"name": name.as_str(), "deleted": true});
            print_result(out, context.output, &format!("deleted log {name}"), &document)?;
        }
    }
    Ok(Exit::Done)
}
