//! The context that every subcommand gets in addition to its own flags.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use super::exit::Exit;
use super::failure::Failure;
use super::output::OutputFormat;
use super::streams::stderr;
use super::suggestions::{PlaceFlags, Scope, complete, without_passwords};
use crate::log::LogName;
use crate::text::printable::printable;

/// The values of the global flags.
#[derive(Clone, Debug, Default)]
pub(crate) struct Context {
    /// The directory with the segments: `--dir` itself, or the named log's directory in it.
    pub(crate) dir: PathBuf,
    /// The directory that `--dir` names.
    pub(crate) root: PathBuf,
    pub(crate) log: LogName,
    /// The directory or the server that the commands in hints are about.
    pub(crate) place: PlaceFlags,
    /// The logs that they are about.
    pub(crate) scope: Scope,
    pub(crate) output: OutputFormat,
    /// Whether progress bars are allowed. They also need a terminal.
    pub(crate) progress: bool,
    /// Whether notes are left out.
    pub(crate) quiet: bool,
}

impl Context {
    /// The context for one of the logs of a command that covers several.
    pub(crate) fn of_log(&self, log: &LogName) -> Context {
        Context { log: log.clone(), scope: Scope::Log(log.clone()), ..self.clone() }
    }

    /// The context for hints that aren't about the command's own log or topic.
    pub(crate) fn of_all_logs(&self) -> Context {
        Context { scope: Scope::Unnamed, ..self.clone() }
    }

    /// Completes the commands in a text with this context's target.
    pub(crate) fn complete(&self, text: &str) -> String {
        complete(text, &self.place, &self.scope)
    }

    /// Completes the commands in the hint of a failure. A server's message may suggest some, too.
    pub(crate) fn complete_hint(&self, failure: Failure) -> Failure {
        let hint = failure.hint.as_ref().map(|hint| self.complete(hint));
        Failure { message: self.complete(&failure.message), hint, ..failure }
    }

    /// Prints a note on standard error, unless `--quiet` is given.
    pub(crate) fn note(&self, text: &str) {
        self.print_line("note", text);
    }

    /// Like [`Context::note`], for something that may harm the user.
    pub(crate) fn warn(&self, text: &str) {
        self.print_line("warning", text);
    }

    fn print_line(&self, kind: &str, text: &str) {
        if !self.quiet {
            let text = without_passwords(&self.complete(text));
            // If standard error is closed, there is no way to report that.
            let _ = stderr().write_all(format!("{kind}: {}\n", printable(&text)).as_bytes());
        }
    }

    /// Prints a failure after which the command goes on, and returns its exit code.
    pub(crate) fn report(&self, failure: Failure) -> Exit {
        self.complete_hint(failure).report(self.output, &mut stderr())
    }

    /// Prints a status, whose problems may be those of any log, and completes the commands in it.
    pub(crate) fn print_status(
        &self,
        out: &mut impl Write,
        print: impl FnOnce(&mut Vec<u8>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut text = Vec::new();
        print(&mut text)?;
        let context = self.of_all_logs();
        for line in String::from_utf8_lossy(&text).lines() {
            writeln!(out, "{}", context.complete(line))?;
        }
        out.flush()
    }

    /// Whether the user would see a progress bar.
    pub(crate) fn shows_progress(&self) -> bool {
        self.progress && io::stderr().is_terminal()
    }

    pub(crate) fn is_json(&self) -> bool {
        self.output == OutputFormat::Json
    }
}
