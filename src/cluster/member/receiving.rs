//! The progress of a snapshot that this node receives.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::locks::Mutex;
use crate::log::node::replica::Checkpoint;

/// How long a copy may take before the status mentions it.
const REPORT_AFTER: Duration = Duration::from_secs(2);

/// For how long after a copy the peers still keep their WALs, so that replication can begin.
const GRACE: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct Receiving {
    /// Held from the first copied record until the installation is done.
    pub(super) is_busy: Arc<tokio::sync::Mutex<()>>,
    last: Mutex<Option<SnapshotAttempt>>,
}

/// The last attempt to copy a snapshot.
#[derive(Debug)]
struct SnapshotAttempt {
    /// The index after the snapshot.
    next_index: u64,
    /// The records that all logs had ever got by then.
    n_appended: u64,
    /// The records that this node's logs lack.
    n_lacking: u64,
    n_copied: u64,
    /// When the first of the consecutive attempts began.
    since: Instant,
    ended_at: Option<Instant>,
    /// Why an attempt has failed, until one gets further.
    failure: Option<String>,
}

impl SnapshotAttempt {
    fn is_over(&self) -> bool {
        self.ended_at.is_some_and(|at| at.elapsed() >= GRACE)
    }
}

impl Receiving {
    pub(super) fn begin(&self, snapshot: &Checkpoint, n_lacking: u64) {
        let mut last = self.last.lock();
        let before = last.take();
        *last = Some(SnapshotAttempt {
            next_index: snapshot.next_index(),
            n_appended: snapshot.n_appended,
            n_lacking,
            n_copied: 0,
            since: before.as_ref().map_or_else(Instant::now, |before| before.since),
            ended_at: None,
            failure: before.and_then(|before| before.failure),
        });
    }

    /// Counts records that an earlier attempt has copied, or that were removed.
    pub(super) fn note_skipped(&self, n_records: u64) {
        if let Some(attempt) = &mut *self.last.lock() {
            attempt.n_copied = (attempt.n_copied + n_records).min(attempt.n_lacking);
        }
    }

    pub(super) fn note_copied(&self, n_records: u64) {
        self.note_skipped(n_records);
        if let Some(attempt) = &mut *self.last.lock() {
            attempt.failure = None;
        }
    }

    /// Ends the attempt. Returns whether it has failed for a new reason.
    pub(super) fn end(&self, failure: Option<String>) -> bool {
        let mut last = self.last.lock();
        let Some(attempt) = &mut *last else { return false };
        let is_new = failure.is_some() && failure != attempt.failure;
        attempt.ended_at = Some(Instant::now());
        attempt.failure = failure;
        is_new
    }

    /// Forgets a snapshot that the applied entries have passed. Returns whether there was one.
    pub(super) fn forget_before(&self, next_index: u64) -> bool {
        self.last.lock().take_if(|last| last.is_over() && last.next_index <= next_index).is_some()
    }

    /// Whether a copy makes progress, or has just ended.
    pub(crate) fn is_copying(&self) -> bool {
        self.last.lock().as_ref().is_some_and(|last| last.failure.is_none() && !last.is_over())
    }

    /// The records that all logs have ever got, as far as they are copied.
    pub(crate) fn n_appended(&self) -> Option<u64> {
        let last = self.last.lock();
        last.as_ref().map(|last| last.n_appended.saturating_sub(last.n_lacking - last.n_copied))
    }

    /// The progress or the failure of a snapshot that is ahead of the applied entries, for the operator.
    pub(crate) fn status(&self, next_index: u64) -> Option<String> {
        let last = self.last.lock();
        let SnapshotAttempt { n_lacking, n_copied, since, failure, .. } =
            last.as_ref().filter(|last| last.next_index > next_index)?;
        let progress =
            format!("it catches up by a snapshot, and has {n_copied} of {n_lacking} records");
        match failure {
            Some(failure) => Some(format!("{progress}; copying fails and is retried: {failure}")),
            None => (since.elapsed() >= REPORT_AFTER).then_some(progress),
        }
    }
}
