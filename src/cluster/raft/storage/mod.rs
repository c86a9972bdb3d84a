//! openraft's log storage, which is the WAL, and its state machine, which is the logs.
//!
//! - `log_store`, `state_machine`: the traits of openraft; the last one builds and installs snapshots
//! - `shared_log`: what they share, and how far clients see the logs
//! - `entry_cache`: the newest entries

pub(super) mod entry_cache;
pub(super) mod log_store;
pub(super) mod shared_log;
pub(super) mod state_machine;
