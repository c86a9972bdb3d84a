//! A log that is replicated with Raft. What a node acknowledges is durable on a quorum, and survives the loss of any
//! minority. Reads are linearizable.
//!
//! Each line imports only from those below it:
//!
//! ```text
//! node, cluster_log, peers_server   wiring: a node's start, the log for clients, the peer port
//! health/      gossip, status, readiness, events, metrics
//! bootstrap/   bootstrapping or joining a cluster, promotion to a voter, offline recovery
//! requests/    forwarding to the leader, the read index, retention
//! member/      this node's state; as the leader: proposals, batching, membership changes
//! raft/        the adapter for openraft, with its storage/ and network/
//! peers/       connections, the peer table, fencing
//! runtime/     threads, files, clocks and sockets, which may be simulated
//! ```

mod bootstrap;
mod cluster_log;
mod health;
mod member;
mod node;
mod peers;
mod peers_server;
mod raft;
mod requests;
mod runtime;
#[cfg(feature = "simulation")]
pub mod simulation;

pub use self::bootstrap::offline::{Membership, StoppedServer};
pub use self::member::config::{NodeConfig, PeerTls, Seeds};
pub(crate) use self::member::proposals::MAX_RECORD_BYTES;
pub use self::peers::peer::{Peer, parse_address, parse_name};
pub use self::raft::Timing;
pub use cluster_log::ClusterLog;
pub use node::Node;
