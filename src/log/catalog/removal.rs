//! Decides what a removal of a log's oldest records may take.
//!
//! Open transactions, holding cursors and evicted records all limit a removal. A standalone server, a cluster's leader,
//! `truncate` and `append --rotate` get their plans here, and only carry them out.

use super::hold::held_before;
use super::{Change, Eviction, LogEntry};
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{LogError, Offset};

/// A smaller active segment stays although all its records are deleted. Kafka Streams deletes up to the end twice a
/// minute, and starting a new segment takes several syncs.
const MIN_REMOVED_ACTIVE_BYTES: u64 = 1 << 20;

/// Why records are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovalKind {
    /// Retention removes whole segments.
    Retention,
    /// An operator removes whole segments.
    Truncation,
    /// Kafka's DeleteRecords hides the records up to an exact offset, and removes the segments below it.
    Deletion {
        /// Whether the disk is full, so that a small active segment has to go, too.
        needs_space: bool,
    },
    /// The segments are in the bucket, and leave the disk. The log's start stays, so cursors hold nothing back.
    Eviction { last_timestamp_us: u64 },
}

/// What is known about a log from which records are to be removed.
pub(crate) struct RemovalFacts<'a, 'b> {
    pub(crate) entry: &'a LogEntry,
    /// The segments on the disk. If the log has a hold, they come from [`counted_for_hold`](super::counted_for_hold).
    pub(crate) segments: &'b [SegmentInfo],
    pub(crate) first_local: Offset,
    /// The offset at which an open transaction begins, or else the append offset.
    pub(crate) stable_offset: Offset,
    pub(crate) append_offset: Offset,
    /// How much of the disk holding cursors may keep.
    pub(crate) hold_bytes: u64,
}

/// What a removal does. Its changes of the catalog have to be durable before any file goes. Otherwise a crash would
/// make evicted records look removed, or removed records look evicted or lost.
#[derive(Clone, Debug)]
pub(crate) struct RemovalPlan<'a> {
    entry: &'a LogEntry,
    kind: RemovalKind,
    /// The log start offset before and after the removal.
    pub(crate) old_start: Offset,
    pub(crate) start: Offset,
    /// For a deletion: the offset below which records are hidden.
    pub(crate) deleted_to: Option<Offset>,
    /// The log's new range of evicted records, if that has to be stored.
    pub(crate) eviction: Option<Eviction>,
    /// The segments that lie wholly below this offset leave the disk.
    pub(crate) before: Offset,
    /// The first offset on the disk afterwards.
    pub(crate) first_local: Offset,
    /// Whether it stops before records that were to go. A gap that stays doesn't count.
    #[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server asks"))]
    pub(crate) stops_early: bool,
    /// The offset of a holding cursor that keeps the removal from going further.
    pub(crate) held_from: Option<Offset>,
    /// The offset of a holding cursor that loses unread records, because it is too far behind.
    pub(crate) overtaken_hold: Option<Offset>,
}

impl<'a> RemovalFacts<'a, '_> {
    /// Plans the removal of the records before `requested`.
    ///
    /// # Errors
    /// `OutOfRange` for an offset past the end. It is probably a typing error, and would remove more than was meant.
    pub(crate) fn plan(
        &self,
        kind: RemovalKind,
        requested: Offset,
    ) -> Result<RemovalPlan<'a>, LogError> {
        let entry = self.entry;
        let old_start = entry.eviction.first_retained(self.first_local).max(entry.deleted_to);
        let is_eviction = matches!(kind, RemovalKind::Eviction { .. });
        if requested > self.append_offset && !is_eviction {
            let next = self.append_offset;
            return Err(LogError::OutOfRange { offset: requested, lowest: old_start, next });
        }

        // Transactions come first, so that the segments which they keep don't use up the limit of a hold.
        let stable = requested.min(self.stable_offset);
        let hold = if is_eviction { None } else { entry.hold() };
        let mut unheld = held_before(self.segments, stable, hold, self.hold_bytes);
        let gaps = SegmentInfo::gaps_in(self.segments);
        let held_from = if unheld < stable { hold } else { None };
        if matches!(kind, RemovalKind::Retention | RemovalKind::Truncation) {
            // A gap stays with the records after it. Otherwise a consumer or a backup that has got up to the gap would
            // seem to have missed records.
            unheld = gaps.skip_back(unheld);
        }
        let unheld_end = self.end_of_segments(unheld);

        // A deletion stops exactly at a cursor, unless whole segments beyond that exceed the limit of a hold.
        let (deleted_to, before) = if let RemovalKind::Deletion { needs_space } = kind {
            let start =
                hold.map_or(stable, |hold| hold.min(stable)).max(unheld_end.unwrap_or_default());
            let kept = self
                .segments
                .last()
                .filter(|it| !needs_space && it.store_bytes < MIN_REMOVED_ACTIVE_BYTES);
            (Some(start), kept.map_or(start, |active| active.base_offset.min(start)))
        } else {
            (None, unheld)
        };

        let first_local = self.end_of_segments(before).unwrap_or_default().max(self.first_local);
        debug_assert!(
            first_local <= stable.max(self.first_local),
            "records would go that an open transaction hides, or that the bucket lacks"
        );
        let eviction = match kind {
            RemovalKind::Eviction { last_timestamp_us } => {
                Some(entry.eviction.extended(self.first_local..first_local, last_timestamp_us))
            }
            _ => self.evicted_after(before, first_local),
        };
        let retained = eviction.unwrap_or(entry.eviction).first_retained(first_local);
        Ok(RemovalPlan {
            entry,
            kind,
            old_start,
            start: retained.max(entry.deleted_to).max(deleted_to.unwrap_or_default()),
            deleted_to,
            eviction,
            before,
            first_local,
            stops_early: before < gaps.skip_back(requested),
            held_from,
            overtaken_hold: hold.filter(|hold| unheld_end.is_some_and(|end| end > *hold)),
        })
    }

    /// The end of the last segment with records that lies wholly below an offset.
    fn end_of_segments(&self, before: Offset) -> Option<Offset> {
        let below = self.segments.iter().take_while(|segment| segment.next_offset <= before);
        let with_records = below.filter(|segment| segment.base_offset < segment.next_offset);
        with_records.last().map(|segment| segment.next_offset)
    }

    /// What a removal before an offset makes of the evicted records, if it changes them. `first_local` is the first
    /// offset on the disk afterwards.
    fn evicted_after(&self, before: Offset, first_local: Offset) -> Option<Eviction> {
        // Evicted records take no disk space, so they don't count for the limit of a hold. They go only once local
        // records after them exceed that limit.
        let unheld = self.entry.hold().map_or(before, |hold| hold.min(before));
        let start =
            if first_local == self.first_local { unheld.min(first_local) } else { first_local };
        let eviction = self.entry.eviction;
        (eviction.has_records() && start > eviction.start).then_some(Eviction { start, ..eviction })
    }
}

impl RemovalPlan<'_> {
    /// The change that stores the new range of evicted records.
    pub(crate) fn eviction_change(&self) -> Option<Change> {
        Some(Change::SetEviction(self.entry.name.clone(), self.entry.id, self.eviction?))
    }

    /// The change that follows the removal, once the log begins at `start`. A full disk may have kept that below the
    /// planned start.
    pub(crate) fn final_change(&self, start: Offset) -> Option<Change> {
        let LogEntry { name, id, swap_end, .. } = self.entry;
        let forgets =
            self.kind == RemovalKind::Truncation && *swap_end > Offset(0) && start > self.old_start;
        forgets.then(|| Change::ForgetSwap(name.clone(), *id))
    }

    /// Warns if a holding cursor loses records.
    pub(crate) fn warn_if_unread(&self) {
        if let Some(hold) = self.overtaken_hold {
            let log = self.entry.name.as_str();
            tracing::warn!(log, %hold, "a holding cursor is more than --hold-bytes behind: records are removed unread");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RemovalKind::{Deletion, Retention, Truncation};
    use super::*;
    use crate::log::Cursor;

    fn segments() -> [SegmentInfo; 4] {
        [10, 20, 30, 40].map(|base| SegmentInfo::new(Offset(base)..Offset(base + 10), 90, 10))
    }

    fn held_at(offset: u64) -> LogEntry {
        let mut entry = LogEntry::default();
        entry.put_cursor(Cursor { offset: Offset(offset), hold: true, ..Cursor::default() });
        entry
    }

    /// Plans a removal from the offsets 10 to 50, in which a hold may keep two segments.
    fn plan(entry: &LogEntry, stable: u64, kind: RemovalKind, before: u64) -> (u64, u64) {
        let segments = segments();
        let plan = facts(entry, &segments, stable).plan(kind, Offset(before)).unwrap();
        (plan.start.0, plan.first_local.0)
    }

    fn facts<'a>(
        entry: &'a LogEntry,
        segments: &'a [SegmentInfo],
        stable: u64,
    ) -> RemovalFacts<'a, 'a> {
        RemovalFacts {
            entry,
            segments,
            first_local: Offset(10),
            stable_offset: Offset(stable),
            append_offset: Offset(50),
            hold_bytes: 200,
        }
    }

    #[test]
    fn only_whole_segments_below_the_offset_go() {
        for (before, start) in [(0, 10), (19, 10), (20, 20), (29, 20), (49, 40), (50, 50)] {
            assert_eq!(plan(&LogEntry::default(), 50, Truncation, before), (start, start));
        }
    }

    #[test]
    fn what_a_transaction_keeps_does_not_count_against_a_hold() {
        assert_eq!(plan(&held_at(10), 50, Retention, 50), (30, 30));
        assert_eq!(plan(&held_at(10), 35, Retention, 50), (10, 10));
    }

    #[test]
    fn a_gap_stays_with_the_records_after_it() {
        let mut segments = segments();
        segments[1].is_gap = true;
        let entry = held_at(30);
        for (kind, before, held_from) in
            [(Retention, 40, Some(30)), (Truncation, 40, Some(30)), (Truncation, 30, None)]
        {
            let plan = facts(&entry, &segments, 50).plan(kind, Offset(before)).unwrap();
            assert_eq!(
                (plan.start, plan.held_from),
                (Offset(20), held_from.map(Offset)),
                "{kind:?}"
            );
        }
    }

    #[test]
    fn a_deletion_is_exact_and_keeps_a_small_active_segment_unless_the_disk_is_full() {
        let deletion = Deletion { needs_space: false };
        assert_eq!(plan(&LogEntry::default(), 50, deletion, 25), (25, 20));
        assert_eq!(plan(&LogEntry::default(), 50, deletion, 50), (50, 40));
        assert_eq!(plan(&LogEntry::default(), 50, Deletion { needs_space: true }, 50), (50, 50));
        assert_eq!(plan(&held_at(33), 50, deletion, 50), (33, 30));
        assert_eq!(plan(&held_at(13), 50, deletion, 50), (30, 30));
    }

    #[test]
    fn an_eviction_passes_a_cursor_but_not_a_transaction() {
        let eviction = RemovalKind::Eviction { last_timestamp_us: 1 };
        assert_eq!(plan(&held_at(10), 50, eviction, 40), (10, 40));
        assert_eq!(plan(&held_at(10), 35, eviction, 40), (10, 30));
    }

    #[test]
    fn a_cursor_holds_evicted_records() {
        let mut entry = held_at(4);
        entry.eviction = Eviction::default().extended(Offset(0)..Offset(10), 1);
        assert_eq!(plan(&entry, 50, Retention, 30), (4, 10));

        let segments = segments();
        let error = facts(&entry, &segments, 50).plan(Truncation, Offset(51)).unwrap_err();
        assert!(matches!(error, LogError::OutOfRange { lowest: Offset(0), .. }), "{error}");
    }

    #[test]
    fn only_a_truncation_that_moves_the_start_forgets_a_swap() {
        let mut entry = LogEntry::default();
        entry.swap_end = Offset(50);
        entry.deleted_to = Offset(25);
        let segments = segments();
        for (kind, before, forgets) in
            [(Truncation, 20, false), (Truncation, 30, true), (Retention, 30, false)]
        {
            let plan = facts(&entry, &segments, 50).plan(kind, Offset(before)).unwrap();
            assert_eq!(
                plan.final_change(plan.start).is_some(),
                forgets,
                "{kind:?} before {before}"
            );
        }
    }
}
