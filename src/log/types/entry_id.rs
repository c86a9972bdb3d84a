//! The ID of a Raft entry.

use std::fmt;

/// Identifies a Raft entry: no two entries have the same index and term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct EntryId {
    /// The entry's index, counted from 0.
    pub index: u64,
    /// The term of the leader that made the entry.
    pub term: u64,
}

impl EntryId {
    /// The ID of all batches of a standalone log under one term. Their frames have no index.
    pub(in crate::log) const fn standalone(term: u64) -> EntryId {
        EntryId { index: 0, term }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of term {}", self.index, self.term)
    }
}
