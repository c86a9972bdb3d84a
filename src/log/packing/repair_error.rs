//! Why a node hasn't repaired a segment. The segment's files are then as they were.

use thiserror::Error;

use crate::log::types::{LogError, Offset};

#[derive(Debug, Error)]
pub(crate) enum RepairError {
    #[error(
        "no node that responds can read offset {0}: start the missing nodes, or restore the log from a backup"
    )]
    Unreadable(Offset),

    #[error("a peer has another record at offset {0}, so their logs have diverged")]
    Diverged(Offset),

    #[error("record {0} has no checksum, so nothing shows which copy of it is intact")]
    NoChecksum(Offset),

    #[error("no peer has compacted the log as far as this node yet, so they were asked to")]
    PeersBehind,

    #[error("the nodes that have its intact parts have compacted them differently")]
    MixedCompaction,

    /// Has the base offsets of those segments, the oldest first.
    #[error("earlier segments may have values whose delete markers the peers have purged")]
    NeedsEarlierSegments(Vec<Offset>),

    #[error(
        "the peers have compacted records that this node still keeps, for a hold, the minimum lag or a copy"
    )]
    Protected,

    #[error("the new segment would count more towards the log's size limit")]
    CountsMore,

    #[error("the segment was removed or replaced meanwhile")]
    Changed,

    #[error("this node has to catch up with its cluster first")]
    NotCurrent,

    #[error(transparent)]
    Failed(#[from] LogError),
}

impl RepairError {
    /// Whether a part was rejected before it changed the pack, so that another source may be tried.
    pub(crate) const fn is_about_source(&self) -> bool {
        matches!(
            self,
            RepairError::Unreadable(_) | RepairError::PeersBehind | RepairError::MixedCompaction
        )
    }
}
