//! The log of a cluster node.
//!
//! - `snapshots`: where the log begins, and what is kept after that
//! - `concurrent_syncs`: what is durable if others append during a sync
//! - `every_call`: each call of a program fails in turn, or the power fails before it
//! - `frames`: what is kept of a batch that another node has sent, and what is rejected
//! - `fresh_starts`: a node becomes the only one of a new cluster
//! - `golden`: every byte, compared with golden files
//! - `histories`: random histories with crashes between any two writes
//! - `losses`: files that are gone, emptied, shortened or old copies
//! - `truncations`: tail truncations that fail, or that run while others read
//!
//! Helpers: the file system `memory_disk`, the other nodes in `cluster`, what the node has to keep in `promises`, and
//! short forms in `calls`.

mod calls;
mod cluster;
mod concurrent_syncs;
mod every_call;
mod frames;
mod fresh_starts;
mod golden;
mod histories;
mod losses;
#[path = "../../support/memory_disk.rs"]
mod memory_disk;
mod promises;
#[path = "../../support/random.rs"]
mod random;
mod snapshots;
mod truncations;

// For `memory_disk`.
use crate::disk_call;
