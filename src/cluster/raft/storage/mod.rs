//! openraft's log storage and state machine, both over the same segments.

pub(super) mod disk_full;
pub(super) mod disk_stalls;
pub(super) mod disk_threads;
pub(super) mod entry_cache;
pub(super) mod log_reader;
pub(super) mod log_store;
pub(super) mod shared_log;
pub(super) mod state_machine;
pub(super) mod write_retry;
