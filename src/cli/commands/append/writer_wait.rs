//! Waits for another writer of a directory. The input of an append may exist only in its pipe, so giving up loses it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::args::AppendArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::LogError;

/// The wait without `--retry-for`. Short appends from scripts may come at the same time.
const MIN_WAIT: Duration = Duration::from_secs(2);

/// The same with `--rotate`. When a service restarts, its previous pipe may still be storing the last lines.
const ROTATING_WAIT: Duration = Duration::from_secs(10);

const MANY_WRITERS: &str = "a server takes records from many at once: `proglog serve` and `proglog append --server HOST:PORT`";

/// How long one command waits each time that it opens a log, or the set of them.
pub(super) struct WriterWait<'a> {
    context: &'a Context,
    retry_for: Option<Duration>,
    min_wait: Duration,
    /// Whether a wait was so long that the user has got a note.
    has_waited_long: AtomicBool,
}

impl<'a> WriterWait<'a> {
    pub(super) const fn new(args: &AppendArgs, context: &'a Context) -> Self {
        let retry_for = args.server.retry_for;
        let min_wait = if args.rotation.is_on() { ROTATING_WAIT } else { MIN_WAIT };
        WriterWait { context, retry_for, min_wait, has_waited_long: AtomicBool::new(false) }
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
            if waited < self.min_wait {
                continue;
            }
            if waited >= self.retry_for.unwrap_or_default() {
                let advice = match self.retry_for {
                    Some(_) => "a longer --retry-for waits longer for the other writer",
                    None => "--retry-for 1m waits for the other writer",
                };
                return Err(Failure::from(error).hint(format!("{advice}; {MANY_WRITERS}")));
            }
            if !self.has_waited_long.swap(true, Ordering::Relaxed) {
                let dir = self.context.root.display();
                self.context.note(&format!(
                    "another writer is using {dir}; waiting for as long as --retry-for allows"
                ));
            }
        }
    }
}
