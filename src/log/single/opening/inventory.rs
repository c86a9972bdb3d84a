//! What a standalone log has lost, and what each command does about that.
//!
//! Three kinds of evidence show a loss. The segments themselves show a missing one between two others, which
//! [`make_plan`](super::recover::make_plan) finds. The [`Bounds`] and the heads of compacted packs show a lost end
//! ([`ExpectedEnd`]), and the bounds a lost start ([`find_lost_start`]). An [`Inventory`] has all three, and
//! [`Purpose::policy`] says which of them concern a command.
//!
//! A cluster node has no bounds. It compares its logs with its checkpoint, in `survey.rs`.

use std::ops::Range;

use super::examine::blank_report;
use super::recover::RecoveryPlan;
use super::segment_state::SegmentReport;
use crate::log::base::raft::RaftDir;
use crate::log::base::system::dir::{BOUNDS_FILE, LogDir, SegmentFiles};
use crate::log::base::types::{CorruptReason, Corruption, LogError, Offset, Recovery};
use crate::log::single::bounds::{Bounds, lost_start_damage};

/// Why a log is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// `read`, and the source of a copy, which compares the log's start with its own.
    Read,
    /// A plain `append`, the library, and the commands that change a directory.
    Append,
    /// A server, and `append --rotate`. They remove old segments themselves, so nobody else has a reason to.
    Serve,
    /// `verify`, `info`, `dump-index --check`, the lists of logs, and a server's report of its health.
    Check,
    Repair,
    Promote,
}

/// Which of a log's segments are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum LossPlace {
    Start,
    Middle,
    End,
    Everything,
}

/// What a command does about a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum LossPolicy {
    Ignore,
    /// It works, and the loss stays on record.
    Warn,
    /// It calls the log damaged.
    Report,
    /// It fails when it needs the lost offsets, or the log's end.
    Reject,
    /// It fails without `--accept-loss`.
    NeedsConsent,
}

impl Purpose {
    /// The table has no wildcard, so a new purpose has to fill in its row.
    pub(in crate::log) const fn policy(self, place: LossPlace) -> LossPolicy {
        use LossPlace::{End, Everything, Middle, Start};
        use Purpose::{Append, Check, Promote, Read, Repair, Serve};
        match (self, place) {
            (Read, Start) => LossPolicy::Ignore,
            // People remove old segments by hand, and a clean-up job takes all segments of an idle log.
            (Append | Serve, Start) | (Append, Everything) => LossPolicy::Warn,
            (Read | Append | Serve, Middle | End) | (Read | Serve, Everything) => {
                LossPolicy::Reject
            }
            (Check, Start | Middle | End | Everything) => LossPolicy::Report,
            (Repair | Promote, Start | Middle | End | Everything) => LossPolicy::NeedsConsent,
        }
    }
}

/// The losses of one log, and its other damage.
#[derive(Debug)]
pub(crate) struct Inventory {
    /// Each damaged place in the order of the log, with the kind of loss if segments are missing there.
    findings: Vec<(Corruption, Option<LossPlace>)>,
}

impl Inventory {
    /// `stored_end` is the end of the log's last segment, if it has one.
    pub(in crate::log) fn take(
        dir: &LogDir,
        lost_start: Option<Range<Offset>>,
        recovery: &Recovery,
        stored_end: Option<Offset>,
    ) -> Inventory {
        let place = |damage: &Corruption| match (&damage.reason, stored_end) {
            (CorruptReason::Missing { .. }, None) => Some(LossPlace::Everything),
            (CorruptReason::Missing { next }, Some(end)) if *next > end => Some(LossPlace::End),
            (CorruptReason::Missing { .. }, Some(_)) => Some(LossPlace::Middle),
            _ => None,
        };
        let start = lost_start.map(|lost| (lost_start_damage(dir, &lost), Some(LossPlace::Start)));
        let later = recovery.damage.iter().map(|damage| (damage.clone(), place(damage)));
        Inventory { findings: start.into_iter().chain(later).collect() }
    }

    /// The damage that a command has to report, or that stops it.
    pub(crate) fn damage(&self, purpose: Purpose) -> impl Iterator<Item = &Corruption> {
        self.findings.iter().filter_map(move |(damage, place)| {
            let policy = place.map(|place| purpose.policy(place));
            (!matches!(policy, Some(LossPolicy::Ignore | LossPolicy::Warn))).then_some(damage)
        })
    }

    /// The places where segments are missing.
    pub(crate) fn losses(&self) -> impl Iterator<Item = &Corruption> {
        self.findings.iter().filter(|(_, place)| place.is_some()).map(|(damage, _)| damage)
    }
}

/// The offsets that a log should have before its oldest segment. A writer raises the saved start before it removes a
/// segment, so `oldest` has to be from an earlier look at the directory.
pub(in crate::log) fn find_lost_start(
    dir: &LogDir,
    oldest: Offset,
    deleted_to: Offset,
) -> Result<Option<Range<Offset>>, LogError> {
    Ok(Bounds::load(dir)?.and_then(|bounds| lost_start(bounds.first..oldest, deleted_to)))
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

/// The evidence of where a log has to end while nobody writes to it.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct ExpectedEnd {
    /// Read before the segments are examined, since a writer that comes and goes meanwhile saves a later end.
    pub(in crate::log) bounds: Option<Bounds>,
    pub(in crate::log) purpose: Purpose,
}

impl ExpectedEnd {
    pub(in crate::log) fn load(dir: &LogDir, purpose: Purpose) -> Result<ExpectedEnd, LogError> {
        Ok(ExpectedEnd { bounds: Bounds::load(dir)?, purpose })
    }

    /// Adds a lost end to a plan of all segments. A log has to reach the end in its bounds, the newest segment that
    /// they name, and the records for which compaction has removed others.
    pub(in crate::log) fn check(
        self,
        dir: &LogDir,
        plan: &mut RecoveryPlan,
    ) -> Result<(), LogError> {
        let unclosed = self.bounds.filter(|bounds| has_lost_newest(*bounds, plan));
        let saved_end = match unclosed {
            Some(bounds) => bounds.least_end(),
            None => self.bounds.map_or(Offset(0), |bounds| bounds.end),
        };
        let expected = plan.kept.iter().map(SegmentReport::compacted_to).fold(saved_end, Ord::max);
        if expected <= plan.stored_end().unwrap_or_default() || !self.applies_to(dir)? {
            return Ok(());
        }

        if let Some(bounds) = self.bounds.filter(|_| plan.kept.is_empty()) {
            // A segment without files stands for the lost ones.
            let base = bounds.start_without_segments();
            let files = SegmentFiles { base, has_store: false, has_index: false, next_base: None };
            plan.keep(blank_report(files));
        }
        plan.lose_end(dir, expected);
        plan.is_end_unknown = unclosed.is_some();
        Ok(())
    }

    /// A node's checkpoint says where its logs end. And an unfinished copy may not have got to its end yet, which
    /// matters only to those who decide whether to accept it as it is.
    fn applies_to(self, dir: &LogDir) -> Result<bool, LogError> {
        let root = dir.root();
        let judges_copies = matches!(self.purpose, Purpose::Check | Purpose::Repair);
        Ok(!RaftDir::of(&root).is_member()? && (judges_copies || !root.is_in_incomplete_copy()))
    }
}

/// Whether a log that wasn't closed lacks the segment which took its appends.
fn has_lost_newest(bounds: Bounds, plan: &RecoveryPlan) -> bool {
    let Some(last) = plan.kept.last() else { return !bounds.has_end() };
    // A repair or a pack may have put the segment's offsets into an older one.
    bounds.progress.is_some_and(|progress| {
        last.base() < progress.newest_base && plan.stored_end() <= Some(progress.newest_base)
    })
}
