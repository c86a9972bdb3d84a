//! Raft metrics, as one node sees them.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use super::collectors::{counter, gauge};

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
    pub(super) fn encode(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let mut put = |name, help, value| gauge(encoder, name, help, value as f64);
        put(
            "proglog_raft_is_leader",
            "1 if this node is the leader and hasn't lost its quorum",
            u64::from(self.is_leader),
        )?;
        put("proglog_raft_term", "Raft term, which rises with each election", self.term)?;
        put(
            "proglog_raft_commit_offset",
            "The offset after the last record of the default log that this node has applied",
            self.commit_offset,
        )?;
        put(
            "proglog_raft_proposals_pending_bytes",
            "Bytes of values, keys and headers that await a quorum, on the leader",
            self.proposals_pending_bytes,
        )?;
        put(
            "proglog_raft_quorum_reachable",
            "1 if this node has reached a quorum within the last 5 s",
            u64::from(self.is_quorum_reachable),
        )?;

        counter(
            encoder,
            "proglog_raft_leader_changes",
            "Leader changes that this node has seen, including re-elections of the same leader",
            self.n_leader_changes as f64,
        )?;

        let help = "Nodes that have diverged: they have executed something other than this node or the quorum";
        gauge(encoder, "proglog_raft_diverged_nodes", help, self.n_diverged as f64)?;

        encode_peers(encoder, &self.peers)
    }
}

fn encode_peers(encoder: &mut DescriptorEncoder<'_>, peers: &[PeerFigures]) -> fmt::Result {
    let mut put = |name, help, value: &dyn Fn(&PeerFigures) -> Option<f64>| {
        peer_gauge(encoder, name, help, peers, value)
    };
    put(
        "proglog_raft_last_contact_seconds",
        "Time since the last contact with a peer, or since the start if there was none",
        &|peer| Some(peer.last_contact.as_secs_f64()),
    )?;
    put(
        "proglog_raft_peer_shut_out",
        "1 if a peer is fenced (excluded), because its disk has lost data that it had acknowledged",
        &|peer| Some(f64::from(u8::from(peer.is_shut_out))),
    )?;
    put(
        "proglog_raft_peer_lag_records",
        "On the leader: records of all logs that a peer hasn't acknowledged yet",
        &|peer| Some(peer.lag?.n_records as f64),
    )?;
    put(
        "proglog_raft_peer_lag_bytes",
        "On the leader: bytes of the write-ahead log that a peer lacks, including those that the leader has purged \
         since it started. Compressed entries count with their compressed size",
        &|peer| Some(peer.lag?.store_bytes as f64),
    )
}

/// Writes one gauge for each peer that has a value.
fn peer_gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    peers: &[PeerFigures],
    value: &dyn Fn(&PeerFigures) -> Option<f64>,
) -> fmt::Result {
    let values = peers.iter().filter_map(|peer| Some((&*peer.name, value(peer)?)));
    let values: Vec<(&str, f64)> = values.collect();
    if values.is_empty() {
        return Ok(());
    }
    let help = format!("{help}.");
    let mut encoder = encoder.encode_descriptor(name, &help, None, MetricType::Gauge)?;
    for (peer, value) in values {
        ConstGauge::new(value).encode(encoder.encode_family(&[("peer", peer)])?)?;
    }
    Ok(())
}
