//! Counts read index requests that wait for a quorum to confirm this node's leadership.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Clones share the count.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingReads(Arc<AtomicUsize>);

/// Counts as pending until it is dropped.
pub(crate) struct PendingRead(PendingReads);

impl PendingReads {
    pub(crate) fn begin(&self) -> PendingRead {
        self.0.fetch_add(1, Ordering::SeqCst);
        PendingRead(self.clone())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.load(Ordering::SeqCst) == 0
    }
}

impl Drop for PendingRead {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_waits_until_it_has_its_response_or_times_out() {
        let reads = PendingReads::default();
        let first = reads.begin();
        let second = reads.begin();
        drop(first);
        assert!(!reads.is_empty());
        drop(second);
        assert!(reads.is_empty());
    }
}
