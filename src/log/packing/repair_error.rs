//! Why a node hasn't repaired a segment. Its files are then as they were, but earlier segments may have been
//! replaced in preparation.

use thiserror::Error;

use crate::log::types::{LogError, LogName, Offset};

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

    /// Every member has answered that it lacks this offset. `restore` says how to get it back from a backup.
    /// `truncation` is the command that removes its segment. It goes by the leader's segments, whose bounds may differ
    /// from this node's.
    #[error(
        "every node has lost offset {offset}; {restore}. Otherwise `{truncation}` gives up all records below the offset \
         in that command{}. First compare the nodes' lines: if they name different truncations, let the node with the \
         lowest offset lead, and run only its command",
        if *is_compacted { COMPACTION_WARNING } else { "" }
    )]
    Lost { offset: Offset, restore: String, truncation: String, is_compacted: bool },

    #[error("the source has another record at offset {0}")]
    OtherRecord(Offset),

    #[error(
        "{peer} has another record at offset {offset}, so the logs have diverged; compare that record on all nodes, \
         and replace the node that differs"
    )]
    Diverged { peer: String, offset: Offset },

    #[error("record {0} has no checksum, so nothing shows which copy of it is intact")]
    NoChecksum(Offset),

    /// Has the offset up to which a peer would have to compact.
    #[error(
        "no peer that responds has compacted the log as far as this node, so it waits for their next compaction"
    )]
    PeersBehind(Offset),

    #[error(
        "no peer that responds has compacted the log as far as this node, and they have to keep those records until {0}"
    )]
    PeersHeldBack(Protection),

    #[error(
        "no peer that responds has compacted the log as far as this node, and none will, because compaction is off; \
         `proglog topics set {topic} --compact --yes` turns it on, which removes the older values of each key"
    )]
    CompactionOff { topic: LogName },

    #[error("the nodes that have its intact parts have compacted them differently")]
    MixedCompaction,

    /// Has the base offsets of those segments, the oldest first.
    #[error("earlier segments may have values whose delete markers the peers have purged")]
    NeedsEarlierSegments(Vec<Offset>),

    #[error("the peers have compacted records that this node has to keep until {0}")]
    Protected(Protection),

    #[error("the segment was truncated or replaced meanwhile")]
    Changed,

    #[error("this node has to catch up with its cluster first")]
    NotCurrent,

    #[error(
        "this node has to catch up with its cluster first, but reaches no leader with a quorum"
    )]
    NoQuorum,

    #[error("this node has to finish receiving a snapshot first")]
    ReceivingSnapshot,

    /// Has an estimate of the whole pack's size.
    #[error("the disk has no space for a new segment of about {} MiB", .0.div_ceil(1 << 20))]
    NoSpace(u64),

    /// [`RepairError::NoSpace`], once the disk has been measured.
    #[error(
        "the disk has no space for a new segment beside the damaged one; free {} MiB on it",
        .0.div_ceil(1 << 20)
    )]
    MustFree(u64),

    #[error(transparent)]
    Failed(#[from] LogError),
}

/// Why records may not be compacted yet. The message says when that ends.
#[derive(Debug, Error)]
pub(crate) enum Protection {
    #[error("they are older than the log's minimum compaction lag")]
    MinimumLag,

    #[error("the cursors with a hold have moved past offset {0}")]
    Hold(Offset),

    #[error("another node has copied the log")]
    Copy,

    #[error("the current upload to the bucket has ended")]
    Upload,
}

impl RepairError {
    /// Whether the repair only waits for this node to be in step with its cluster.
    pub(crate) const fn waits_for_cluster(&self) -> bool {
        matches!(
            self,
            RepairError::NotCurrent | RepairError::NoQuorum | RepairError::ReceivingSnapshot
        )
    }

    /// Whether a part was rejected before it changed the pack.
    pub(crate) const fn is_about_source(&self) -> bool {
        matches!(
            self,
            RepairError::Unreadable(_)
                | RepairError::OtherRecord(_)
                | RepairError::PeersBehind(_)
                | RepairError::MixedCompaction
        )
    }
}
