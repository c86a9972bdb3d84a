//! Detects disk stalls. A stalled disk reports no error, and would block clients indefinitely.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::locks::Mutex;

/// The disk operations in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskStalls(Arc<Mutex<Waits>>);

#[derive(Debug, Default)]
struct Waits {
    n_begun: u64,
    /// The number of each call, and when it began. There are few at a time.
    calls: Vec<(u64, Instant)>,
}

impl DiskStalls {
    /// Runs a call that may wait for the disk.
    pub(crate) fn during<T>(&self, call: impl FnOnce() -> T) -> T {
        self.during_steps(|_| call())
    }

    /// Runs a call of many steps. It calls its argument after each, so that only a single step can be a stall.
    pub(crate) fn during_steps<T>(&self, call: impl FnOnce(&dyn Fn()) -> T) -> T {
        let number = {
            let mut waits = self.0.lock();
            waits.n_begun += 1;
            let number = waits.n_begun;
            waits.calls.push((number, Instant::now()));
            number
        };
        let _end = End { waits: self, number };
        call(&|| {
            if let Some((_, begun)) = self.0.lock().calls.iter_mut().find(|call| call.0 == number) {
                *begun = Instant::now();
            }
        })
    }

    /// How long the oldest operation has taken so far.
    pub(crate) fn longest(&self) -> Option<Duration> {
        self.0.lock().calls.iter().map(|(_, begun)| begun.elapsed()).max()
    }
}

/// Ends a call, also if it panics.
struct End<'a> {
    waits: &'a DiskStalls,
    number: u64,
}

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.waits.0.lock().calls.retain(|(number, _)| *number != self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_that_have_not_returned_count() {
        let waits = DiskStalls::default();
        assert_eq!(waits.longest(), None);
        let longest = waits.during(|| {
            waits.during(|| ());
            waits.longest()
        });
        assert!(longest.is_some());
        assert_eq!(waits.longest(), None);
    }

    #[test]
    fn only_the_current_step_counts() {
        let waits = DiskStalls::default();
        waits.during_steps(|note_step| {
            let before = Instant::now();
            note_step();
            assert!(waits.0.lock().calls[0].1 >= before);
        });
    }
}
