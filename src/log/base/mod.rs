//! What all parts of `log` build on.
//!
//! - `types`: offsets, errors and configuration, as plain data
//! - `system`: files, mappings, locks, and a log's directory
//! - `format`: the bytes of a record
//! - `raft`: the small files of a node's Raft state, from which every part learns whether a directory is a node's

pub(super) mod format;
pub(super) mod raft;
#[cfg(test)]
pub(crate) mod simulated;
pub(super) mod system;
pub(super) mod types;
