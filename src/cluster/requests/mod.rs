//! Requests of this node's clients: forwarding to the leader, and the read index.

pub(super) mod append_router;
pub(super) mod change_router;
pub(super) mod forward;
pub(super) mod in_flight;
pub(super) mod read_index;
pub(super) mod remote_read;
pub(super) mod retention;
