//! The folder `raft/`: a cluster node's persistent Raft state, apart from records. `docs/internals/format-cluster.md`,
//! "The folder `raft/`", specifies the bytes.
//!
//! ```text
//! id          which node this is; a log with this file belongs to a cluster
//! vote        whom it has voted for
//! control     a journal: the snapshot, and entries that hold no records
//! committed   up to where records are committed, for readers in other processes
//! durable     a watermark of what was acknowledged, so that a loss is detected
//! fresh-start the intent to force a new cluster, until that is done
//! ```
//!
//! Invariants
//! - Whatever a function returns or accepts is durable, except in `committed` and `durable`.
//! - Damage is an error that says so. The one thing that opening removes is a write to the journal that a crash cut
//!   short, which was never acknowledged.
//! - Only the node itself writes here: it holds the lock of the log's directory.

mod committed;
mod dir;
mod durable;
mod journal;
mod types;

#[cfg(test)]
mod tests;

pub(super) use committed::{CommittedEnd, CommittedFile};
pub(super) use dir::{FreshStart, RaftDir};
pub(super) use durable::{DurableFile, Watermark};
pub(super) use journal::control_log::{ControlLog, PendingRemoval};
pub(super) use journal::{Journal, Keep};
pub(super) use types::ControlEntry;
pub use types::{Boundary, Control, NodeIdentity, Vote};
