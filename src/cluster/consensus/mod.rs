//! Raft, by openraft: which entries the servers of a cluster agree on, and who leads. No other module uses openraft.
//!
//! Invariants
//! - None of openraft's types reaches a disk or another server, so that another version of it is a change of code only.
//! - Records are read from the leader's log, never from what was proposed: that log gives them offsets and times.
//! - What is read as committed was committed by a majority that answered after the question was asked.

mod answers;
mod changes;
mod check_quorum;
mod copies;
mod disk_threads;
mod disk_waits;
mod entries_call;
mod handle;
mod log_reader;
mod log_store;
mod member_list;
mod membership;
mod messages;
mod network;
mod newest;
mod options;
mod pending_reads;
mod progress;
mod room;
mod rpc;
mod shared_log;
mod standing;
mod state_machine;
#[cfg(test)]
pub(super) mod tests;
mod types;
mod unanswered;
mod write_retry;

pub(super) use self::changes::{ChangeError, Changed, Turn};
pub(super) use self::handle::{Consensus, Undecided};
pub(super) use self::member_list::{list_of_one, read_list};
pub(super) use self::network::Links;
pub use self::options::Timing;
pub(super) use self::progress::Leadership;
pub(super) use self::shared_log::Visible;
pub(super) use self::standing::Standing;
pub(super) use self::types::Outcome;
