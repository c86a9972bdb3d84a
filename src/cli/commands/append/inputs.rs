//! The inputs of `append`, read by a thread of their own: while one batch is synced, the next one is gathered. The
//! input that is read ahead is bounded, and so is memory.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use bytes::Bytes;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::pipe_state::PipeState;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::stdin;
use crate::cli::system::log_dir::is_log;
use crate::cli::system::log_files::{LogFiles, UsedFile};
use crate::retention::rotation::Appender;
use crate::text::pieces::{BlockReader, Delimiter, PieceError};

/// How many blocks may wait to be appended.
const MAX_WAITING_BLOCKS: usize = 4;

/// A file or standard input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Stdin,
    File(PathBuf),
}

/// A message to the loop of `append`.
pub(crate) enum Event {
    /// The next blocks come from this input.
    Starts(Input),
    /// One or more whole pieces, such as lines.
    Block(Bytes),
    /// A part of a line that is too long for a record. The next part or block continues that line.
    Part(Bytes),
    /// Reading the input failed.
    Broken(PieceError),
    /// No more input will come.
    End,
    /// A signal asked to stop.
    Signal(i32),
}

impl Input {
    /// The inputs that a command line names. `-` is standard input, and so is an empty list.
    pub(crate) fn all(files: &[PathBuf]) -> Vec<Input> {
        let input = |path: &PathBuf| match path.as_os_str() == "-" {
            true => Input::Stdin,
            false => Input::File(path.clone()),
        };
        if files.is_empty() { vec![Input::Stdin] } else { files.iter().map(input).collect() }
    }

    pub(crate) fn name(&self) -> String {
        match self {
            Input::Stdin => "standard input".into(),
            Input::File(path) => path.display().to_string(),
        }
    }

    /// `None` unless the input is a regular file.
    pub(crate) fn file(&self) -> Option<UsedFile> {
        match self {
            Input::Stdin => UsedFile::behind(io::stdin()),
            Input::File(path) => UsedFile::at(path),
        }
    }

    /// Fails if the input would grow as it is read. `own` are the log's files, unless a server has them.
    pub(crate) fn check_is_no_output(
        &self,
        own: Option<&LogFiles>,
        prints_offsets: bool,
    ) -> Result<(), Failure> {
        let Some(file) = self.file() else { return Ok(()) };
        let name = self.name();
        if let Some(path) = own.map_or_else(|| file.in_running_log(), |own| own.find(&file)) {
            let message = format!(
                "{name}: the input is the log's own file {}; nothing was appended",
                path.display()
            );
            return Err(Failure::usage(message)
                .hint("leave it out; `proglog read` prints the records of a log"));
        }
        if prints_offsets && UsedFile::behind(io::stdout()).is_some_and(|out| out.is(&file)) {
            let message = format!("{name}: the input is also the output; nothing was appended");
            return Err(Failure::usage(message).hint("redirect the offsets to another file"));
        }
        Ok(())
    }
}

/// Fails if a file can't be read, before anything is appended.
pub(crate) fn check(inputs: &[Input]) -> Result<(), Failure> {
    for input in inputs {
        let Input::File(path) = input else { continue };
        let metadata = path.metadata().map_err(|error| Failure::io("read", path, &error))?;
        if metadata.is_dir() {
            let error = io::Error::from(io::ErrorKind::IsADirectory);
            let hint = if is_log(path) {
                "name the log to append to with --dir"
            } else {
                "name the files in it one by one"
            };
            return Err(Failure::io("read", path, &error).hint(hint));
        }
    }
    Ok(())
}

/// The size of all inputs together, if all are plain files.
pub(crate) fn total_bytes(inputs: &[Input]) -> Option<u64> {
    let bytes_of = |input: &Input| match input {
        Input::Stdin => None,
        Input::File(path) => {
            path.metadata().ok().filter(std::fs::Metadata::is_file).map(|metadata| metadata.len())
        }
    };
    inputs.iter().map(bytes_of).sum()
}

/// A channel that holds only a few blocks, which bounds the input that is read ahead.
pub(crate) fn channel() -> (SyncSender<Event>, Receiver<Event>) {
    sync_channel(MAX_WAITING_BLOCKS)
}

/// Reads all inputs on a thread of its own.
pub(crate) struct InputReader {
    pub(crate) inputs: Vec<Input>,
    pub(crate) delimiter: Delimiter,
    /// The maximum length of a piece. A longer one can't fit into a record.
    pub(crate) limit: usize,
    /// Set with `--rotate`. A longer piece is then sent in parts, and doesn't end the input.
    pub(super) pipe: Option<Arc<PipeState>>,
    pub(crate) events: SyncSender<Event>,
    /// Set when nothing more is to be read. Blocks that were read before are still sent.
    pub(crate) stopping: Arc<AtomicBool>,
}

impl InputReader {
    pub(crate) fn start(self) {
        // Nobody joins this thread, because it may wait for standard input forever. It writes nothing.
        std::thread::spawn(move || {
            if self.inputs.iter().all(|input| self.read(input)) {
                self.send(Event::End);
            }
        });
    }

    fn send(&self, event: Event) -> bool {
        self.events.send(event).is_ok()
    }

    fn open(&self, input: &Input) -> io::Result<Box<dyn Read>> {
        let file = match input {
            Input::Stdin if self.pipe.is_none() => return Ok(Box::new(stdin())),
            Input::Stdin => File::from(io::stdin().as_fd().try_clone_to_owned()?),
            Input::File(path) => File::open(path)?,
        };
        let delimiter = self.delimiter;
        Ok(match self.pipe.clone() {
            Some(state) => Box::new(PipeInput { file, delimiter, state, is_in_line: false }),
            None => Box::new(file),
        })
    }

    /// Reads one input. Returns whether to continue with the next.
    fn read(&self, input: &Input) -> bool {
        if !self.send(Event::Starts(input.clone())) {
            return false;
        }
        let mut blocks = match self.open(input) {
            Ok(source) => BlockReader::new(source, self.delimiter, self.limit),
            Err(error) => {
                self.send(Event::Broken(error.into()));
                return false;
            }
        };
        while !self.stopping.load(Ordering::SeqCst) {
            let event = match blocks.next_block() {
                Ok(Some(block)) => Event::Block(block),
                Ok(None) => return true,
                Err(PieceError::TooLong { .. }) if self.pipe.is_some() => {
                    Event::Part(blocks.take_part())
                }
                Err(error) => {
                    self.send(Event::Broken(error));
                    return false;
                }
            };
            if !self.send(event) {
                return false;
            }
        }
        self.send(Event::End);
        false
    }
}

// The input of `append --rotate`. A supervisor such as runit keeps the pipe open for the next logger, so a command
// that stops must not take a byte that it won't store, or leave half of a line behind.

/// How long a stop may go unnoticed, and how long it waits for the rest of a line.
const MAX_WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };

/// An input that ends with its current line once the command is stopping.
struct PipeInput {
    /// Has no buffer, which would read ahead.
    file: File,
    delimiter: Delimiter,
    state: Arc<PipeState>,
    is_in_line: bool,
}

impl Read for PipeInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let is_stopping = self.state.is_stopping();
            if is_stopping && !self.is_in_line {
                return Ok(0);
            }
            let n_ready = poll(&mut [PollFd::new(&self.file, PollFlags::IN)], Some(&MAX_WAIT))?;
            if n_ready == 0 && is_stopping {
                return Ok(0);
            } else if n_ready == 0 {
                continue;
            }

            let n_wanted = if is_stopping { buffer.len().min(1) } else { buffer.len() };
            let n_read = match self.file.read(&mut buffer[..n_wanted]) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                read => read?,
            };
            let last = buffer[..n_read].last();
            self.is_in_line = last.is_some_and(|last| Delimiter::Byte(*last) != self.delimiter);
            return Ok(n_read);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(files: &[PathBuf], delimiter: Delimiter) -> Vec<String> {
        let (events, receiver) = channel();
        let inputs = Input::all(files);
        InputReader {
            inputs,
            delimiter,
            limit: 1000,
            pipe: None,
            events,
            stopping: Arc::default(),
        }
        .start();
        let mut seen = Vec::new();
        while let Ok(event) = receiver.recv() {
            match event {
                Event::Starts(input) => seen.push(format!("starts {}", input.name())),
                Event::Block(block) => seen.push(format!("block {}", block.len())),
                Event::Part(part) => seen.push(format!("part {}", part.len())),
                Event::Broken(error) => seen.push(format!("broken {error}")),
                Event::Signal(signal) => seen.push(format!("signal {signal}")),
                Event::End => seen.push("end".into()),
            }
            if seen.last().is_some_and(|last| last == "end" || last.starts_with("broken")) {
                break;
            }
        }
        seen
    }

    #[test]
    fn files_come_in_order_and_a_missing_one_ends_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = dir.path().join("first");
        let second = dir.path().join("second");
        std::fs::write(&first, "a\nb").expect("written");
        std::fs::write(&second, "").expect("written");
        let missing = dir.path().join("missing");
        let lines = Delimiter::Byte(b'\n');
        let name = |path: &PathBuf| format!("starts {}", path.display());
        assert_eq!(
            events(&[first.clone(), second.clone()], lines),
            [name(&first), "block 2".into(), "block 1".into(), name(&second), "end".into()]
        );
        let seen = events(&[missing.clone(), first], lines);
        assert_eq!(seen[0], name(&missing));
        assert!(seen[1].starts_with("broken No such file"), "{seen:?}");
    }

    #[test]
    fn inputs_are_checked_before_anything_is_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let failure = check(&[Input::File(dir.path().into())]).expect_err("a directory");
        assert!(failure.message.contains("directory"), "{failure}");
        let missing = Input::File(dir.path().join("missing"));
        assert!(check(&[Input::Stdin, missing]).is_err());
        assert!(check(&[Input::Stdin]).is_ok());
    }

    #[test]
    fn a_dash_is_standard_input() {
        assert_eq!(Input::all(&[]), [Input::Stdin]);
        assert_eq!(Input::all(&["-".into(), "a".into()]), [Input::Stdin, Input::File("a".into())]);
    }
}
