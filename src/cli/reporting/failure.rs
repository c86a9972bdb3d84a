//! Turns any error into the one report that the user gets: text, or a JSON document with `--output json`.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;

use serde::Serialize;
use serde_json::{Map, Value};

use super::exit::Exit;
use super::output::{OutputFormat, print_json};
use super::suggestions::{PlaceFlags, Scope, complete, without_passwords};
use crate::error::StableCode;
use crate::log::LogError;
use crate::text::printable::printable;

/// An error as it is reported to the user.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Failure {
    #[serde(skip)]
    pub(crate) exit: Exit,
    pub(crate) code: StableCode,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    /// The name of the log, topic, cursor or group that the error is about.
    #[serde(skip)]
    pub(crate) resource: Option<Box<str>>,
    #[serde(flatten)]
    pub(crate) fields: Map<String, Value>,
}

/// `{"error": {"code": ..., "message": ..., "hint": ..., and its numbers}}`
#[derive(Serialize)]
struct ErrorDocument<'a> {
    error: &'a Failure,
}

/// The failure of a system call. `action` completes "can't".
pub(crate) fn failed(action: &str, error: &io::Error) -> Failure {
    Failure::new(StableCode::Io, format!("can't {action}: {error}"))
}

impl Failure {
    /// A failure with the exit code of its class.
    pub(crate) fn new(code: StableCode, message: impl Into<String>) -> Failure {
        let exit = code.row().class.into();
        Failure {
            exit,
            code,
            message: message.into(),
            hint: None,
            resource: None,
            fields: Map::new(),
        }
    }

    /// Replaces the exit code, where the circumstances put an error into another class than its code has.
    pub(crate) fn exit(self, exit: Exit) -> Failure {
        Failure { exit, ..self }
    }

    /// A mistake in the command line, the environment or the configuration file.
    pub(crate) fn usage(message: impl Into<String>) -> Failure {
        Failure::new(StableCode::Usage, message)
    }

    /// A failed system call on a file that isn't part of a log.
    pub(crate) fn io(action: &str, path: &Path, source: &io::Error) -> Failure {
        let message = format!("can't {action} {}: {source}", path.display());
        Failure::new(StableCode::Io, message).field("path", path.display().to_string())
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(without_passwords(&hint.into()));
        self
    }

    /// States that the commands in the hint are about another directory than the caller's, such as a backup.
    pub(crate) fn about(self, dir: &Path) -> Failure {
        let place = PlaceFlags::directory(dir);
        let hint = self.hint.as_ref().map(|hint| complete(hint, &place, &Scope::Unnamed));
        Failure { hint, ..self }
    }

    /// Puts a warning before the hint, if a server may have made a change although its call has failed.
    pub(crate) fn warn_if_unknown(self, warning: &str) -> Failure {
        use StableCode::{AnswerLost, Deadline, Protocol, Unavailable};
        if ![Unavailable, Deadline, Protocol, AnswerLost].contains(&self.code) {
            return self;
        }
        let hint =
            self.hint.as_ref().map_or(warning.to_owned(), |hint| format!("{warning}; {hint}"));
        self.hint(hint)
    }

    pub(crate) fn field(mut self, name: &str, value: impl Into<Value>) -> Failure {
        self.fields.insert(name.into(), value.into());
        self
    }

    /// Converts any error of this layer. `None` if standard output was closed by its reader, which is not a failure.
    pub(crate) fn from_error(error: anyhow::Error) -> Option<Failure> {
        let error = match error.downcast::<Failure>() {
            Ok(failure) => return Some(failure),
            Err(error) => error,
        };
        if let Some(log_error) = error.downcast_ref::<LogError>() {
            return Some(Failure::from(log_error));
        }
        // Other I/O errors are wrapped in a `Failure` where they happen, so this one comes from standard output.
        match error.downcast_ref::<io::Error>() {
            Some(source) if source.kind() == io::ErrorKind::BrokenPipe => None,
            Some(_) => {
                let message = format!("can't write to standard output: {error:#}");
                Some(Failure::new(StableCode::Io, message))
            }
            None => Some(Failure::new(StableCode::Internal, format!("{error:#}"))),
        }
    }

    /// Prints the failure and returns its exit code. If standard error can't be written to, only the code is left.
    pub(crate) fn report(&self, format: OutputFormat, stderr: &mut impl Write) -> Exit {
        let _ = match format {
            OutputFormat::Text => writeln!(stderr, "{self}"),
            OutputFormat::Json => print_json(stderr, &ErrorDocument { error: self }),
        };
        self.exit
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", printable(&self.message))?;
        let Some(hint) = &self.hint else { return Ok(()) };
        // A hint may list commands on indented lines, which can't pass for another message.
        let lines: Vec<_> = hint.split("\n  ").map(printable).collect();
        write!(f, "\nhint: {}", lines.join("\n  "))
    }
}

impl std::error::Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Offset;

    fn report(error: anyhow::Error, format: OutputFormat) -> (Exit, String) {
        let mut stderr = Vec::new();
        let exit = Failure::from_error(error).expect("a failure").report(format, &mut stderr);
        (exit, String::from_utf8(stderr).expect("UTF-8"))
    }

    #[test]
    fn a_log_error_is_found_under_context() {
        let error = LogError::OffsetMismatch { expected: Offset(3), next: Offset(7) };
        let (exit, text) = report(error.clone().into(), OutputFormat::Text);
        assert_eq!(exit, Exit::Precondition);
        assert!(text.starts_with("error: expected offset 3"), "{text}");
        let (_, text) = report(error.into(), OutputFormat::Json);
        let document: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(document["error"]["code"], "offset_mismatch");
        assert_eq!(document["error"]["next"], 7);
        assert!(document["error"]["hint"].is_string());
    }

    #[test]
    fn a_closed_pipe_is_no_failure_but_a_full_disk_is() {
        let closed = io::Error::from(io::ErrorKind::BrokenPipe);
        assert!(Failure::from_error(closed.into()).is_none());
        let full = io::Error::from(io::ErrorKind::StorageFull);
        let (exit, text) = report(full.into(), OutputFormat::Text);
        assert_eq!(exit, Exit::Failed);
        assert!(text.contains("standard output"), "{text}");
    }
}
