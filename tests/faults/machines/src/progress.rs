//! What the clients know together: the time, the end of the log, and when something was last acknowledged.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::history::Span;

#[derive(Debug, Default)]
struct Acknowledged {
    /// When the last acknowledgement came.
    last: Duration,
    /// The longest time between two of them.
    longest_pause: Duration,
    /// When the newest append began that was acknowledged.
    newest_begun: Duration,
}

/// Shared by all clients of a cluster.
#[derive(Debug)]
pub(crate) struct Progress {
    begun: Instant,
    end: AtomicU64,
    truncated_before: AtomicU64,
    is_over: AtomicBool,
    acknowledged: Mutex<Acknowledged>,
    changed: Condvar,
    /// The first response that no node may give.
    wrong_response: Mutex<Option<String>>,
}

impl Progress {
    pub(crate) fn new() -> Progress {
        Progress {
            begun: Instant::now(),
            end: AtomicU64::new(0),
            truncated_before: AtomicU64::new(0),
            is_over: AtomicBool::new(false),
            acknowledged: Mutex::default(),
            changed: Condvar::new(),
            wrong_response: Mutex::default(),
        }
    }

    fn acknowledged(&self) -> MutexGuard<'_, Acknowledged> {
        self.acknowledged.lock().expect("nobody panics with it")
    }

    /// The time since the clients began.
    pub(crate) fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The end of the log, as far as a client has seen it.
    pub(crate) fn end(&self) -> u64 {
        self.end.load(Ordering::Relaxed)
    }

    pub(crate) fn has_seen_end(&self, end: u64) {
        self.end.fetch_max(end, Ordering::Relaxed);
    }

    /// The highest offset at which the log may have been emptied.
    pub(crate) fn truncated_before(&self) -> u64 {
        self.truncated_before.load(Ordering::SeqCst)
    }

    pub(crate) fn will_truncate(&self, before: u64) {
        self.truncated_before.fetch_max(before, Ordering::SeqCst);
    }

    pub(crate) fn acknowledge(&self, span: Span) {
        let mut acknowledged = self.acknowledged();
        let pause = span.ended.saturating_sub(acknowledged.last);
        acknowledged.longest_pause = acknowledged.longest_pause.max(pause);
        acknowledged.last = acknowledged.last.max(span.ended);
        acknowledged.newest_begun = acknowledged.newest_begun.max(span.begun);
        self.changed.notify_all();
    }

    /// Waits until an append is acknowledged that began after `since`.
    ///
    /// # Errors
    /// There was none in time.
    pub(crate) fn wait_for_append(&self, since: Duration, timeout: Duration) -> Result<(), String> {
        let is_older = |acknowledged: &mut Acknowledged| acknowledged.newest_begun <= since;
        let waited = self.changed.wait_timeout_while(self.acknowledged(), timeout, is_older);
        if waited.expect("nobody panics with it").1.timed_out() {
            return Err(format!("no append was acknowledged within {timeout:?}"));
        }
        Ok(())
    }

    pub(crate) fn report_wrong_response(&self, response: String) {
        self.wrong_response.lock().expect("nobody panics with it").get_or_insert(response);
    }

    /// Fails once a node has given a response that none may give.
    pub(crate) fn check_responses(&self) -> Result<(), String> {
        let wrong_response = self.wrong_response.lock().expect("nobody panics with it").clone();
        wrong_response.map_or(Ok(()), Err)
    }

    pub(crate) fn longest_pause(&self) -> Duration {
        self.acknowledged().longest_pause
    }

    pub(crate) fn end_clients(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }
}
