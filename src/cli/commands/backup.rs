//! `proglog backup`: copies logs with their settings and cursors into a standalone directory, incrementally.

mod age_watch;
#[cfg(feature = "program")]
mod kafka;
#[cfg(feature = "program")]
mod metrics_port;
mod run;

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Component, Path, PathBuf};

use clap::Args;
use rustix::fs::Mode;

use self::run::{Run, is_signal};
#[cfg(feature = "program")]
use super::serve::ListenAddress;
use crate::backup::{BackupPass, Options, open_destination};
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::suggestions::PlaceFlags;
use crate::cli::system::log_dir::is_log;
use crate::cli::system::rescue;
use crate::cli::system::stop::Stop;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::copies::backup;
use crate::log::{CatalogReader, LogChoice, LogName, LogReader};

const DETAILS: &str = "\
DEST becomes an ordinary directory with all logs, or only the log that --log names. The next run
checks that each log in DEST matches the start of the source's log, and then copies what is new. Exit
code 0 means that the records between the printed offsets are synced. A log that fails doesn't stop the
others. DEST has each transaction whole or not at all. `proglog restore` copies a backup back.

`proglog -d DEST info` shows the time up to which DEST lacks no record. A log that fails holds that
time back, and so does one that DEST has and a run leaves out. Such a log has stalled.

For --log and --exclude, the name of a topic means all its partitions, and NAME~N only partition N.
With --kafka, both take only whole topics. --log counts only on the command line, not in PROGLOG_LOG or
the configuration file.

With --kafka, the source is an Apache Kafka cluster. Its committed records keep their partitions and
offsets, and its topics' settings and its groups' offsets are copied, too. Nothing changes in Kafka.
The default of --retry-for is then 60s, or 10s in each pass of --follow.

With --output json, a log has `uncompared` if no record could be compared with the source, and
`may_lack_deletes` if a repair of the source has discarded records that may have deleted keys.
`may_lack_transactional_ids` means that the ACL hides some of those ids. With --kafka, the last line is the
`summary`, with the offsets of each partition.

Examples:
  proglog backup /backup/proglog
  proglog backup /backup/orders --log orders --server a:8400,b:8400,c:8400
  proglog backup /backup/proglog --exclude debug --exclude metrics
  proglog backup /standby --follow --prune --server a:8400 --metrics-addr 127.0.0.1:9400
  proglog backup /var/lib/proglog --kafka kafka-1:9092,kafka-2:9092 --follow";

/// Copy logs, settings and cursors into a directory, incrementally, even while in use
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct BackupArgs {
    /// The directory of the backup; it is created if it is missing
    #[arg(value_name = "DEST")]
    destination: PathBuf,

    /// Keep copying new records until interrupted, which makes DEST a warm standby
    ///
    /// It warns once the copy is 30s old, and every five minutes after that. A signal ends it with exit code 0, unless
    /// a log has failed or the copy is unfinished.
    #[arg(short, long)]
    follow: bool,

    /// With --follow: serve the copy's age and the number of its stalled logs at /metrics, without a login
    #[cfg(feature = "program")]
    #[arg(long, env = "PROGLOG_METRICS_ADDR", value_name = "HOST:PORT")]
    #[arg(value_parser = ListenAddress::parse)]
    metrics_addr: Option<ListenAddress>,

    /// Leave this log or topic out, and its copy in DEST as it is; repeatable
    #[arg(long, env = "PROGLOG_EXCLUDE", value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = LogChoice::parse)]
    exclude: Vec<LogChoice>,

    /// Succeed although the server's ACL hides logs, because the visible ones are all that is wanted
    ///
    /// Without this flag or --log, such a run copies the visible logs, and then exits with 1.
    #[arg(long)]
    visible_only: bool,

    /// Remove the records and the logs that the source has removed
    ///
    /// This flag also compacts the copy of a compacted log. The source can't be a node's directory. A log is removed
    /// only if the source has written down that a user has deleted it. A damaged log isn't pruned.
    #[arg(long)]
    prune: bool,

    /// Compress the sealed segments of the default log, and of named logs without a setting of their own
    ///
    /// This flag also rewrites batches of lz4 and snappy. A server with --retain-bytes needs that, or it keeps fewer
    /// records.
    #[arg(long)]
    compress: bool,

    /// If the source has removed records before they were copied, or a standalone source has lost their files, mark
    /// them as lost and continue. Also give up the records that DEST lacks before its start or has lost at its end.
    /// With --visible-only, continue if the ACL hides a log that DEST has
    #[arg(long)]
    accept_loss: bool,

    #[cfg(feature = "program")]
    #[command(flatten)]
    kafka: kafka::KafkaArgs,

    #[command(flatten)]
    pub(crate) server: ServerArgs,

    /// The log that `--log` names, which may be the default one.
    #[arg(skip)]
    pub(crate) only: Option<LogChoice>,
}

impl BackupArgs {
    /// Rejects flags on the command line that are for another source than the chosen one.
    #[cfg(feature = "program")]
    pub(crate) fn check_source(&self, matches: &clap::ArgMatches) -> Result<(), Failure> {
        let Some((_, matches)) = matches.subcommand() else { return Ok(()) };
        // The configuration file of a standby has to suit a single run, too.
        if matches.value_source("metrics_addr") == Some(clap::parser::ValueSource::CommandLine) {
            if !self.follow {
                return Err(Failure::usage("--metrics-addr needs --follow").hint("add --follow"));
            }
            if matches.contains_id("kafka") {
                let message = "a copy of Kafka has no time, so --metrics-addr would show no age";
                return Err(Failure::usage(message).hint("leave out --metrics-addr"));
            }
        }
        self.kafka.check_flags(matches)
    }
}

/// Runs one backup pass. With `--follow`, repeats it until the command is interrupted.
pub(crate) fn run(
    args: &BackupArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let run = &Run::new(context, Stop::watch()?);
    let mut options = Options {
        only: args.only.clone(),
        excluded: args.exclude.clone(),
        is_visible_only: args.visible_only,
        prunes: args.prune,
        accepts_loss: args.accept_loss,
        compresses: args.compress,
        is_concurrent: args.server.server.is_some(),
        is_restore: false,
        is_rescue: false,
        #[cfg(feature = "program")]
        is_final: args.kafka.is_final,
    };
    make_files_private();

    let mut reads_directory = false;
    let mut back_up = || {
        check_local(&args.destination)?;
        let path = &home::directory(&args.destination);
        #[cfg(feature = "program")]
        if let Some(config) = args.kafka.to_config(args.follow, args.server.retry_for)? {
            check_outside_servers(path)?;
            return kafka::copy_to(&config, args.follow, path, &options, run, out);
        }

        if args.server.server.is_some() {
            check_outside_servers(path)?;
        } else {
            check_node(&context.root, context, args.prune)?;
            check_apart(&context.root, path)?;
            reads_directory = true;
        }

        run.time.set(copy_time::read(path));
        #[cfg(feature = "program")]
        let _port = match &args.metrics_addr {
            Some(address) if args.follow => Some(metrics_port::open(address, &run.time, context)?),
            _ => None,
        };
        let _watch = args.follow.then(|| age_watch::start(&run.time)).transpose()?;
        let log = &LogName::default();
        let source =
            &mut args.server.lasting_target(&context.root, log, args.follow, &run.signals)?;
        // An existing backup would lose its settings and cursors.
        if !backup::has_files(path) && !args.follow {
            options.is_rescue = source.ignore_damaged_catalog();
        }

        let options = &options;
        let backup =
            &open_destination(path, &*source, options, run).map_err(|error| run.failure(&error))?;
        let session = run.session(backup, path, options);
        let pass = BackupPass::new(session, &*source);
        run.repeat(session, |is_first, outcome| pass.run(is_first, outcome), args.follow, out)
    };
    back_up().or_else(|error| explain_end(error, args))?;

    if reads_directory {
        rescue::check_intact(&context.root)?;
    }
    Ok(Exit::Done)
}

/// Judges the error that has ended a run.
fn explain_end(error: anyhow::Error, args: &BackupArgs) -> anyhow::Result<()> {
    // A signal is the regular end of `--follow`, but only once there is a whole copy.
    let path = &home::directory(&args.destination);
    let is_whole = backup::has_files(path) && !backup::is_incomplete(path);
    match error.downcast::<Failure>()? {
        failure if args.follow && is_whole && is_signal(&failure) => Ok(()),
        failure => Err(failure.into()),
    }
}

/// Copies a backup into the directory that `--dir` names. That directory has to be new or empty, or hold an unfinished
/// copy. `open` opens the backup, once both paths are checked.
pub(super) fn restore(
    from: &Path,
    open: impl FnOnce() -> Result<Target, Failure>,
    compresses: bool,
    accepts_loss: bool,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    // The engine's hints are about its source, unless they name another directory.
    let of_source = Context { place: PlaceFlags::directory(from), ..context.clone() };
    let run = &Run::new(&of_source, Stop::watch()?);
    let path = &context.root;
    check_local(from)?;
    check_apart(from, path)?;
    prepare_restore(path)?;
    check_node(from, context, false)?;
    let source = &open()?;
    let options = &Options { compresses, accepts_loss, is_restore: true, ..Options::default() };
    let backup =
        &open_destination(path, source, options, run).map_err(|error| run.failure(&error))?;
    let session = run.session(backup, path, options);
    let pass = BackupPass::new(session, source);
    run.repeat(session, |_, outcome| pass.restore(outcome), false, out)
}

/// Checks that a directory is new or empty, or holds an unfinished copy. What is restored will be private.
pub(super) fn prepare_restore(path: &Path) -> Result<(), Failure> {
    check_local(path)?;
    make_files_private();
    if backup::has_files(path) && !backup::is_incomplete(path) {
        let message = format!("{} isn't empty, so nothing was restored", quoted(path.as_os_str()));
        let hint = "stop its server and move its files aside, or name a new directory with --dir";
        return Err(Failure::new(StableCode::NotEmpty, message).hint(hint));
    }
    Ok(())
}

/// Lets only their owner read the files that this process creates from now on.
pub(super) fn make_files_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Warns if the source is the directory of a cluster node, which may lag behind its cluster. Rejects such a source if
/// the backup `prunes`.
fn check_node(dir: &Path, context: &Context, prunes: bool) -> Result<(), Failure> {
    if CatalogReader::open(dir)?.check_standalone().is_ok() {
        return Ok(());
    }
    if prunes {
        let message = "--prune is unsafe on a node's directory: it would delete the backups of logs that \
                       this node hasn't received yet";
        return Err(Failure::usage(message).hint("back up the cluster with --server"));
    }
    context.note(
        "this directory belongs to a node of a cluster, and may lack the newest records, logs and cursors. \
         Back up the cluster with --server to get them",
    );
    Ok(())
}

/// Rejects a URL, and a remote of rclone or scp, which would become a folder on the local disk.
fn check_local(path: &Path) -> Result<(), Failure> {
    if !is_remote(path) {
        return Ok(());
    }
    let message = format!("{} is a URL or a remote, not a directory", quoted(path.as_os_str()));
    Err(Failure::usage(message).hint(
        "use a local or mounted directory; for an S3 bucket, use `proglog serve --bucket`. \
         If you mean a local directory of this name, put ./ before it",
    ))
}

/// Whether the first component has a colon, other than in a time of day such as `backup-18:30`.
fn is_remote(path: &Path) -> bool {
    let bytes = path.as_os_str().as_bytes();
    let first = bytes.split(|byte| *byte == b'/').next().unwrap_or_default();
    let Some(colon) = first.iter().position(|byte| *byte == b':') else {
        return first.starts_with(br"\\");
    };
    let n_before = first[..colon].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let n_after = first[colon + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    n_before < 2 || n_after != 2
}

/// Rejects a destination that is its source, or lies in it.
fn check_apart(source: &Path, destination: &Path) -> Result<(), Failure> {
    // Compare device and inode numbers rather than paths, so that a bind mount of the source is recognized, too.
    let identify = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    let Some(source) = identify(source) else { return Ok(()) };
    if !resolve(destination).ancestors().any(|dir| identify(dir) == Some(source)) {
        return Ok(());
    }
    let message = format!("{} is the source, or lies in it", quoted(destination.as_os_str()));
    Err(Failure::usage(message).hint("name a directory outside of the source"))
}

/// Rejects a destination inside the directory of any running server or of a cluster node. A server doesn't tell clients
/// where its directory is, so this examines each parent of the destination instead.
fn check_outside_servers(destination: &Path) -> Result<(), Failure> {
    let has_writer = |dir| LogReader::open(dir).is_ok_and(|log| log.has_writer());
    let is_node = |dir| CatalogReader::open(dir).is_ok_and(|logs| logs.check_standalone().is_err());
    let resolved = resolve(destination);
    let mut above = resolved.ancestors().skip(1);
    let Some(dir) = above.find(|dir| is_log(dir) && (has_writer(dir) || is_node(dir))) else {
        return Ok(());
    };
    let message = format!(
        "{} lies in {}, the directory of a server",
        quoted(destination.as_os_str()),
        quoted(dir.as_os_str())
    );
    Err(Failure::usage(message).hint("name a DEST outside of the server's directory"))
}

/// Returns the absolute path without symbolic links and `..`. This also works if the last components don't exist yet.
fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path::absolute(path).unwrap_or_default().components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_is_told_from_a_directory() {
        for remote in [
            "s3://bucket/a",
            "file:///backup",
            "s3:bucket",
            "b2:2026",
            ":s3:bucket",
            "me@nas:backup",
            "10.0.0.12:/backup",
            "10.0.0.12:8400",
            "[::1]:backup",
            r"\\nas\backup",
        ] {
            assert!(is_remote(Path::new(remote)), "{remote}");
        }
        for local in
            ["backup", "./s3:bucket", "/mnt/a:b", "a/b:c", "backup-2026-12-26T18:04:07+00:00"]
        {
            assert!(!is_remote(Path::new(local)), "{local}");
        }
    }
}
