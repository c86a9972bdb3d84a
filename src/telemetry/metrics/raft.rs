//! The metrics of a cluster, as one of its servers sees it.

use std::fmt;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use super::collectors::{Probe, counter, gauge};

/// What a server knows of its cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RaftFigures {
    /// Whether it leads.
    pub is_leader: bool,
    /// Its term: it rises with each election.
    pub term: u64,
    /// How many times another leader, or the same one in a new term, has followed one since the server was started.
    pub n_leader_changes: u64,
    /// The offset after the last record that it knows to be committed.
    pub commit_offset: u64,
    /// Bytes of values, keys and headers that wait for a majority, if it leads.
    pub proposals_pending_bytes: u64,
    /// Whether it is in touch with a majority of the voters.
    pub is_quorum_reachable: bool,
    /// The other servers. No two have the same name.
    pub peers: Vec<PeerFigures>,
}

/// What a server knows of another one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PeerFigures {
    /// Its name.
    pub name: String,
    /// How long ago it was last heard of.
    pub last_contact: Duration,
    /// What it still lacks of the log. Only a leader knows that.
    pub lag: Option<LagFigures>,
    /// Whether it is shut out, since its disk has lost what it had promised to keep.
    pub is_shut_out: bool,
}

/// What a server still lacks of its leader's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LagFigures {
    /// The number of records.
    pub n_records: u64,
    /// The bytes of their frames.
    pub store_bytes: u64,
}

pub(super) struct RaftCollector(pub(super) Probe<Option<RaftFigures>>);

impl fmt::Debug for RaftCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RaftCollector")
    }
}

impl Collector for RaftCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(stats) = (self.0)() else { return Ok(()) };
        let mut put = |name, help, value| gauge(&mut encoder, name, help, value as f64);
        put(
            "proglog_raft_is_leader",
            "Whether this server leads its cluster",
            u64::from(stats.is_leader),
        )?;
        put("proglog_raft_term", "Raft term, which rises with each election", stats.term)?;
        put(
            "proglog_raft_commit_offset",
            "Offset after the last record that this server knows to be committed",
            stats.commit_offset,
        )?;
        put(
            "proglog_raft_proposals_pending_bytes",
            "Bytes of values, keys and headers that wait for a majority, at the leader",
            stats.proposals_pending_bytes,
        )?;
        put(
            "proglog_raft_quorum_reachable",
            "Whether this server is in touch with a majority of the voters",
            u64::from(stats.is_quorum_reachable),
        )?;
        counter(
            &mut encoder,
            "proglog_raft_leader_changes",
            "Changes of the leader that this server has seen",
            stats.n_leader_changes as f64,
        )?;
        encode_peers(&mut encoder, &stats.peers)
    }
}

fn encode_peers(encoder: &mut DescriptorEncoder<'_>, peers: &[PeerFigures]) -> fmt::Result {
    let mut put = |name, help, value: &dyn Fn(&PeerFigures) -> Option<f64>| {
        peer_gauge(encoder, name, help, peers, value)
    };
    put(
        "proglog_raft_last_contact_seconds",
        "Time since another server was last heard of",
        &|peer| Some(peer.last_contact.as_secs_f64()),
    )?;
    put(
        "proglog_raft_peer_shut_out",
        "Whether another server is shut out, since its disk has lost what it had promised to keep",
        &|peer| Some(f64::from(u8::from(peer.is_shut_out))),
    )?;
    put(
        "proglog_raft_peer_lag_records",
        "Records of this leader that another server hasn't confirmed yet",
        &|peer| Some(peer.lag?.n_records as f64),
    )?;
    put(
        "proglog_raft_peer_lag_bytes",
        "Bytes of frames of this leader that another server hasn't confirmed yet",
        &|peer| Some(peer.lag?.store_bytes as f64),
    )
}

/// Writes one gauge for each server that has a value.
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
