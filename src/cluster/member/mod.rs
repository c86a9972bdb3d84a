//! This node as a member of its cluster: its state, and what it does as the leader.
//!
//! - `config`, `node_state`: the configuration, and the state that exists before there is a cluster
//! - `local_member`, `membership`: truncation, membership changes, leadership transfer, replication lag
//! - `request`, `sequencer`, `decider`, `outcome`: the write path, which turns requests into Raft entries
//! - `checkpoints`, `snapshot_copy`, `receiving`: compacting the WAL, and catching up without it
//! - `producer_scans`: completes producer tables in the background
//! - `disk`, `clock_skew`, `divergence`: detect a full disk, a wrong clock, and nodes whose records differ

pub(super) mod checkpoints;
pub(super) mod clock_skew;
pub(super) mod config;
mod decider;
pub(super) mod disk;
pub(super) mod divergence;
pub(super) mod local_member;
pub(super) mod membership;
pub(super) mod node_state;
pub(super) mod outcome;
pub(super) mod producer_scans;
mod receiving;
pub(super) mod request;
pub(super) mod sequencer;
pub(super) mod snapshot_copy;
