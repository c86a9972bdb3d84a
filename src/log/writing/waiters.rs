//! Waiters: threads whose batches are queued, until a combiner has written them.
//!
//! All waiters sleep on one futex, so that one call wakes them. Waking each thread separately, or through a mutex that
//! all then contend for, dominates a durable append when many threads share a sync.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use super::writer::Appended;
use crate::log::system::threading::{self, Word};
use crate::log::types::LogError;

/// The result of appending one batch.
pub(super) type AppendResult = Result<Appended, LogError>;

/// All waiters sleep.
const WAITING: u32 = 0;
/// The next waiter to wake becomes the combiner.
const COMBINER_WANTED: u32 = 1;
/// The results are ready, and all waiters wake.
const DONE: u32 = 2;

/// The threads whose batches are written as one group: where they sleep, and their results.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    state: Word,
    /// The result of each batch, in the order of the queue, or the error that all of them get.
    results: OnceLock<Result<Vec<AppendResult>, LogError>>,
}

/// Why a waiter woke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wakeup {
    /// This waiter, and no other, is the new combiner.
    Combine,
    /// The group has been written, or has failed.
    Done,
}

impl Waiters {
    /// Sleeps until the group is done, or this thread becomes the combiner.
    pub(super) fn wait(&self) -> Wakeup {
        loop {
            match self.state.value.load(Ordering::Acquire) {
                DONE => return Wakeup::Done,
                COMBINER_WANTED => {
                    let chosen = self.state.value.compare_exchange(
                        COMBINER_WANTED,
                        WAITING,
                        Ordering::AcqRel,
                        Ordering::Acquire,
                    );
                    if chosen.is_ok() {
                        return Wakeup::Combine;
                    }
                }
                _ => threading::wait_while(&self.state, WAITING),
            }
        }
    }

    /// Makes one waiter the combiner: one that sleeps, or the first that is about to.
    pub(super) fn choose_combiner(&self) {
        self.state.value.store(COMBINER_WANTED, Ordering::Release);
        threading::wake(&self.state, 1);
    }

    /// Stores the results and wakes all waiters. Called once, by the combiner that wrote the group.
    pub(super) fn finish(&self, results: Result<Vec<AppendResult>, LogError>) {
        let _ = self.results.set(results);
        self.state.value.store(DONE, Ordering::Release);
        threading::wake(&self.state, i32::MAX as u32);
    }

    /// The result of batch `number` of the group, after [`Waiters::wait`] has returned `Done`.
    pub(super) fn result_of(&self, number: usize) -> AppendResult {
        match self.results.get() {
            Some(Ok(results)) => results[number].clone(),
            Some(Err(failure)) => Err(failure.clone()),
            None => Err(LogError::Panicked),
        }
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::thread;

    use super::*;

    #[test]
    fn exactly_one_waiter_combines_and_then_all_get_their_results() {
        for _ in 0..200 {
            let waiters = Waiters::default();
            let n_combiners = AtomicUsize::new(0);
            thread::scope(|scope| {
                for _ in 0..8 {
                    scope.spawn(|| {
                        while waiters.wait() == Wakeup::Combine {
                            n_combiners.fetch_add(1, Ordering::Relaxed);
                            waiters.finish(Err(LogError::Closed));
                        }
                        assert!(matches!(waiters.result_of(0), Err(LogError::Closed)));
                    });
                }
                waiters.choose_combiner();
            });
            assert_eq!(n_combiners.into_inner(), 1);
        }
    }
}
