//! Remembers why the latest leaders have become leaders, so that every node can log it.
//!
//! A leader that transfers its leadership tells its successor why. A leader that was told nothing has won an election.
//! Each leader passes the cause on with its entries and heartbeats, which is how the other nodes learn of a new leader.

use std::collections::BTreeMap;

use crate::locks::Mutex;
use crate::wire::peers::LeaderCause;

/// Enough for the current leader, and for the transfers that it has begun.
const MAX_CAUSES: usize = 16;

/// The causes, by term and leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderCauses(Mutex<BTreeMap<(u64, u64), LeaderCause>>);

impl LeaderCauses {
    /// Notes why a node leads a term, or is about to. A cause that is known already stays.
    pub(crate) fn note(&self, term: u64, leader: u64, cause: LeaderCause) {
        let mut causes = self.0.lock();
        causes.entry((term, leader)).or_insert(cause);
        if causes.len() > MAX_CAUSES {
            causes.pop_first();
        }
    }

    /// Notes that the leader of `term` hands over to a successor, which campaigns in the next term.
    pub(crate) fn note_transfer(&self, term: u64, successor: u64, cause: LeaderCause) {
        let cause = if cause == LeaderCause::Unspecified { LeaderCause::Transfer } else { cause };
        self.note(term.saturating_add(1), successor, cause);
    }

    pub(crate) fn of(&self, term: u64, leader: u64) -> LeaderCause {
        self.0.lock().get(&(term, leader)).copied().unwrap_or(LeaderCause::Election)
    }
}

/// Completes the sentence "b leads the cluster, because ...".
pub(crate) const fn explain(cause: LeaderCause) -> &'static str {
    match cause {
        LeaderCause::Unspecified => "of an election or a transfer (its version doesn't say which)",
        LeaderCause::Election => "it won an election while no leader responded",
        LeaderCause::Transfer => "the previous leader transferred its leadership",
        LeaderCause::Requested => "an operator requested a transfer",
        LeaderCause::Stopping => "the previous leader was told to stop",
        LeaderCause::Removed => "the previous leader was to be removed from the cluster",
        LeaderCause::FullDisk => "the previous leader's disk was nearly full",
        LeaderCause::BadDisk => "the previous leader's disk had stalled or failed",
        LeaderCause::Damage => "the previous leader had damaged records",
        LeaderCause::Clock => "the previous leader's clock differed from the others",
        LeaderCause::Unreachable => "a quorum couldn't reach the previous leader",
    }
}
