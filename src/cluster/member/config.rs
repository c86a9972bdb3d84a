//! How a server takes part in a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::Timing;
use crate::log::LogConfig;
use crate::security::tls::{ClientTls, ServerTls};
use crate::service::{ProgressNote, Watermarks};

/// How a server takes part in a cluster.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Its name, which no other server of the cluster has.
    pub name: String,
    /// The directory of its log.
    pub dir: PathBuf,
    /// The log's options. It always syncs before it acknowledges.
    pub log: LogConfig,
    /// Where it looks for others as long as its directory is empty.
    pub seeds: Seeds,
    /// Whether it promotes itself to a voter once it has caught up, in place of the voter of its name if there is one. It
    /// isn't ready before.
    pub wants_vote: bool,
    /// `HOST:PORT` at which the others reach its port for peers.
    pub peer_address: String,
    /// `HOST:PORT` at which clients reach it over HTTP.
    pub http_address: Option<String>,
    /// `HOST:PORT` at which clients reach it over gRPC.
    pub grpc_address: Option<String>,
    /// `HOST:PORT` at which clients outside of the servers' network reach it over gRPC.
    pub external_grpc_address: Option<String>,
    /// How fast the members notice that a leader is gone.
    pub timing: Timing,
    /// Learns why the server still waits for its cluster.
    pub progress: ProgressNote,
    /// How full the disk may be while this server still gets the log. From then on, [`ClusterLog::watch_disk`] watches it.
    ///
    /// [`ClusterLog::watch_disk`]: crate::cluster::ClusterLog::watch_disk
    pub watermarks: Option<Watermarks>,
    /// Encryption between the servers. Without it, whoever reaches the port for peers can do everything.
    pub tls: Option<PeerTls>,
}

/// The certificates for connections between servers: each has to show one.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// For connections from others.
    pub server: Arc<ServerTls>,
    /// For connections to others.
    pub client: Arc<ClientTls>,
}

/// Where a server without a log looks for others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seeds {
    /// These servers found a cluster together, all with the same list. If some of them have one already, the others join
    /// it.
    Found(Vec<Peer>),
    /// It joins the cluster of the servers at these addresses.
    Join(Vec<String>),
}

impl Seeds {
    /// The servers of a founding list, by name; none of a server that joins.
    pub(crate) fn initial_voters(&self) -> Vec<Peer> {
        match self {
            Seeds::Found(initial_voters) => {
                let mut initial_voters = initial_voters.clone();
                initial_voters.sort();
                initial_voters
            }
            Seeds::Join(_) => Vec::new(),
        }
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
