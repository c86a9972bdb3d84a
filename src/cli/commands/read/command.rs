//! The command of `read --cursor NAME -- COMMAND`, as a writer. It is started only if there is input for it.

use std::ffi::OsString;
use std::io::{self, ErrorKind, PipeWriter, Write};
use std::process::{Child, ExitStatus};

use super::watchdog::Watchdog;
use crate::cli::reporting::output::quoted;
use crate::platform::file_limit::unraised_command;

/// The capacity of a pipe. Nobody can tell whether a command has read that much, so its exit code alone counts.
const BUFFER_BYTES: usize = 64 << 10;

/// The input of one run of a command.
pub(super) struct CommandInput<'a> {
    words: &'a [OsString],
    buffer: Vec<u8>,
    child: Option<Running>,
    /// Why the command hasn't got all that was written.
    failure: Option<io::Error>,
}

/// Why the records of a run don't count as consumed.
pub(super) struct CommandFailure {
    pub(super) message: String,
    /// Whether the command was started, so that a record may be the cause.
    pub(super) has_run: bool,
}

struct Running {
    process: Child,
    input: PipeWriter,
    watchdog: Option<Watchdog>,
}

impl Running {
    fn start(words: &[OsString]) -> io::Result<Running> {
        let (reader, input) = io::pipe()?;
        let watchdog = Watchdog::start(&input).map_err(|error| {
            io::Error::other(format!("its watchdog, /proc/self/exe, didn't start: {error}"))
        })?;
        let process = unraised_command(&words[0]).args(&words[1..]).stdin(reader).spawn()?;
        if let Some(watchdog) = &watchdog {
            watchdog.watch(&process);
        }
        Ok(Running { process, input, watchdog })
    }

    fn wait(mut self) -> io::Result<ExitStatus> {
        drop(self.input);
        if let Some(watchdog) = &self.watchdog {
            watchdog.end_input();
        }
        let status = self.process.wait()?;
        if let Some(watchdog) = self.watchdog {
            watchdog.dismiss();
        }
        Ok(status)
    }
}

impl<'a> CommandInput<'a> {
    /// `words` are the program and its arguments.
    pub(super) const fn new(words: &'a [OsString]) -> CommandInput<'a> {
        CommandInput { words, buffer: Vec::new(), child: None, failure: None }
    }

    fn send(&mut self) -> io::Result<()> {
        let child = match &mut self.child {
            Some(child) => child,
            none => none.insert(Running::start(self.words)?),
        };
        child.input.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    /// Ends the input, and waits for the command. Fails unless that has got all of it, and exits with 0.
    pub(super) fn finish(mut self) -> Result<(), CommandFailure> {
        let fits_into_pipe = self.child.is_none();
        if self.failure.is_none() && !self.buffer.is_empty() {
            let is_unread =
                |error: &io::Error| fits_into_pipe && error.kind() == ErrorKind::BrokenPipe;
            self.failure = self.send().err().filter(|error| !is_unread(error));
        }
        let has_run = self.child.is_some();
        let what = match (self.child.map(Running::wait), &self.failure) {
            (Some(Ok(status)), _) if !status.success() => format!("failed ({status})"),
            (None | Some(Ok(_)), None) => return Ok(()),
            (None, Some(error)) => format!("can't be run: {error}"),
            (Some(Ok(_)), Some(_)) => "ended before it had read all records".to_owned(),
            (Some(Err(error)), _) => format!("can't be waited for: {error}"),
        };
        Err(CommandFailure {
            message: format!("the command {} {what}", quoted(&self.words[0])),
            has_run,
        })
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
