//! This node as a member of its cluster: its state, and what it does as the leader.
//!
//! - `config`, `node_state`: the configuration, and the state that exists before there is a cluster
//! - `local_member`, `membership_guard`: membership changes, leadership transfer, truncation
//! - `proposals`, `batcher`, `append_result`: validate batches, and combine them into Raft entries
//! - `disk`, `clock`, `lags`: disk watermarks, clock skew, replication lag

pub(super) mod append_result;
pub(super) mod batcher;
pub(super) mod clock;
pub(super) mod config;
pub(super) mod disk;
pub(super) mod lags;
pub(super) mod local_member;
pub(super) mod membership_guard;
pub(super) mod node_state;
pub(super) mod proposals;
