//! The time index: for ranges of offsets, how old the own times of their records are.
//!
//! Stored times never decrease, so they give the start of a search by time. But a late record may be anywhere after
//! that, so without this index a search has to read on to the end of the log. The index is only a cache: a search reads
//! all offsets that no entry excludes.
//!
//! Entries are about offsets, not files. So packing, compaction and eviction leave them true. They become wrong only if
//! offsets are used again, which each entry's mark reveals.

use std::ops::Range;

use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MessageReader};
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::types::{LogError, Offset};

/// A smaller log is searched in about a millisecond, and is spared the file.
pub(crate) const MIN_TIME_INDEXED_BYTES: u64 = 1 << 20;

/// Beyond this number, the shortest neighbours are merged. The file then has about 4 KiB.
const MAX_ENTRIES: usize = 128;

/// What is known of all records from `start` up to, not including, `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct TimeEntry {
    pub(in crate::log) start: Offset,
    pub(in crate::log) end: Offset,
    /// No own time is older.
    oldest_us: u64,
    /// No own time is further before its record's stored time. It is 0 in an ordered log.
    max_delay_us: u64,
    /// A checksum of the record before `end`, if there was one.
    pub(in crate::log) mark: Option<u64>,
}

/// Entries in the order of their offsets. They don't overlap, but there may be holes between them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct TimeIndex {
    entries: Vec<TimeEntry>,
}

/// The last offsets that may have records with an own time before the end of a span.
#[derive(Clone, Debug)]
pub(crate) struct LastCandidates {
    offsets: Range<Offset>,
    /// If one of them is late: the stored time that they are all before.
    stored_before_us: Option<u64>,
}

impl TimeEntry {
    /// An entry without records.
    pub(in crate::log) const fn at(offset: Offset) -> TimeEntry {
        TimeEntry { start: offset, end: offset, oldest_us: u64::MAX, max_delay_us: 0, mark: None }
    }

    /// Adds the times of a record. The caller moves the end.
    #[inline(always)]
    pub(in crate::log) fn add(&mut self, stored_us: u64, own_us: u64) {
        self.oldest_us = self.oldest_us.min(own_us);
        self.max_delay_us = self.max_delay_us.max(stored_us.saturating_sub(own_us));
    }

    /// Adds the times of several records. The caller moves the end.
    pub(in crate::log) fn add_batch(&mut self, bounds: TimeBounds) {
        self.oldest_us = self.oldest_us.min(bounds.oldest_us);
        self.max_delay_us = self.max_delay_us.max(bounds.max_delay_us);
    }

    /// Takes in an entry that begins within this one, or at its end.
    fn absorb(&mut self, later: TimeEntry) {
        self.oldest_us = self.oldest_us.min(later.oldest_us);
        self.max_delay_us = self.max_delay_us.max(later.max_delay_us);
        if later.end >= self.end {
            self.end = later.end;
            self.mark = later.mark;
        }
    }

    fn read(message: &mut MessageReader<'_>) -> Result<TimeEntry, DecodeError> {
        Ok(TimeEntry {
            start: Offset(message.number(1)?),
            end: Offset(message.number(2)?),
            oldest_us: message.number(3)?,
            max_delay_us: message.number(4)?,
            mark: message.optional_number(5)?,
        })
    }
}

impl TimeIndex {
    pub(in crate::log) const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(in crate::log) fn insert(&mut self, entry: TimeEntry) {
        if entry.start >= entry.end {
            return;
        }
        self.entries.push(entry);
        self.entries.sort_by_key(|entry| entry.start);
        self.entries.dedup_by(|later, earlier| {
            let overlaps = later.start < earlier.end;
            if overlaps {
                earlier.absorb(*later);
            }
            overlaps
        });

        if self.entries.len() > MAX_ENTRIES {
            let pairs = self.entries.windows(2).enumerate();
            let neighbours = pairs.filter(|(_, pair)| pair[0].end == pair[1].start);
            let shortest = neighbours.min_by_key(|(_, pair)| pair[1].end.since(pair[0].start));
            // If no entries touch, the oldest one has to go.
            match shortest.map(|(index, _)| index) {
                Some(index) => {
                    let later = self.entries.remove(index + 1);
                    self.entries[index].absorb(later);
                }
                None => _ = self.entries.remove(0),
            }
        }
    }

    /// Drops the entries that lie wholly before `offset`.
    pub(in crate::log) fn drop_before(&mut self, offset: Offset) {
        self.entries.retain(|entry| entry.end > offset);
    }

    /// Drops the entries after the last one that `is_valid` accepts. If a log still has the last record of an entry,
    /// it also has the same records before it.
    pub(in crate::log) fn keep_valid(&mut self, is_valid: impl FnMut(&TimeEntry) -> bool) {
        let last_valid = self.entries.iter().rposition(is_valid);
        self.entries.truncate(last_valid.map_or(0, |index| index + 1));
    }

    /// The first of these offsets that have no entry.
    pub(in crate::log) fn first_hole(&self, mut offsets: Range<Offset>) -> Option<Range<Offset>> {
        for entry in &self.entries {
            if entry.start > offsets.start {
                offsets.end = offsets.end.min(entry.start);
                break;
            }
            offsets.start = offsets.start.max(entry.end);
        }
        (!offsets.is_empty()).then_some(offsets)
    }

    /// The bounds of the records at these offsets. `None` unless each offset has an entry.
    pub(in crate::log) fn bounds_of(&self, offsets: Range<Offset>) -> Option<TimeBounds> {
        let entries =
            self.entries.iter().filter(|it| it.start < offsets.end && offsets.start < it.end);
        let oldest_us = entries.clone().map(|it| it.oldest_us).min()?;
        let max_delay_us = entries.map(|it| it.max_delay_us).max()?;
        self.first_hole(offsets).is_none().then_some(TimeBounds { oldest_us, max_delay_us })
    }

    /// The first offsets from `from` on that have no record with an own time before `until_us`.
    pub(in crate::log) fn first_excluded(
        &self,
        from: Offset,
        until_us: u64,
    ) -> Option<Range<Offset>> {
        let mut newer = self.entries.iter().filter(|it| it.end > from && it.oldest_us >= until_us);
        let first = newer.next()?;
        let mut end = first.end;
        for entry in newer {
            if entry.start > end {
                break;
            }
            end = entry.end;
        }
        Some(first.start.max(from)..end)
    }

    /// Goes back from `end` over the entries that have no record with an own time before `until_us`.
    pub(in crate::log) fn last_candidates(&self, mut end: Offset, until_us: u64) -> LastCandidates {
        let n_before = self.entries.partition_point(|entry| entry.start < end);
        for entry in self.entries[..n_before].iter().rev() {
            if entry.end < end {
                break;
            }
            if entry.oldest_us < until_us {
                let delay_us = entry.max_delay_us;
                let stored_before_us = (delay_us > 0).then(|| until_us.saturating_add(delay_us));
                return LastCandidates { offsets: entry.start..end, stored_before_us };
            }
            end = entry.start;
        }
        // Nothing is known of the records before `end`.
        LastCandidates { offsets: end..end, stored_before_us: None }
    }

    pub(in crate::log) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::TimeIndex, |message| {
            message.repeated(3, &self.entries, |message, entry| {
                message.number(1, entry.start.0);
                message.number(2, entry.end.0);
                message.number(3, entry.oldest_us);
                message.number(4, entry.max_delay_us);
                message.optional_number(5, entry.mark);
            });
        })
    }

    /// `None` if the bytes are damaged, or those of a newer version.
    pub(in crate::log) fn decode(bytes: &[u8]) -> Option<TimeIndex> {
        let (message, _) = item::split(bytes)?;
        let decoded = item::decode(FileKind::TimeIndex, message, |message| {
            let mut index = TimeIndex::default();
            while let Some(entry) = message.message(3, TimeEntry::read)? {
                index.insert(entry);
            }
            Ok(index)
        });
        decoded.ok()
    }
}

impl LastCandidates {
    /// The stored time that has to be looked up, if `position` may not be the end of the search. `position` is where
    /// the span ends by stored time.
    pub(crate) fn time_to_look_up(&self, position: Offset) -> Option<u64> {
        if self.offsets.end > position { self.stored_before_us } else { None }
    }

    /// The end of the search. `found` is the offset of [`LastCandidates::time_to_look_up`].
    pub(crate) fn end_of_search(&self, position: Offset, found: Option<Offset>) -> Offset {
        found.unwrap_or(position).clamp(self.offsets.start, self.offsets.end).max(position)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The stored time of each record is ten times its offset.
    fn entry(own_times: &[u64], offsets: Range<usize>) -> TimeEntry {
        let mut entry = TimeEntry::at(Offset(offsets.start as u64));
        entry.end = Offset(offsets.end as u64);
        offsets.for_each(|offset| entry.add(offset as u64 * 10, own_times[offset]));
        entry
    }

    fn end_of_search(index: &TimeIndex, n_records: u64, until_us: u64) -> Offset {
        let at_time = |time_us: u64| Offset(time_us.div_ceil(10).min(n_records));
        let position = at_time(until_us);
        let last = index.last_candidates(Offset(n_records), until_us);
        last.end_of_search(position, last.time_to_look_up(position).map(at_time))
    }

    #[test]
    fn a_search_reads_on_only_as_far_as_records_are_late() {
        let mut own_times = Vec::from_iter((0..1000).map(|offset| offset * 10));
        let index_of = |own_times: &[u64]| {
            let mut index = TimeIndex::default();
            (0..500).for_each(|pair| index.insert(entry(own_times, 2 * pair..2 * pair + 2)));
            index
        };
        assert_eq!(index_of(&own_times).entries.len(), MAX_ENTRIES);
        assert_eq!(end_of_search(&index_of(&own_times), 1000, 3015), Offset(302));

        own_times[900] = 5;
        let index = index_of(&own_times);
        assert!((Offset(901)..Offset(920)).contains(&end_of_search(&index, 1000, 3015)));
        let excluded = index.first_excluded(Offset(302), 3015).expect("a range");
        assert!(excluded.start < Offset(320) && excluded.end > Offset(880), "{excluded:?}");
    }

    proptest! {
        #[test]
        fn no_record_of_a_span_is_excluded(
            delays in prop::collection::vec(prop_oneof![9 => Just(0), 1 => 0..3000_u64], 300),
            ranges in prop::collection::vec((0..300_usize, 0..4_usize), 0..600),
            from in 0..300_u64,
            until_us in 0..3100_u64,
        ) {
            let own_time = |(offset, delay): (u64, &u64)| (offset * 10).saturating_sub(*delay);
            let own_times = Vec::from_iter((0..).zip(&delays).map(own_time));
            let mut index = TimeIndex::default();
            for (start, n_records) in ranges {
                index.insert(entry(&own_times, start..(start + n_records).min(300)));
            }
            let decoded = TimeIndex::decode(&index.encode().expect("bytes"));
            prop_assert_eq!(decoded.as_ref(), Some(&index));

            let copied = from as usize..(from as usize + 5).min(300);
            let exact = entry(&own_times, copied);
            if let Some(bounds) = index.bounds_of(exact.start..exact.end) {
                prop_assert!(bounds.oldest_us <= exact.oldest_us);
                prop_assert!(bounds.max_delay_us >= exact.max_delay_us);
            }

            let end = end_of_search(&index, 300, until_us);
            let excluded = index.first_excluded(Offset(from), until_us).unwrap_or_default();
            for (offset, _) in (0..).zip(own_times).filter(|(_, own_us)| *own_us < until_us) {
                prop_assert!(Offset(offset) < end && !excluded.contains(&Offset(offset)));
            }
        }
    }
}
