//! Decides in which order a fetch reads its partitions, so that a backlog in one doesn't starve the others.
//!
//! A response has room for only so many records, and some clients always name their partitions in the same order. So a
//! connection remembers the logs that were passed over, and its next fetches read those first.

use std::collections::HashMap;

use crate::log::LogId;

/// How many more logs may wait than a request has partitions. A client needn't name all of its partitions each time.
const N_SPARE: usize = 1024;

/// The logs that wait for their turn on one connection.
#[derive(Default)]
pub(super) struct ReadOrder {
    /// The number of the response that first passed each log over.
    waiting_since: HashMap<LogId, u64>,
    n_responses: u64,
}

impl ReadOrder {
    /// The key by which partitions are sorted. The log that has waited longest has the lowest one.
    pub(super) fn rank(&self, log: LogId) -> u64 {
        self.waiting_since.get(&log).copied().unwrap_or(u64::MAX)
    }

    /// Notes that a response to a request for `n_partitions` is sent.
    pub(super) fn note_response(
        &mut self,
        n_partitions: usize,
        served: &[LogId],
        passed_over: &[LogId],
    ) {
        // Logs that the client no longer fetches would otherwise pile up.
        if self.waiting_since.len() > n_partitions + N_SPARE {
            self.waiting_since = HashMap::new();
        }
        self.n_responses += 1;
        for log in served {
            self.waiting_since.remove(log);
        }
        for log in passed_over {
            self.waiting_since.entry(*log).or_insert(self.n_responses);
        }
    }
}
