//! Leadership transfers that a node begins by itself: when it stops, is to be removed, or is unfit to lead.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::local_member::Member;
use crate::wire::peers::LeaderCause;

/// How long the leader waits for an eligible voter to respond, and how often it looks.
const RESPONSE_WAIT: Duration = Duration::from_millis(500);
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// How long the successor's election may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

impl Member {
    /// Transfers leadership, if this node is the leader and another voter is eligible.
    pub(crate) async fn transfer_to_eligible(&self, cause: LeaderCause) {
        self.transfer(cause, || self.successor().filter(|id| self.is_eligible(*id))).await;
    }

    /// Transfers leadership, if this node is the leader and another voter responds.
    pub(crate) async fn transfer_leadership(&self, cause: LeaderCause) {
        self.transfer(cause, || self.successor()).await;
    }

    /// The best successor among the voters that have responded lately.
    pub(super) fn successor(&self) -> Option<u64> {
        let mut eligible = self.eligible_voters();
        eligible.retain(|id| !self.is_unreachable(*id));
        self.consensus.successor(|id| eligible.contains(&id))
    }

    /// Returns once the next term has a leader, which is this node again if the successor hasn't taken over. `fallback`
    /// chooses the successor if no eligible voter responds now.
    async fn transfer(&self, cause: LeaderCause, fallback: impl FnOnce() -> Option<u64>) {
        // Two successors would split the vote.
        let _transferring = self.consensus.transferring.lock().await;
        if self.consensus.leader() != Some(self.id()) {
            return;
        }
        // A voter may only be slow to respond. If calls to it fail, or it stops, waiting for its election is in vain.
        let is_stopping = |id| self.links.peer_table.has_announced_stop(id);
        let fallback = || fallback().filter(|id| !self.is_unreachable(*id) && !is_stopping(*id));
        let Some(successor) = self.responding_successor().await.or_else(fallback) else { return };
        let term = self.consensus.status().term;
        if let Err(error) = self.consensus.transfer_leadership(successor, cause).await {
            tracing::warn!(%error, "the leadership transfer failed");
            return;
        }
        let mut changes = self.consensus.changes();
        let transferred = async {
            while self.consensus.leader().is_none() || self.consensus.status().term == term {
                changes.next().await;
            }
        };
        // When the whole cluster is stopped, the successor may get its signal a moment later than this node.
        if timeout(TRANSFER_TIMEOUT, transferred).await.is_err() && !is_stopping(successor) {
            tracing::warn!(
                "the leadership transfer timed out; the other nodes will elect a leader"
            );
        }
    }

    /// An eligible voter that responds to a new heartbeat, and has caught up. A transfer to a node that has just died
    /// would leave the cluster without a leader until the next election.
    async fn responding_successor(&self) -> Option<u64> {
        let eligible = self.eligible_voters();
        let begun = Instant::now();
        let end = self.consensus.committed_end();
        self.consensus.trigger_heartbeat().await;
        while !eligible.is_empty() && begun.elapsed() < RESPONSE_WAIT {
            sleep(CHECK_INTERVAL).await;
            let ready = &self.consensus.ready_members(begun, end) & &eligible;
            if !ready.is_empty() {
                return self.consensus.successor(|id| ready.contains(&id));
            }
        }
        None
    }

    fn is_unreachable(&self, id: u64) -> bool {
        self.links.peer_table.get(id).is_some_and(|peer| peer.outage().is_some())
    }

    fn eligible_voters(&self) -> BTreeSet<u64> {
        let voters = self.consensus.status().members.into_iter().filter(|other| other.is_voter);
        let others = voters.map(|voter| voter.id).filter(|id| *id != self.id());
        others.filter(|id| self.is_eligible(*id)).collect()
    }

    /// Whether a node may lead: it is available, isn't stopping, has free space, and has no clock skew.
    pub(crate) fn is_eligible(&self, id: u64) -> bool {
        let gossip = self.links.peer_table.get(id).and_then(|peer| peer.gossip);
        let is_available =
            gossip.is_none_or(|(info, _)| info.unavailable_reason.is_empty() && !info.is_stopping);
        is_available && self.disk_rejection(id).is_none() && !self.has_wrong_clock(id)
    }
}
