//! The help that clap can't lay out: the subcommands in groups, and what `-h` shows on one screen of 24 lines.

use std::ffi::OsString;
use std::fmt::Write;

use clap::{Arg, Command};

use super::help_text::{compact, laid_out, width, wrapped};

/// The groups of subcommands. The short help explains the first group, and lists the others by name only.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Main", &["append", "read", "dump-index", "verify", "serve", "dev"]),
    ("Data", &["info", "topics", "logs", "groups", "cursors", "transactions"]),
    ("Maintenance", &["backup", "restore", "repair", "truncate", "pack"]),
    ("Server", &["top", "cluster", "promote", "bucket"]),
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

/// Lays out the help for this terminal: the short one, unless the words ask for the long one.
pub(crate) fn with_help(command: Command, words: &[OsString]) -> Command {
    let width = width();
    let is_long = words.iter().any(|word| word == "--help" || word == "help");
    let command = laid_out(command, width);
    if is_long {
        let template = long_template(&command, width);
        return compact(with_directory_first(command)).help_template(template);
    }
    let text = short_text(&command, width);
    let mut command = command.override_help(text);
    for help in &SCREENS {
        if let Some(text) = short_text_of(help, &command, width) {
            command = command.mut_subcommand(help.command, |it| it.override_help(text));
        }
    }
    command
}

/// Moves `--dir` from the global options to the top, in the help of the commands that newcomers start with.
fn with_directory_first(mut root: Command) -> Command {
    let dir = root.get_arguments().find(|flag| flag.get_id() == "dir").cloned();
    let dir = dir.map(|flag| flag.help_heading(None::<&str>).display_order(0));
    for name in ["append", "read", "dump-index", "verify", "serve"] {
        if root.find_subcommand(name).is_some() {
            root = root.mut_subcommand(name, |command| command.args(dir.clone()));
        }
    }
    root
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

/// Leaves out the flags that this build lacks. `None` if it lacks the subcommand.
fn short_text_of(help: &Screen, root: &Command, width: usize) -> Option<String> {
    let Screen { command: name, operands, flags, end } = help;
    let command = root.find_subcommand(name)?;
    let row = |(long, summary): &(&str, &str)| {
        let mut all = command.get_arguments().chain(root.get_arguments());
        all.find(|flag| flag.get_long() == Some(long) && !flag.is_hide_set())
            .map(|flag| flag_row(flag, summary))
    };
    let rows = Vec::from_iter(flags.iter().filter_map(row));
    let columns = rows.iter().map(|(term, _)| term.len()).max()?;
    let mut notes = format!("{}\n\nUsage: proglog {name} [OPTIONS]{operands}\n\n", about(command));
    for (term, summary) in rows {
        let _ = writeln!(notes, "  {term:columns$}  {summary}");
    }
    Some(screen(&notes, end, width))
}

/// A flag with the name of its value, and the summary with the flag's default unless it names one itself.
fn flag_row(flag: &Arg, summary: &str) -> (String, String) {
    let mut term = format!("--{}", flag.get_long().unwrap_or_default());
    if flag.get_action().takes_values()
        && let Some([value, ..]) = flag.get_value_names()
    {
        let _ = write!(term, " {value}");
    }
    match flag.get_default_values() {
        [default, ..] if !summary.contains("[default") => {
            (term, format!("{summary} [default: {}]", default.to_string_lossy()))
        }
        _ => (term, summary.to_owned()),
    }
}

fn screen(notes: &str, end: &str, width: usize) -> String {
    // The lines at the end aren't a paragraph, so each is wrapped by itself.
    let end = end.lines().map(|line| wrapped(line, width)).collect::<Vec<_>>().join("\n");
    format!("{}\n{end}\n", wrapped(notes, width))
}

// What `-h` shows for the subcommands that have too many flags for one screen.

/// The short help of one subcommand.
pub(super) struct Screen {
    pub(super) command: &'static str,
    /// What follows the options in the usage.
    pub(super) operands: &'static str,
    /// The flags that most people need, with a summary. Their own texts are too long for one line each.
    pub(super) flags: &'static [(&'static str, &'static str)],
    pub(super) end: &'static str,
}

const SCREENS: [Screen; 4] = [APPEND, READ, SERVE, DEV];

const DIR: (&str, &str) = ("dir", "The directory of the logs");
const SERVER: (&str, &str) = ("server", "Use this server instead of a directory");

const APPEND: Screen = Screen {
    command: "append",
    operands: " [FILE]...",
    flags: &[
        DIR,
        ("log", "Append to this named log"),
        ("retain-bytes", "Remove the oldest records beyond this size"),
        ("compress", "Compress what --retain-bytes keeps"),
        ("format", "line, json, raw or base64"),
        ("key", "The key of each record"),
        ("key-separator", "Take each line's key from before this, such as :"),
        ("header", "A header of each record; repeatable"),
        ("expect-offset", "Append only if the first record gets this offset"),
        ("fsync", "always, interval:1s or never"),
        ("print-offsets", "Print each record's offset once it is stored"),
        ("topic", "Append to the partitions of this topic"),
        SERVER,
    ],
    end: "
Examples:
  echo hello | proglog append
  ./service | proglog append --retain-bytes 1GiB --compress
  echo ann:tea | proglog append --topic orders --key-separator :

`proglog append --help` shows all options, also those for TLS and logins.",
};

const READ: Screen = Screen {
    command: "read",
    operands: " [-- COMMAND...]",
    flags: &[
        DIR,
        ("log", "Read this named log"),
        ("offset", "start, end, N, -N, A:B or @TIME"),
        ("since", "Only records from this time on: 1h, 22:00, 2026-12-19"),
        ("until", "Only records before this time"),
        ("tail", "Only the last N matches"),
        ("follow", "Wait for more records at the end"),
        ("format", "value, json, raw, or a template such as '%o %v'"),
        ("key", "Only records with this key"),
        ("grep", "Only records whose value matches"),
        ("decode", "Print Avro and Protobuf as JSON"),
        ("cursor", "Start at this cursor, and move it past what is printed"),
        ("topic", "Read all partitions of this topic, merged by time"),
        SERVER,
    ],
    end: "
Examples:
  proglog read --grep ERROR --tail 10 --follow
  proglog read --topic orders --group mailer -- ./send

`proglog read --help` shows all options, also those for TLS and logins.",
};

const SERVE: Screen = Screen {
    command: "serve",
    operands: "",
    flags: &[
        DIR,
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
    ],
    end: "
Example:
  proglog serve --kafka-addr 127.0.0.1:9092 --retain-age 30d

`proglog serve --help` shows all options, also those for a cluster.",
};

const DEV: Screen = Screen {
    command: "dev",
    operands: " [-- COMMAND...]",
    flags: &[
        ("topic", "Create this topic first; repeatable"),
        ("free-ports", "Use free ports, as is always done with a COMMAND"),
        ("kafka-addr", "Where Kafka listens"),
        ("http-addr", "Where HTTP listens"),
        ("grpc-addr", "Where gRPC listens"),
        ("kafka-partitions", "The partitions of a new topic"),
        ("no-kafka-auto-create", "Don't create the topics that clients ask for"),
        ("dir", "Keep the records here [default: they are removed]"),
        ("output", "Print the addresses as text or json"),
    ],
    end: "
A COMMAND finds the server in KAFKA_BOOTSTRAP_SERVERS and PROGLOG_SERVER.

Examples:
  proglog dev --topic orders:6 --topic prices:cleanup.policy=compact
  proglog dev --topic orders:6 -- npm test

`proglog dev --help` shows all options, also those for TLS, logins and ACLs.",
};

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
    fn the_short_help_of_a_subcommand_has_its_flags_and_fits_a_small_terminal() {
        for help in &SCREENS {
            let text = short_text_of(help, &command(), 80).expect("the subcommand exists");
            assert_fits_a_small_terminal(&text);
            for (long, _) in help.flags {
                assert!(text.contains(&format!("\n  --{long} ")), "--{long} in {text}");
            }
        }
    }
}
