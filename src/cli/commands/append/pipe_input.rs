//! The input of `append --rotate`. A supervisor such as runit keeps the pipe open for the next logger, so a command
//! that stops must not take a byte that it won't store, or leave half of a line behind.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::pipe_state::PipeState;
use crate::retention::rotation::Appender;
use crate::text::pieces::Delimiter;

/// How long a stop may go unnoticed, and how long it waits for the rest of a line.
const PATIENCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };

/// An input that ends with its current line once the command is stopping.
pub(super) struct PipeInput {
    /// Has no buffer, which would read ahead.
    file: File,
    delimiter: Delimiter,
    state: Arc<PipeState>,
    is_in_line: bool,
}

impl PipeInput {
    pub(super) const fn new(file: File, delimiter: Delimiter, state: Arc<PipeState>) -> PipeInput {
        PipeInput { file, delimiter, state, is_in_line: false }
    }
}

impl Read for PipeInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let is_stopping = self.state.is_stopping();
            if is_stopping && !self.is_in_line {
                return Ok(0);
            }
            let n_ready = poll(&mut [PollFd::new(&self.file, PollFlags::IN)], Some(&PATIENCE))?;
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
