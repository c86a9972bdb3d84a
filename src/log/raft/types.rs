//! A node's Raft state apart from records: plain data that the consensus layer shares with the log.

use crate::log::types::{EntryId, Offset};

/// The content of an entry that holds no records. The log doesn't look into the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Control {
    /// A no-op: a new leader commits it to learn the commit index.
    Blank,
    /// The members of the cluster from here on.
    Membership(Vec<u8>),
    /// The log start offset: the lowest offset that is still kept.
    Floor(Offset),
    /// Replaces a batch that was rejected because it expected another offset.
    Void {
        /// The offset that the batch expected.
        expected: Offset,
        /// The offset that it would have got.
        next: Offset,
    },
}

/// A Raft snapshot, which holds only metadata: the node's log begins after its last entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Boundary {
    /// The last entry that isn't in the log any more; `None` if the log begins with the cluster's first entry.
    pub last: Option<EntryId>,
    /// The offset of the first record after it.
    pub next_offset: Offset,
    /// The newest membership up to there, and the entry that it came with.
    pub membership: Option<(EntryId, Vec<u8>)>,
    /// The log start offset as of that entry.
    pub floor: Offset,
}

/// A node's identity. Peers fence a node that returns with a lower incarnation than they have seen: its disk is an old
/// copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The node ID, generated at random when the node was created.
    pub node: u64,
    /// The cluster ID.
    pub cluster: u64,
    /// The incarnation: how many times the node was started.
    pub n_starts: u64,
}

/// The newest vote that a node has granted or seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The term that it is for.
    pub term: u64,
    /// The candidate's node ID.
    pub node: Option<u64>,
    /// Whether a quorum has granted it: that node is the leader of the term.
    pub committed: bool,
}

/// An entry that holds no records, and its place among the records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct ControlEntry {
    pub(in crate::log) id: EntryId,
    /// The offset of the first record after it.
    pub(in crate::log) next_offset: Offset,
    pub(in crate::log) control: Control,
}
