//! Appending: from the batches of many threads to bytes on disk.
//!
//! `group_commit` decides which batches share a write and a sync, and `writer` does both, with a `Store`.

pub(super) mod background_sync;
pub(super) mod batch;
pub(super) mod group;
pub(super) mod group_commit;
pub(super) mod received;
pub(super) mod writer;
