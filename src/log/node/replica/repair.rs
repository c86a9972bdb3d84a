//! The steps in which a node repairs a damaged segment. `packing/repair.rs` says which parts make a sound pack.
//!
//! A repair waits for peers, so it holds the log only during each step, and never delays a snapshot. Its pack is written
//! in `raft/repair/`, where neither a pass nor the opening of the log can take it for a leftover.
//!
//! Invariants
//! - The checkpoint covers all that the node had applied after the last part, so a restart keeps the truncations and the
//!   successors for which a peer has left out records.
//! - The segment lies before the checkpoint's last one, which a restart cuts.
//! - A repair that compacts further than the old segment was compacted keeps all rules of a compacting pass. But
//!   nothing protects the records of a withheld segment from that, since the node has none of them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::catalog::LogEntry;
use crate::log::log::Log;
use crate::log::packing::repair::{EarlyEnd, RepairedSegment, SegmentRepair};
use crate::log::packing::repair_error::{Protection, RepairError};
use crate::log::reading::frames::Frames;
use crate::log::segment::bounds::lost_start_damage;
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::types::{LogError, Offset};

/// Says what keeps the server from compacting an open log up to an offset, if anything does.
type FindProtection<'a> =
    &'a dyn Fn(&Log, &LogEntry, Offset) -> Result<Option<Protection>, LogError>;

impl AppliedLog {
    /// Notes that a peer can use this node's records only once they are compacted further.
    pub(crate) fn request_compaction(&self) {
        self.is_compaction_requested.store(true, Ordering::Relaxed);
    }

    /// Whether [`AppliedLog::request_compaction`] was called since the last call of this.
    pub(crate) fn take_compaction_request(&self) -> bool {
        self.is_compaction_requested.swap(false, Ordering::Relaxed)
    }
}

impl Replica {
    pub(super) fn repair_dir(&self) -> LogDir {
        let root = &self.folder.root;
        LogDir { path: root.path.join(RAFT_DIR).join("repair"), ..root.clone() }
    }

    /// Begins to repair the segment that holds `offset`, and seals it if it is the active one. Only one repair may run
    /// at a time.
    pub(crate) fn begin_repair(
        &self,
        log: &Arc<AppliedLog>,
        offset: Offset,
        now_us: u64,
    ) -> Result<SegmentRepair, RepairError> {
        self.check_working()?;
        if log.segments().last().is_some_and(|active| active.base_offset <= offset) {
            self.seal(log)?;
        }
        let catalog = self.catalog();
        let entry = catalog.find(&log.name, Some(log.id)).map_err(LogError::from)?;
        let compresses = catalog.is_compressed(entry, self.compresses());
        let layout = catalog.pack_layout(entry);
        let segment = self.with_log(log, |it| Ok(it.view().segments().holding(offset).cloned()))?;
        let start = log.extent().first_local;
        let segment = segment.filter(|it| start < it.next()).ok_or(RepairError::Changed)?;
        let dir = self.repair_dir();
        self.folder.create(&dir)?;
        let mut repair = SegmentRepair::begin(&dir, &segment, start, compresses, layout, now_us)?;
        if segment.is_withheld() {
            repair.early_end = Some(EarlyEnd {
                after: self.candidate_end(log.id, segment.base).unwrap_or(segment.base),
                max_bytes: self.config_of(log, start).segment_bytes,
            });
        }
        Ok(repair)
    }

    /// See [`SegmentRepair::add`].
    pub(crate) fn extend_repair(
        &self,
        log: &Arc<AppliedLog>,
        repair: &mut SegmentRepair,
        of_peer: Option<Frames>,
    ) -> Result<(), RepairError> {
        // The peers may have dropped records that were truncated since the repair began.
        if repair.missing().start < log.extent().first_local {
            return Err(RepairError::Changed);
        }
        self.with_log(log, |open| Ok(repair.add(open.view(), of_peer)))?
    }

    /// Takes a checkpoint, and replaces the damaged segment. After the last part, the caller has waited until this node
    /// had applied a read index. If the pack has ended early, this returns its end, and reports the rest as damage.
    pub(crate) fn commit_repair(
        &self,
        log: &Arc<AppliedLog>,
        repaired: RepairedSegment,
        now_us: u64,
        find_protection: FindProtection<'_>,
    ) -> Result<Option<Offset>, RepairError> {
        if repaired.newly_compacted_to().is_some() {
            self.scan_producers(log)?;
        }
        let next_index = self.state().next_index();
        self.checkpoint()?;

        let check = |open: &Log, repaired: &RepairedSegment| -> Result<(), RepairError> {
            self.check_working()?;
            self.check_covered(log, open, repaired, next_index)?;
            let catalog = self.catalog();
            let entry = catalog.find(&log.name, Some(log.id)).map_err(LogError::from)?;
            if let Some(limit) = repaired.newly_compacted_to()
                && !repaired.replaces_withheld()
            {
                let of_copy = log.is_being_copied(now_us).then_some(Protection::Copy);
                if let Some(protection) = find_protection(open, entry, limit)?.or(of_copy) {
                    return Err(RepairError::Protected(protection));
                }
            }
            Ok(())
        };

        let base = repaired.pack.head.base;
        let rest = repaired.rest();
        let swapped =
            self.with_log(log, |open| Ok(open.swap_repaired(repaired, |it| check(open, it))))?;
        // A swap that has failed may still have divided the segment.
        let has_rest =
            !rest.is_empty() && log.segments().iter().any(|it| it.base_offset == rest.start);
        if has_rest {
            self.note_damage(log, &LogError::Corrupt(lost_start_damage(&log.dir, &rest)));
        }
        swapped?;
        self.forget_candidate(log.id, base);
        Ok(has_rest.then_some(rest.start))
    }

    /// Checks that a restart keeps all that the pack relies on. That includes the entries before `next_index`.
    fn check_covered(
        &self,
        log: &AppliedLog,
        open: &Log,
        repaired: &RepairedSegment,
        next_index: u64,
    ) -> Result<(), RepairError> {
        let checkpoint = self.durable();
        let stored = checkpoint.logs.get(&log.id).ok_or(RepairError::NotCurrent)?;
        let stable = stored.extent.stable_offset(self.compaction_limit(log));
        // No scan can rebuild the producer table from compacted records.
        let is_saved = |limit: Offset| limit <= stable && limit <= log.producers.saved_end(open);
        let is_covered = next_index <= checkpoint.next_index()
            && repaired.pack.head.end <= stored.segment
            && repaired.newly_compacted_to().is_none_or(is_saved);
        if is_covered { Ok(()) } else { Err(RepairError::NotCurrent) }
    }
}
