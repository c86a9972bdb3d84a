//! The reads that wait for the word of a majority that this member still leads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many reads wait. Clones count the same ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingReads(Arc<AtomicUsize>);

/// A read that waits until this is dropped.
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
    fn a_read_waits_until_it_has_its_answer_or_is_given_up() {
        let reads = PendingReads::default();
        let (first, second) = (reads.begin(), reads.begin());
        drop(first);
        assert!(!reads.is_empty());
        drop(second);
        assert!(reads.is_empty());
    }
}
