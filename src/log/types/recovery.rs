//! The report on recovery: what opening a log found and changed.

use super::corruption::Corruption;
use super::offset::{Offset, Position};

/// The report of opening a log: the problems found, and the changes made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Bytes after the last whole record of a segment that were truncated. They were never acknowledged as durable.
    pub torn_tails: Vec<TornTail>,
    /// Base offsets of the segments whose index was rebuilt.
    pub rebuilt_indexes: Vec<Offset>,
    /// Base offsets of empty leftover segments that were removed.
    pub removed_segments: Vec<Offset>,
    /// Damaged places: up to a thousand inside of segments, and all gaps and overlaps between them. If there are any,
    /// nothing was changed, and appends are rejected.
    pub damage: Vec<Corruption>,
    /// The number of further damaged places, which aren't in `damage`.
    pub damage_untold: u64,
}

impl Recovery {
    /// Whether the log was in the state that a clean close leaves.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        *self == Recovery::default()
    }
}

/// Bytes after the last whole record of a segment, left by a crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// Base offset of the segment.
    pub segment: Offset,
    /// The offset after the last whole record.
    pub offset: Offset,
    /// Where the tail starts in the store.
    pub position: Position,
    /// Length of the tail.
    pub bytes: u64,
}
