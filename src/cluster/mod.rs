//! Logs that are replicated with Raft. What a node acknowledges is durable on a quorum, and survives the loss of any
//! minority. Reads are linearizable.
//!
//! Each line imports only from those below it:
//!
//! ```text
//! node         a node's start
//! logs/        the logs for clients
//! peers_server the RPCs for other nodes
//! health/      gossip, status, readiness, events, metrics
//! bootstrap/   bootstrapping or joining a cluster, promotion to a voter, offline recovery
//! requests/    forwarding to the leader, the read index
//! member/      this node's state; as the leader: the sequencer, membership changes
//! raft/        the adapter for openraft, with its storage/ and network/
//! peers/       connections, the peer table, fencing
//! runtime/     threads, files, clocks and sockets, which may be simulated
//! ```

mod bootstrap;
mod health;
mod logs;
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
pub(crate) use self::member::config::ServerParts;
pub use self::member::config::{NodeConfig, NodeLimits, PeerTls, Seeds};
pub(crate) use self::member::sequencer::MAX_RECORD_BYTES;
pub use self::peers::peer::{Peer, parse_address, parse_name};
pub use self::raft::Timing;
pub use node::Node;
