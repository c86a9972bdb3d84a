//! This node as a member of its cluster: its state, and what it does as the leader.

pub(super) mod append_result;
pub(super) mod batcher;
pub(super) mod clock;
pub(super) mod config;
pub(super) mod disk;
pub(super) mod lags;
pub(super) mod local_member;
pub(super) mod node_state;
pub(super) mod proposals;
pub(super) mod voter_changes;
