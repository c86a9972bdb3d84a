//! The requests of this node's clients that need another node.
//!
//! - `router`, `forward`: forward appends and changes of the catalog to the leader, in order
//! - `forwarded`: the leader's end of that
//! - `change_router`: forwards membership changes and leadership transfers
//! - `read_index`: linearizable reads
//! - `peer_copy`: reads damaged records from a peer, for a client or a repair
//! - `truncation`: forwards a truncation to the leader

pub(super) mod bucket;
pub(super) mod change_router;
pub(super) mod forward;
pub(super) mod forwarded;
pub(super) mod peer_copy;
pub(super) mod read_index;
pub(super) mod router;
pub(super) mod truncation;
