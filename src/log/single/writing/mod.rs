//! Appending: from the batches of many threads to bytes on disk.
//!
//! `group_commit` decides which batches share a write and a sync, and `writer` does both, with a `Store`.

pub(in crate::log) mod background_sync;
pub(in crate::log) mod batch;
pub(in crate::log) mod group;
pub(in crate::log) mod group_commit;
pub(in crate::log) mod received;
mod waiters;
pub(in crate::log) mod writer;
