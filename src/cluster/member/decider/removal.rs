//! Decides which of a log's oldest records are removed or evicted. Both trim the nodes' disks, and differ in whether the
//! log's start in the catalog moves along.

use super::Decider;
use crate::cluster::member::outcome::Outcome;
use crate::log::node::replica::{Command, Extent};
use crate::log::{Change, Eviction, LogError, Offset, SegmentInfo};
use crate::service::{Deletion, LogRef, kept_for_hold};

impl Decider {
    pub(super) fn trim(
        &mut self,
        log: &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let (name, id) = log;
        let entry = self.catalog.find(name, Some(*id))?.clone();
        self.check_range(*id, before)?;
        let before = entry.numbers.stable_limit().map_or(before, |limit| limit.min(before));
        let before = kept_for_hold(name, segments, before, entry.hold(), self.limits.hold_bytes);
        self.remove_segments(log, before, segments)
    }

    /// [`Decider::trim`] at a client's request.
    pub(super) fn truncate(
        &mut self,
        log: &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let (name, id) = log;
        let entry = self.catalog.find(name, Some(*id))?.clone();
        let old_start = entry.eviction.first_retained(self.tail(*id).extent.first_local);
        let trimmed = self.trim(log, before, segments)?;
        if entry.swap_end > Offset(0)
            && matches!(trimmed, Outcome::Trimmed(start) if start > old_start)
        {
            self.change(&Change::ForgetSwap(name.clone(), *id))?;
        }
        Ok(trimmed)
    }

    pub(super) fn delete_records(
        &mut self,
        log: &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let (name, id) = log;
        let entry = self.catalog.find(name, Some(*id))?.clone();
        self.check_range(*id, before)?;
        let extent = self.tail(*id).extent;
        let before = before.min(extent.stable_offset(entry.numbers.stable_limit()));
        let held = kept_for_hold(name, segments, before, entry.hold(), self.limits.hold_bytes);
        let deletion = Deletion::plan(segments, before, entry.hold(), held);
        if deletion.start > entry.eviction.first_retained(extent.first_local).max(entry.deleted_to)
        {
            self.change(&Change::DeleteRecords(name.clone(), *id, deletion.start))?;
        }
        self.remove_segments(log, deletion.remove_before, segments)
    }

    /// Removes the evicted records and the whole segments below an offset.
    fn remove_segments(
        &mut self,
        log: &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let (name, id) = log;
        let entry = self.catalog.find(name, Some(*id))?.clone();
        let first_local = self.tail(*id).extent.first_local;
        let end = end_of_segments(segments, before).max(first_local);
        debug_assert!(
            entry.numbers.stable_limit().is_none_or(|limit| end <= limit.max(first_local)),
            "records would be removed while an open transaction hides them"
        );
        let eviction = entry.eviction_after_truncation(before, first_local..end);
        self.remove_local(log, eviction, end)?;
        Ok(Outcome::Trimmed(
            eviction.unwrap_or(entry.eviction).first_retained(end).max(entry.deleted_to),
        ))
    }

    pub(super) fn evict(
        &mut self,
        log: &LogRef,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let (name, id) = log;
        let entry = self.catalog.find(name, Some(*id))?.clone();
        let Extent { first_local, last_timestamp_us, .. } = self.tail(*id).extent;
        let before = entry.numbers.stable_limit().map_or(before, |limit| limit.min(before));
        let end = end_of_segments(segments, before).max(first_local);
        debug_assert!(
            end <= before.max(first_local),
            "records that the bucket lacks would be evicted"
        );
        let eviction = entry.eviction.extended(first_local..end, last_timestamp_us);
        self.remove_local(log, Some(eviction), end)?;
        Ok(Outcome::Trimmed(eviction.first_retained(end)))
    }

    /// Adds the commands that store the log's start, if that changes, and then remove the local records before `end`.
    fn remove_local(
        &mut self,
        (name, id): &LogRef,
        eviction: Option<Eviction>,
        end: Offset,
    ) -> Result<(), LogError> {
        if let Some(eviction) = eviction {
            self.change(&Change::SetEviction(name.clone(), *id, eviction))?;
        }
        let extent = &mut self.tail(*id).extent;
        if end > extent.first_local {
            extent.first_local = end;
            self.round.commands.push((*id, Command::Trim(end)));
        }
        Ok(())
    }
}

/// The end of the last segment that lies wholly below an offset; 0 if there is none.
fn end_of_segments(segments: &[SegmentInfo], before: Offset) -> Offset {
    segments
        .iter()
        .map(|segment| segment.next_offset)
        .take_while(|end| *end <= before)
        .last()
        .unwrap_or_default()
}
