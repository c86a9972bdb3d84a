//! The plan of a repair: its steps, and what they cost.

use std::ops::Range;

use crate::log::opening::damage::UnlistedDamage;
use crate::log::opening::recover::RecoveryPlan;
use crate::log::opening::segment_state::SegmentState;
use crate::log::types::{Offset, TornTail};

/// The steps of a repair, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairPlan {
    /// The steps.
    pub steps: Vec<RepairStep>,
}

/// One step of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RepairStep {
    /// Truncate bytes that were never acknowledged.
    CutTornTail(TornTail),
    /// Write a new index from the store.
    RebuildIndex {
        /// Base offset of the segment.
        segment: Offset,
    },
    /// Remove an empty segment that a crash has left.
    RemoveEmpty {
        /// Base offset of the segment.
        segment: Offset,
    },
    /// Discard records whose bytes are damaged or missing. Their offsets then read as lost.
    GiveUp {
        /// Base offset of the segment.
        segment: Offset,
        /// Offsets of the records.
        offsets: Range<Offset>,
        /// Bytes of the store that are discarded.
        bytes: u64,
    },
    /// Discard the records of further ranges, which are too many to list.
    GiveUpMore {
        /// Base offset of the segment.
        segment: Offset,
        /// Number of ranges.
        ranges: u64,
        /// Number of records in them.
        records: u64,
        /// Bytes of the store that are discarded.
        bytes: u64,
    },
    /// Remove the part of a segment whose offsets an earlier segment holds as well. The rest stays.
    Quarantine {
        /// Base offset of the segment.
        segment: Offset,
        /// Bytes of its store.
        bytes: u64,
    },
    /// Accept a first backup or a restore that hasn't finished, without the records, logs and cursors that it lacks.
    AcceptIncompleteCopy,
    /// Take the transactions whose outcomes are lost for committed ones. Aborted records may become readable.
    AcceptUnknownOutcomes,
    /// Abort the log's open transactions, in all their logs, because some of their records may be discarded.
    AbortTransactions {
        /// The stable offset, at which the oldest of them begins.
        offset: Offset,
    },
    /// Let the log begin at its oldest segment, although it had older ones when it was last closed.
    AcceptLostStart {
        /// Offsets of the missing records.
        offsets: Range<Offset>,
    },
    /// Leave offsets unused, because nothing shows how many records the log has lost at its end.
    LeaveGap {
        /// Offsets of the gap.
        offsets: Range<Offset>,
    },
}

impl RepairStep {
    /// Whether the step discards data.
    #[must_use]
    pub fn loses_data(&self) -> bool {
        match self {
            RepairStep::CutTornTail(_)
            | RepairStep::RebuildIndex { .. }
            | RepairStep::RemoveEmpty { .. } => false,
            RepairStep::GiveUp { .. }
            | RepairStep::GiveUpMore { .. }
            | RepairStep::Quarantine { .. }
            | RepairStep::AcceptUnknownOutcomes
            | RepairStep::AbortTransactions { .. }
            | RepairStep::AcceptLostStart { .. }
            | RepairStep::LeaveGap { .. }
            | RepairStep::AcceptIncompleteCopy => true,
        }
    }

    /// Describes the step in one line.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            RepairStep::CutTornTail(tail) => format!(
                "segment {}: cut {} bytes after the last whole record, from offset {} on, never acknowledged as durable",
                tail.segment, tail.bytes, tail.offset
            ),
            RepairStep::AcceptIncompleteCopy => {
                "accept the unfinished copy, without the records, logs and cursors that it lacks"
                    .to_owned()
            }
            RepairStep::AcceptUnknownOutcomes => {
                "take the transactions whose outcomes are lost for committed: aborted records may become readable"
                    .to_owned()
            }
            RepairStep::AbortTransactions { offset } => format!(
                "abort the transactions that are open from offset {offset} on, in all their logs, since they may lose records"
            ),
            RepairStep::AcceptLostStart { offsets } => format!(
                "accept that the oldest records are missing, from offset {} up to, not including, {}",
                offsets.start, offsets.end
            ),
            RepairStep::LeaveGap { offsets } => format!(
                "leave a gap from offset {} on, since further records may be lost: the next record gets offset {}",
                offsets.start, offsets.end
            ),
            RepairStep::RebuildIndex { segment } => {
                format!("segment {segment}: rebuild the index from the store")
            }
            RepairStep::RemoveEmpty { segment } => {
                format!("segment {segment}: remove it, since it is empty")
            }
            RepairStep::GiveUp { segment, offsets, bytes } => format!(
                "segment {segment}: discard the records from offset {} up to, not including, {} ({bytes} bytes)",
                offsets.start, offsets.end
            ),
            RepairStep::GiveUpMore { segment, ranges, records, bytes } => format!(
                "segment {segment}: discard {records} more records, in {ranges} ranges ({bytes} bytes)"
            ),
            RepairStep::Quarantine { segment, bytes } => format!(
                "segment {segment}: quarantine it ({bytes} bytes), an earlier segment holds its offsets too"
            ),
        }
    }
}

pub(super) fn plan(planned: &RecoveryPlan) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for files in &planned.leftovers {
        steps.push(RepairStep::RemoveEmpty { segment: files.base });
    }
    for (number, segment) in planned.kept.iter().enumerate() {
        let lossy = lossy_steps(planned, number);
        if let SegmentState::Unclean { torn_tail, .. } = &segment.state
            && lossy.is_empty()
        {
            steps.extend(torn_tail.clone().map(RepairStep::CutTornTail));
            steps.push(RepairStep::RebuildIndex { segment: segment.base() });
        }
        if matches!(segment.state, SegmentState::StalePack { .. }) && lossy.is_empty() {
            steps.push(RepairStep::RebuildIndex { segment: segment.base() });
        }
        steps.extend(lossy);
    }
    steps
}

/// The steps for segment `number` that lose data.
fn lossy_steps(planned: &RecoveryPlan, number: usize) -> Vec<RepairStep> {
    let segment = &planned.kept[number];
    let base = segment.base();
    let mut steps = Vec::new();
    if planned.first_visible[number] > base {
        steps.push(RepairStep::Quarantine { segment: base, bytes: segment.store_len });
    }
    if let Some(damage) = segment.damage() {
        steps.extend(damage.ranges().iter().map(|range| RepairStep::GiveUp {
            segment: base,
            offsets: range.offsets.clone(),
            bytes: range.n_bytes,
        }));
        let UnlistedDamage { n_ranges, n_records, n_bytes } = damage.unlisted;
        let ranges = n_ranges;
        let records = n_records;
        let more = RepairStep::GiveUpMore { segment: base, ranges, records, bytes: n_bytes };
        steps.extend((n_ranges > 0).then_some(more));
    }
    let gap = planned.gap_behind(number);
    steps.extend(gap.map(|offsets| RepairStep::GiveUp { segment: base, offsets, bytes: 0 }));
    steps
}
