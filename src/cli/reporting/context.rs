//! The context that every subcommand gets in addition to its own flags.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use super::output::OutputFormat;
use super::streams::stderr;
use crate::log::LogName;
use crate::text::printable::printable;

/// The subcommands that take `--log`.
pub(crate) const LOG_COMMANDS: [&str; 11] = [
    "append",
    "read",
    "info",
    "verify",
    "repair",
    "truncate",
    "pack",
    "dump-index",
    "top",
    "cursors",
    "backup",
];

/// The commands that hints suggest if a log, a topic, a group or a transaction is missing, or exists already.
const CATALOG_COMMANDS: [&str; 8] = [
    "logs list",
    "logs create NAME",
    "logs set NAME",
    "topics list",
    "topics create NAME",
    "topics set NAME",
    "groups list",
    "transactions list",
];

/// The values of the global flags.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    /// The directory with the segments: `--dir` itself, or the named log's directory in it.
    pub(crate) dir: PathBuf,
    /// The directory that `--dir` names.
    pub(crate) root: PathBuf,
    pub(crate) log: LogName,
    /// The flags that were typed to name a directory or a server, each after a space. Suggested commands need them, too.
    pub(crate) place_flags: String,
    pub(crate) output: OutputFormat,
    /// Whether progress bars are allowed. They also need a terminal.
    pub(crate) progress: bool,
    /// Whether notes are left out.
    pub(crate) quiet: bool,
}

impl Context {
    /// Prints a note on standard error, unless `--quiet` is given.
    pub(crate) fn note(&self, text: &str) {
        if !self.quiet {
            // If standard error is closed, there is no way to report that.
            let _ = stderr()
                .write_all(format!("note: {}\n", printable(&self.for_log(text))).as_bytes());
        }
    }

    /// Like [`for_log`], with the log that `--log` names.
    pub(crate) fn for_log(&self, text: &str) -> String {
        for_log(&self.log, text)
    }

    /// Adds the place to the commands for logs, topics, groups and transactions that a text suggests.
    pub(crate) fn for_place(&self, text: &str) -> String {
        CATALOG_COMMANDS.into_iter().fold(text.to_owned(), |text, command| {
            let placed = format!("`proglog {command}{}`", self.place_flags);
            text.replace(&format!("`proglog {command}`"), &placed)
        })
    }

    /// Prints a note of a command that works on a directory, and names that directory in the commands that it suggests
    /// for the same log.
    pub(crate) fn note_for_directory(&self, text: &str) {
        let placed = format!("`proglog{} ", self.place_flags);
        let text = ["repair", "truncate"].into_iter().fold(text.to_owned(), |text, command| {
            let suggested = format!("`proglog {command}");
            text.replace(&suggested, &self.for_log(&suggested).replace("`proglog ", &placed))
        });
        self.note(&text);
    }

    /// Whether the user would see a progress bar.
    pub(crate) fn shows_progress(&self) -> bool {
        self.progress && io::stderr().is_terminal()
    }

    pub(crate) fn is_json(&self) -> bool {
        self.output == OutputFormat::Json
    }
}

/// Adds `--log` to the commands that a text suggests, which would otherwise be for the default log.
pub(super) fn for_log(log: &LogName, text: &str) -> String {
    if log.is_default() {
        return text.to_owned();
    }
    LOG_COMMANDS.into_iter().fold(text.to_owned(), |text, command| {
        text.replace(&format!("`proglog {command}"), &format!("`proglog --log={log} {command}"))
    })
}
