//! Exports the state of Raft and of the logs as metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;

use super::monitor::Health;
use super::voters::count_voters;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::locks::Mutex;
use crate::log::replica::{AppliedLog, Replica};
use crate::log::{LogEntry, LogId};
use crate::service::{Meter, figures, log_set_stats};
use crate::telemetry::{LagFigures, Metrics, PeerFigures, RaftFigures};
use crate::wire::peers;

/// Registers this node's view of its cluster.
pub(crate) fn watch(metrics: &Metrics, state: &Arc<NodeState>, health: watch::Receiver<Health>) {
    let started = Instant::now();
    let state = Arc::downgrade(state);
    let same_state = state.clone();
    metrics.watch_divergence(move || Some(n_diverged(same_state.upgrade()?.member()?)));
    metrics.watch_raft(move || {
        let state = state.upgrade()?;
        let n_leader_changes = health.borrow().n_leader_changes;
        Some(RaftFigures { n_leader_changes, ..raft_metrics(state.member()?, started) })
    });
}

/// The meters of the default log, and of the named logs that have been used.
pub(crate) struct Meters {
    default: Meter,
    named: Mutex<BTreeMap<LogId, Meter>>,
}

impl Meters {
    pub(crate) fn new(default: Meter) -> Meters {
        Meters { default, named: Mutex::default() }
    }

    pub(crate) fn of(&self, id: LogId, replica: &Replica) -> Meter {
        if id == LogId::default() {
            return self.default.clone();
        }
        let mut named = self.named.lock();
        if !named.contains_key(&id) && named.len() as u64 > 2 * replica.catalog().n_named() {
            named.retain(|id, _| replica.log(*id).is_some());
        }
        named.entry(id).or_insert_with(|| self.default.for_named_log()).clone()
    }
}

/// Registers the offsets and sizes of the logs, and their cursors.
pub(crate) fn watch_logs(
    metrics: &Metrics,
    member: &Member,
    meters: &Arc<Meters>,
    health: &watch::Receiver<Health>,
) {
    let health = health.clone();
    let figures_of = move |log: &AppliedLog| {
        let extent = log.extent();
        let is_writable = health.borrow().rejection.is_none();
        figures(extent.lowest..extent.next, &log.segments(), is_writable)
    };
    let replica = Arc::downgrade(member.consensus.replica());
    let meters = Arc::clone(meters);
    let of_default = figures_of.clone();
    let same_replica = replica.clone();
    metrics.watch_log(move || Some(of_default(same_replica.upgrade()?.default_log())));
    metrics.watch_log_set(move || {
        let replica = replica.upgrade()?;
        let of_log = |entry: &LogEntry| {
            Some((
                figures_of(&*replica.log(entry.id)?),
                meters.of(entry.id, &replica).metrics().cloned(),
            ))
        };
        let next_of = |entry: &LogEntry| Some(replica.log(entry.id)?.extent().next);
        Some(log_set_stats(&replica.catalog(), replica.n_open() as u64, of_log, next_of))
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
    let peer = |other: &peers::Member| PeerFigures {
        name: other.name.clone(),
        // A peer that never responded counts as silent since this node started.
        last_contact: member.links.peer_table.silence(other.id).unwrap_or(started.elapsed()),
        lag: member
            .lags
            .get(other.id)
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
