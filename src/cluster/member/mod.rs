//! This node as a member of its cluster: its state, and what it does as the leader.
//!
//! - `config`, `node_state`: the configuration, and the state that exists before there is a cluster
//! - `local_member`, `membership_guard`, `transfer`: truncation, membership changes, leadership transfer
//! - `request`, `sequencer`, `decider`, `compressor`, `outcome`: the write path, which turns requests into Raft entries
//! - `pauses`: rejects the appends to a topic for a moment while it is replaced
//! - `checkpoints`, `snapshot_copy`, `snapshot_fetch`, `receiving`: compacting the WAL, and catching up without it
//! - `producer_scans`: completes producer tables in the background
//! - `divergence`: compares what the nodes have executed
//! - `disk`, `clock`, `lags`: disk watermarks, clock skew, replication lag

pub(super) mod checkpoints;
pub(super) mod clock;
mod compressor;
pub(super) mod config;
mod decider;
pub(super) mod disk;
pub(super) mod divergence;
pub(super) mod lags;
pub(super) mod local_member;
pub(super) mod membership_guard;
pub(super) mod node_state;
pub(super) mod outcome;
mod pauses;
pub(super) mod producer_scans;
mod receiving;
pub(super) mod request;
pub(super) mod sequencer;
mod snapshot_copy;
mod snapshot_fetch;
mod transfer;
