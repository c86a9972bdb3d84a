//! The context that every subcommand gets in addition to its own flags.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use super::exit::Exit;
use super::failure::Failure;
use super::output::OutputFormat;
use super::streams::stderr;
use super::suggestions::{PlaceFlags, Scope, complete, without_passwords};
use crate::log::{CatalogReader, LogChoice, LogName};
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
        // Only a directory can be asked later whether the name needs its `~0`.
        let is_of_server = matches!(self.place, PlaceFlags::Server(_));
        let choice = if is_of_server { log.alone() } else { log.clone().into() };
        Context { log: log.clone(), scope: Scope::Log(choice), ..self.clone() }
    }

    /// The log of a command that was given a name which may stand for a topic with several partitions.
    pub(crate) fn bare_log(&self) -> Option<&LogName> {
        match &self.scope {
            Scope::Log(choice) if choice.is_bare() => Some(&choice.log),
            _ => None,
        }
    }

    /// The context's log as hints name it: with `~0` if it is the first of several partitions.
    pub(crate) fn log_in_hints(&self) -> LogChoice {
        let Scope::Log(choice) = &self.scope else { return self.log.clone().into() };
        let has_several = || {
            let catalog = CatalogReader::open(&self.root).ok()?.load().ok()?;
            Some(catalog.topic(&choice.log).ok()?.len() > 1)
        };
        let is_directory = matches!(self.place, PlaceFlags::Directory(_));
        if choice.is_bare() && is_directory && has_several() == Some(true) {
            choice.log.alone()
        } else {
            choice.clone()
        }
    }

    /// The context for hints that aren't about the command's own log or topic.
    pub(crate) fn of_all_logs(&self) -> Context {
        Context { scope: Scope::Unnamed, ..self.clone() }
    }

    /// Completes the commands in a text with this context's target.
    pub(crate) fn complete(&self, text: &str) -> String {
        if self.bare_log().is_some() && text.contains("`proglog ") {
            return complete(text, &self.place, &Scope::Log(self.log_in_hints()));
        }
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
