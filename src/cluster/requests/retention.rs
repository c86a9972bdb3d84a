//! Retention in a cluster: the leader decides which records to remove, and replicates the new log start offset.

use tokio::runtime::Handle;

use crate::cluster::member::local_member::Member;
use crate::log::{CommittedLog, LogError, Offset, SegmentInfo};
use crate::service::{RetainedLog, timestamps};

/// The log as retention sees it: it has segments to remove only while this node is the leader.
pub(crate) struct LeaderLog {
    pub(crate) member: Member,
    pub(crate) runtime: Handle,
}

impl LeaderLog {
    fn records(&self) -> &CommittedLog {
        self.member.consensus.member().records()
    }
}

impl RetainedLog for LeaderLog {
    fn segments(&self) -> Vec<SegmentInfo> {
        if self.member.consensus.leader() != Some(self.member.id()) {
            return Vec::new();
        }
        let lowest = self.records().lowest_offset();
        let segments = self.records().segments().into_iter();
        segments.filter(|segment| segment.next_offset > lowest).collect()
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        timestamps(offsets, |offset| self.records().read(offset))
    }

    /// Each node starts its segments by itself.
    fn seal(&self) -> Result<(), LogError> {
        Ok(())
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let truncated = self.runtime.block_on(self.member.truncate_before(offset));
        truncated.map_err(|_| LogError::NoLeader)
    }
}
