//! Exports the state of Raft and of the log as metrics.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;

use super::monitor::Health;
use super::voters::count_voters;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::service::figures;
use crate::telemetry::{LagFigures, Metrics, PeerFigures, RaftFigures};
use crate::wire::peers;

/// Registers this node's view of its cluster.
pub(crate) fn watch(metrics: &Metrics, state: &Arc<NodeState>, health: watch::Receiver<Health>) {
    let (state, started) = (Arc::downgrade(state), Instant::now());
    metrics.watch_raft(move || {
        let state = state.upgrade()?;
        let n_leader_changes = health.borrow().n_leader_changes;
        Some(RaftFigures { n_leader_changes, ..raft_metrics(state.member()?, started) })
    });
}

/// Registers the log's offsets and size.
pub(crate) fn watch_log(metrics: &Metrics, member: &Member, health: watch::Receiver<Health>) {
    let log = Arc::downgrade(member.consensus.member());
    metrics.watch_log(move || {
        let log = log.upgrade()?;
        let (records, is_writable) = (log.records(), health.borrow().rejection.is_none());
        Some(figures(
            records.lowest_offset()..records.next_offset(),
            &records.segments(),
            is_writable,
        ))
    });
}

fn raft_metrics(member: &Member, started: Instant) -> RaftFigures {
    let status = member.consensus.status();
    let is_leader = status.leader == Some(member.id());
    let peer = |other: &peers::Member| PeerFigures {
        name: other.name.clone(),
        // A peer that never responded counts as silent since this node started.
        last_contact: member.links.peer_table.silence(other.id).unwrap_or(started.elapsed()),
        lag: member
            .lags
            .get(other.id)
            .filter(|_| is_leader)
            .map(|lag| LagFigures { n_records: lag.n_records, store_bytes: lag.store_bytes }),
        is_shut_out: member.links.peer_table.is_fenced(other.id),
    };
    let mut others: Vec<&peers::Member> =
        status.members.iter().filter(|other| other.id != member.id()).collect();
    // A node that rejoined without its disk is listed twice until it is promoted. The lost voter counts.
    others.sort_by_key(|other| (&other.name, !other.is_voter));
    others.dedup_by_key(|other| &other.name);
    RaftFigures {
        is_leader,
        term: status.term,
        n_leader_changes: 0,
        commit_offset: member.consensus.visible().borrow().next_offset.0,
        proposals_pending_bytes: member.proposals.pending_bytes(),
        is_quorum_reachable: status.problem().is_none()
            && !member.is_leader_stalled()
            && count_voters(member, &status.members).have_quorum(),
        peers: others.into_iter().map(peer).collect(),
    }
}
