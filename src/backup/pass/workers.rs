//! Works on several logs at once. Each log takes a few calls, so a pass from a distant server mostly waits for them.
//!
//! A worker is a thread that has one log open at a time. The workers share one connection, and [`Budget`] keeps them
//! from all transferring much at once.

use std::panic::resume_unwind;
use std::thread;

use crate::backup::error::BackupError;
use crate::backup::observer::Stop;
use crate::backup::outcome::Outcome;
use crate::locks::{Condvar, Mutex};

const N_WORKERS: usize = 32;

/// A transfer counts with at most the usual size of one response, since it has only two of those in memory.
const MAX_SHARE_BYTES: u64 = 2 << 20;

/// Four large transfers fill the connection's window. More would only take memory, and time out on a slow link.
const BUDGET_BYTES: u64 = 4 * MAX_SHARE_BYTES;

/// Calls `work` for each item. The results, and what `work` adds to its outcome, keep the order of the items. After
/// a failure no further item is begun, and those in progress are finished.
pub(super) fn run<I: Send, T: Send>(
    is_concurrent: bool,
    stop: &Stop,
    items: Vec<I>,
    outcome: &mut Outcome,
    work: impl Fn(I, &mut Outcome) -> Result<T, BackupError> + Sync,
) -> Result<Vec<T>, BackupError> {
    let n_workers = if is_concurrent { N_WORKERS.min(items.len()) } else { 1 };
    let waiting = Mutex::new(Some(items.into_iter().enumerate()));
    let take_next = || waiting.lock().as_mut()?.next();
    let worker = || {
        let mut done = Vec::new();
        while let Some((position, item)) = take_next() {
            let mut of_item = Outcome::default();
            let result = stop.check().and_then(|()| work(item, &mut of_item));
            if result.is_err() {
                *waiting.lock() = None;
            }
            done.push((position, result, of_item));
        }
        done
    };

    let mut done = thread::scope(|scope| {
        // At the limit of threads, those that have started do all the work.
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, worker).ok();
        let helpers = Vec::from_iter((1..n_workers).map_while(spawn));
        let mut done = worker();
        for helper in helpers {
            done.extend(helper.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        done
    });

    done.sort_by_key(|(position, ..)| *position);
    let mut results = Vec::new();
    for (_, result, of_item) in done {
        outcome.add(of_item);
        results.push(result);
    }
    results.into_iter().collect()
}

/// Limits the size of the transfers that run at the same time: many small ones, or a few large ones.
#[derive(Default)]
pub(super) struct Budget {
    taken_bytes: Mutex<u64>,
    returned: Condvar,
}

/// A transfer's part of the budget. Dropping it returns that part.
pub(super) struct Share<'a> {
    budget: &'a Budget,
    n_bytes: u64,
}

impl Budget {
    /// Waits until there is room for a transfer of this size.
    pub(super) fn take(&self, n_bytes: u64) -> Share<'_> {
        let mut share = Share { budget: self, n_bytes: 0 };
        share.grow_to(n_bytes);
        share
    }
}

impl Share<'_> {
    /// Waits until there is room for a transfer that has turned out to be larger.
    pub(super) fn grow_to(&mut self, n_bytes: u64) {
        let n_bytes = n_bytes.min(MAX_SHARE_BYTES);
        if n_bytes <= self.n_bytes {
            return;
        }
        // Transfers that kept their shares meanwhile could all wait for each other.
        self.give_back();
        let Budget { taken_bytes, returned } = self.budget;
        let lacks_room = |taken: &mut u64| *taken + n_bytes > BUDGET_BYTES;
        *returned.wait_while(taken_bytes.lock(), lacks_room) += n_bytes;
        self.n_bytes = n_bytes;
    }

    fn give_back(&mut self) {
        if self.n_bytes > 0 {
            *self.budget.taken_bytes.lock() -= self.n_bytes;
            self.n_bytes = 0;
            self.budget.returned.notify_all();
        }
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.give_back();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn all_lanes_may_transfer_little_at_once_but_only_four_much() {
        let budget = Budget::default();
        let all_small = Barrier::new(N_WORKERS);
        let n_large = AtomicU64::new(0);
        let transfer = || {
            let mut share = budget.take(BUDGET_BYTES / N_WORKERS as u64);
            all_small.wait();
            share.grow_to(u64::MAX);
            assert!(n_large.fetch_add(1, Ordering::SeqCst) < 4);
            thread::yield_now();
            n_large.fetch_sub(1, Ordering::SeqCst);
        };
        thread::scope(|scope| (0..N_WORKERS).for_each(|_| drop(scope.spawn(transfer))));
        assert_eq!(*budget.taken_bytes.lock(), 0);
    }
}
