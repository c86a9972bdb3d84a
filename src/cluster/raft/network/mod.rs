//! openraft's network: the RPCs to peers.

pub(super) mod check_quorum;
pub(super) mod entry_fetch;
pub(super) mod in_flight;
pub(super) mod links;
pub(super) mod pending_reads;
pub(super) mod replication_stream;
pub(super) mod rpc;
