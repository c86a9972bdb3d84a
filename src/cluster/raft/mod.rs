//! The adapter for openraft. No other module uses that crate.
//!
//! - `consensus`: the handle: start, proposals, read index, log compaction
//! - `storage/`: the log store and the state machine
//! - `membership_changes`: changes of the members, and leadership transfer
//! - `status`: role, leader, commit index, match indexes
//! - `options`, `types`, `messages`, `membership_codec`: configuration and conversions
//!
//! Invariants
//! - No type of openraft reaches a disk or the network, so upgrading it changes code only.
//! - A read index is confirmed by a quorum that responded after the read began.

mod consensus;
mod membership_changes;
mod membership_codec;
mod messages;
mod network;
mod options;
mod status;
mod storage;
#[cfg(test)]
pub(super) mod tests;
mod types;

pub(crate) use self::consensus::{COMMIT_TIMEOUT, Consensus, Leadership, ProposeError};
pub(crate) use self::membership_changes::{ChangeError, ChangeLock, Changed};
pub(crate) use self::membership_codec::{list_of_one, read_list};
pub(crate) use self::network::links::Links;
pub use self::options::Timing;
pub(crate) use self::status::RaftStatus;
