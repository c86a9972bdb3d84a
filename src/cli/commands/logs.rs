//! `proglog logs`: lists, creates, configures and deletes named logs, in a directory or on a server.

mod args;
mod report;

use std::io::Write;

pub(crate) use self::args::LogsArgs;
use self::args::LogsCommand;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::log::{CatalogReader, LogConfig, LogEntry, LogError, LogName, LogSet, LogSummary};

const THROUGH_SERVER: &str = "if a server has the directory, ask it, with --server; otherwise wait until the default log's writer ends";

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
    let logs = match args.server_mut().clone() {
        #[cfg(feature = "program")]
        server if server.server.is_some() => on_server(&args.command, &server)?,
        _ => in_directory(&args.command, context).map_err(|error| match error {
            LogError::InUse { ref dir } if *dir == context.root => {
                Failure::from(&error).hint(THROUGH_SERVER)
            }
            LogError::ClusterMember { .. } => {
                Failure::from(&error).hint("start the node, and add --server HOST:PORT")
            }
            _ => Failure::from(&error),
        })?,
    };
    match &args.command {
        LogsCommand::List { .. }
            if logs.iter().all(|log| log.n_segments == 0 && log.name.is_default())
                && !logs.is_empty() =>
        {
            return Err(log_dir::failure(&context.root).into());
        }
        LogsCommand::List { .. } | LogsCommand::Set { .. } => report::print(&logs, context, out)?,
        LogsCommand::Create { name, .. } => {
            report::done("created", name, logs.first(), context, out)?
        }
        LogsCommand::Delete { name, .. } => report::done("deleted", name, None, context, out)?,
    }
    Ok(Exit::Done)
}

fn in_directory(command: &LogsCommand, context: &Context) -> Result<Vec<LogSummary>, LogError> {
    let lock = || LogSet::open(&context.root, LogConfig::default());
    // Locking would create a directory that doesn't exist.
    let lock_for = |name: &LogName| {
        CatalogReader::open(&context.root)?.load()?.get(name)?;
        lock()
    };
    match command {
        LogsCommand::List { .. } => {
            let reader = CatalogReader::open(&context.root)?;
            Ok(reader.load()?.logs().map(|entry| summary(&reader, entry)).collect())
        }
        LogsCommand::Create { name, settings, max_logs, .. } => {
            let settings = settings.change().settings();
            let id = lock()?.with_max_logs(*max_logs).create(name, settings)?;
            Ok(vec![LogSummary::of_new(name.clone(), id, settings)])
        }
        LogsCommand::Set { name, settings, .. } => {
            let logs = lock_for(name)?;
            logs.change_settings(name, settings.change())?;
            Ok(vec![summary(logs.catalog(), logs.list()?.get(name)?)])
        }
        LogsCommand::Delete { name, .. } => lock_for(name)?.delete(name).map(|()| Vec::new()),
    }
}

fn summary(reader: &CatalogReader, entry: &LogEntry) -> LogSummary {
    match reader.read(entry) {
        Ok(log) => {
            let damage = log.recovery().damage.first().map(|damage| format!("damaged: {damage}"));
            LogSummary::of(entry, &log.segments(), damage)
        }
        Err(error) => LogSummary::of(entry, &[], Some(error.to_string())),
    }
}

#[cfg(feature = "program")]
fn on_server(
    command: &LogsCommand,
    server: &crate::cli::parsing::server_args::ServerArgs,
) -> Result<Vec<LogSummary>, Failure> {
    let (runtime, client) = server.client("")?;
    let done = runtime.block_on(async {
        match command {
            LogsCommand::List { .. } => client.list_logs().await,
            LogsCommand::Create { name, settings, .. } => {
                Ok(vec![client.create_log(name, settings.change().settings()).await?])
            }
            LogsCommand::Set { name, settings, .. } => {
                Ok(vec![client.change_settings(name, settings.change()).await?])
            }
            LogsCommand::Delete { name, .. } => client.delete_log(name).await.map(|()| Vec::new()),
        }
    });
    done.map_err(|error| Failure::from(&error))
}
