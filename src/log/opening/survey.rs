//! Decides what a node can use of a damaged log. Its checkpoint says which offsets the log has, so each segment has to
//! reach exactly to the next one, and the first one has to begin at the log's start.
//!
//! A segment that ends where it should is kept, with any damage inside it. Any other may be another log's, since no
//! frame says which log it belongs to. All offsets up to the next segment are then *withheld*: they count as damaged.
//! Its intact records are a *candidate*, which the log takes once a peer has confirmed the last of them.
//!
//! Invariant: the kept and the withheld segments leave no gap, so no missing record passes for a removed one.

use std::ops::Range;
use std::sync::Arc;

use super::damage::DamagedRange;
use super::examine::{OtherWriter, examine};
use super::recover::RecoveryPlan;
use super::segment_state::SegmentReport;
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::segment::{Lookup, Segment};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::types::{CorruptReason, Corruption, LogError, Offset};

/// What is wrong with a log.
#[derive(Debug, Default)]
pub(in crate::log) struct LogSurvey {
    pub(in crate::log) withheld: Vec<Range<Offset>>,
    pub(in crate::log) candidates: Vec<ShortSegment>,
    /// The first damage in each kept segment that has any.
    pub(in crate::log) damage: Vec<Corruption>,
}

/// A segment that ends too early.
#[derive(Clone, Debug)]
pub(in crate::log) struct ShortSegment {
    pub(in crate::log) segment: Arc<Segment>,
    /// The offset of its last intact record, and the tag of that record.
    pub(in crate::log) last: (Offset, u64),
    /// The first damage in the segment itself. It has none if only the segments after it are missing.
    pub(in crate::log) damage: Option<Corruption>,
}

impl LogSurvey {
    /// Examines the `segments` of a log that has the records from `start` on. The last one has to be intact. Returns
    /// the plan for those that are kept. Changes no file.
    pub(in crate::log) fn examine(
        &mut self,
        dir: &LogDir,
        mut segments: &[SegmentFiles],
        start: Offset,
    ) -> Result<RecoveryPlan, LogError> {
        let mut plan = RecoveryPlan::default();
        if let Some(first) = segments.first().filter(|first| start < first.base) {
            self.withheld.push(start..first.base);
        }

        while let [files, later @ ..] = segments {
            let Some(next_base) = files.next_base else {
                plan.keep(examine(dir, *files, OtherWriter::None, &mut |_, _| {})?);
                break;
            };
            let report = examine_if_readable(dir, *files)?;
            let n_shadowed = report.as_ref().map_or(0, |report| count_shadowed(report, later));
            plan.shadowed.extend(&later[..n_shadowed]);
            segments = &later[n_shadowed..];
            let end = segments.first().map_or(next_base, |next| next.base);

            match report {
                Some(report) if ends_at(&report, end) => {
                    self.damage.extend(first_damage(&report));
                    plan.keep(report);
                }
                other => {
                    self.withheld.push(files.base..end);
                    let is_short = |report: &SegmentReport| report.next() <= end;
                    self.candidates
                        .extend(other.filter(is_short).and_then(|it| candidate(dir, it)));
                }
            }
        }
        Ok(plan)
    }
}

/// `None` if the store is missing, or if the disk can't deliver it. A frame from a newer version is an error, so a
/// peer's copy never replaces it.
pub(in crate::log) fn examine_if_readable(
    dir: &LogDir,
    files: SegmentFiles,
) -> Result<Option<SegmentReport>, LogError> {
    if !files.has_store {
        return Ok(None);
    }
    match examine(dir, files, OtherWriter::None, &mut |_, _| {}) {
        Err(error) if error.is_disk_fault() => Ok(None),
        examined => examined.map(Some),
    }
}

/// How many of the `later` segments were merged into this pack by a swap that a crash has interrupted.
fn count_shadowed(report: &SegmentReport, later: &[SegmentFiles]) -> usize {
    if report.pack.is_none() || report.damage().is_some() {
        return 0;
    }
    later.binary_search_by_key(&report.next(), |files| files.base).unwrap_or(0)
}

/// Whether a segment's own bytes show that it ends at `end`. A wrong checksum near its end doesn't speak against that,
/// because another log's segment would be intact.
pub(in crate::log) fn ends_at(report: &SegmentReport, end: Offset) -> bool {
    let is_flipped =
        |tail: &DamagedRange| matches!(tail.first.reason, CorruptReason::Checksum { .. });
    let has_known_tail = report.damage().is_none_or(|damage| !damage.is_full());
    let has_plain_end = has_known_tail && damaged_tail(report).is_none_or(is_flipped);
    report.next() == end && (report.pack.is_some() || has_plain_end)
}

/// The damage that no intact record follows.
fn damaged_tail(report: &SegmentReport) -> Option<&DamagedRange> {
    report.damage()?.ranges().last().filter(|last| last.offsets.end >= report.next())
}

fn first_damage(report: &SegmentReport) -> Option<Corruption> {
    Some(report.damage()?.ranges().first()?.first.clone())
}

/// `None` if the segment has no intact record.
fn candidate(dir: &LogDir, report: SegmentReport) -> Option<ShortSegment> {
    let end = damaged_tail(&report).map_or(report.next(), |tail| tail.offsets.start);
    let damage = first_damage(&report);
    let segment = Arc::new(report.into_segment(&Arc::new(dir.clone()), Lookup::Read)?);
    let view = Arc::new(View::new(&dir.path, vec![Arc::clone(&segment)], segment.base, end));

    // Compaction may have removed the last records, so the search goes back in exponential steps.
    let mut n_offsets = 1_u64;
    loop {
        let from = Offset(end.0.saturating_sub(n_offsets)).max(segment.base);
        if let Some(last) = last_intact(&view, from) {
            return Some(ShortSegment { segment, last, damage });
        } else if from == segment.base {
            return None;
        }
        n_offsets = n_offsets.saturating_mul(16);
    }
}

/// The offset and the tag of the last intact record from `from` on.
fn last_intact(view: &Arc<View>, from: Offset) -> Option<(Offset, u64)> {
    let mut scan = Scan::uncached(view, from).ok()?;
    let mut last = None;
    loop {
        match scan.next_record() {
            Some(Ok(record)) => last = Some((record.offset, record.tag())),
            Some(Err(LogError::Corrupt(_))) => {
                if !scan.skip_corrupt().is_ok_and(|skipped| !skipped.is_empty()) {
                    return last;
                }
            }
            Some(Err(_)) | None => return last,
        }
    }
}
