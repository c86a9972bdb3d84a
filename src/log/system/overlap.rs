//! Runs the same step for many logs on several threads, so that their syncs overlap.

use std::panic::resume_unwind;
use std::thread;

use crate::locks::Mutex;
use crate::log::types::LogError;

/// There is one thread for so many logs, up to a limit.
const LOGS_PER_THREAD: usize = 32;
const MAX_THREADS: usize = 16;

/// Runs `step` for each log, in no fixed order, and also after it has failed for one. Returns one of the failures.
pub(crate) fn overlap_syncs<T: Sync>(
    logs: &[T],
    step: impl Fn(&T) -> Result<(), LogError> + Sync,
) -> Result<(), LogError> {
    let n_threads = logs.len().div_ceil(LOGS_PER_THREAD).min(MAX_THREADS);
    let waiting = Mutex::new(logs.iter());
    let take_next = || waiting.lock().next();
    let work = || std::iter::from_fn(take_next).map(&step).fold(Ok(()), Result::and);

    thread::scope(|scope| {
        // At the limit of threads, those that have started do all the work.
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, work).ok();
        let helpers = Vec::from_iter((1..n_threads).map_while(spawn));
        let own = work();
        let joined = helpers.into_iter().map(|helper| helper.join());
        joined.map(|it| it.unwrap_or_else(|panic| resume_unwind(panic))).fold(own, Result::and)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[test]
    fn each_log_has_its_turn_although_one_fails() {
        let logs = Vec::from_iter((0..1000).map(|number| (number, AtomicU32::new(0))));

        let result = overlap_syncs(&logs, |(number, n_turns)| {
            n_turns.fetch_add(1, Ordering::Relaxed);
            if *number == 3 { Err(LogError::Closed) } else { Ok(()) }
        });

        assert!(matches!(result, Err(LogError::Closed)));
        assert!(logs.iter().all(|(_, n_turns)| n_turns.load(Ordering::Relaxed) == 1));
    }
}
