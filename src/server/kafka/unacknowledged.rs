//! Tracks the batches of a connection's idempotent producers that are in flight or have failed.
//!
//! A log normally keeps a producer's batches in order by rejecting a gap in their sequence numbers. But a producer that
//! the log doesn't know yet may start at any sequence. If its first batch fails, the log would accept the second one as
//! the start, and the second batch would overtake the first.
//!
//! So a batch may be a producer's start only if no earlier batch of that producer and partition is listed here. A
//! failed batch stays listed, because the client may have sent more batches before it saw the error.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use crate::locks::Mutex;

/// A connection is closed after this many failed batches, which bounds the list. The client then connects again.
const MAX_FAILURES: usize = 4096;

/// A producer's batch for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    /// A hash of the topic, the partition, and the producer's id and epoch. The log's id can't be used, because a batch
    /// may fail for the very reason that its log doesn't exist.
    stream: u64,
    sequence: i32,
}

#[derive(Debug, Default)]
pub(super) struct Unacknowledged {
    hasher: RandomState,
    state: Mutex<UnacknowledgedState>,
}

#[derive(Debug, Default)]
struct UnacknowledgedState {
    batches: BTreeSet<BatchId>,
    n_failures: usize,
}

impl UnacknowledgedState {
    fn remove(&mut self, stream: u64, sequences: RangeInclusive<i32>) {
        let id = |sequence: &i32| BatchId { stream, sequence: *sequence };
        let ids = id(sequences.start())..=id(sequences.end());
        while let Some(&listed) = self.batches.range(ids.clone()).next() {
            self.batches.remove(&listed);
        }
    }
}

impl Unacknowledged {
    /// Adds a batch to the list. Returns its id, and whether an earlier batch of the same producer and partition is
    /// listed.
    pub(super) fn add(
        &self,
        partition: (&str, i32),
        (producer_id, epoch, sequence): (i64, i16, i32),
    ) -> (BatchId, bool) {
        let stream = self.hasher.hash_one((partition, producer_id, epoch));
        let id = BatchId { stream, sequence };
        let mut state = self.state.lock();
        // Clients retry batches in order. Listed batches with later sequences will therefore be sent again, and are
        // removed. If this batch is a retry, the earlier ones won't be sent again, so they are removed too.
        let is_retry = state.batches.contains(&id);
        state.remove(stream, if is_retry { i32::MIN } else { sequence }..=i32::MAX);
        state.batches.insert(id);
        let previous = state.batches.range(..id).next_back();
        (id, previous.is_some_and(|previous| previous.stream == stream))
    }

    /// Records a batch's outcome. A stored batch is removed together with all earlier ones, because the log now knows
    /// the producer and rejects a gap in its sequence numbers by itself. A batch whose transaction is lost counts as
    /// settled, too, since it won't be sent again.
    pub(super) fn finish(&self, id: BatchId, is_settled: bool) {
        let mut state = self.state.lock();
        if is_settled {
            state.remove(id.stream, i32::MIN..=id.sequence);
        } else {
            state.n_failures += 1;
        }
    }

    pub(super) fn has_too_many_failures(&self) -> bool {
        self.state.lock().n_failures > MAX_FAILURES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_count_towards_the_limit() {
        let batches = Unacknowledged::default();
        for producer_id in 0..=MAX_FAILURES as i64 {
            assert!(!batches.has_too_many_failures());
            for (partition, is_stored) in [(0, true), (1, false)] {
                let (id, _) = batches.add(("orders", partition), (producer_id, 0, 0));
                batches.finish(id, is_stored);
            }
        }
        assert!(batches.has_too_many_failures());
        assert_eq!(batches.state.lock().batches.len(), MAX_FAILURES + 1);
    }
}
