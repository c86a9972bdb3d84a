//! `proglog dev`: `serve` with the defaults for trials and tests, alone or around a command.
//!
//! The server runs in this process, so nothing can leave it behind. `entry` parses the command line without the
//! environment and without a configuration file.

mod supervisor;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::{env, process};

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Id};

use self::supervisor::{Supervisor, WrappedCommand};
use super::serve::{self, ServeArgs};
use crate::cli::commands::serve::DevMode;
use crate::cli::parsing::settings::without_environment;
use crate::cli::parsing::usage_error;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::streams::{flush_stderr, stderr};
use crate::cli::system::log_dir;
use crate::cli::target::Directory;
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, MAX_PARTITIONS, TopicAction, TopicChange};
use crate::service::kafka_settings::topic_settings::{Accepted, SET};
use crate::wire::kafka::request::ConfigChange;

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
    let outcome = if args.has_dir { "is kept" } else { "is removed" };
    let syncs = server.topic_defaults().syncs_appends;
    let risk = if syncs { "" } else { "appends aren't synced to disk, and " };
    context.note(&format!("for trials and tests only: {risk}{dir} {outcome} at the end"));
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
    let served = serve::run(server, Some(&supervisor.embedding()), context, &mut addresses);
    served.map(drop).map_err(suggest_free_ports)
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

// The flags that `dev` takes from `serve`. Their definitions are copied, so a new flag of `serve` is one of `dev`, too.
// The values that were given are parsed again as a command line of `serve`, together with the defaults of `dev`.

const KAFKA_ADDRESS: &str = "127.0.0.1:9092";

/// The defaults that differ from those of `serve`. A laptop's disk may well be fuller than a server's should be.
const DEFAULTS: [(&str, &str); 4] = [
    ("--kafka-addr", KAFKA_ADDRESS),
    ("--fsync", "never"),
    ("--disk-high", "100"),
    ("--grace", "1s"),
];

/// The flags whose default port is replaced if it is taken. Kafka's isn't, since the application under test would then
/// use the other broker.
const MOVABLE_PORTS: [&str; 2] = ["--http-addr", "--grpc-addr"];

/// The sections of the help, and the other flags, that only `serve` has.
const OMITTED_SECTIONS: [&str; 2] = ["Cluster", "Bucket"];
const OMITTED_FLAGS: [&str; 2] = ["--check-config", "--wal-bytes"];

/// The flags on the command line, each with its values. A switch has none.
#[derive(Clone, Debug)]
struct ServeFlags(BTreeMap<String, Vec<OsString>>);

impl ServeFlags {
    /// The arguments for the server. With `takes_free_ports`, that applies to each address that isn't given.
    fn to_serve(&self, takes_free_ports: bool) -> Result<ServeArgs, Failure> {
        let mut defaults = BTreeMap::from(DEFAULTS);
        if takes_free_ports {
            defaults.extend(
                ["--kafka-addr", "--http-addr", "--grpc-addr"].map(|flag| (flag, "127.0.0.1:0")),
            );
        }
        let mut flags = self.0.clone();
        for (flag, value) in defaults {
            flags.entry(flag.to_owned()).or_insert_with(|| vec![value.into()]);
        }
        let words = flags.iter().flat_map(|(flag, values)| words_of(flag, values));
        let mut args = serve_command()
            .try_get_matches_from(words)
            .and_then(|matches| ServeArgs::from_arg_matches(&matches))
            .map_err(|error| Failure::usage(usage_error::message(&error)))?;
        let movable_ports =
            MOVABLE_PORTS.into_iter().filter(|flag| !flags.contains_key(*flag)).collect();
        args.dev = Some(DevMode { movable_ports });
        Ok(args)
    }
}

fn words_of(flag: &str, values: &[OsString]) -> Vec<OsString> {
    if values.is_empty() {
        return vec![flag.into()];
    }
    let word = |value: &OsString| OsString::from_iter([flag.into(), "=".into(), value.clone()]);
    values.iter().map(word).collect()
}

fn serve_command() -> Command {
    without_environment(ServeArgs::augment_args(Command::new("serve"))).no_binary_name(true)
}

fn flag_of(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap_or_default())
}

fn is_shared(arg: &&Arg) -> bool {
    !OMITTED_SECTIONS.contains(&arg.get_help_heading().unwrap_or_default())
        && !OMITTED_FLAGS.contains(&flag_of(arg).as_str())
}

/// A flag of `serve`, as `dev` defines it.
fn adapted(arg: &Arg) -> Arg {
    let flag = flag_of(arg);
    // A default doesn't satisfy a flag that requires another one, so only the second parse checks that.
    let mut arg = arg.clone().requires(Resettable::<Id>::Reset);
    if let Some((_, value)) = DEFAULTS.into_iter().find(|(other, _)| *other == flag) {
        arg = arg.default_value(value);
    }
    if flag == "--kafka-addr" {
        arg = arg.help("Where Kafka's clients connect; port 0 takes any free one");
    }
    arg
}

impl Args for ServeFlags {
    fn augment_args(command: Command) -> Command {
        command.args(serve_command().get_arguments().filter(is_shared).map(adapted))
    }

    fn augment_args_for_update(command: Command) -> Command {
        ServeFlags::augment_args(command)
    }
}

impl FromArgMatches for ServeFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ServeFlags, clap::Error> {
        let mut flags = BTreeMap::new();
        for arg in serve_command().get_arguments().filter(is_shared) {
            let id = arg.get_id().as_str();
            if matches.value_source(id) == Some(ValueSource::CommandLine) {
                let values =
                    if arg.get_action().takes_values() { matches.get_raw(id) } else { None };
                let values = values.into_iter().flatten().map(OsString::from);
                flags.insert(flag_of(arg), values.collect());
            }
        }
        Ok(ServeFlags(flags))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(ServeFlags::from_arg_matches(matches)?.0);
        Ok(())
    }
}

// The topics that `dev` creates before it serves. Their settings have Kafka's names, and pass through the same table as
// those of a client's request.

const EXAMPLE: &str = "prices:6:cleanup.policy=compact:segment.ms=100";

/// A value of `--topic`.
#[derive(Clone, Debug)]
struct TopicSpec {
    name: LogName,
    /// `None` if no number is given.
    n_partitions: Option<u32>,
    settings: Vec<ConfigChange>,
}

impl TopicSpec {
    /// Parses a name, which a number of partitions and settings may follow, as in [`EXAMPLE`].
    fn parse(text: &str) -> Result<TopicSpec, String> {
        let mut parts = text.split(':').peekable();
        let name = LogName::parse_topic(parts.next().unwrap_or_default())
            .map_err(|error| error.to_string())?;
        let number = parts.next_if(|part| !part.starts_with(char::is_alphabetic));
        let n_partitions = number.map(parse_partitions).transpose()?;
        let settings = parts.map(parse_setting).collect::<Result<_, _>>()?;
        Ok(TopicSpec { name, n_partitions, settings })
    }

    /// Creates the topic in a directory. The directory of an earlier run may have it already.
    fn create(&self, root: &Path, server: &ServeArgs) -> Result<(), Failure> {
        let dir = Directory::new(root);
        let accepted = self.accept(server, None)?;
        accepted.warn_if_capped(&self.name);
        let default = server.topic_defaults().n_partitions.cast_unsigned();
        let n_partitions = self.n_partitions.unwrap_or(default);
        let action = TopicAction::Create { n_partitions, settings: accepted.settings.settings() };
        match dir.apply_to_topic(&self.change(action, accepted), server.max_logs()) {
            Err(failure) if failure.code == StableCode::TopicExists => {
                self.update(&dir, server, failure)
            }
            created => created,
        }
    }

    /// Gives an existing topic the settings. It keeps its other ones, and its number of partitions has to match.
    fn update(&self, dir: &Directory, server: &ServeArgs, exists: Failure) -> Result<(), Failure> {
        let logs = dir.logs_of_topic(&self.name)?;
        if let Some(wanted) = self.n_partitions
            && logs.len() != wanted as usize
        {
            let partitions = counted(logs.len() as u64, "partition");
            let message = format!("topic {} has {partitions}, not {wanted}", self.name);
            return Err(Failure { message, ..exists });
        }
        if self.settings.is_empty() {
            return Ok(());
        }
        let accepted = self.accept(server, logs.first())?;
        let action = TopicAction::Configure { n_partitions: None, settings: accepted.settings };
        dir.apply_to_topic(&self.change(action, accepted), server.max_logs())
    }

    fn accept(&self, server: &ServeArgs, own: Option<&LogEntry>) -> Result<Accepted, Failure> {
        server.standalone_topic_settings().accept(&self.settings, own).map_err(|failure| {
            let reason = failure.message.unwrap_or_default();
            Failure::usage(format!("--topic {}: {reason}", self.name))
                .hint(format!("settings have Kafka's names and values, as in --topic {EXAMPLE}"))
        })
    }

    fn change(&self, action: TopicAction, accepted: Accepted) -> TopicChange {
        TopicChange { definition: accepted.definition, ..TopicChange::new(&self.name, action) }
    }
}

fn parse_partitions(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(number) if (1..=MAX_PARTITIONS).contains(&number) => Ok(number),
        _ => Err(format!(
            "`{text}` is not a number of partitions: use 1 to {MAX_PARTITIONS}, as in {EXAMPLE}"
        )),
    }
}

fn parse_setting(text: &str) -> Result<ConfigChange, String> {
    let Some((name, value)) = text.split_once('=') else {
        return Err(format!(
            "`{text}` is neither a number of partitions nor SETTING=VALUE, as in {EXAMPLE}"
        ));
    };
    Ok(ConfigChange { name: name.to_owned(), operation: SET, value: Some(value.to_owned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_ports_of_http_and_grpc_are_movable() {
        let movable = |flag: &str| {
            let flags = ServeFlags([(flag.to_owned(), vec!["127.0.0.1:8080".into()])].into());
            flags.to_serve(false).expect("valid").dev.expect("the mode").movable_ports
        };
        assert_eq!(movable("--health-addr"), ["--http-addr", "--grpc-addr"]);
        assert_eq!(movable("--http-addr"), ["--grpc-addr"]);
    }
}
