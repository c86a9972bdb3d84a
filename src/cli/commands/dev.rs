//! `proglog dev`: `serve` with the defaults for trials and tests, alone or around a command.
//!
//! The server runs in this process, so nothing can leave it behind. `entry` parses the command line without the
//! environment and without a configuration file.

mod supervisor;
mod topic_spec;

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::{env, process};

use clap::{Args, Command, FromArgMatches};

use self::supervisor::Supervisor;
use self::topic_spec::TopicSpec;
use super::serve::{self, ServeArgs};
use crate::cli::parsing::settings::without_environment;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::{flush_stderr, stderr};
use crate::cli::system::log_dir;

const DETAILS: &str = "\
This is `proglog serve` with other defaults. It listens on 127.0.0.1: HTTP on port 8080, gRPC on 8400,
and Kafka's protocol on 9092. It doesn't sync appends to disk, and reads no PROGLOG_* variable and no
configuration file. Without --dir, its records are in a temporary directory that is removed at the end.

A COMMAND is started when the server is ready, and finds the addresses in KAFKA_BOOTSTRAP_SERVERS and
PROGLOG_SERVER. Signals are passed on to it. The server stops when the command has ended, and the exit
code is that of the command.

Examples:
  proglog dev
  proglog dev --topic orders:6 --topic mails
  proglog dev --free-ports --output json
  proglog dev --topic orders:6 -- npm test";

/// The flags of `serve` that differ from its defaults. A laptop's disk may well be fuller than a server's should be.
const SERVE_FLAGS: [&str; 3] = ["--fsync=never", "--disk-high=100", "--grace=1s"];

const USUAL_PORTS: &[&str] = &["--kafka-addr=127.0.0.1:9092"];

const FREE_PORTS: &[&str] =
    &["--kafka-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0", "--grpc-addr=127.0.0.1:0"];

/// Run a throwaway server for a trial or a test
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct DevArgs {
    /// Create this topic first, with one partition unless a number is given; repeatable
    #[arg(long, value_name = "NAME[:PARTITIONS]", value_parser = TopicSpec::parse)]
    topic: Vec<TopicSpec>,

    /// Listen on any free ports, as is always done with a COMMAND
    #[arg(long)]
    free_ports: bool,

    /// Run this command against the server, and stop when it ends
    #[arg(last = true)]
    command: Vec<OsString>,

    /// Whether the command line has `--dir`.
    #[arg(skip)]
    pub(crate) has_dir: bool,
}

/// Serves until a signal comes or the command ends, and then removes the temporary directory.
pub(crate) fn run(args: DevArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    // Signals are caught from here on, so that none of them leaves the directory behind.
    let supervisor = Supervisor::start(args.command.clone())?;
    let temporary = if args.has_dir { None } else { Some(temporary_directory()?) };
    let dir = temporary.as_ref().unwrap_or(&context.root);
    let context = Context { dir: dir.to_owned(), root: dir.to_owned(), ..context.clone() };
    let served = serve(&args, &supervisor, &context, out);
    let code = supervisor.finish();
    // A failed removal must not replace the command's exit code.
    if let Some(temporary) = temporary
        && let Err(error) = fs::remove_dir_all(&temporary)
        && error.kind() != io::ErrorKind::NotFound
    {
        context.note(&format!("can't remove {}: {error}", temporary.display()));
    }
    served?;
    match code? {
        0 => Ok(Exit::Done),
        // A command may end with any code, and `Exit` has only those of proglog.
        code => {
            flush_stderr();
            process::exit(code)
        }
    }
}

fn temporary_directory() -> Result<PathBuf, Failure> {
    let path = env::temp_dir().join(format!("proglog-dev-{:016x}", fastrand::u64(..)));
    // This fails if the path exists, so nobody else's files are ever used or removed.
    DirBuilder::new().mode(0o700).create(&path).map_err(|error| {
        Failure::io("create", &path, &error)
            .hint("set TMPDIR to another place, or name a directory with --dir")
    })?;
    Ok(path)
}

fn serve(
    args: &DevArgs,
    supervisor: &Supervisor,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let dir = context.root.display();
    if log_dir::node_of(&context.root).is_some() {
        let message = format!("{dir} belongs to a node of a cluster, which `dev` doesn't run");
        return Err(Failure::usage(message).hint("use `proglog serve`, or leave out --dir").into());
    }
    let fate = if args.has_dir { "is kept" } else { "is removed" };
    context.note(&format!(
        "for trials and tests only: appends aren't synced to disk, and {dir} {fate} at the end"
    ));
    log_dir::check_complete(&context.root)?;
    args.topic.iter().try_for_each(|topic| topic.create(&context.root))?;

    // Standard output belongs to the command, unless a program has asked for the addresses as JSON.
    let mut addresses: Box<dyn Write> = if args.command.is_empty() || context.is_json() {
        Box::new(out)
    } else if context.quiet {
        Box::new(io::sink())
    } else {
        Box::new(stderr())
    };
    let served =
        serve::run_embedded(args.to_serve()?, &supervisor.embedding(), context, &mut addresses);
    served.map_err(suggest_free_ports)
}

impl DevArgs {
    fn to_serve(&self) -> Result<ServeArgs, clap::Error> {
        let ports =
            if self.free_ports || !self.command.is_empty() { FREE_PORTS } else { USUAL_PORTS };
        let serve = without_environment(ServeArgs::augment_args(Command::new("serve")));
        let words = SERVE_FLAGS.iter().chain(ports);
        ServeArgs::from_arg_matches(&serve.no_binary_name(true).try_get_matches_from(words)?)
    }
}

/// Replaces the hint for a port that is taken, which names a flag of `serve`.
fn suggest_free_ports(error: anyhow::Error) -> anyhow::Error {
    match error.downcast::<Failure>() {
        Ok(failure) if failure.message.starts_with(serve::CANNOT_LISTEN) => {
            failure.hint("stop what listens there, or add --free-ports").into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    }
}
