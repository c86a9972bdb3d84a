//! Observers: callbacks that report what a log does, for metrics. Without an observer nothing is
//! timed.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::recovery::Recovery;

/// Receives reports of what a log has done. Each method is called by the thread that did the work,
/// which waits for it to return. It must not call the log, which is locked meanwhile.
pub trait Observer: Send + Sync {
    /// Opening is reading a segment that wasn't closed cleanly. Called from time to time, for a
    /// display of progress. Does nothing by default.
    fn recovering(&self, progress: &RecoveryProgress) {
        let _ = progress;
    }

    /// Opening has examined all segments and recovered what it could, which took `took`.
    fn opened(&self, recovery: &Recovery, took: Duration);

    /// A group of batches has been written, and synced if the policy is `Always`. Readers see it.
    fn committed(&self, commit: &Commit);

    /// A store has been synced outside a group commit: in the background, or because its segment was sealed.
    fn synced(&self, took: Duration);
}

/// How far opening a log has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryProgress {
    /// Segments that have been examined.
    pub n_examined: u64,
    /// The total number of segments.
    pub n_segments: u64,
    /// Bytes that have been read of the next segment's store.
    pub position: u64,
    /// Length of that store.
    pub store_bytes: u64,
}

/// A group commit: batches that were written with one call. Unrelated to Raft's commit index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// Records in all batches.
    pub n_records: u64,
    /// Batches in the group.
    pub n_batches: u64,
    /// Bytes that were written to the store.
    pub n_bytes: u64,
    /// How long the write took.
    pub write: Duration,
    /// How long the sync took, if there was one.
    pub sync: Option<Duration>,
}

/// A shared observer, for a [`LogConfig`](crate::log::LogConfig). Two handles are equal if they
/// share one observer.
#[derive(Clone)]
pub struct ObserverHandle(Arc<dyn Observer>);

impl ObserverHandle {
    /// Shares an observer with a log.
    #[must_use]
    pub fn new(observer: Arc<dyn Observer>) -> ObserverHandle {
        ObserverHandle(observer)
    }
}

impl std::ops::Deref for ObserverHandle {
    type Target = dyn Observer;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl fmt::Debug for ObserverHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ObserverHandle")
    }
}

impl PartialEq for ObserverHandle {
    fn eq(&self, other: &ObserverHandle) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ObserverHandle {}

/// The `tracing` target of this layer's spans. The layers above use it as well, so that a
/// subscriber selects all spans by one name.
pub(in crate::log) const SPANS: &str = "proglog::spans";

/// Measures the steps of an operation, if there is an observer to report them to.
pub(in crate::log) struct Stopwatch(Option<Instant>);

impl Stopwatch {
    pub(in crate::log) fn start(observer: Option<&ObserverHandle>) -> Stopwatch {
        Stopwatch(observer.map(|_| Instant::now()))
    }

    /// Time since the last lap; zero without an observer.
    pub(in crate::log) fn lap(&mut self) -> Duration {
        let Some(last) = self.0 else { return Duration::ZERO };
        let now = Instant::now();
        self.0 = Some(now);
        now - last
    }
}

#[cfg(test)]
mod tests;
