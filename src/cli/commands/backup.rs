//! `proglog backup`: copies logs with their settings and cursors into a standalone directory, incrementally.

mod directory;
mod mismatch;
mod pass;
#[cfg(feature = "program")]
mod server;
mod source;
mod stop;

use std::io::{self, Write};
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rustix::fs::Mode;
use serde_json::json;

use self::directory::DirectorySource;
use self::pass::{Copied, Options, Pass};
use self::source::Source;
use self::stop::Stop;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json, quoted};
use crate::log::backup::BackupDir;
use crate::log::fs::OsFileSystem;
use crate::log::{LogName, Offset};

const DETAILS: &str = "\
DEST becomes an ordinary directory with all logs, or only that of --log. The next run copies what is
new, after checking that DEST is a prefix of the source. Exit code 0 means that everything before the
printed offsets is synced. `proglog restore` says how to use it.

Examples:
  proglog backup /backup/proglog
  proglog backup /backup/orders --log orders --server a:8400,b:8400,c:8400
  proglog backup /standby --follow --prune";

/// The pause between two passes of `--follow`.
const PAUSE: Duration = Duration::from_millis(500);

/// Copy logs, settings and cursors into a directory, incrementally; also beside a writer
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct BackupArgs {
    /// The directory of the backup; it is created if it is missing
    #[arg(value_name = "DEST")]
    destination: PathBuf,

    /// Keep copying until a signal comes: a warm standby
    #[arg(short, long)]
    follow: bool,

    /// Remove the records and the logs that the source has removed
    #[arg(long)]
    prune: bool,

    /// Mark records as lost that the source removed before they were copied
    #[arg(long)]
    accept_loss: bool,

    #[command(flatten)]
    pub(crate) server: ServerArgs,

    /// The log that `--log` names, which may be the default one.
    #[arg(skip)]
    pub(crate) only: Option<LogName>,
}

/// Makes one pass, or with `--follow` one after the other.
pub(crate) fn run(
    args: &BackupArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let stop = Stop::watch()?;
    let is_signal = |failure: &Failure| failure.code == "interrupted";
    match back_up(args, context, &stop, out) {
        Err(error) if args.follow && error.downcast_ref().is_some_and(is_signal) => Ok(Exit::Done),
        result => result.map(|()| Exit::Done),
    }
}

fn back_up(
    args: &BackupArgs,
    context: &Context,
    stop: &Stop,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let path = &home::directory(&args.destination);
    let source = &*open_source(args, context, path, stop)?;
    let logs = source.logs(args.only.as_ref())?;
    let first_offset = match logs.iter().find(|log| log.name.is_default()) {
        Some(default) => source.bounds(default, Offset(0))?.offsets.start,
        None => Offset(0),
    };
    let backup = &BackupDir::open_on(Arc::new(OsFileSystem), path, first_offset)
        .map_err(|error| mismatch::in_backup(&error, path))?;
    let options =
        &Options { only: args.only.clone(), prunes: args.prune, accepts_loss: args.accept_loss };
    let mut is_first = true;
    loop {
        let outcome = Pass { source, backup, path, options, context, stop }.run(is_first)?;
        if !args.follow {
            backup.close()?;
        }
        let mut changed = outcome.logs.iter().filter(|log| is_first || log.has_changed());
        let printed = changed.try_for_each(|log| print(log, context, out));
        // This comes first, since a closed standard output is no failure.
        outcome.damage.map_or(Ok(()), Err)?;
        printed?;
        if !args.follow {
            return Ok(());
        }
        is_first = false;
        stop.sleep(PAUSE)?;
    }
}

#[cfg_attr(
    not(feature = "program"),
    allow(unused_variables, reason = "only a server is waited for")
)]
fn open_source(
    args: &BackupArgs,
    context: &Context,
    destination: &Path,
    stop: &Stop,
) -> Result<Box<dyn Source>, Failure> {
    match &args.server.server {
        #[cfg(feature = "program")]
        Some(address) => {
            let server = args.server.connect(address, &LogName::default(), args.follow, &[])?.0;
            Ok(Box::new(server::ServerSource::new(server, stop.clone())))
        }
        _ => {
            let source = DirectorySource::open(context, args.prune)?;
            check_apart(&context.root, destination)?;
            Ok(Box::new(source))
        }
    }
}

/// Rejects a backup that is its own source, or lies in it.
fn check_apart(source: &Path, destination: &Path) -> Result<(), Failure> {
    let absolute = path::absolute(destination).unwrap_or_default();
    let existing = absolute.ancestors().find_map(|path| path.canonicalize().ok());
    if !existing.zip(source.canonicalize().ok()).is_some_and(|(to, from)| to.starts_with(from)) {
        return Ok(());
    }
    let message = format!("{} is the source, or lies in it", quoted(destination.as_os_str()));
    Err(Failure::usage(message).hint("name the source with --dir, and a DEST outside of it"))
}

fn print(log: &Copied, context: &Context, out: &mut impl Write) -> io::Result<()> {
    let Copied { name, offsets, n_copied, n_lost, n_pruned } = log;
    if context.is_json() {
        let document = json!({
            "log": name.as_str(),
            "lowest_offset": offsets.as_ref().map(|offsets| offsets.start.0),
            "next_offset": offsets.as_ref().map(|offsets| offsets.end.0),
            "copied": n_copied,
            "lost": n_lost,
            "pruned": n_pruned,
            "deleted": offsets.is_none(),
        });
        return print_json(out, &document);
    }
    let Some(offsets) = offsets else {
        return writeln!(out, "{name}: deleted, as in the source").and_then(|()| out.flush());
    };
    write!(out, "{name}: {} copied", counted(*n_copied, "record"))?;
    for (n_records, what) in [(n_lost, "marked as lost"), (n_pruned, "pruned")] {
        if *n_records > 0 {
            write!(out, ", {n_records} {what}")?;
        }
    }
    writeln!(out, "; lowest offset {}, next offset {}", offsets.start, offsets.end)?;
    out.flush()
}

#[cfg(test)]
mod tests;
