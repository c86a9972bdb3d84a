//! Turns the words of the command line, the environment and the configuration file into the command to run.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};

use super::args::{Cli, Command, command, frequent_command};
use super::commands::append::AppendArgs;
use super::parsing::guesses::Guess;
use super::parsing::log_target::{self, LogTarget};
use super::parsing::settings::{self, ConfigFile};
use super::parsing::short_help::with_help;
use super::parsing::typed_flags::TypedFlags;
use super::parsing::{log_alias, missing, partition_hints, place_flags, usage_error};
use super::reporting::context::Context;
use super::reporting::failure::Failure;
use super::reporting::suggestions::{LOG, PlaceFlags, commands_with, target_flags};
use super::system::log_dir;
use super::target::Target;
use crate::log::LogName;

pub(super) fn parse(words: &[OsString]) -> anyhow::Result<Cli> {
    if settings::is_isolated(command, words) {
        return parse_isolated(words);
    }

    // Laying out the help takes longer than many commands run, so it is done only if there is something to show.
    let matches = match frequent_command(words).map(|command| settings::matches(command, words)) {
        Some(Ok(matches)) => matches,
        _ => settings::matches(command(), words)
            .or_else(|_| settings::matches(with_help(command(), words), words))?,
    };
    let cli = Cli::from_arg_matches(&matches)?;
    let Some(path) = &cli.global.config else {
        let configured_server = place_flags::configured_server(None);
        return complete(Cli { configured_server, ..cli }, words, &matches, None);
    };

    // Parse again, now with the values of the file as defaults.
    let (command, file) = settings::with_config_file(command(), path)?;
    let configured_server = place_flags::configured_server(Some(&command));
    let matches = settings::matches(command, words)?;
    let cli = Cli { configured_server, ..Cli::from_arg_matches(&matches)? };
    complete(cli, words, &matches, Some(&file))
}

/// Parses the command line alone, without the environment and a configuration file.
fn parse_isolated(words: &[OsString]) -> anyhow::Result<Cli> {
    let command = with_help(settings::without_environment(command()), words);
    let matches = command.try_get_matches_from(words)?;
    let cli = Cli::from_arg_matches(&matches)?;
    if cli.global.config.is_some() {
        let hint = "leave out --config, or use `proglog serve`";
        return Err(Failure::usage("`dev` reads no configuration file").hint(hint).into());
    }
    complete(cli, words, &matches, None)
}

/// Tries to understand a command line that clap rejects. A guess that only reads and has one meaning is run; any other
/// is suggested in the error.
pub(super) fn guess(words: &[OsString], error: anyhow::Error) -> anyhow::Result<Cli> {
    let Some(rejection) = error.downcast_ref::<clap::Error>() else { return Err(error) };
    if rejection.kind() == ErrorKind::ValueValidation
        && usage_error::is_about_name(rejection)
        && let Some(name) = rejection.get(ContextKind::InvalidValue)
        && let Some(hint) = partition_hint(&name.to_string(), words)
    {
        return Err(usage_failure(rejection).hint(hint).into());
    }

    if !is_about_unknown_word(rejection) {
        return Err(error);
    }
    if let Some(failure) = missing::failure(rejection) {
        return Err(failure.into());
    }

    match Guess::of(&command(), words, &|topic| has_topic(topic, words)) {
        Some(guess) if guess.is_safe => {
            let cli = parse(&guess.to_words())?;
            let context = cli.global.context();
            if !context.is_json() {
                context.note(&format!("this is `{guess}`"));
            }
            Ok(cli)
        }
        Some(guess) if guess.is_valid(&command()) => {
            Err(usage_failure(rejection).hint(guess.hint()).into())
        }
        _ => Err(error),
    }
}

/// Whether clap has rejected a word that it doesn't know. It takes such a word for the value of a `--tail` before it.
fn is_about_unknown_word(rejection: &clap::Error) -> bool {
    let flag = rejection.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
    match rejection.kind() {
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand => true,
        ErrorKind::ValueValidation if flag.starts_with("--tail") || flag.starts_with("--last") => {
            let word = rejection.get(ContextKind::InvalidValue).map(ToString::to_string);
            word.is_some_and(|word| word == "help" || log_dir::is_log(&word))
        }
        _ => false,
    }
}

/// The directory or the server that a command line names, even if the rest of the line is wrong. Hints look into it.
pub(super) fn place(words: &[OsString]) -> Option<(Target, Context)> {
    let mut line = Vec::from(["proglog", "topics", "list"].map(OsString::from));
    line.extend(place_flags::typed(words));
    let mut cli = parse(&line).ok()?;
    let context = cli.context();
    let Command::Topics(mut args) = cli.command else { return None };
    Some((args.server_mut().target(&context.root).ok()?, context))
}

fn has_topic(topic: &LogName, words: &[OsString]) -> bool {
    place(words).is_some_and(|(target, _)| target.logs_covered_by(topic).is_ok())
}

pub(super) fn partition_hint(name: &str, words: &[OsString]) -> Option<String> {
    let (target, context) = place(words)?;
    partition_hints::hint(name, &target, &context, command(), words)
}

/// Finds out whether the files of `append` are meant as a record, or as a topic.
fn guess_input(args: &mut AppendArgs, words: &[OsString]) -> Result<(), Failure> {
    let guess = Guess::of_record(&command(), words, &args.files, &|topic| has_topic(topic, words));
    if let Some(guess) = guess.as_ref().filter(|guess| guess.has_found_topic) {
        let failure = Failure::io("read", &args.files[0], &rustix::io::Errno::NOENT.into());
        return Err(failure.hint(format!("to append to the topic, {}", guess.hint())));
    }
    args.meant_record = guess.map(|guess| guess.to_string());
    Ok(())
}

/// Completes the parsed command line: decides which log it uses if several are named, and records where values come
/// from.
fn complete(
    mut cli: Cli,
    words: &[OsString],
    matches: &ArgMatches,
    file: Option<&ConfigFile>,
) -> anyhow::Result<Cli> {
    let target = log_target::log_target(matches)?;
    let name = matches.subcommand_name().unwrap_or_default();
    let alias = log_alias::typed(matches)?;
    let is_log_typed =
        alias.is_some() || matches.value_source("log") == Some(ValueSource::CommandLine);
    let action = matches.subcommand().and_then(|(_, matches)| matches.subcommand_name());
    cli.only_shows = matches!(action, Some("list" | "describe"));
    cli.typed = TypedFlags::of(matches);
    cli.names_log = is_log_typed || cli.typed.has("--topic");
    cli.global.log = alias.or(cli.global.log.take());
    if let Command::Restore(args) = &mut cli.command {
        // As for a backup, a default must not leave logs out.
        let log = cli.global.log.take();
        args.only = if is_log_typed { log } else { None };
    } else if !target_flags(name).contains(&LOG) {
        if is_log_typed {
            let hint = format!("it is for {}", commands_with(LOG).join(", "));
            return Err(Failure::usage(format!("`{name}` doesn't take --log")).hint(hint).into());
        }
        cli.global.log = None;
    }

    choose_logs(&mut cli, matches)?;
    choose_target(&mut cli, target);

    match &mut cli.command {
        Command::Append(args) => {
            args.typed.clone_from(&cli.typed);
            args.note_environment(matches);
            guess_input(args, words)?;
        }
        Command::Read(args) => args.typed.clone_from(&cli.typed),
        Command::Logs(args) => args.keep_only_given(&cli.typed),
        Command::Topics(args) => args.keep_only_given(&cli.typed),
        Command::Backup(args) => {
            // A default for other commands, from the environment or a file, must not leave logs out of a backup.
            if !is_log_typed {
                cli.global.log = None;
            }
            args.only.clone_from(&cli.global.log);
            #[cfg(feature = "program")]
            args.check_source(matches)?;
        }
        Command::Pack(args) => args.only.clone_from(&cli.global.log),
        Command::Restore(args) => {
            if let Some(target) = args.target.take() {
                if matches.value_source("dir") == Some(ValueSource::CommandLine) {
                    let failure = Failure::usage("DIR and --dir name two directories");
                    return Err(failure.hint("leave one out").into());
                }
                cli.global.dir = target;
            }
        }
        Command::Server(subcommand) => subcommand.note_settings(command, matches, file),
        _ => {}
    }

    cli.place = find_place(&cli, matches, target);
    Ok(cli)
}

/// Leaves the command a topic, one log or neither, of what `--topic`, `--partition` and `--log` name.
fn choose_logs(cli: &mut Cli, matches: &ArgMatches) -> Result<(), Failure> {
    drop_configured_topic(&mut cli.command, &cli.typed);
    if let Some(topic) = cli.command.topic_mut() {
        log_target::choose_log_or_topic(matches, &mut cli.global.log, topic)?;
    }
    let Some((topic, partition)) = cli.command.partition_mut() else { return Ok(()) };
    partition.narrow(topic, &mut cli.global.log, &cli.typed)
}

/// Drops a topic from the configuration file where it mustn't count: it would narrow `verify --all`, and let a bare
/// `repair --accept-loss` discard its records.
fn drop_configured_topic(command: &mut Command, typed: &TypedFlags) {
    match command {
        Command::Verify(args) if args.all => args.topic = None,
        Command::Repair(args) if !typed.has("--topic") => args.topic = None,
        _ => {}
    }
}

/// The flags for the directory or the server that the command has been left with.
fn find_place(cli: &Cli, matches: &ArgMatches, target: LogTarget) -> PlaceFlags {
    let uses_directory = target == LogTarget::Directory || cli.command.uses_segments();
    let of_server = if uses_directory { None } else { place_flags::of_server(matches, target) };
    of_server.unwrap_or_else(|| {
        let root = cli.global.context().root;
        place_flags::of_directory(matches, &root, cli.configured_server.is_some())
    })
}

/// Leaves the command only the directory or the server that it has to use.
fn choose_target(cli: &mut Cli, target: LogTarget) {
    cli.command.choose(target);
    // The directory may be meant although a default server is set, so `intended_log::check` then asks for a flag.
    if let Command::Truncate(args) = &mut cli.command
        && target == LogTarget::AsNamed
        && log_dir::is_standalone(&cli.global.context().root)
    {
        args.server.server = None;
    }
}

/// Turns an error of clap into a failure with one message and one hint, without the usage and the colors.
pub(super) fn usage_failure(error: &clap::Error) -> Failure {
    let message = match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand => {
            "a subcommand is missing".to_owned()
        }
        _ => usage_error::message(error),
    };
    let text = error.to_string();
    let tip = text.lines().find_map(|line| line.trim().strip_prefix("tip: "));
    Failure::usage(message).hint(tip.unwrap_or("`proglog --help` lists commands and options"))
}
