//! The help that clap can't lay out: the subcommands in groups, and what `proglog -h` and `proglog serve -h` show on one
//! screen of 24 lines.

use std::ffi::OsString;
use std::fmt::Write;

use clap::Command;

use super::help_text::{laid_out, width, wrapped};

/// The groups of subcommands. The short help explains the first group, and lists the others by name only.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Main", &["append", "read", "dump-index", "verify", "serve", "dev"]),
    ("Data", &["info", "topics", "logs", "groups", "cursors", "transactions"]),
    ("Maintenance", &["backup", "restore", "repair", "truncate", "pack"]),
    ("Server", &["top", "cluster", "bucket"]),
    ("Security", &["certs", "users", "token", "acl"]),
    ("Other", &["bench", "completions", "man"]),
];

/// The width of the column with the names of subcommands.
const NAME_COLUMNS: usize = 14;

const END: &str = "
Examples:
  echo hello | proglog append
  proglog read --offset -10 --follow

`--dir` names the log's directory; without it, it is ./proglog-data.
`proglog COMMAND -h` shows its options, `proglog --help` all commands.";

/// The flags of `serve` that most people need. Their own texts are too long for one line each.
const COMMON_SERVE_FLAGS: [(&str, &str); 15] = [
    ("dir", "The directory of the logs"),
    ("config", "A TOML file with values for flags"),
    ("kafka-addr", "Where Kafka's clients connect; off by default"),
    ("http-addr", "Where HTTP listens"),
    ("grpc-addr", "Where gRPC listens"),
    ("fsync", "always, interval:DURATION or never"),
    ("retain-age", "Remove records older than this, such as 30d"),
    ("retain-bytes", "Limit the size of each log, such as 100GiB"),
    ("bucket", "Keep a backup in s3://NAME/PREFIX"),
    ("tls-cert", "The server's certificate; turns TLS on"),
    ("tls-key", "The private key of that certificate"),
    ("users-file", "The users who may log in with a password"),
    ("acl-policy-file", "The rules for who may do what"),
    ("insecure", "Allow other machines without TLS and logins"),
    ("check-config", "Check and print the settings, instead of serving"),
];

const END_OF_SERVE: &str = "
Example:
  proglog serve --kafka-addr 127.0.0.1:9092 --retain-age 30d

`proglog serve --help` shows all options, also those for a cluster.";

/// Lays out the help for this terminal: the short one, unless the words ask for the long one.
pub(crate) fn with_help(command: Command, words: &[OsString]) -> Command {
    let width = width();
    let is_long = words.iter().any(|word| word == "--help" || word == "help");
    let command = laid_out(command, width);
    if is_long {
        let template = long_template(&command, width);
        return command.help_template(template);
    }
    let text = short_text(&command, width);
    let Some(serve_text) = short_text_of_serve(&command, width) else {
        return command.override_help(text);
    };
    command.override_help(text).mut_subcommand("serve", |serve| serve.override_help(serve_text))
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// The groups that this build has, with their subcommands.
fn groups(root: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let find =
        |names: &[&str]| names.iter().filter_map(|name| root.find_subcommand(name)).collect();
    let mut groups: Vec<(&str, Vec<&Command>)> =
        GROUPS.iter().map(|(title, names)| (*title, find(names))).collect();
    groups.retain(|(_, commands)| !commands.is_empty());
    groups
}

/// One row for each subcommand, with its summary.
fn rows(commands: &[&Command]) -> String {
    let row =
        |command: &&Command| format!("  {:NAME_COLUMNS$}{}\n", command.get_name(), about(command));
    commands.iter().map(row).collect()
}

/// The layout of `proglog --help`. clap fills in the words in braces.
fn long_template(root: &Command, width: usize) -> String {
    let style = root.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (title, commands) in groups(root) {
        let rows = wrapped(&rows(&commands), width);
        let _ = write!(template, "{style}{title} commands:{style:#}\n{rows}\n\n");
    }
    format!("{template}{style}Global options:{style:#}\n{{options}}{{after-help}}")
}

fn short_text(root: &Command, width: usize) -> String {
    let groups = groups(root);
    let mut notes = format!("{}\n\nUsage: proglog [OPTIONS] COMMAND\n\n", about(root));
    let _ = writeln!(notes, "{}", rows(&groups[0].1));
    for (title, commands) in &groups[1..] {
        let names: Vec<&str> = commands.iter().map(|command| command.get_name()).collect();
        let _ = writeln!(notes, "  {:NAME_COLUMNS$}{}", format!("{title}:"), names.join(", "));
    }
    screen(&notes, END, width)
}

/// `None` in a build without the server.
fn short_text_of_serve(root: &Command, width: usize) -> Option<String> {
    let serve = root.find_subcommand("serve")?;
    let mut notes = format!("{}\n\nUsage: proglog serve [OPTIONS]\n\n", about(serve));
    for (long, summary) in COMMON_SERVE_FLAGS {
        let mut flags = serve.get_arguments().chain(root.get_arguments());
        let flag = flags.find(|flag| flag.get_long() == Some(long))?;
        let mut term = format!("--{long}");
        if flag.get_action().takes_values() {
            let _ = write!(term, " {}", flag.get_value_names()?.first()?);
        }
        let _ = write!(notes, "  {term:24}{summary}");
        if let Some(default) = flag.get_default_values().first() {
            let _ = write!(notes, " [default: {}]", default.to_string_lossy());
        }
        notes.push('\n');
    }
    Some(screen(&notes, END_OF_SERVE, width))
}

fn screen(notes: &str, end: &str, width: usize) -> String {
    // The lines at the end aren't a paragraph, so each is wrapped by itself.
    let end = end.lines().map(|line| wrapped(line, width)).collect::<Vec<_>>().join("\n");
    format!("{}\n{end}\n", wrapped(notes, width))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::command;

    #[track_caller]
    fn assert_fits_a_small_terminal(text: &str) {
        assert!(text.lines().count() <= 24, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }

    #[test]
    fn every_subcommand_is_in_one_group() {
        let root = command();
        let mut all = Vec::from_iter(root.get_subcommands().map(Command::get_name));
        let grouped = groups(&root).into_iter().flat_map(|(_, commands)| commands);
        let mut grouped = Vec::from_iter(grouped.map(Command::get_name));
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }

    #[test]
    fn the_short_help_fits_a_small_terminal() {
        assert_fits_a_small_terminal(&short_text(&command(), 80));
    }

    #[cfg(feature = "program")]
    #[test]
    fn the_short_help_of_serve_fits_a_small_terminal() {
        let text = short_text_of_serve(&command(), 80).expect("each of its flags exists");
        assert_fits_a_small_terminal(&text);
    }
}
