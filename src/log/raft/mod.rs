//! The folder `raft/`: what a server of a cluster keeps in its log's directory besides records. `docs/format.md`, "The
//! folder `raft/`", specifies the bytes.
//!
//! ```text
//! id          which server this is; a log with this file belongs to a cluster
//! vote        whom it has voted for
//! control     entries that hold no records, and where the log begins: a journal
//! committed   up to where records are committed, for readers in other processes
//! durable     how much the other files have held, so that a loss is noticed
//! fresh-start what the server is becoming, while that is being written
//! ```
//!
//! Invariants
//! - What a function returns or accepts is on the device, `committed` and `durable` aside.
//! - Damage is an error that says so. The one thing that opening removes is a write to the journal that a crash cut
//!   short, which was never acknowledged.
//! - Only the server itself writes here: it holds the lock of the log's directory.

mod committed;
mod dir;
mod durable;
mod fresh_start;
mod identity;
mod item;
mod journal;
mod message;
mod types;
mod vote;

#[cfg(test)]
mod tests;

pub(in crate::log) use committed::{CommittedEnd, CommittedFile};
pub(in crate::log) use dir::RaftDir;
pub(in crate::log) use durable::{DurableFile, Watermark};
pub(in crate::log) use fresh_start::FreshStart;
pub(in crate::log) use journal::control_log::{ControlLog, Pending};
pub(in crate::log) use journal::{Journal, Keep};
pub(in crate::log) use types::ControlEntry;
pub use types::{Boundary, Control, Identity, Vote};
