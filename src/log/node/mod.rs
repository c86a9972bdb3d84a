//! A cluster node's storage.
//!
//! - `wal`: the Raft log, which is the node's write-ahead log.
//! - `replica`: the WAL, the logs to which its entries are applied, and the checkpoint
//! - `rescue`: reading a directory whose catalog or checkpoint is damaged

pub(crate) mod replica;
#[cfg(feature = "directory")]
mod rescue;
pub mod wal;
