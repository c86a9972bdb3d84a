//! A summary of a node's directory, as plain data.

use crate::log::raft::Identity;
use crate::log::types::{EntryId, Offset};

/// A node's identity, and its view of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seat {
    /// The node's ID, cluster ID and incarnation.
    pub identity: Identity,
    /// The newest membership that it knows, as encoded by the consensus layer; `None` if, as far as this node knows,
    /// the cluster hasn't been bootstrapped.
    pub members: Option<Vec<u8>>,
}

/// The state of a node's log once it is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Whose log it is.
    pub seat: Seat,
    /// The newest entry, committed or not. Of two nodes, the one with the higher term has the more up-to-date log; if
    /// the terms are the same, the one with the higher index.
    pub last: Option<EntryId>,
    /// The log start offset: the first offset that is still kept.
    pub lowest_offset: Offset,
    /// The offset after the last record.
    pub next_offset: Offset,
}
