//! What every subcommand gets in addition to its own flags.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use super::output::OutputFormat;
use super::streams::stderr;
use crate::text::printable::printable;

/// The values of the global flags.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) dir: PathBuf,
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
            let _ = stderr().write_all(format!("note: {}\n", printable(text)).as_bytes());
        }
    }

    /// Whether the user would see a progress bar.
    pub(crate) fn shows_progress(&self) -> bool {
        self.progress && io::stderr().is_terminal()
    }

    pub(crate) fn is_json(&self) -> bool {
        self.output == OutputFormat::Json
    }
}
