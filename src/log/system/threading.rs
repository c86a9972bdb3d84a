//! Synchronization between threads: the standard library's types and the system's futex. With the
//! feature `shuttle` a scheduler replaces them that tries one interleaving after another
//! (`tests/faults/shuttle`).

#[cfg(not(feature = "shuttle"))]
pub(in crate::log) use {
    crate::locks::{Condvar, Mutex, MutexGuard},
    std::sync::atomic::{AtomicU32, AtomicU64, fence},
};

#[cfg(feature = "shuttle")]
pub(in crate::log) use scheduled::*;

#[cfg(feature = "shuttle")]
#[allow(dead_code, reason = "the log needs only some of the methods")]
mod scheduled {
    use std::sync::PoisonError;

    pub(in crate::log) use shuttle::sync::MutexGuard;
    pub(in crate::log) use shuttle::sync::atomic::{AtomicU32, AtomicU64, fence};

    crate::locks::mutex_and_condvar!(shuttle);
}

/// A number that threads can wait for: with a futex, or where there is none with a condition variable.
#[derive(Debug, Default)]
pub(in crate::log) struct Word {
    pub(in crate::log) value: AtomicU32,
    waiting: Mutex<()>,
    woken: Condvar,
}

/// Blocks while the word is `expected`, until it's woken. May return early.
pub(in crate::log) fn wait_while(word: &Word, expected: u32) {
    #[cfg(not(feature = "shuttle"))]
    if crate::platform::futex_wait(&word.value, expected).is_ok() {
        return;
    }
    let waiting = word.waiting.lock();
    if word.value.load(std::sync::atomic::Ordering::SeqCst) == expected {
        drop(word.woken.wait(waiting));
    }
}

/// Wakes `n_threads` threads that wait for the word, or all if there are fewer. May wake more.
pub(in crate::log) fn wake(word: &Word, n_threads: u32) {
    #[cfg(not(feature = "shuttle"))]
    if crate::platform::futex_wake(&word.value, n_threads).is_ok() {
        return;
    }
    // A thread that has seen the old value holds the lock until it waits.
    drop(word.waiting.lock());
    if n_threads == 1 { word.woken.notify_one() } else { word.woken.notify_all() }
}
