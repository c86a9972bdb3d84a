//! The batches of a connection's idempotent producers that are in flight or have failed.
//!
//! A producer that a log doesn't know may start at any sequence. But a batch behind one of these must not, or it would
//! overtake that one. A failed batch stays listed, since its client may have sent more before it saw the response.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use crate::locks::Mutex;

/// The failures after which a connection ends. This bounds the list, and clients connect again.
const MAX_FAILURES: usize = 4096;

/// A producer's batch for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    /// A hash of the topic, the partition, and the producer's id and epoch. A batch may fail for lack of a log.
    stream: u64,
    sequence: i32,
}

#[derive(Debug, Default)]
pub(super) struct Unacknowledged {
    hasher: RandomState,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    batches: BTreeSet<BatchId>,
    n_failures: usize,
}

impl State {
    fn remove(&mut self, stream: u64, sequences: RangeInclusive<i32>) {
        let id = |sequence: &i32| BatchId { stream, sequence: *sequence };
        let ids = id(sequences.start())..=id(sequences.end());
        while let Some(&listed) = self.batches.range(ids.clone()).next() {
            self.batches.remove(&listed);
        }
    }
}

impl Unacknowledged {
    /// Lists a batch. Returns its id, and whether an earlier batch of its producer and partition is listed.
    pub(super) fn add(
        &self,
        partition: (&str, i32),
        (producer_id, epoch, sequence): (i64, i16, i32),
    ) -> (BatchId, bool) {
        let stream = self.hasher.hash_one((partition, producer_id, epoch));
        let id = BatchId { stream, sequence };
        let mut state = self.state.lock();
        // Clients retry in order. So the later batches will come again, and a retry shows that earlier ones won't.
        let is_retry = state.batches.contains(&id);
        state.remove(stream, if is_retry { i32::MIN } else { sequence }..=i32::MAX);
        state.batches.insert(id);
        let previous = state.batches.range(..id).next_back();
        (id, previous.is_some_and(|previous| previous.stream == stream))
    }

    /// Notes a batch's outcome. Once one is stored, the log knows the producer, and rejects a gap itself.
    pub(super) fn finish(&self, id: BatchId, is_stored: bool) {
        let mut state = self.state.lock();
        if is_stored {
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
