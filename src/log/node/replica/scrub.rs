//! The scrub of the files that a node needs for its next start, apart from the segments of its logs.
//!
//! The node has all of them in memory but the WAL. Damage in the WAL is a fault until a checkpoint has let the node
//! purge that segment, which it then does as soon as it can.

use std::ops::ControlFlow;

use super::Replica;
use crate::log::catalog::Checkpoint;
use crate::log::checking::scrub::{FileDamage, SegmentVerdict, check_store};
use crate::log::format::item::{self, FileKind};
use crate::log::log::Log;
use crate::log::opening::examine::CheckDepth;
use crate::log::raft::{Identity, RaftDir};
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::LogError;

impl Replica {
    /// Writes damaged files anew, and returns the damage that remains. `on_read` gets the number of bytes after each
    /// read of the WAL, and may wait or cancel.
    pub(crate) fn scrub(
        &self,
        on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Vec<FileFault>, LogError> {
        let mut faults = self.scrub_own_files()?;
        faults.extend(self.wal.scrub_raft_files()?);
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs {
            faults.extend(log.files().log().map_or(Ok(None), Log::scrub_outcomes)?);
        }
        if self.damaged_wal_segment().is_none() {
            self.scrub_wal(on_read)?;
        }
        faults.extend(self.wal_fault());
        Ok(faults)
    }

    /// Checks `raft/id` and `raft/checkpoint`.
    fn scrub_own_files(&self) -> Result<Vec<FileFault>, LogError> {
        let _checkpointing = self.checkpointing.lock();
        // After a failed save, the checkpoint on the disk may be newer than the one in memory.
        if self.check_working().is_err() {
            return Ok(Vec::new());
        }
        let raft = RaftDir::of(&self.folder.root);
        // Only the WAL's identity counts the starts.
        let identity = Identity { n_starts: 0, ..self.wal.identity() };
        let id = rewrite_if_damaged(&raft.path(FileKind::Id), item::is_single, || {
            identity.save_with_wal(&raft)
        })?;
        let durable = self.durable();
        let is_right =
            |bytes: &[u8]| Checkpoint::decode(bytes).is_some_and(|it| it.last == durable.last);
        let checkpoint =
            rewrite_if_damaged(&raft.path(FileKind::Checkpoint), is_right, || durable.save(&raft))?;
        Ok(id.into_iter().chain(checkpoint).collect())
    }

    /// Looks for the newest damaged segment of the WAL, since purging that one removes all older ones, too.
    fn scrub_wal(&self, on_read: &mut dyn FnMut(u64) -> ControlFlow<()>) -> Result<(), LogError> {
        // Raft may truncate the records after this offset while they are read.
        let committed = self.wal.records().stable_offset();
        let wal = self.wal.log();
        for segment in wal.segments().iter().rev() {
            let verdict = check_store(wal.dir(), segment, CheckDepth::Checksums, on_read)?;
            // A purge or a snapshot moves the boundary before it removes a file.
            if segment.next_offset <= self.wal.boundary().next_offset {
                continue;
            }
            match verdict {
                SegmentVerdict::Damaged(FileDamage { offsets: Some(offsets), reason, .. })
                    if offsets.start < committed =>
                {
                    *self.wal.damage.lock() = Some((segment.base_offset, reason));
                    break;
                }
                SegmentVerdict::Cancelled => break,
                SegmentVerdict::Sound | SegmentVerdict::Damaged(_) => {}
            }
        }
        Ok(())
    }

    /// The known damage in the WAL, until that segment is purged.
    pub(crate) fn wal_fault(&self) -> Option<FileFault> {
        let (base, reason) = self.wal.damage.lock().clone()?;
        self.damaged_wal_segment()?;
        let message = format!(
            "the WAL is damaged ({reason}): don't restart this node until it has taken a checkpoint and dropped that \
             file, which ends this problem. If that doesn't happen within minutes, replace the node"
        );
        Some(FileFault { path: self.wal.log().dir().store_path(base), message })
    }
}
