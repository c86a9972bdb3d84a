//! Works on several partitions at a time. The threads mostly wait for syncs, which a disk serves faster together.

use std::thread;

use crate::locks::Mutex;

const MAX_THREADS: usize = 8;

/// A single sync doesn't pay for a thread.
const ITEMS_PER_THREAD: usize = 2;

/// Calls `work` for each item, on at most `max_threads`. Returns the results in the order of the items.
pub(super) fn map_on_threads<I: Sync, T: Send>(
    items: &[I],
    max_threads: usize,
    work: impl Fn(&I) -> T + Sync,
) -> Vec<T> {
    let mut results = Vec::from_iter(items.iter().map(|_| None));
    let waiting = Mutex::new(items.iter().zip(&mut results));
    let take_next = || waiting.lock().next();
    let run = || {
        while let Some((item, result)) = take_next() {
            *result = Some(work(item));
        }
    };
    thread::scope(|scope| {
        for _ in 1..(items.len() / ITEMS_PER_THREAD).min(max_threads).min(MAX_THREADS) {
            // If this thread can't be started, the others do its work.
            let _ = thread::Builder::new().spawn_scoped(scope, run);
        }
        run();
    });
    results.into_iter().flatten().collect()
}
