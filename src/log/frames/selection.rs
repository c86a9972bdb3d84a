//! Selects records without testing each one: many are searched at once for a literal that every match has.

use std::ops::Range;

use crate::log::format::record::RecordRef;
use crate::log::types::Offset;

/// After so many hits in adjacent records, searching twice costs more than it saves.
const MAX_ADJACENT_HITS: u32 = 8;

/// The part of a record in which a [`Selector`] expects its literals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordPart {
    Value,
    KeyOrHeader,
}

/// Decides which records a scan offers to a [`Visitor`].
pub(crate) trait Selector: Send + Sync {
    fn matches(&self, record: &RecordRef<'_>) -> bool;

    /// The part in which every matching record has one of the selector's literals; `None` if there are no literals.
    fn literal_part(&self) -> Option<RecordPart>;

    /// Where the first of those literals begins in any bytes.
    fn find_literal(&self, bytes: &[u8]) -> Option<usize>;

    /// A time that the own time of every matching record is before.
    fn until_us(&self) -> Option<u64> {
        None
    }

    /// If the selector looks only at a record's own time: the times that it selects. A scan can then take most records
    /// without asking.
    fn only_times(&self) -> Option<Range<u64>> {
        None
    }
}

/// Gets the selected records of a scan, in order.
pub(crate) trait Visitor {
    /// Returns `false` to stop the scan before this record.
    fn take(&mut self, record: &RecordRef<'_>) -> bool;

    /// Called after each run, also if none of its records was selected. All records before `position` have been taken
    /// or ruled out. Returns `false` to stop the scan there.
    fn goes_on(&mut self, _position: Offset) -> bool {
        true
    }

    /// Whether the visitor wants the stored frames of whole runs, where there is no selector.
    fn copies_frames(&self) -> bool {
        false
    }

    /// In place of [`Visitor::take`] for a record of such a run. Its frame follows in [`Visitor::take_frames`].
    fn admit(&mut self, _record: &RecordRef<'_>) -> bool {
        false
    }

    /// Takes the frames of the records that were admitted since the last call.
    fn take_frames(&mut self, _frames: &[u8]) {}

    /// How many records from an offset on the visitor would accept from [`Visitor::take_lines`].
    fn max_lines(&self, _from: Offset) -> u64 {
        0
    }

    /// Takes a record for each of the `offsets` at once. `lines` has their values, each followed by a line feed.
    /// Returns `false` to stop the scan before them.
    fn take_lines(&mut self, _offsets: Range<Offset>, _lines: &[u8]) -> bool {
        false
    }
}

impl<F: FnMut(&RecordRef<'_>) -> bool> Visitor for F {
    #[inline(always)]
    fn take(&mut self, record: &RecordRef<'_>) -> bool {
        self(record)
    }
}

/// Applies a selector to the consecutive records in one buffer.
pub(in crate::log) struct Sieve<'a> {
    /// `None` selects every record.
    selector: Option<&'a dyn Selector>,
    /// See [`Selector::only_times`].
    only_times: Range<u64>,
    /// No literal lies between the next record's start and this position.
    clear_to: usize,
    /// Whether one begins at that position.
    is_hit: bool,
    n_adjacent_hits: u32,
}

impl<'a> Sieve<'a> {
    #[inline(always)]
    pub(in crate::log) fn new(selector: Option<&'a dyn Selector>) -> Sieve<'a> {
        let has_literals = selector.is_some_and(|it| it.literal_part().is_some());
        let n_adjacent_hits = if has_literals { 0 } else { MAX_ADJACENT_HITS };
        let only_times = selector.and_then(Selector::only_times).unwrap_or_default();
        Sieve { selector, only_times, clear_to: 0, is_hit: false, n_adjacent_hits }
    }

    /// Whether `record` is selected. Its stored form is at `place` in `bytes`, after that of the previous record.
    #[inline(always)]
    pub(in crate::log) fn selects(
        &mut self,
        record: &RecordRef<'_>,
        bytes: &[u8],
        place: Range<usize>,
    ) -> bool {
        let Some(selector) = self.selector else { return true };
        // Without headers, a record's own time is the stored one.
        let is_in_span = record.timestamp_us.is_some_and(|time| self.only_times.contains(&time));
        if is_in_span && record.headers.is_empty() {
            return true;
        }
        // The selector gets a copy, so that the fields of all other records can stay in registers.
        self.may_match(bytes, place) && selector.matches(&{ *record })
    }

    /// Returns `false` only if the record at `place` has none of the literals.
    #[inline(always)]
    pub(in crate::log) fn may_match(&mut self, bytes: &[u8], place: Range<usize>) -> bool {
        self.n_adjacent_hits >= MAX_ADJACENT_HITS
            || (place.end > self.clear_to && self.search(bytes, place))
    }

    #[inline(never)]
    fn search(&mut self, bytes: &[u8], place: Range<usize>) -> bool {
        if self.is_hit && place.start <= self.clear_to {
            return true;
        }
        // The run may end at any record, so the search gets ahead only in proportion to what is behind it.
        let limit = place.end.saturating_mul(8).min(bytes.len());
        let hit = self.selector.and_then(|it| it.find_literal(&bytes[place.start..limit]));
        self.is_hit = hit.is_some();
        self.clear_to = hit.map_or(limit, |hit| place.start + hit);
        let is_in_record = self.clear_to < place.end;
        self.n_adjacent_hits = if is_in_record { self.n_adjacent_hits + 1 } else { 0 };
        is_in_record
    }
}

#[cfg(test)]
#[derive(Clone)]
pub(in crate::log) struct EveryRecord;

#[cfg(test)]
impl Selector for EveryRecord {
    fn matches(&self, _: &RecordRef<'_>) -> bool {
        true
    }

    fn literal_part(&self) -> Option<RecordPart> {
        None
    }

    fn find_literal(&self, _: &[u8]) -> Option<usize> {
        None
    }
}
