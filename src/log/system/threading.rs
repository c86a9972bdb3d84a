//! Synchronization between threads: the standard library's types and the system's futex. With the
//! feature `shuttle` a scheduler replaces them that tries one interleaving after another
//! (`tests/shuttle`).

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

/// Blocks while the word is `expected`, until it's woken. May return early.
#[cfg(not(feature = "shuttle"))]
pub(in crate::log) fn wait_while(word: &Word, expected: u32) {
    use rustix::thread::futex;
    // The caller checks the word again, however the call ends.
    let _ = futex::wait(&word.value, futex::Flags::PRIVATE, expected, None);
}

/// Wakes up to `n_threads` threads that wait for the word.
#[cfg(not(feature = "shuttle"))]
pub(in crate::log) fn wake(word: &Word, n_threads: u32) {
    use rustix::thread::futex;
    // The call fails only for an invalid address.
    let _ = futex::wake(&word.value, futex::Flags::PRIVATE, n_threads);
}

/// A number that threads can wait for, as with a futex.
#[derive(Debug, Default)]
pub(in crate::log) struct Word {
    pub(in crate::log) value: AtomicU32,
    #[cfg(feature = "shuttle")]
    waiting: Mutex<()>,
    #[cfg(feature = "shuttle")]
    woken: Condvar,
}

#[cfg(feature = "shuttle")]
pub(in crate::log) fn wait_while(word: &Word, expected: u32) {
    let waiting = word.waiting.lock();
    if word.value.load(std::sync::atomic::Ordering::SeqCst) == expected {
        drop(word.woken.wait(waiting));
    }
}

#[cfg(feature = "shuttle")]
pub(in crate::log) fn wake(word: &Word, n_threads: u32) {
    drop(word.waiting.lock());
    for _ in 0..n_threads.min(64) {
        word.woken.notify_one();
    }
}
