//! The operation that failed on a full disk.

use crate::log::types::Offset;

/// The operation for which the log needs free space before it can accept appends again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpaceNeeded {
    /// The index entries of all staged batches, and this many bytes after the content of the active store; none if
    /// nothing was staged.
    Bytes(u64),
    /// The files of the next segment. Nothing may be added to the active one.
    Segment,
    /// Space to finish truncating the tail at this offset.
    Truncation(Offset),
    /// The files of the first segment of a log that was emptied, and begins at this offset.
    FirstSegment(Offset),
}
