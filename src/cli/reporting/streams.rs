//! Standard input, output and error that wait until they are ready, even if they are non-blocking.
//!
//! The program that started this one may have made them so, as node, ssh and some supervisors do. Then a read or a
//! write fails where it would have to wait. The flag belongs to all processes that have the same open file, so it stays
//! as it is.
//!
//! A server must not wait for its standard error, so it writes there through a queue.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Stdin, Write};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::{panic, thread};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;

use super::log_queue::{LogQueue, Priority};
use crate::text::printable::Escaping;

/// The size of the buffer of [`stdout`]. `read` writes once it has this much, so a write is up to one record longer.
/// It should still fit into the 64 KiB of a pipe, since a longer write always has to wait for the pipe's reader.
pub(crate) const STDOUT_BUFFER_BYTES: usize = 60 << 10;

/// The queue of standard error, if this process is a server.
static QUEUE: OnceLock<LogQueue> = OnceLock::new();

/// A stream that waits where a non-blocking one fails with `WouldBlock`.
#[derive(Debug)]
pub(crate) struct BlockingStream<S>(S);

pub(crate) fn stdin() -> BlockingStream<Stdin> {
    BlockingStream(io::stdin())
}

/// Standard error, without a buffer. A message has to be written in one call, so that others don't get into it.
pub(crate) fn stderr() -> Escaping<StyledStderr> {
    Escaping(StyledStderr(Priority::Error))
}

/// Standard error for text with colors, whose foreign parts are escaped already.
#[derive(Debug)]
pub(crate) struct StyledStderr(pub(super) Priority);

impl Write for StyledStderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(queue) = QUEUE.get() else { return BlockingStream(io::stderr()).write(bytes) };
        queue.push(self.0, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends all further writes to standard error through a queue. The process has to call [`flush_stderr`] before it ends.
pub(crate) fn queue_stderr() -> io::Result<()> {
    let announce = |n_lines| {
        tracing::error!(
            n_lines,
            "lines of this log were dropped, since standard error wasn't read fast enough"
        );
    };
    thread::Builder::new().name("proglog-stderr".to_owned()).spawn(move || {
        loop {
            QUEUE.wait().write_next(&mut BlockingStream(io::stderr()), announce);
        }
    })?;
    QUEUE.get_or_init(LogQueue::default);
    panic::set_hook(Box::new(report_panic));
    Ok(())
}

/// Replaces the standard hook, which would wait for the reader without a limit.
fn report_panic(panic: &panic::PanicHookInfo<'_>) {
    let mut text =
        format!("thread '{}' {panic}\n", thread::current().name().unwrap_or("<unnamed>"));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text.push_str(&backtrace.to_string());
    }
    let _ = stderr().write_all(text.as_bytes());
    flush_stderr();
}

/// Waits for a limited time until the queue of standard error is empty.
pub(crate) fn flush_stderr() {
    if let Some(queue) = QUEUE.get() {
        queue.flush();
    }
}

/// The number of lines for which the queue of standard error had no room.
pub(crate) fn n_dropped_lines() -> u64 {
    QUEUE.get().map_or(0, LogQueue::n_dropped)
}

/// Whether a write to standard output would have to wait for its reader now.
pub(crate) fn is_stdout_full() -> bool {
    poll(&mut [PollFd::new(&io::stdout(), PollFlags::OUT)], Some(&Timespec::default())) == Ok(0)
}

/// Standard output with a buffer of its own. The one of `std` is flushed at each line end.
pub(crate) fn stdout() -> io::Result<BufWriter<BlockingStream<File>>> {
    let descriptor = io::stdout().as_fd().try_clone_to_owned()?;
    Ok(BufWriter::with_capacity(STDOUT_BUFFER_BYTES, BlockingStream(File::from(descriptor))))
}

/// Standard output for a command whose exit code is a verdict. Once the reader has closed it, the rest of the output is
/// dropped, and the command runs to its end.
pub(crate) struct IgnoringClosedPipe<W> {
    out: W,
    is_closed: bool,
}

impl<W: Write> IgnoringClosedPipe<W> {
    pub(crate) const fn new(out: W) -> IgnoringClosedPipe<W> {
        IgnoringClosedPipe { out, is_closed: false }
    }

    fn unless_closed(&mut self, call: impl FnOnce(&mut W) -> io::Result<()>) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let result = call(&mut self.out);
        self.is_closed = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::BrokenPipe);
        if self.is_closed { Ok(()) } else { result }
    }
}

impl<W: Write> Write for IgnoringClosedPipe<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unless_closed(|out| out.write_all(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unless_closed(Write::flush)
    }
}

/// Prints help or a usage error. clap can do that by itself, in color, but stops halfway if the stream is non-blocking.
pub(crate) fn print_of_clap(error: &clap::Error) -> io::Result<()> {
    let is_error = error.use_stderr();
    let flags = if is_error { fcntl_getfl(io::stderr()) } else { fcntl_getfl(io::stdout()) };
    if !flags.is_ok_and(|flags| flags.contains(OFlags::NONBLOCK)) {
        return error.print();
    }
    let text = error.render().to_string();
    if is_error {
        return stderr().write_all(text.as_bytes());
    }
    let mut out = stdout()?;
    out.write_all(text.as_bytes())?;
    out.flush()
}

impl<S: Read + AsFd> Read for BlockingStream<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        when_ready(&mut self.0, PollFlags::IN, |stream| stream.read(buffer))
    }
}

impl<S: Write + AsFd> Write for BlockingStream<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        when_ready(&mut self.0, PollFlags::OUT, |stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Repeats a read or a write for as long as it would block.
fn when_ready<S: AsFd>(
    stream: &mut S,
    until: PollFlags,
    mut call: impl FnMut(&mut S) -> io::Result<usize>,
) -> io::Result<usize> {
    loop {
        match call(stream) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => wait(&*stream, until)?,
            result => return result,
        }
    }
}

/// Waits until the stream is ready or broken. The next read or write tells which.
fn wait(stream: &impl AsFd, until: PollFlags) -> io::Result<()> {
    match poll(&mut [PollFd::new(stream, until)], None) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use rustix::fs::fcntl_setfl;

    use super::*;

    #[test]
    fn a_pipe_that_does_not_block_is_waited_for_at_both_ends() {
        let (reader, writer) = io::pipe().expect("a pipe");
        fcntl_setfl(&reader, OFlags::NONBLOCK).expect("a flag");
        fcntl_setfl(&writer, OFlags::NONBLOCK).expect("a flag");
        let sent: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_le_bytes).collect();
        let received = thread::scope(|scope| {
            let receiving = scope.spawn(|| {
                let mut received = Vec::new();
                BlockingStream(reader).read_to_end(&mut received).map(|_| received)
            });
            BlockingStream(writer).write_all(&sent).expect("all of it is written");
            receiving.join().expect("no panic")
        });
        assert!(received.expect("all of it is read") == sent);
    }
}
