//! Exports the state of Raft as metrics.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;

use super::monitor::Health;
use super::voters::count_voters;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::telemetry::{LagFigures, Metrics, PeerFigures, RaftFigures};
use crate::wire::peers;

/// Registers this node's view of its cluster.
pub(crate) fn watch(metrics: &Metrics, state: &Arc<NodeState>, health: watch::Receiver<Health>) {
    let started = Instant::now();
    let state = Arc::downgrade(state);
    metrics.watch_raft(move || {
        let state = state.upgrade()?;
        let n_leader_changes = health.borrow().n_leader_changes;
        Some(RaftFigures { n_leader_changes, ..raft_metrics(state.member()?, started) })
    });
}

/// The members that differ from this node or from the quorum.
fn n_diverged(member: &Member) -> u64 {
    let peer_table = &member.links.peer_table;
    let ids = member.consensus.status().members.into_iter().map(|other| other.id);
    ids.filter(|id| peer_table.has_diverged(*id) || peer_table.is_fenced_as_diverged(*id)).count()
        as u64
}

fn raft_metrics(member: &Member, started: Instant) -> RaftFigures {
    let status = member.consensus.status();
    let is_leader = status.leader == Some(member.id());
    let lag_of = |id: u64| member.lags.lock().get(&id).copied();
    let peer = |other: &peers::Member| PeerFigures {
        name: other.name.clone(),
        // A peer that never responded counts as silent since this node started.
        last_contact: member.links.peer_table.silence(other.id).unwrap_or(started.elapsed()),
        lag: lag_of(other.id)
            .filter(|_| is_leader)
            .map(|lag| LagFigures { n_records: lag.n_records, store_bytes: lag.store_bytes }),
        // The alert for this one advises an empty directory, which would lose a diverged node's records.
        is_shut_out: member.links.peer_table.is_fenced(other.id)
            && !member.links.peer_table.is_fenced_as_diverged(other.id),
    };

    let mut others: Vec<&peers::Member> =
        status.members.iter().filter(|other| other.id != member.id()).collect();
    // A node that rejoined without its disk is listed twice until it is promoted. The lost voter counts.
    others.sort_by_key(|other| (&other.name, !other.is_voter));
    others.dedup_by_key(|other| &other.name);

    RaftFigures {
        n_diverged: n_diverged(member),
        is_leader,
        term: status.term,
        n_leader_changes: 0,
        commit_offset: member.consensus.visible().borrow().next_offset.0,
        proposals_pending_bytes: member.sequencer.pending_bytes(),
        is_quorum_reachable: status.problem().is_none()
            && !member.is_leader_stalled()
            && count_voters(member, &status.members).have_quorum(),
        peers: others.into_iter().map(peer).collect(),
    }
}
