//! The configuration of a node.

use std::path::PathBuf;
use std::sync::Arc;

use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::Timing;
use crate::log::{LogConfig, Release};
use crate::security::tls::{ClientTls, ServerTls};
use crate::service::health::HealthState;
use crate::service::{KafkaAddresses, LocalLogSetConfig, ProgressNote, ServedBucket, Watermarks};

/// The configuration of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The node's name, unique in the cluster.
    pub name: String,
    /// The directory of its log.
    pub dir: PathBuf,
    /// The log's options. It always syncs before it acknowledges.
    pub log: LogConfig,
    /// Where it looks for its cluster while its directory is empty.
    pub seeds: Seeds,
    /// Whether the node promotes itself to a voter once it has caught up, in place of the voter of its name if there
    /// is one. The node isn't ready before that.
    pub wants_vote: bool,
    /// `HOST:PORT` at which other nodes reach this node's peer port.
    pub peer_address: String,
    /// `HOST:PORT` at which clients reach it over HTTP.
    pub http_address: Option<String>,
    /// `HOST:PORT` at which clients reach it over gRPC.
    pub grpc_address: Option<String>,
    /// `HOST:PORT` at which clients outside the nodes' network reach it over gRPC.
    pub external_grpc_address: Option<String>,
    /// Raft's heartbeat interval and election timeout.
    pub timing: Timing,
    /// Receives the reason why the node still waits for its cluster.
    pub progress: ProgressNote,
    /// The disk watermarks, until `Node::watch_disk` replaces them.
    pub watermarks: Option<Watermarks>,
    /// Mutual TLS between nodes. Without it, anyone who reaches the peer port has full access.
    pub tls: Option<PeerTls>,
}

/// The limits of a node's logs. Nodes may differ: where a request is decided, the leader's limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLimits {
    /// How large the WAL may grow for followers that lag. By default 1 GiB, and at most 5 % of the disk.
    pub wal_bytes: Option<u64>,
    /// See [`LocalLogSetConfig::max_logs`].
    pub max_logs: u64,
    /// See [`LocalLogSetConfig::max_open_logs`].
    pub max_open_logs: usize,
    /// See [`LocalLogSetConfig::hold_bytes`].
    pub hold_bytes: u64,
    /// See [`LocalLogSetConfig::dedup_bytes`].
    pub dedup_bytes: u64,
    /// The smallest round that the leader tries to compress.
    pub(crate) min_compressed_bytes: usize,
    /// If set, the cluster may write only what this release can read.
    pub(crate) compatible_with: Option<Release>,
    /// Whether the node runs with `--stored-access`.
    pub(crate) has_stored_access: bool,
}

/// A smaller round saves too few bytes to pay for handing it to another thread.
const MIN_COMPRESSED_BYTES: usize = 16 << 10;

impl NodeLimits {
    pub(crate) const fn of(config: &LocalLogSetConfig, wal_bytes: Option<u64>) -> NodeLimits {
        let LocalLogSetConfig { max_logs, max_open_logs, hold_bytes, dedup_bytes, .. } = *config;
        NodeLimits {
            wal_bytes,
            max_logs,
            max_open_logs,
            hold_bytes,
            dedup_bytes,
            min_compressed_bytes: MIN_COMPRESSED_BYTES,
            compatible_with: config.compatible_with,
            has_stored_access: false,
        }
    }
}

impl Default for NodeLimits {
    fn default() -> NodeLimits {
        NodeLimits::of(&LocalLogSetConfig::default(), None)
    }
}

/// What a node shares with the server around it.
#[derive(Default)]
pub(crate) struct ServerParts {
    pub(crate) kafka: KafkaAddresses,
    pub(crate) bucket: Option<Arc<ServedBucket>>,
    pub(crate) health_state: Arc<HealthState>,
    /// The server's `--retain-bytes`. It decides how records are stored, and a snapshot or a pass may begin before
    /// retention does.
    pub(crate) size_limit: Option<u64>,
}

/// The certificates for mutual TLS between nodes.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// The TLS configuration for incoming connections.
    pub server: Arc<ServerTls>,
    /// The TLS configuration for outgoing connections.
    pub client: Arc<ClientTls>,
}

/// Where a node without a log looks for its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seeds {
    /// Bootstrap: these nodes are the initial voters, and all have the same list. If some of them already have a
    /// cluster, the others join it.
    Found(Vec<Peer>),
    /// Join the cluster of the nodes at these addresses.
    Join(Vec<String>),
}

impl Seeds {
    /// The initial voters, sorted by name. Empty for a node that joins.
    pub(crate) fn initial_voters(&self) -> Vec<Peer> {
        let Seeds::Found(initial_voters) = self else { return Vec::new() };
        let mut initial_voters = initial_voters.clone();
        initial_voters.sort();
        initial_voters
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        match self {
            Seeds::Found(initial_voters) => {
                initial_voters.iter().map(|peer| peer.address.clone()).collect()
            }
            Seeds::Join(addresses) => addresses.clone(),
        }
    }
}
