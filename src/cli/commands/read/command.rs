//! The command of `read --cursor NAME -- COMMAND`, as a writer. It is started only if there is input for it.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Write};
use std::process::{Child, Command, Stdio};

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;

/// The capacity of a pipe. Nobody can tell whether a command has read that much, so its exit code alone counts.
const BUFFER_BYTES: usize = 64 << 10;

/// The input of one run of a command.
pub(super) struct CommandInput<'a> {
    words: &'a [OsString],
    buffer: Vec<u8>,
    child: Option<Child>,
    /// Why the command hasn't got all that was written.
    failure: Option<io::Error>,
}

impl<'a> CommandInput<'a> {
    /// `words` are the program and its arguments.
    pub(super) const fn new(words: &'a [OsString]) -> CommandInput<'a> {
        CommandInput { words, buffer: Vec::new(), child: None, failure: None }
    }

    fn send(&mut self) -> io::Result<()> {
        let child = match &mut self.child {
            Some(child) => child,
            none => none.insert(
                Command::new(&self.words[0])
                    .args(&self.words[1..])
                    .stdin(Stdio::piped())
                    .spawn()?,
            ),
        };
        child.stdin.as_mut().ok_or(ErrorKind::BrokenPipe)?.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    /// Ends the input, and waits for the command. Fails unless that has got all of it, and exits with 0.
    pub(super) fn finish(mut self) -> Result<(), Failure> {
        let fits_into_pipe = self.child.is_none();
        if self.failure.is_none() && !self.buffer.is_empty() {
            let is_unread =
                |error: &io::Error| fits_into_pipe && error.kind() == ErrorKind::BrokenPipe;
            self.failure = self.send().err().filter(|error| !is_unread(error));
        }
        let what = match (self.child.as_mut().map(Child::wait), &self.failure) {
            (Some(Ok(status)), _) if !status.success() => format!("failed ({status})"),
            (None | Some(Ok(_)), None) => return Ok(()),
            (None, Some(error)) => format!("can't be run: {error}"),
            (Some(Ok(_)), Some(_)) => "ended before it had read all records".to_owned(),
            (Some(Err(error)), _) => format!("can't be waited for: {error}"),
        };
        let message =
            format!("the command {} {what}; the cursor stays where it was", quoted(&self.words[0]));
        Err(Failure::new(Exit::Failed, "command_failed", message)
            .hint("the next run gets the same records again"))
    }
}

impl Write for CommandInput<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.failure.is_none() && self.buffer.len() > BUFFER_BYTES {
            self.failure = self.send().err();
        }
        // `finish` reports the cause.
        if self.failure.is_some() { Err(ErrorKind::BrokenPipe.into()) } else { Ok(bytes.len()) }
    }

    /// Nothing is due before the input ends.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
