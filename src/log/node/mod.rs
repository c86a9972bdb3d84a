//! A cluster node's storage.
//!
//! - `wal`: the Raft log, which is the node's write-ahead log.
//! - `replica`: the WAL, the logs to which its entries are applied, and the checkpoint

pub(crate) mod replica;
pub mod wal;
