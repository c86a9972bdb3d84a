//! Revisions, by which a cache outside the log knows that its copies of records are still right.

use std::sync::atomic::{AtomicU64, Ordering};

/// Identifies a log for as long as it only grows at its end and shrinks at its start.
///
/// A log gets a new revision when it is opened, when its tail is truncated, and when compaction rewrites records. No
/// two logs of a process ever share one. So a record that was appended under a revision is still there, unchanged, if
/// the log has that revision and the record's offset lies between the log's bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revision(u64);

/// The revision that a log has at present.
#[derive(Debug)]
pub(super) struct CurrentRevision(AtomicU64);

impl CurrentRevision {
    pub(super) fn new() -> CurrentRevision {
        CurrentRevision(AtomicU64::new(unused_number()))
    }

    pub(super) fn get(&self) -> Revision {
        Revision(self.0.load(Ordering::SeqCst))
    }

    pub(super) fn renew(&self) {
        self.0.store(unused_number(), Ordering::SeqCst);
    }
}

fn unused_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
