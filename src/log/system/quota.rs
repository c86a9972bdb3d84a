//! Bounds what all logs of a process take of one resource together, however many of them are open.
//!
//! It is for things that only make a log faster: a log that finds the quota used up does without, and never waits.
//! Threads that take the last of it at the same time may exceed it a little.

use std::sync::atomic::{AtomicU64, Ordering};

/// A limit for the whole process.
#[derive(Debug)]
pub(in crate::log) struct Quota {
    limit: u64,
    used: AtomicU64,
}

impl Quota {
    pub(in crate::log) const fn new(limit: u64) -> Quota {
        Quota { limit, used: AtomicU64::new(0) }
    }

    /// A share that is empty so far.
    pub(in crate::log) const fn share(&'static self) -> Share {
        Share { quota: self, amount: AtomicU64::new(0) }
    }
}

/// What one holder has taken of a quota, until this is dropped.
#[derive(Debug)]
pub(in crate::log) struct Share {
    quota: &'static Quota,
    amount: AtomicU64,
}

impl Share {
    /// How much of the quota nobody has taken.
    pub(in crate::log) fn available(&self) -> u64 {
        self.quota.limit.saturating_sub(self.quota.used.load(Ordering::Relaxed))
    }

    pub(in crate::log) fn add(&self, amount: u64) {
        self.quota.used.fetch_add(amount, Ordering::Relaxed);
        self.amount.fetch_add(amount, Ordering::Relaxed);
    }

    /// Gives all of the share back.
    pub(in crate::log) fn clear(&mut self) {
        self.quota.used.fetch_sub(std::mem::take(self.amount.get_mut()), Ordering::Relaxed);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.clear();
    }
}
