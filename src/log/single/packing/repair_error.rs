//! Why a node hasn't repaired a segment. Its files are then as they were, but earlier segments may have been
//! replaced in preparation.

use thiserror::Error;

use crate::log::base::types::{LogError, Offset};

const COMPACTION_WARNING: &str =
    ". This log is compacted, so that also deletes every key that hasn't been written since";

#[derive(Debug, Error)]
pub(crate) enum RepairError {
    #[error("the source can't deliver offset {0}")]
    Unreadable(Offset),

    /// All sources have failed at this offset, but one may have it yet. `causes` has the responses of the peers.
    #[error(
        "no node that responds can read offset {offset}{causes}; start the nodes that are down"
    )]
    NoSource { offset: Offset, causes: String },

    /// Every member has answered that it lacks this offset. `truncation` is the command that removes its segment.
    #[error(
        "every node has lost offset {offset}. If a backup or a bucket has it, restore the log from there (see `proglog \
         topics restore --help`). Otherwise `{truncation}` gives up that segment and all older records{}",
        if *is_compacted { COMPACTION_WARNING } else { "" }
    )]
    Lost { offset: Offset, truncation: String, is_compacted: bool },

    #[error("the source has another record at offset {0}")]
    OtherRecord(Offset),

    #[error(
        "{peer} has another record at offset {offset}, so the logs have diverged; compare that record on all nodes, \
         and replace the node that differs"
    )]
    Diverged { peer: String, offset: Offset },

    #[error("record {0} has no checksum, so nothing shows which copy of it is intact")]
    NoChecksum(Offset),

    #[error(
        "no peer has compacted the log as far as this node, so it waits for their next compaction"
    )]
    PeersBehind,

    #[error("the nodes that have its intact parts have compacted them differently")]
    MixedCompaction,

    /// Has the base offsets of those segments, the oldest first.
    #[error("earlier segments may have values whose delete markers the peers have purged")]
    NeedsEarlierSegments(Vec<Offset>),

    #[error(
        "the peers have compacted records that this node has to keep, until a hold, the minimum lag or a copy ends"
    )]
    Protected,

    #[error(
        "the new segment would count more towards the log's size limit, as long as a node has to stay compatible with \
         version 0.1.4"
    )]
    CountsMore,

    #[error("the segment was truncated or replaced meanwhile")]
    Changed,

    #[error("this node has to catch up with its cluster first")]
    NotCurrent,

    #[error(transparent)]
    Failed(#[from] LogError),
}

impl RepairError {
    /// Whether a part was rejected before it changed the pack.
    pub(crate) const fn is_about_source(&self) -> bool {
        matches!(
            self,
            RepairError::Unreadable(_)
                | RepairError::OtherRecord(_)
                | RepairError::PeersBehind
                | RepairError::MixedCompaction
        )
    }
}
