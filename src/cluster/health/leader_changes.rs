//! Logs and counts leader changes.

use crate::cluster::peers::leader_causes::explain;
use crate::cluster::raft::{Consensus, Leadership};

#[derive(Debug, Default)]
pub(crate) struct LeaderChanges {
    last: Option<Leadership>,
    n_changes: u64,
}

impl LeaderChanges {
    /// Logs a new leader, and returns the number of leader changes. A re-election in a new term counts.
    pub(crate) fn check(&mut self, consensus: &Consensus) -> u64 {
        // After a restart, the last leader from before it is known, but may be gone.
        let is_new =
            |now: &Leadership| self.last != Some(*now) && consensus.leader() == Some(now.leader);
        if let Some(now) = consensus.leadership().filter(is_new) {
            self.n_changes += u64::from(self.last.replace(now).is_some());
            let leader = consensus.peer(now.leader).unwrap_or_default().name;
            let cause = explain(consensus.peer_table.leader_causes.of(now.term, now.leader));
            tracing::info!(leader, term = now.term, "{leader} leads the cluster, because {cause}");
        }
        self.n_changes
    }
}
