//! Replication progress: the commit index and the peers' match indexes, as this node sees them.

use std::collections::{BTreeMap, BTreeSet};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use tokio::time::Instant;

use super::Consensus;

/// A leader, and the term in which it was elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: u64,
    pub(crate) term: u64,
}

impl Consensus {
    /// The last leader that this node followed, or was. It may be gone by now.
    pub(crate) fn leadership(&self) -> Option<Leadership> {
        let metrics = self.raft.metrics();
        let vote = metrics.borrow_watched().vote;
        let leadership = Leadership { leader: vote.leader_id.voted_for, term: vote.leader_id.term };
        vote.committed.then_some(leadership)
    }

    /// One past the commit index, as the leader last announced it. This node may not have that entry yet.
    pub(crate) fn committed_end(&self) -> u64 {
        let metrics = self.raft.metrics();
        let committed = metrics.borrow_watched().cluster_committed;
        committed.map_or(0, |committed| committed.index + 1)
    }

    /// Whether this node has entries that aren't known to be committed.
    pub(crate) fn has_uncommitted(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.last_log_index > metrics.cluster_committed.map(|id| id.index)
    }

    /// One past each peer's match index; `None` if it has acknowledged nothing. Empty unless this node is the leader.
    pub(crate) fn matched_ends(&self) -> BTreeMap<u64, Option<u64>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.replication.iter().flatten();
        let others = others.filter(|(id, _)| **id != metrics.id);
        let ends = others.map(|(id, matched)| (*id, matched.map(|last| last.index + 1)));
        match metrics.state {
            ServerState::Leader => ends.collect(),
            _ => BTreeMap::new(),
        }
    }

    /// Sends heartbeats now. The next regular one may be seconds away.
    pub(crate) async fn trigger_heartbeat(&self) {
        // The trigger fails only if Raft has stopped, and then this node isn't the leader.
        let _ = self.raft.trigger().heartbeat().await;
    }

    /// This leader, and the peers that have responded since `begun` and have all entries before `end`.
    pub(crate) fn ready_members(&self, begun: Instant, end: u64) -> BTreeSet<u64> {
        let matched = self.matched_ends().into_iter().filter(|(_, has)| *has >= Some(end));
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let responses = |id: &u64| {
            let responded =
                metrics.heartbeat.as_ref().and_then(|responses| responses.get(id)?.as_ref());
            responded.is_some_and(|responded| responded.elapsed() < begun.elapsed())
        };
        let others = matched.map(|(id, _)| id).filter(responses);
        others.chain([metrics.id]).collect()
    }
}
