//! openraft's network: the outgoing Raft RPCs.
//!
//! - `rpc`: the traits of openraft; sends heartbeats, votes and snapshots
//! - `links`: addresses, and the fencing checks on responses
//! - `in_flight`: pipelined replication
//! - `check_quorum`: pauses the heartbeats of a leader without a quorum

pub(super) mod check_quorum;
pub(super) mod in_flight;
pub(super) mod links;
pub(super) mod rpc;
