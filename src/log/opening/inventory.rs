//! What a standalone log has lost, and what each command does about that.
//!
//! Three kinds of evidence show a loss. The segments themselves show a missing one between two others, which
//! [`make_plan`](super::recover::make_plan) finds. The [`LogBounds`] and the heads of compacted packs show a lost end
//! ([`ExpectedEnd`]), and the bounds a lost start ([`find_lost_start`]). An [`Inventory`] has all three, and
//! [`Purpose::tolerates`] says which of them a command passes over.
//!
//! An inventory is as old as the last look at all segments. `opening/missing_files.rs` also finds the files that were
//! deleted since, and leaves out those that the log still has open.
//!
//! A cluster node has no bounds. It compares its logs with its checkpoint in `checking/replica.rs`, and decides in
//! `opening/survey.rs` what it can use of a damaged one.

use std::ops::Range;

use super::recover::RecoveryPlan;
use super::segment_state::SegmentReport;
use crate::log::index::ENTRY_BYTES;
use crate::log::raft::RaftDir;
use crate::log::segment::bounds::{LogBounds, lost_start_damage};
use crate::log::system::dir::{BOUNDS_FILE, LogDir, SegmentFiles};
use crate::log::types::{
    CorruptReason, Corruption, DEFAULT_GAP_OFFSETS, LogError, Offset, Recovery,
};

/// Why a log is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// `read`, and the source of a copy, which compares the log's start with its own.
    Read,
    /// A plain `append`, the library, and the commands that change a directory.
    Append,
    /// A server. It removes old segments itself, so nobody else has a reason to.
    Serve,
    /// `append --rotate`, whose service can't run while the log rejects its lines.
    Rotate,
    /// `verify`, `info`, `dump-index --check` and the lists of logs, which report a loss. Also `repair` and `promote`,
    /// which need `--accept-loss` for it.
    Check,
}

/// The losses that some command tolerates.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) enum LossKind {
    Start,
    AllSegments,
    /// The end of an unfinished copy, which may not have got there yet.
    UnfinishedEnd,
    /// All else: a damaged segment, a missing one between two others, and the lost end of any other log.
    Damage,
}

impl Purpose {
    /// Whether a command works despite a loss. The table has no wildcard, so a new purpose has to fill in its row.
    pub(in crate::log) const fn tolerates(self, loss: LossKind) -> bool {
        use LossKind::{AllSegments, Damage, Start, UnfinishedEnd};
        use Purpose::{Append, Check, Read, Rotate, Serve};
        match (self, loss) {
            // People remove old segments by hand, and a clean-up job takes all segments of an idle log.
            (Read | Append | Serve, Start | UnfinishedEnd) | (Append, AllSegments) => true,
            (Rotate, Start | AllSegments | UnfinishedEnd | Damage) => true,
            (Read | Serve, AllSegments) | (Check, Start | AllSegments | UnfinishedEnd) => false,
            (Read | Append | Serve | Check, Damage) => false,
        }
    }
}

/// The losses of one log, and its other damage.
#[derive(Debug)]
pub(crate) struct Inventory {
    lost_start: Option<Corruption>,
    /// The damage from the oldest segment on, in the order of the log.
    later: Vec<Corruption>,
}

impl Inventory {
    pub(in crate::log) fn take(
        dir: &LogDir,
        lost_start: Option<Range<Offset>>,
        recovery: &Recovery,
    ) -> Inventory {
        let lost_start = lost_start.map(|lost| lost_start_damage(dir, &lost));
        Inventory { lost_start, later: recovery.damage.clone() }
    }

    /// The damage that a command has to report, or that stops it.
    pub(crate) fn damage(&self, purpose: Purpose) -> impl Iterator<Item = &Corruption> {
        let start = self.lost_start.as_ref().filter(|_| !purpose.tolerates(LossKind::Start));
        start.into_iter().chain(&self.later)
    }

    /// The first offset that is missing before the oldest segment.
    pub(crate) fn first_lost(&self) -> Option<Offset> {
        self.lost_start.as_ref().map(|damage| damage.offset)
    }

    /// The places where segments are missing.
    pub(crate) fn losses(&self) -> impl Iterator<Item = &Corruption> {
        let damage = self.lost_start.iter().chain(&self.later);
        damage.filter(|damage| missing_offsets(damage).is_some())
    }

    /// The places where any of these offsets are missing.
    pub(in crate::log) fn losses_among(&self, offsets: Range<Offset>) -> Vec<Corruption> {
        let overlaps = |lost: Range<Offset>| lost.start < offsets.end && offsets.start < lost.end;
        self.losses().filter(|it| missing_offsets(it).is_some_and(overlaps)).cloned().collect()
    }

    /// All offsets that are missing, in order. `lost_end` is what a cursor or a promotion's plan proves, which the log
    /// itself may not know. Any other damage is an error.
    pub(in crate::log) fn lost_offsets(
        &self,
        lost_end: Option<Range<Offset>>,
    ) -> Result<Vec<Range<Offset>>, LogError> {
        let mut lost = Vec::new();
        for damage in self.damage(Purpose::Check) {
            lost.push(missing_offsets(damage).ok_or_else(|| damage.clone())?);
        }

        match (lost.last_mut(), lost_end) {
            (Some(last), Some(end)) if end.start <= last.end => last.end = last.end.max(end.end),
            (_, end) => lost.extend(end),
        }
        Ok(lost)
    }
}

/// The offsets that are missing at this place. `None` for other damage.
const fn missing_offsets(damage: &Corruption) -> Option<Range<Offset>> {
    match damage.reason {
        CorruptReason::Missing { next } => Some(damage.offset..next),
        _ => None,
    }
}

/// Whether damage is of the kind that a deleted file leaves: missing offsets, or an index without its store.
pub(in crate::log) const fn may_be_lost_file(damage: &Corruption) -> bool {
    matches!(damage.reason, CorruptReason::Missing { .. } | CorruptReason::NoStore)
}

/// Whether a log has damage, and all of it [may be from lost files](may_be_lost_file).
pub(in crate::log) fn lacks_only_files(recovery: &Recovery) -> bool {
    let Recovery { damage, damage_untold, .. } = recovery;
    !damage.is_empty() && *damage_untold == 0 && damage.iter().all(may_be_lost_file)
}

/// The offsets that a log should have before its oldest segment. A writer raises the saved start before it removes a
/// segment, so `oldest` has to be from an earlier look at the directory.
pub(in crate::log) fn find_lost_start(
    dir: &LogDir,
    oldest: Offset,
    deleted_to: Offset,
) -> Result<Option<Range<Offset>>, LogError> {
    Ok(LogBounds::load(dir)?.and_then(|bounds| lost_start(bounds.first..oldest, deleted_to)))
}

/// The offsets from a log's expected start to its actual one, if anybody misses them. Nobody misses the records that a
/// client has deleted.
pub(in crate::log) fn lost_start(
    missing: Range<Offset>,
    deleted_to: Offset,
) -> Option<Range<Offset>> {
    (!missing.is_empty() && missing.end > deleted_to).then_some(missing)
}

/// The advice for people who have deleted a log's segments on purpose.
pub(crate) fn advice_on_deleted_segments(is_named: bool) -> String {
    let anew = if is_named {
        "delete the log and create it again".to_owned()
    } else {
        format!("delete the file {BOUNDS_FILE} together with all segments")
    };
    format!(
        "if a job such as cron deletes segments, use `truncate` or --retain-age in its place. To start anew at \
         offset 0, {anew}"
    )
}

/// The evidence of where a log has to end.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct ExpectedEnd {
    /// Read before the segments are examined, since a writer that comes and goes meanwhile saves a later end.
    pub(in crate::log) bounds: Option<LogBounds>,
    pub(in crate::log) purpose: Purpose,
}

impl ExpectedEnd {
    pub(in crate::log) fn load(dir: &LogDir, purpose: Purpose) -> Result<ExpectedEnd, LogError> {
        Ok(ExpectedEnd { bounds: LogBounds::load(dir)?, purpose })
    }

    /// Adds a lost end to a plan of all segments. A log has to reach the end in its bounds, the newest segment that
    /// they name, and the records for which compaction has removed others. Returns whether the log has lost the
    /// segment that a writer still had open.
    pub(in crate::log) fn check(
        self,
        dir: &LogDir,
        plan: &mut RecoveryPlan,
    ) -> Result<bool, LogError> {
        let unclosed = self.bounds.filter(|bounds| has_lost_newest(*bounds, plan));
        let saved_end = match unclosed {
            Some(bounds) => bounds.least_end(),
            None => self.bounds.map_or(Offset(0), |bounds| bounds.end),
        };
        let expected = plan.kept.iter().map(SegmentReport::compacted_to).fold(saved_end, Ord::max);
        if expected <= plan.stored_end().unwrap_or_default() || !self.applies_to(dir)? {
            return Ok(false);
        }

        if let Some(bounds) = self.bounds.filter(|_| plan.kept.is_empty()) {
            // A segment without files stands for the lost ones.
            let base = bounds.start_without_segments();
            let files = SegmentFiles { base, has_store: false, has_index: false, next_base: None };
            plan.keep(SegmentReport::blank(files));
        }
        plan.lose_end(dir, expected);
        Ok(unclosed.is_some())
    }

    /// Whether a log whose writer is running lacks the segment that takes its appends. The writer saves other bounds
    /// before it removes that segment, so only unchanged ones prove a loss.
    pub(in crate::log) fn holds_beside_writer(
        self,
        dir: &LogDir,
        plan: &RecoveryPlan,
    ) -> Result<bool, LogError> {
        let is_lost =
            |bounds: LogBounds| bounds.progress.is_some() && has_lost_newest(bounds, plan);
        Ok(self.bounds.is_some_and(is_lost) && LogBounds::load(dir)? == self.bounds)
    }

    /// The gap that a checked log needs if it has lost its newest records, and nothing shows where they ended. Only a
    /// clean close shows that, by the bounds or by the length of the last index.
    pub(in crate::log) fn gap_after_lost_end(self, plan: &RecoveryPlan) -> Option<Range<Offset>> {
        let last = plan.kept.last()?;
        let end = plan.lost_end.or(plan.stored_end())?;
        let has_lost_open_store =
            last.store_len == 0 && last.damage().is_some() && !last.was_closed();
        let is_lost = plan.lost_end.is_some() || has_lost_open_store;
        let gap = end..Offset(end.0.checked_add(DEFAULT_GAP_OFFSETS)?);
        (is_lost && !self.is_saved(end)).then_some(gap)
    }

    /// The gap after which a checked log can continue without a repair, if its newest segment can't take appends. The
    /// gap is empty if a clean close shows the log's end.
    pub(in crate::log) fn gap_after_damage(self, plan: &RecoveryPlan) -> Option<Range<Offset>> {
        let last = plan.kept.last().filter(|_| !plan.has_intact_end())?;
        // The damaged segment keeps its name, even if it has no record.
        let end = plan.lost_end.or(plan.stored_end())?.max(last.base().next());
        // The index of a pack has one entry, however many offsets it had.
        let is_indexed = last.next() == end && last.was_closed() && last.index_len > ENTRY_BYTES;
        let width = if is_indexed || self.is_saved(end) { 0 } else { DEFAULT_GAP_OFFSETS };
        Some(end..Offset(end.0.checked_add(width)?))
    }

    /// Whether the bounds show that the log has given out no offset from `end` on.
    fn is_saved(self, end: Offset) -> bool {
        self.bounds.is_some_and(|bounds| bounds.has_end() && bounds.end >= end)
    }

    /// A node's checkpoint says where its logs end.
    fn applies_to(self, dir: &LogDir) -> Result<bool, LogError> {
        let root = dir.root();
        let judges_copies = !self.purpose.tolerates(LossKind::UnfinishedEnd);
        Ok(!RaftDir::of(&root).is_member()? && (judges_copies || !root.is_in_incomplete_copy()))
    }
}

/// Whether a log that wasn't closed lacks the segment which took its appends.
fn has_lost_newest(bounds: LogBounds, plan: &RecoveryPlan) -> bool {
    let Some(last) = plan.kept.last() else { return !bounds.has_end() };
    // A repair or a pack may have put the segment's offsets into an older one.
    bounds.progress.is_some_and(|progress| {
        last.base() < progress.newest_base && plan.stored_end() <= Some(progress.newest_base)
    })
}
