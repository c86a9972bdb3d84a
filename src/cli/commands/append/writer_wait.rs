//! Waits for another writer of a directory. The input of an append may exist only in its pipe, so giving up loses it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::args::AppendArgs;
use super::pipe_state::PipeState;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
#[cfg(feature = "program")]
use crate::cli::system::running_server::RunningServer;
use crate::log::LogError;
use crate::retention::rotation::Appender;

/// The wait without `--retry-for`. Short appends from scripts may come at the same time.
const MIN_WAIT: Duration = Duration::from_secs(2);

/// The same with `--rotate`. The previous pipe runs until its service has stopped, for which systemd allows 90 s.
const PIPE_WAIT: Duration = Duration::from_secs(120);

const MANY_WRITERS: &str = "a server takes records from many at once: `proglog serve` and `proglog append --server HOST:PORT`";

/// How long one command waits each time that it opens a log, or the set of them.
pub(super) struct WriterWait<'a> {
    context: &'a Context,
    retry_for: Option<Duration>,
    pipe: Option<&'a PipeState>,
    /// Whether a wait was so long that the user has got a note.
    has_waited_long: AtomicBool,
}

impl<'a> WriterWait<'a> {
    pub(super) const fn new(
        args: &AppendArgs,
        pipe: Option<&'a PipeState>,
        context: &'a Context,
    ) -> Self {
        let retry_for = args.server.retry_for;
        WriterWait { context, retry_for, pipe, has_waited_long: AtomicBool::new(false) }
    }

    /// Calls `open` until no other writer is in its way, or the time is up.
    pub(super) fn open<T>(&self, open: impl Fn() -> Result<T, LogError>) -> Result<T, Failure> {
        let start = Instant::now();
        loop {
            // Each attempt waits a little by itself.
            let error = match open() {
                Err(error @ LogError::InUse { .. }) => error,
                opened => return Ok(opened?),
            };
            let waited = start.elapsed();
            if waited < MIN_WAIT {
                continue;
            }
            let limit = self.limit();
            if waited >= limit {
                let advice = match self.retry_for {
                    None if self.pipe.is_none() => "--retry-for 1m waits for the other writer",
                    _ => "a longer --retry-for waits longer for the other writer",
                };
                return Err(Failure::from(error).hint(format!("{advice}; {MANY_WRITERS}")));
            }
            if !self.has_waited_long.swap(true, Ordering::Relaxed) {
                let dir = self.context.root.display();
                let reason = if Some(limit) == self.retry_for {
                    "as long as --retry-for allows"
                } else {
                    "up to two minutes"
                };
                self.context.note(&format!("another writer is using {dir}; waiting for {reason}"));
            }
        }
    }

    fn limit(&self) -> Duration {
        let retry_for = self.retry_for.unwrap_or_default();
        match self.pipe {
            Some(pipe) if pipe.is_stopping() => Duration::ZERO,
            // A server won't leave by itself.
            #[cfg(feature = "program")]
            Some(_) if RunningServer::of(&self.context.root).is_some() => retry_for,
            Some(_) => retry_for.max(PIPE_WAIT),
            None => retry_for,
        }
    }
}
