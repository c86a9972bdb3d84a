//! The requests of this node's clients that need another node.
//!
//! - `append_router`, `forward`, `in_flight`: forward appends to the leader, in order
//! - `change_router`: forwards membership changes and leadership transfers
//! - `read_index`: linearizable reads
//! - `peer_copy`: reads a damaged record from a peer
//! - `retention`: the log as retention sees it on the leader

pub(super) mod append_router;
pub(super) mod change_router;
pub(super) mod forward;
pub(super) mod in_flight;
pub(super) mod peer_copy;
pub(super) mod read_index;
pub(super) mod retention;
