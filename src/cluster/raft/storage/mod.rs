//! openraft's log storage, which is the WAL, and its state machine, which is the logs.
//!
//! - `log_store`, `log_reader`, `state_machine`: the traits of openraft; the last one builds and installs snapshots
//! - `shared_log`: what they share, and how far clients see the logs
//! - `disk_threads`, `entry_cache`: the writer and fsync threads, and the newest entries
//! - `disk_full`, `write_retry`, `disk_stalls`: a full or stalled disk

pub(super) mod disk_full;
pub(super) mod disk_stalls;
pub(super) mod disk_threads;
pub(super) mod entry_cache;
pub(super) mod log_reader;
pub(super) mod log_store;
pub(super) mod shared_log;
pub(super) mod state_machine;
pub(super) mod write_retry;
