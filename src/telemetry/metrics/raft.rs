//! Raft metrics, as one node sees them.

use std::fmt;
use std::time::Duration;

use super::collectors::Scrape;

/// A node's Raft status at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RaftFigures {
    /// Whether it is the leader.
    pub is_leader: bool,
    /// The node's term, which rises with each election.
    pub term: u64,
    /// Leader changes since the node started. A re-election in a new term counts.
    pub n_leader_changes: u64,
    /// The offset after the last record that it knows to be committed.
    pub commit_offset: u64,
    /// Bytes of values, keys and headers that await a quorum, on the leader.
    pub proposals_pending_bytes: u64,
    /// Whether it can reach a quorum.
    pub is_quorum_reachable: bool,
    /// The nodes that differ from this one or from the quorum.
    pub n_diverged: u64,
    /// The other nodes. No two have the same name.
    pub peers: Vec<PeerFigures>,
}

/// A node's view of a peer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PeerFigures {
    /// The peer's name.
    pub name: String,
    /// The time since the last contact.
    pub last_contact: Duration,
    /// The peer's replication lag, which only the leader knows.
    pub lag: Option<LagFigures>,
    /// Whether it is fenced, because its disk has lost acknowledged state.
    pub is_shut_out: bool,
}

/// A follower's replication lag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LagFigures {
    /// The number of records.
    pub n_records: u64,
    /// The bytes of their frames.
    pub store_bytes: u64,
}

impl RaftFigures {
    pub(super) fn encode(&self, out: &mut Scrape<'_>) -> fmt::Result {
        let help = "1 if this node is the leader and hasn't lost its quorum";
        out.flag("proglog_raft_is_leader", help, self.is_leader)?;
        let help = "Raft term, which rises with each election";
        out.gauge("proglog_raft_term", help, self.term as f64)?;
        let help = "The offset after the last record of the default log that this node has applied";
        out.gauge("proglog_raft_commit_offset", help, self.commit_offset as f64)?;
        let help = "Bytes of values, keys and headers that await a quorum, on the leader";
        out.gauge(
            "proglog_raft_proposals_pending_bytes",
            help,
            self.proposals_pending_bytes as f64,
        )?;
        let help = "1 if this node has reached a quorum within the last 5 s";
        out.flag("proglog_raft_quorum_reachable", help, self.is_quorum_reachable)?;

        let help =
            "Leader changes that this node has seen, including re-elections of the same leader";
        out.counter("proglog_raft_leader_changes", help, self.n_leader_changes as f64)?;
        let help = "Nodes that have diverged: they have executed something other than this node or the quorum";
        out.gauge("proglog_raft_diverged_nodes", help, self.n_diverged as f64)?;
        encode_peers(out, &self.peers)
    }
}

fn encode_peers(out: &mut Scrape<'_>, peers: &[PeerFigures]) -> fmt::Result {
    let peers = &Vec::from_iter(peers.iter().map(|peer| (vec![("peer", &*peer.name)], peer)));
    let help = "Time since the last contact with a peer, or since the start if there was none";
    out.gauges("proglog_raft_last_contact_seconds", help, peers, |it| {
        Some(it.last_contact.as_secs_f64())
    })?;
    let help =
        "1 if a peer is fenced (excluded), because its disk has lost data that it had acknowledged";
    out.gauges("proglog_raft_peer_shut_out", help, peers, |it| Some(it.is_shut_out.into()))?;
    let help = "On the leader: records of all logs that a peer hasn't acknowledged yet";
    out.gauges("proglog_raft_peer_lag_records", help, peers, |it| Some(it.lag?.n_records as f64))?;
    let help = "On the leader: bytes of the write-ahead log that a peer lacks, including those that the leader has \
        purged since it started. Compressed entries count with their compressed size";
    out.gauges("proglog_raft_peer_lag_bytes", help, peers, |it| Some(it.lag?.store_bytes as f64))
}
