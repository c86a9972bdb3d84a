//! Decides which rounds the leader tries to compress, and compresses them away from the Raft thread.
//!
//! Each attempt that fails doubles the number of rounds until the next one. So records that don't compress cost almost
//! nothing.

use bytes::Bytes;

use crate::cluster::raft::Consensus;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::compress_round;

/// The most rounds that are skipped after an attempt has failed.
const MAX_SKIPPED: u32 = 128;

/// The leader's recent luck with compression.
#[derive(Debug, Default)]
pub(super) struct Compressor {
    /// The smallest round that is tried.
    min_bytes: usize,
    /// How many rounds were to be skipped after the last attempt, and how many of them are left.
    backoff: u32,
    n_left_to_skip: u32,
}

impl Compressor {
    pub(super) fn new(min_bytes: usize) -> Compressor {
        Compressor { min_bytes, ..Compressor::default() }
    }

    /// Returns the round in the form in which it is replicated and stored.
    pub(super) async fn compress(&mut self, round: Bytes, consensus: &Consensus) -> Bytes {
        if !self.count_round(round.len()) || !has_peers(consensus) {
            return round;
        }
        let plain = round.clone();
        let compressed = spawn_blocking(move || compress_round(&plain)).await.unwrap_or(None);
        self.note_attempt(compressed.is_some());
        compressed.map_or(round, Bytes::from)
    }

    /// Counts a round, and returns whether it is to be tried.
    fn count_round(&mut self, n_bytes: usize) -> bool {
        if n_bytes < self.min_bytes {
            return false;
        }
        let is_due = self.n_left_to_skip == 0;
        self.n_left_to_skip = self.n_left_to_skip.saturating_sub(1);
        is_due
    }

    fn note_attempt(&mut self, has_shrunk: bool) {
        self.backoff = if has_shrunk { 0 } else { (2 * self.backoff).clamp(1, MAX_SKIPPED) };
        self.n_left_to_skip = self.backoff;
    }
}

/// A node that is alone replicates nothing, and writing a round takes it less CPU time than compressing it.
fn has_peers(consensus: &Consensus) -> bool {
    consensus.status().members.iter().any(|member| member.id != consensus.id())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn n_attempts(compressor: &mut Compressor, n_bytes: usize, has_shrunk: bool) -> usize {
        let attempt = |_: &u32| {
            let is_due = compressor.count_round(n_bytes);
            if is_due {
                compressor.note_attempt(has_shrunk);
            }
            is_due
        };
        (0..10_000).filter(attempt).count()
    }

    #[test]
    fn rounds_that_are_small_or_do_not_shrink_are_hardly_tried() {
        let compressor = &mut Compressor::new(100);
        assert_eq!(n_attempts(compressor, 99, true), 0);
        assert_eq!(n_attempts(compressor, 100, true), 10_000);
        assert!((1..100).contains(&n_attempts(compressor, 100, false)));
        assert!(n_attempts(compressor, 100, true) >= 10_000 - MAX_SKIPPED as usize);
    }
}
