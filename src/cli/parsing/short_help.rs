//! The short help of plain `proglog` and `proglog -h`: the first things to know, on one screen of 24 lines.

use std::ffi::OsString;
use std::fmt::Write;

use clap::Command;

use super::help_text::{laid_out, width, wrapped};

/// The subcommands that most people need. The others are listed by name only.
const MAIN: [&str; 8] = ["append", "read", "info", "verify", "repair", "truncate", "serve", "top"];

const END: &str = "
Examples:
  echo hello | proglog append
  proglog read --offset -10 --follow
  proglog --dir /var/lib/events verify

`--dir` names the log's directory; without it, it is ./proglog-data.
`proglog COMMAND -h` shows its options, `proglog --help` those of all.";

/// Lays out the help for this terminal: the short one, unless the words ask for the long one.
pub(crate) fn with_help(command: Command, words: &[OsString]) -> Command {
    let width = width();
    let is_long = words.iter().any(|word| word == "--help" || word == "help");
    let command = laid_out(command, width);
    if is_long {
        return command;
    }
    let text = text(&command, width);
    command.override_help(text)
}

fn text(command: &Command, width: usize) -> String {
    let about =
        |command: &Command| command.get_about().map(ToString::to_string).unwrap_or_default();
    let (main, others): (Vec<&Command>, Vec<&Command>) =
        command.get_subcommands().partition(|command| MAIN.contains(&command.get_name()));
    let mut notes = format!("{}\n\nUsage: proglog [OPTIONS] COMMAND\n\n", about(command));
    for command in main {
        let _ = writeln!(notes, "  {:10}{}", command.get_name(), about(command));
    }
    let others: Vec<&str> = others.into_iter().map(Command::get_name).collect();
    let _ = writeln!(notes, "  {:10}{}", "and", others.join(", "));
    // These lines aren't a paragraph, so each is wrapped by itself.
    let end = END.lines().map(|line| wrapped(line, width)).collect::<Vec<_>>().join("\n");
    format!("{}\n{end}\n", wrapped(&notes, width))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::command;

    #[test]
    fn it_fits_a_small_terminal_and_names_every_subcommand() {
        let text = text(&command(), 80);
        assert!(text.lines().count() < 24, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        for subcommand in command().get_subcommands() {
            assert!(text.contains(subcommand.get_name()), "{subcommand}");
        }
    }
}
