//! The nodes of a cluster, as one of them sees it.

use std::time::Duration;

use crate::service::Offset;

/// The cluster that holds a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster ID, chosen at random at bootstrap.
    pub id: u64,
    /// The name of the reporting node.
    pub seen_by: String,
    /// The cluster's nodes, sorted by name.
    pub servers: Vec<ServerInfo>,
    /// The problems of the cluster as a whole, and what to do, in plain words.
    pub problems: Vec<String>,
}

impl ClusterInfo {
    /// The role of the reporting node.
    #[must_use]
    pub fn role(&self) -> ServerRole {
        let mut servers = self.servers.iter();
        // A node that lost its disk may still be listed beside its replacement of the same name.
        let me = servers
            .find(|server| server.name == self.seen_by && server.silence == Some(Duration::ZERO));
        me.map_or(ServerRole::Learner, |server| server.role)
    }
}

/// A node of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerInfo {
    /// The node's name.
    pub name: String,
    /// The node's ID, chosen at random when its data directory was initialized.
    pub id: u64,
    /// The node's Raft role.
    pub role: ServerRole,
    /// Where clients reach it over HTTP, as `HOST:PORT`.
    pub http_address: Option<String>,
    /// Where clients reach it over gRPC, as `HOST:PORT`.
    pub grpc_address: Option<String>,
    /// Where clients outside of the cluster's network reach it over gRPC, as `HOST:PORT`.
    pub external_grpc_address: Option<String>,
    /// Where its peers reach it, as `HOST:PORT`.
    pub peer_address: String,
    /// The version of proglog that it runs; empty if it has never responded.
    pub version: String,
    /// The offset after its last record, at the last contact.
    pub next_offset: Offset,
    /// The node's replication lag in records, if that is known.
    pub lag_records: Option<u64>,
    /// The node's replication lag in milliseconds, if known: the age of the oldest record that it lacks, or 0.
    pub lag_ms: Option<u64>,
    /// The node's disk usage at the last contact, in percent.
    pub disk_percent: Option<u8>,
    /// The node's clock skew against the reporting node, in milliseconds; negative if it is behind.
    pub clock_ms: Option<i64>,
    /// The time since the last contact. `None` if there was none since the reporting node started.
    pub silence: Option<Duration>,
    /// The node's problem, and what to do, in plain words.
    pub problem: Option<String>,
}

/// The Raft role of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerRole {
    /// Accepts appends and replicates them.
    Leader,
    /// A voter that replicates the leader's log.
    #[default]
    Follower,
    /// Replicates the log, but doesn't vote.
    Learner,
}

impl ServerRole {
    /// The name that users see.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            ServerRole::Leader => "leader",
            ServerRole::Follower => "follower",
            ServerRole::Learner => "learner",
        }
    }

    /// Finds the role of this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<ServerRole> {
        let all = [ServerRole::Leader, ServerRole::Follower, ServerRole::Learner];
        all.into_iter().find(|role| role.as_str() == name)
    }
}

/// A membership change or leadership transfer that an operator requests. Nodes are identified by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChange {
    /// Promotes a learner to voter.
    Add(String),
    /// Removes a node.
    Remove(String),
    /// Replaces a voter that lost its disk by the new node of the same name.
    Replace(String),
    /// Transfers leadership to this node, or to any other voter.
    Lead(Option<String>),
}

/// Where Kafka's clients reach a server, as `HOST:PORT`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KafkaAddresses {
    pub(crate) internal: Option<String>,
    pub(crate) external: Option<String>,
}

/// A node of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct BrokerInfo {
    pub(crate) name: String,
    pub(crate) addresses: KafkaAddresses,
    pub(crate) is_leader: bool,
    pub(crate) is_voter: bool,
    /// Whether it has responded lately.
    pub(crate) is_available: bool,
}
