//! The choice between a directory and a server, and the rejection of flags that don't apply to the chosen one.

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::cli::reporting::failure::Failure;
use crate::log::{LogChoice, LogName};

/// Flags that only apply to a directory, by their ids in clap.
const OF_A_DIRECTORY: [&str; 5] =
    ["dir", "fsync", "segment_bytes", "max_record_bytes", "hold_bytes"];

/// Flags that only apply to a benchmark of this machine, by their ids in clap.
const OF_A_LOCAL_BENCH: [&str; 5] =
    ["threads", "batch", "fsync", "segment_bytes", "max_record_bytes"];

/// The log that a command uses, if the command line, the environment and the configuration file name several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogTarget {
    /// The subcommand decides: it uses a server if one is named, else the directory.
    AsNamed,
    /// The directory.
    Directory,
    /// The server at `--server`.
    Server,
    /// The server at `--http`.
    Http,
}

/// Chooses the directory or a server. The command line wins over environment and configuration file. It is an error if
/// it names two servers, or a server and a flag that only applies to a directory.
pub(crate) fn log_target(matches: &ArgMatches) -> Result<LogTarget, Failure> {
    let Some((name, subcommand)) = matches.subcommand() else { return Ok(LogTarget::AsNamed) };
    let has_leaves = ["bench", "logs", "topics", "cursors", "groups", "transactions"];
    let leaf = subcommand.subcommand().filter(|_| has_leaves.contains(&name));
    let matches = leaf.map_or(subcommand, |(_, matches)| matches);

    let source = |id: &str| {
        let is_there = matches.ids().any(|known| known.as_str() == id);
        if is_there { matches.value_source(id) } else { None }
    };
    let is_said = |id: &&str| source(id) == Some(ValueSource::CommandLine);
    let has_server = source("server").is_some();
    let has_http = source("http").is_some();

    let target = match (is_said(&"server"), is_said(&"http")) {
        (true, true) => {
            return Err(
                Failure::usage("--server and --http name two servers").hint("leave one out")
            );
        }
        (true, false) => LogTarget::Server,
        (false, true) => LogTarget::Http,
        (false, false) if !has_server && !has_http => return Ok(LogTarget::AsNamed),
        (false, false) if is_said(&"dir") => return Ok(LogTarget::Directory),
        (false, false) if name == "truncate" && is_said(&"hold_bytes") => {
            return Ok(LogTarget::Directory);
        }
        (false, false) => LogTarget::AsNamed,
    };

    let server = if has_http && target != LogTarget::Server { "http" } else { "server" };
    let conflicting: &[&str] = match name {
        "bench" => &OF_A_LOCAL_BENCH,
        "logs" | "topics" => &["dir"],
        _ => &OF_A_DIRECTORY,
    };
    match conflicting.iter().copied().find(is_said) {
        Some(id) => Err(conflict(server, id)),
        None => Ok(target),
    }
}

/// Leaves a command either its log or its topic. The command line wins over environment and configuration file.
pub(crate) fn choose_log_or_topic(
    matches: &ArgMatches,
    log: &mut Option<LogChoice>,
    topic: &mut Option<LogName>,
) -> Result<(), Failure> {
    let Some((name, command)) = matches.subcommand().filter(|_| log.is_some() && topic.is_some())
    else {
        return Ok(());
    };
    let is_said = |id| command.value_source(id) == Some(ValueSource::CommandLine);
    if is_said("log") == is_said("topic") {
        let purpose = match name {
            "append" => "where to append".to_owned(),
            "info" | "dump-index" | "top" => "what to show".to_owned(),
            _ => format!("what to {name}"),
        };
        let message = format!("--log and --topic both say {purpose}");
        return Err(Failure::usage(message).hint("leave one out"));
    }
    if is_said("log") {
        *topic = None
    } else {
        *log = None
    }
    Ok(())
}

fn conflict(server: &str, id: &str) -> Failure {
    let flag = id.replace('_', "-");
    let message = format!("--{flag} can't be used with --{server}: the server has its own");
    Failure::usage(message)
        .hint(format!("leave out --{flag}, or --{server} (also PROGLOG_{})", server.to_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::command;

    fn target_of(words: &str) -> Result<LogTarget, String> {
        let matches = command().try_get_matches_from(words.split(' ')).expect(words);
        log_target(&matches).map_err(|failure| failure.message)
    }

    #[test]
    fn flags_of_a_directory_are_rejected_with_a_server() {
        assert_eq!(target_of("proglog append --server a:1"), Ok(LogTarget::Server));
        assert_eq!(target_of("proglog append --fsync never"), Ok(LogTarget::AsNamed));
        for words in [
            "proglog append --server a:1 --fsync never",
            "proglog append --server a:1 --segment-bytes 1MiB",
            "proglog -d x read --server a:1",
            "proglog info --server a:1 -d x",
            "proglog bench append --server a:1 --threads 2",
            "proglog bench append --http a:1 --fsync never",
            "proglog top -d x --http a:1",
        ] {
            let message = target_of(words).expect_err(words);
            assert!(message.contains("can't be used with --"), "{message}");
        }
        let bench = target_of("proglog -d x bench append --server a:1");
        assert_eq!(bench, Ok(LogTarget::Server), "the directory is for its files");
    }

    #[test]
    fn two_servers_are_not_one() {
        let message = target_of("proglog top --http a:1 --server b:1").expect_err("two");
        assert!(message.contains("two servers"), "{message}");
    }
}
