//! Fencing: detects a peer whose disk was restored from a backup, copied, or has lost entries.
//!
//! Such a node has forgotten votes and entries that it had acknowledged, so it must not count towards a quorum. The
//! evidence (incarnations and acknowledged indexes) is persisted, since this node may restart, too.

use serde::{Deserialize, Serialize};

use crate::wire::peers::{self, Fence};

/// The persisted fencing state of a peer. The serialized names are part of the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FencingState {
    #[serde(rename = "start")]
    incarnation: Incarnation,
    /// The previous incarnations, newest first. A restored disk gets a new random ID, so a message with one of these is
    /// delayed, or comes from a node that runs beside a copy of its disk.
    #[serde(default)]
    earlier: [Incarnation; 4],
    /// One past the last committed index that the peer has acknowledged.
    acknowledged: u64,
    #[serde(rename = "distrust")]
    fence_reason: Option<FenceReason>,
}

/// One run of a node. The same number with different IDs means two copies of one disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incarnation {
    number: u64,
    id: u64,
}

impl From<Option<peers::Incarnation>> for Incarnation {
    fn from(incarnation: Option<peers::Incarnation>) -> Incarnation {
        let peers::Incarnation { number, id } = incarnation.unwrap_or_default();
        Incarnation { number, id }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FenceReason {
    OldDisk,
    CopiedDisk,
    LostEntries,
    Diverged,
}

impl FenceReason {
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            FenceReason::OldDisk => {
                "it is fenced, since it was started from an old copy of its disk"
            }
            FenceReason::CopiedDisk => "it is fenced, since two nodes run with copies of its disk",
            FenceReason::LostEntries => {
                "it is fenced, since it has lost entries that it had acknowledged"
            }
            FenceReason::Diverged => {
                "it is fenced, since it has diverged from the quorum, and may hold acknowledged records that the \
                 others lack: to save them, stop it and run `proglog -d DIR backup DEST`"
            }
        }
    }

    pub(crate) const fn from_message(fence: Fence) -> Option<FenceReason> {
        match fence {
            Fence::Unspecified => None,
            Fence::OldDisk => Some(FenceReason::OldDisk),
            Fence::CopiedDisk => Some(FenceReason::CopiedDisk),
            Fence::LostEntries => Some(FenceReason::LostEntries),
            Fence::Diverged => Some(FenceReason::Diverged),
        }
    }
}

impl FencingState {
    /// Whether this is the peer's current incarnation. A newer one becomes the current one.
    pub(crate) fn accepts(&mut self, incarnation: Incarnation) -> bool {
        if incarnation.number > self.incarnation.number {
            self.earlier.rotate_right(1);
            self.earlier[0] = std::mem::replace(&mut self.incarnation, incarnation);
        }
        self.incarnation == incarnation
    }

    pub(crate) const fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    pub(crate) fn is_last(&self, incarnation: Incarnation) -> bool {
        self.incarnation == incarnation
    }

    /// Whether this is a known previous incarnation.
    pub(crate) fn is_earlier(&self, incarnation: Incarnation) -> bool {
        incarnation.number > 0 && self.earlier.contains(&incarnation)
    }

    /// Whether the current incarnation has the same number.
    pub(crate) fn is_last_number(&self, incarnation: Incarnation) -> bool {
        self.incarnation.number == incarnation.number
    }

    /// Records that the peer has all committed entries below `end`.
    pub(crate) fn acknowledge(&mut self, end: u64) {
        self.acknowledged = self.acknowledged.max(end);
    }

    pub(crate) fn has_acknowledged(&self, index: u64) -> bool {
        index < self.acknowledged
    }

    pub(crate) fn fence_reason(&self) -> Option<&'static str> {
        self.fence_reason.map(FenceReason::reason)
    }

    pub(crate) const fn fence(&self) -> Fence {
        match self.fence_reason {
            None => Fence::Unspecified,
            Some(FenceReason::OldDisk) => Fence::OldDisk,
            Some(FenceReason::CopiedDisk) => Fence::CopiedDisk,
            Some(FenceReason::LostEntries) => Fence::LostEntries,
            Some(FenceReason::Diverged) => Fence::Diverged,
        }
    }

    pub(crate) fn set_fenced(&mut self, name: &str, fence_reason: FenceReason) {
        if self.fence_reason.is_none() {
            tracing::error!(server = name, "{name}: {}", fence_reason.reason());
            self.fence_reason = Some(fence_reason);
        }
    }
}
