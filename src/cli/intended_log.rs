//! Refuses a command that could act on another log than its user has meant.
//!
//! Such a command is never redirected, since a script would then begin to write somewhere else.

use std::env;

use super::args::{Cli, Command};
use super::parsing::place_flags::server_flag;
use super::reporting::context::Context;
use super::reporting::failure::Failure;
use super::reporting::output::quoted;
use super::system::stop::Stop;
use super::target::Target;

pub(super) fn check(cli: &mut Cli, context: &Context) -> Result<(), Failure> {
    check_server(cli, context)?;
    check_topic(cli)?;
    check_partition(&mut cli.command, context)
}

/// Refuses a command that would use a directory which wasn't typed, while other commands use a configured server.
fn check_server(cli: &Cli, context: &Context) -> Result<(), Failure> {
    if cli.typed.has("--dir") {
        return Ok(());
    }
    let dir = quoted(context.root.as_os_str());
    if let Command::Bench(args) = &cli.command
        && args.has_server()
        && !cli.typed.has("--server")
        && !cli.typed.has("--http")
    {
        let message =
            "`bench` calls no server that only a variable or the configuration file names";
        return Err(Failure::usage(message).hint(format!(
            "add `--dir {dir}` to measure this disk, or add --server or --http with the address. What `bench append` \
             sends to a server stays in its log"
        )));
    }

    let Some(address) = &cli.configured_server else { return Ok(()) };
    let server = server_flag(address);
    let for_server = match &cli.command {
        Command::Pack(_) => "a server packs its logs by itself".to_owned(),
        command if !command.uses_segments() => return Ok(()),
        Command::Truncate(_) => format!("add `{}` for the server", server.trim_start()),
        _ => format!("`proglog info{server}` shows the damage that the server has found"),
    };
    let message = format!(
        "PROGLOG_SERVER or the configuration file names a server, but this command would use the directory {dir}"
    );
    Err(Failure::usage(message).hint(format!("add `--dir {dir}` for that directory; {for_server}")))
}

/// Refuses a command that would use another log than the topic in `PROGLOG_TOPIC`, which only `read` follows.
fn check_topic(cli: &Cli) -> Result<(), Failure> {
    let Some(topic) = env::var_os("PROGLOG_TOPIC").filter(|topic| !topic.is_empty()) else {
        return Ok(());
    };
    let topic = quoted(&topic);
    let hint = match &cli.command {
        Command::Bench(args) if args.has_server() => {
            "`bench` uses a server's default log; to do that, put `PROGLOG_TOPIC=` before the command".to_owned()
        }
        Command::Read(_) => return Ok(()),
        command if cli.names_log || !command.keeps_to_one_log() => return Ok(()),
        Command::Append(args) if args.rotates() => {
            format!("add `--log {topic}` for that log, or `--log @default` for the default one")
        }
        _ => format!("add `--topic {topic}` for that topic, or `--log @default` for the default log"),
    };
    Err(Failure::usage("PROGLOG_TOPIC names a topic, but only `read` follows that variable")
        .hint(hint))
}

/// Refuses the name of a topic with several partitions, if the command would take it for the first of them.
fn check_partition(command: &mut Command, context: &Context) -> Result<(), Failure> {
    let root = &context.root;
    if let Command::Read(args) = &*command {
        for choice in args.repeated_logs().iter().skip(1).filter(|choice| choice.is_bare()) {
            let target = args.server.lasting_target(root, &choice.log, false, &Stop::default())?;
            target.check_one_partition(&choice.log, Some(command.use_of_topic()))?;
        }
    }

    let Some(log) = context.bare_log() else { return Ok(()) };
    let target = match command {
        // A pipe has to keep running when its topic grows.
        Command::Append(args) if args.rotates() => return Ok(()),
        Command::Verify(args) if args.all => return Ok(()),
        // The server is asked with the command's own patience.
        Command::Append(args) => args.server.lasting_target(root, log, false, &Stop::default())?,
        Command::Read(args) => args.server.lasting_target(root, log, false, &Stop::default())?,
        Command::Truncate(args) => args.server.target(root)?,
        Command::Cursors(args) => {
            return args.server_mut().target(root)?.check_one_partition(log, None);
        }
        _ if command.uses_segments() => Target::directory(root),
        // `info` and `top` check a server themselves, since they also serve to look at one that has problems.
        _ => return Ok(()),
    };
    target.check_one_partition(log, Some(command.use_of_topic()))
}
