//! Raft, by openraft: which entries the servers of a cluster agree on, and who leads. No other module uses openraft.
//!
//! Invariants
//! - None of openraft's types reaches a disk or another server, so that another version of it is a change of code only.
//! - Records are read from the leader's log, never from what was proposed: that log gives them offsets and times.
//! - What is read as committed was committed by a majority that answered after the question was asked.

mod consensus;
mod handlers;
mod member_list;
mod membership_changes;
mod membership_codec;
mod messages;
mod network;
mod options;
mod progress;
mod status;
mod storage;
#[cfg(test)]
pub(super) mod tests;
mod types;

pub(crate) use self::consensus::{Consensus, ProposeError};
pub(crate) use self::member_list::{list_of_one, read_list};
pub(crate) use self::membership_changes::{ChangeError, ChangeLock, Changed};
pub(crate) use self::network::links::Links;
pub use self::options::Timing;
pub(crate) use self::progress::Leadership;
pub(crate) use self::status::RaftStatus;
pub(crate) use self::storage::shared_log::Visible;
pub(crate) use self::types::Outcome;
