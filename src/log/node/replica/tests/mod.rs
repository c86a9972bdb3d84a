//! Tests a node's storage on a simulated disk. The tests stop the process before each file system call in turn.
//!
//! - `crashes`: the applier, checkpoints and the start
//! - `new_logs`: the syncs that wait for a checkpoint
//! - `snapshots`, `migration`: the other ways to a node's state
//! - `packs`: a compacted log, its passes and its snapshots
//! - `repairs`: what keeps a node from replacing a segment
//! - `producers`: the producer tables
//! - `topics`: rounds that change all logs of a topic
//! - `transactions`: the outcomes through saves, compaction and snapshots
//! - `bucket`: the catalog's fields for a bucket
//! - `deletion`: the bytes of DeleteRecords
//! - `compressed`: compressed rounds
//! - `golden`: the bytes
//!
//! Helpers: a seeded `history` with its model, and a `node` that follows it.

#[cfg(feature = "program")]
mod bucket;
#[cfg(feature = "zstd")]
mod compressed;
mod crashes;
mod deletion;
mod golden;
mod history;
mod migration;
mod new_logs;
mod node;
mod packs;
mod producers;
mod repairs;
mod snapshots;
mod staging;
#[cfg(feature = "directory")]
mod topics;
mod transactions;

use crate::log::system::simulated::{memory_disk, random};
