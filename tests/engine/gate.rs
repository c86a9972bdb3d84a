//! A gate at which a test holds the threads of a log.

use std::sync::{Condvar, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// Holds all threads but its keeper, or those of one name, until they are let through.
#[derive(Debug)]
pub(crate) struct Gate {
    keeper: ThreadId,
    pub(crate) only_name: Option<&'static str>,
    counts: Mutex<Counts>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Counts {
    n_arrived: u64,
    n_allowed: u64,
}

impl Gate {
    pub(crate) fn new(keeper: ThreadId) -> Gate {
        Gate { keeper, only_name: None, counts: Mutex::default(), changed: Condvar::new() }
    }

    /// Waits to be let through.
    pub(crate) fn pass(&self) {
        let thread = thread::current();
        if thread.id() == self.keeper || self.only_name.is_some_and(|it| thread.name() != Some(it))
        {
            return;
        }
        let mut counts = self.counts.lock().expect("no panic at the gate");
        counts.n_arrived += 1;
        let number = counts.n_arrived;
        self.changed.notify_all();
        let is_held = |counts: &mut Counts| counts.n_allowed < number;
        drop(self.changed.wait_while(counts, is_held).expect("no panic at the gate"));
    }

    /// Waits until `n_arrived` threads have arrived, including those that were let through. `false`
    /// if that takes too long.
    pub(crate) fn wait_for(&self, n_arrived: u64) -> bool {
        let counts = self.counts.lock().expect("no panic at the gate");
        let is_early = |counts: &mut Counts| counts.n_arrived < n_arrived;
        let waited = self.changed.wait_timeout_while(counts, Duration::from_secs(20), is_early);
        !waited.expect("no panic at the gate").1.timed_out()
    }

    /// Waits until `n_arrived` threads have arrived, and returns `true`; `false` if `is_over` holds
    /// first.
    pub(crate) fn wait_for_or(&self, n_arrived: u64, is_over: impl Fn() -> bool) -> bool {
        let has_arrived =
            || self.counts.lock().expect("no panic at the gate").n_arrived >= n_arrived;
        while !is_over() {
            if has_arrived() {
                return true;
            }
            thread::yield_now();
        }
        has_arrived()
    }

    /// Lets one more thread through.
    pub(crate) fn let_one_through(&self) {
        self.counts.lock().expect("no panic at the gate").n_allowed += 1;
        self.changed.notify_all();
    }

    /// Lets all threads through from now on.
    pub(crate) fn open(&self) {
        self.counts.lock().expect("no panic at the gate").n_allowed = u64::MAX;
        self.changed.notify_all();
    }
}
