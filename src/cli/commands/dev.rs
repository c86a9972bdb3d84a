//! `proglog dev`: `serve` with the defaults for trials and tests, alone or around a command.
//!
//! The server runs in this process, so nothing can leave it behind. `entry` parses the command line without the
//! environment and without a configuration file.

mod serve_flags;
mod supervisor;
mod topic_spec;
mod wrapped_command;

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::{env, process};

use clap::Args;

use self::serve_flags::{KAFKA_ADDRESS, ServeFlags};
use self::supervisor::Supervisor;
use self::topic_spec::TopicSpec;
use self::wrapped_command::WrappedCommand;
use super::serve::{self, ServeArgs};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::{flush_stderr, stderr};
use crate::cli::system::log_dir;

const DETAILS: &str = "\
This is `proglog serve` with other defaults, and without a cluster or a bucket. It listens on 127.0.0.1
and ::1: Kafka's protocol on port 9092, HTTP on 8080 and gRPC on 8400. The last two get free ports if
those are taken. It doesn't sync appends to disk, and reads no PROGLOG_* variable and no configuration
file. Without --dir, its records are in a temporary directory that is removed at the end. If a flag that
isn't repeatable is given twice, the last value counts. It also defaults to --disk-high 100 and --grace 1s.

A COMMAND is started when the server is ready, and finds the addresses in KAFKA_BOOTSTRAP_SERVERS and
PROGLOG_SERVER, and with --registry in SCHEMA_REGISTRY_URL. Its PROGLOG_DIR is an empty temporary directory,
and it doesn't inherit PROGLOG_CONFIG, PROGLOG_HTTP, PROGLOG_BUCKET, PROGLOG_JOIN, PROGLOG_INITIAL_NODES,
PROGLOG_KAFKA_CONFIG, PROGLOG_KAFKA_TOKEN_COMMAND, PROGLOG_USERS_FILE or PROGLOG_OUT. Signals are passed on
to it. The server stops when the command has ended, and the exit code is that of the command.

Examples:
  proglog dev
  proglog dev --topic orders:6 --topic prices:cleanup.policy=compact
  proglog dev --free-ports --output json
  proglog dev --no-kafka-auto-create --topic orders:6 -- npm test";

/// The folders of the temporary directory: for the server's records, and for the command's `PROGLOG_DIR`.
const DATA_DIR: &str = "data";
const COMMAND_DIR: &str = "command";

/// Run a throwaway server for a trial or a test
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS, args_override_self = true)]
pub(crate) struct DevArgs {
    /// Create this topic first, such as orders:6 with six partitions; repeatable
    ///
    /// Settings may follow, with Kafka's names: prices:6:cleanup.policy=compact:segment.ms=100
    ///
    /// If --dir has the topic already, these settings are changed, and another number of partitions is an error.
    #[arg(short, long, value_name = "NAME[:PARTITIONS]", value_parser = TopicSpec::parse)]
    topic: Vec<TopicSpec>,

    /// Use free ports for the addresses that aren't given, as is always done with a COMMAND
    #[arg(long)]
    free_ports: bool,

    /// Run this command against the server, and stop when it ends
    #[arg(last = true)]
    command: Vec<OsString>,

    #[command(flatten)]
    flags: ServeFlags,

    /// Whether the command line has `--dir`.
    #[arg(skip)]
    pub(crate) has_dir: bool,
}

/// Serves until a signal comes or the command ends, and then removes the temporary directory.
pub(crate) fn run(args: DevArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let server = args.flags.to_serve(args.free_ports || !args.command.is_empty())?;
    let temporary = env::temp_dir().join(format!("proglog-dev-{:016x}", fastrand::u64(..)));
    let command = args.command.split_first().map(|(program, arguments)| WrappedCommand {
        program: program.clone(),
        arguments: arguments.to_vec(),
        dir: temporary.join(COMMAND_DIR),
    });
    let needs_temporary = command.is_some() || !args.has_dir;

    // Signals are caught from here on, so that none of them leaves the directory behind.
    let supervisor = Supervisor::start(command)?;
    if needs_temporary {
        create_temporary(&temporary)?;
    }

    let dir = if args.has_dir { context.root.clone() } else { temporary.join(DATA_DIR) };
    let context = Context { dir: dir.clone(), root: dir, ..context.clone() };
    let served = serve(&args, server, &supervisor, &context, out);
    let code = supervisor.finish();

    // A failed removal must not replace the command's exit code.
    if needs_temporary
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

fn create_temporary(root: &Path) -> Result<(), Failure> {
    for path in [root, &root.join(DATA_DIR), &root.join(COMMAND_DIR)] {
        // This fails if the path exists, so nobody else's files are ever used or removed.
        DirBuilder::new().mode(0o700).create(path).map_err(|error| {
            Failure::io("create", path, &error).hint("set TMPDIR to another place")
        })?;
    }
    Ok(())
}

fn serve(
    args: &DevArgs,
    server: ServeArgs,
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
    let syncs = server.topic_defaults().syncs_appends;
    let risk = if syncs { "" } else { "appends aren't synced to disk, and " };
    context.note(&format!("for trials and tests only: {risk}{dir} {fate} at the end"));
    log_dir::check_complete(&context.root)?;
    copy_time::check_promoted(&context.root)?;
    args.topic.iter().try_for_each(|topic| topic.create(&context.root, &server))?;

    // Standard output belongs to the command, unless a program has asked for the addresses as JSON.
    let mut addresses: Box<dyn Write> = if args.command.is_empty() || context.is_json() {
        Box::new(out)
    } else if context.quiet {
        Box::new(io::sink())
    } else {
        Box::new(stderr())
    };
    let served = serve::run_embedded(server, &supervisor.embedding(), context, &mut addresses);
    served.map_err(suggest_free_ports)
}

/// Adds the easiest way out to the hint for a default port that is taken.
fn suggest_free_ports(error: anyhow::Error) -> anyhow::Error {
    match error.downcast::<Failure>() {
        Ok(failure) if failure.message.starts_with(&format!("{} {KAFKA_ADDRESS}:", serve::CANNOT_LISTEN)) => {
            failure.hint("stop what listens there, choose another port with --kafka-addr, or use --free-ports").into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    }
}
