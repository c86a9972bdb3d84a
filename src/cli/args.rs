//! The command line of `proglog`: global flags and subcommands.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgAction, Args, Command as ClapCommand, CommandFactory, Parser, Subcommand};

use super::commands::append::AppendArgs;
use super::commands::backup::BackupArgs;
use super::commands::bench::BenchArgs;
use super::commands::completions::CompletionsArgs;
use super::commands::cursors::CursorsArgs;
use super::commands::dump_index::DumpIndexArgs;
use super::commands::groups::GroupsArgs;
use super::commands::info::InfoArgs;
use super::commands::logs::LogsArgs;
use super::commands::man::ManArgs;
use super::commands::pack::PackArgs;
use super::commands::read::ReadArgs;
use super::commands::repair::RepairArgs;
use super::commands::restore::RestoreArgs;
#[cfg(feature = "program")]
use super::commands::top::TopArgs;
use super::commands::topics::TopicsArgs;
use super::commands::transactions::TransactionsArgs;
use super::commands::truncate::TruncateArgs;
use super::commands::verify::VerifyArgs;
use super::parsing::log_target::LogTarget;
use super::parsing::partition_args::PartitionArgs;
use super::parsing::place_flags::{DEFAULT_DIR, LOGIN_FLAGS};
use super::parsing::server_args::ServerArgs;
use super::parsing::settings::home;
use super::parsing::typed_flags::TypedFlags;
use super::parsing::{log_alias, retry_help};
use super::reporting::context::Context;
use super::reporting::logging::{LogFormat, RECOVERY, ROLLBACK};
use super::reporting::output::OutputFormat;
use super::reporting::suggestions::{PlaceFlags, Scope};
use super::reporting::topic_notes::SHOWS_ALL;
use super::server_commands::ServerCommand;
use crate::log::{LogChoice, LogName};

const EXAMPLES: &str = "\
Examples:
  echo hello | proglog append
  proglog read
  proglog read --offset -10 --follow
  proglog verify

Exit codes: 0 done, 1 failed, 2 usage, 3 damaged data, 4 offset not in the log, 5 precondition,
6 directory in use, 7 intact but needs recovery. `proglog man` has the whole manual.";

/// A durable, verifiable commit log: local, as a server, or replicated with Raft
#[derive(Parser, Debug)]
#[command(name = "proglog", version, after_long_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalArgs,

    #[command(subcommand)]
    pub(crate) command: Command,

    #[arg(skip)]
    pub(crate) typed: TypedFlags,

    /// Whether `--log` or `--topic` was typed.
    #[arg(skip)]
    pub(crate) names_log: bool,

    /// Whether the command is one such as `topics list` or `groups describe`.
    #[arg(skip)]
    pub(crate) only_shows: bool,

    /// The directory or the server that the command uses.
    #[arg(skip)]
    pub(crate) place: PlaceFlags,

    /// The server that the environment or the configuration file names.
    #[arg(skip)]
    pub(crate) configured_server: Option<OsString>,
}

/// Flags that may stand before or after any subcommand.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalArgs {
    /// The log's directory; `append` and `serve` create it
    #[arg(short, long, global = true, env = "PROGLOG_DIR", default_value = DEFAULT_DIR)]
    pub(crate) dir: PathBuf,

    /// A named log, or a topic's partition such as orders~0 [default: the default log, @default]
    #[arg(long, global = true, env = "PROGLOG_LOG", value_name = "NAME", value_parser = LogChoice::parse)]
    pub(crate) log: Option<LogChoice>,

    /// A TOML file with values for flags
    #[arg(long, global = true, env = "PROGLOG_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    /// How results and errors are printed
    #[arg(long, global = true, env = "PROGLOG_OUTPUT", value_enum, default_value = "text")]
    pub(crate) output: OutputFormat,

    /// Print more on standard error; twice for much more
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub(crate) verbose: u8,

    /// The format of messages on standard error
    #[arg(long, global = true, env = "PROGLOG_LOG_FORMAT", value_enum, default_value = "text")]
    pub(crate) log_format: LogFormat,

    /// Show no progress bars
    #[arg(long, global = true)]
    pub(crate) no_progress: bool,

    /// Print only results and errors: no progress bars, notes or warnings
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
}

/// The subcommands.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    #[command(mut_args = retry_help::of_append)]
    Append(AppendArgs),
    #[command(mut_args = retry_help::of_read)]
    Read(Box<ReadArgs>),
    DumpIndex(DumpIndexArgs),
    #[command(mut_args = retry_help::of_info)]
    Info(InfoArgs),
    #[cfg(feature = "program")]
    Top(TopArgs),
    Verify(VerifyArgs),
    Repair(RepairArgs),
    Truncate(TruncateArgs),
    #[command(arg = log_alias::flag())]
    Pack(PackArgs),
    Logs(LogsArgs),
    Topics(TopicsArgs),
    #[command(arg = log_alias::flag())]
    Cursors(CursorsArgs),
    Groups(GroupsArgs),
    Transactions(TransactionsArgs),
    #[command(arg = log_alias::flag())]
    Backup(BackupArgs),
    #[command(arg = log_alias::flag())]
    Restore(RestoreArgs),
    Bench(BenchArgs),
    #[command(flatten)]
    Server(ServerCommand),
    Completions(CompletionsArgs),
    Man(ManArgs),
}

impl Cli {
    /// The context of the command, with the target for its hints.
    pub(crate) fn context(&mut self) -> Context {
        let scope = match (self.command.topic_mut().and_then(|it| it.clone()), &self.global.log) {
            (Some(topic), _) => Scope::Topic(topic),
            (None, Some(log)) => Scope::Log(log.clone()),
            (None, None) => Scope::Unnamed,
        };
        Context { place: self.place.clone(), scope, ..self.global.context() }
    }

    /// Names the variables for limits that only `serve` follows. With them, a script's `append` would remove records.
    pub(crate) fn note_ignored_variables(&self, context: &Context) {
        let is_set = |name: &str| env::var_os(name).is_some_and(|value| !value.is_empty());
        if matches!(self.command, Command::Append(_)) && self.command.uses_segments() {
            let limits = [
                ("PROGLOG_RETAIN_BYTES", "--retain-bytes"),
                ("PROGLOG_RETAIN_AGE", "--retain-age"),
            ];
            for (variable, flag) in limits {
                if is_set(variable) && !self.typed.has(flag) && context.scope == Scope::Unnamed {
                    context.note(&format!(
                        "only `serve` follows {variable}; `append` needs {flag} for that limit"
                    ));
                }
            }
        }
    }

    /// Whether the command prints what a directory holds. `verify` judges the directory by itself.
    pub(crate) fn shows_directory(&mut self) -> bool {
        match self.command {
            Command::DumpIndex(_) => true,
            Command::Read(_) | Command::Info(_) => self.command.uses_segments(),
            _ => self.only_shows && self.command.server_mut().is_some_and(|it| it.server.is_none()),
        }
    }

    /// Reports typed flags that the command doesn't use. The commands report those that depend on their own flags.
    pub(crate) fn note_unused_flags(&mut self, context: &Context) {
        match &self.command {
            Command::Verify(args) if args.all && self.typed.has("--log") => {
                return context.note("--all checks every log, not only the one that --log names");
            }
            // A backup from Kafka uses `--retry-for` although it has no `--server`.
            Command::Backup(_) => return,
            _ => {}
        }
        if self.command.server_mut().is_some_and(|it| it.server.is_none()) {
            let mut flags = LOGIN_FLAGS.to_vec();
            if !matches!(self.command, Command::Append(_)) && !self.typed.has("--schema-registry") {
                flags.push("--retry-for");
            }
            self.typed.note_no_effect(&flags, "without --server", context);
        }
    }
}

impl Command {
    /// Removes the other logs that flags, environment or configuration file name, so that the command uses `target`.
    pub(crate) fn choose(&mut self, target: LogTarget) {
        match self {
            #[cfg(feature = "program")]
            Command::Top(args) => args.choose(target),
            Command::Bench(args) => args.choose(target),
            _ if target != LogTarget::Directory => {}
            other => {
                if let Some(flags) = other.server_mut() {
                    flags.server = None;
                }
            }
        }
    }

    /// The flags for a server, of the commands that work on either that or a directory.
    fn server_mut(&mut self) -> Option<&mut ServerArgs> {
        match self {
            Command::Append(args) => Some(&mut args.server),
            Command::Read(args) => Some(&mut args.server),
            Command::Info(args) => Some(&mut args.server),
            Command::Backup(args) => Some(&mut args.server),
            Command::Truncate(args) => Some(&mut args.server),
            Command::Logs(args) => Some(args.server_mut()),
            Command::Topics(args) => Some(args.server_mut()),
            Command::Cursors(args) => Some(args.server_mut()),
            Command::Groups(args) => Some(args.server_mut()),
            Command::Transactions(args) => Some(args.server_mut()),
            _ => None,
        }
    }

    /// Whether the command works on the segments of a log in a directory.
    pub(crate) fn uses_segments(&self) -> bool {
        match self {
            Command::Append(args) => args.server.server.is_none(),
            Command::Read(args) => args.server.server.is_none(),
            Command::Info(args) => args.server.server.is_none(),
            #[cfg(feature = "program")]
            Command::Top(args) => args.is_of_directory(),
            Command::Truncate(args) => args.server.server.is_none(),
            Command::DumpIndex(_) | Command::Verify(_) | Command::Repair(_) => true,
            _ => false,
        }
    }

    /// Whether the command takes only the default log if it is given none.
    pub(crate) const fn keeps_to_one_log(&self) -> bool {
        matches!(
            self,
            Command::Append(_)
                | Command::Read(_)
                | Command::DumpIndex(_)
                | Command::Info(_)
                | Command::Truncate(_)
                | Command::Cursors(_)
        )
    }

    /// The value of `--topic`, for the commands that take either that or `--log`.
    pub(crate) fn topic_mut(&mut self) -> Option<&mut Option<LogName>> {
        match self {
            Command::Append(args) => Some(&mut args.topic),
            other => other.partition_mut().map(|(topic, _)| topic),
        }
    }

    /// The values of `--topic` and `--partition`, for the commands that then work on the partition's log. `append`
    /// stays with the topic, whose rules it applies.
    pub(crate) const fn partition_mut(
        &mut self,
    ) -> Option<(&mut Option<LogName>, &mut PartitionArgs)> {
        match self {
            Command::Read(args) => Some((&mut args.topic, &mut args.partition)),
            Command::Truncate(args) => Some((&mut args.topic, &mut args.partition)),
            Command::Info(args) => Some((&mut args.topic, &mut args.partition)),
            Command::Verify(args) => Some((&mut args.topic, &mut args.partition)),
            Command::Repair(args) => Some((&mut args.topic, &mut args.partition)),
            Command::DumpIndex(args) => Some((&mut args.topic, &mut args.partition)),
            #[cfg(feature = "program")]
            Command::Top(args) => Some((&mut args.topic, &mut args.partition)),
            _ => None,
        }
    }

    /// What a command that works on one log does with `--topic`, as the end of a sentence.
    pub(crate) const fn use_of_topic(&self) -> &'static str {
        match self {
            Command::Append(_) => "each record goes to its own partition",
            Command::Read(_) => "all partitions are read",
            Command::Truncate(_) => "all partitions are truncated",
            Command::Verify(_) => "all partitions are checked",
            Command::Repair(_) => "all partitions are repaired",
            _ => SHOWS_ALL,
        }
    }

    /// The target of the warnings that would tell this command's user nothing.
    pub(crate) const fn muted_warnings(&self) -> Option<&'static str> {
        match self {
            // These commands print notes about recovery themselves.
            Command::Append(_) | Command::Truncate(_) => Some(RECOVERY),
            // Nobody rolls a throwaway server back to an earlier release.
            Command::Server(command) if command.is_dev() => Some(ROLLBACK),
            _ => None,
        }
    }
}

impl GlobalArgs {
    pub(crate) fn context(&self) -> Context {
        Context {
            dir: home::directory(&self.dir),
            root: home::directory(&self.dir),
            log: self.log.as_ref().map(|choice| choice.log.clone()).unwrap_or_default(),
            output: self.output,
            progress: !self.no_progress && !self.quiet,
            quiet: self.quiet,
            ..Context::default()
        }
    }
}

/// The whole command line, as clap knows it.
pub(crate) fn command() -> ClapCommand {
    Cli::command()
}

/// The part of the command line that scripts call in loops: `append` or `read`, if `words` have that word. Building all
/// subcommands takes longer than such a call works. It has no help, and its errors must not be shown.
pub(crate) fn frequent_command(words: &[OsString]) -> Option<ClapCommand> {
    let subcommand = words.iter().find_map(|word| match word.to_str()? {
        "append" => Some(AppendArgs::augment_args(ClapCommand::new("append"))),
        "read" => Some(ReadArgs::augment_args(ClapCommand::new("read"))),
        _ => None,
    })?;
    let root = GlobalArgs::augment_args(ClapCommand::new("proglog"));
    Some(root.subcommand(subcommand).subcommand_required(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG_SETTINGS: [&str; 9] = [
        "retain-age",
        "retain-bytes",
        "segment-bytes",
        "max-record-bytes",
        "compact",
        "compress",
        "compact-min-lag",
        "compact-max-lag",
        "retain-deletes",
    ];

    #[test]
    fn the_definitions_hold_together() {
        command().debug_assert();
    }

    fn all(command: &ClapCommand) -> Vec<&ClapCommand> {
        let below = command.get_subcommands().flat_map(all);
        std::iter::once(command).chain(below).collect()
    }

    #[test]
    fn every_value_has_its_variable() {
        // The values that these flags store mustn't come from the environment of a server, which has flags of the same
        // names.
        let is_stored = |long: &str| {
            LOG_SETTINGS.contains(&long) || ["expect", "note", "partitions"].contains(&long)
        };
        for command in all(&command()) {
            let values = command.get_arguments().filter(|arg| arg.get_action().takes_values());
            for (arg, long) in values.filter_map(|arg| Some((arg, arg.get_long()?))) {
                // The variables for `append --key` and `--header` mustn't hide records from `read`, and that for
                // its batches mustn't split the input of a command.
                let has_none = command.get_name() == "read"
                    && ["key", "key-hex", "header", "grep", "batch-records", "partition"]
                        .contains(&long);
                // The sources of schemas imply `--decode`, so a variable would change what every `read` prints.
                let is_for_decoding = long.starts_with("schema") || long == "message";
                // The offsets that are overwritten or deleted are always named on the command line.
                let is_reset = ["reset", "delete"].contains(&command.get_name())
                    && ["topic", "partition", "to"].contains(&long);
                // `PROGLOG_TOPIC` is for `read`: it mustn't redirect the scripts that change or check a log. The other
                // flags describe one input.
                let is_of_one_run =
                    ["append", "truncate", "info", "verify", "repair", "dump-index", "top"]
                        .contains(&command.get_name())
                        && ["topic", "partition", "key-hex", "key-separator", "timestamp"]
                            .contains(&long);
                // These flags of `topics restore` describe one run, and the variables of the limits are a server's.
                let is_of_restore = command.get_name() == "restore"
                    && (["from", "append-from", "as", "id", "skip-offsets"].contains(&long)
                        || long.ends_with("gap-in")
                        || long.starts_with("retain-"));
                // A server's limits mustn't make a script's `append` remove records.
                let is_for_rotation = command.get_name() == "append" && long.starts_with("retain-");
                // A new user mustn't get the password with which the caller logs in.
                let is_new_password = long == "password-file"
                    && command.get_name() == "add"
                    && command.get_arguments().any(|arg| arg.get_long() == Some("users-file"));
                // A variable mustn't widen or narrow an ACL rule.
                let describes_rule = ["add", "remove", "list"].contains(&command.get_name())
                    && command.get_arguments().any(|arg| arg.get_long() == Some("kafka"))
                    && (["topic", "transactional-id", "operation", "host", "principal"]
                        .contains(&long)
                        || long == "resource-pattern-type");
                // `--sort` has none, since topics and groups are sorted by different columns.
                // Nor has `backup --kafka`, which mustn't give the other backups of a machine another source.
                // A variable mustn't make `read` move a group.
                // `dev` reads no variable at all.
                // The gaps of a promotion can't be changed later, so they are chosen on the command line.
                // A variable mustn't make a restore go back to an earlier time unnoticed.
                // The flags for one search have none, and neither has the other name of `--log`.
                if has_none
                    || ["since", "until", "tail", "last"].contains(&long)
                    || long.ends_with("context")
                    || arg.get_id() == log_alias::ID
                    || is_for_decoding
                    || command.get_name() == "dev"
                    || long == "group"
                    || long == "at"
                    || long == "kafka"
                    || is_of_one_run
                    || is_reset
                    || is_of_restore
                    || is_for_rotation
                    || command.get_name() == "promote" && long != "node-name"
                    || long == "sort"
                    || is_new_password
                    || describes_rule
                    || ["create", "set", "delete"].contains(&command.get_name()) && is_stored(long)
                {
                    assert_eq!(arg.get_env(), None, "{} --{long}", command.get_name());
                    continue;
                }
                // `PROGLOG_KEY` is the key of records, so the key that signs tokens has another variable.
                let name = if command.get_name() == "issue" && long == "key" {
                    "signing-key"
                } else {
                    long
                };
                let variable = format!("PROGLOG_{}", name.to_uppercase().replace('-', "_"));
                let env = arg.get_env().and_then(|env| env.to_str());
                assert_eq!(env, Some(variable.as_str()), "{} --{long}", command.get_name());
            }
        }
    }

    #[test]
    fn hints_know_the_target_flags_of_each_command() {
        use crate::cli::reporting::suggestions::{SERVER, TOPIC, target_flags};

        let root = command();
        for above in root.get_subcommands().filter(|it| it.get_name() != "bench") {
            for leaf in all(above).into_iter().filter(|it| !it.has_subcommands()) {
                let name = format!("{} {}", above.get_name(), leaf.get_name());
                let has = |long| leaf.get_arguments().any(|arg| arg.get_long() == Some(long));
                let flags = target_flags(&name);
                assert!(has("topic") || !flags.contains(&TOPIC), "{name}");
                assert!(
                    has("server") == flags.contains(&SERVER) || name == "topics restore",
                    "{name}"
                );
            }
        }
    }

    #[test]
    fn every_subcommand_has_examples() {
        for subcommand in command().get_subcommands() {
            let name = subcommand.get_name();
            let help = subcommand.get_after_long_help().expect(name).to_string();
            assert!(help.contains("Examples:\n  ") && help.contains("proglog"), "{name}");
            assert!(subcommand.get_about().is_some(), "{name}");
        }
    }
}
