//! Adds aborts to a log's outcomes that weren't made by its own catalog: those of a backup's source, and those by
//! which a backup is settled.

use super::{AbortedRange, Numbers, Outcomes};
use crate::log::types::Offset;

impl AbortedRange {
    /// The abort of one number, whose records lie before `end`.
    pub(in crate::log) const fn of(number: u64, end: Offset) -> AbortedRange {
        AbortedRange { first: number, last: number, end }
    }
}

impl Outcomes {
    /// These outcomes with more saved aborts. A number that is in both lists keeps the later end.
    pub(in crate::log) fn with_aborts(&self, more: impl Iterator<Item = AbortedRange>) -> Outcomes {
        let mut ranges = Vec::from_iter(self.saved.iter().copied().chain(more));
        ranges.sort_by_key(|range| range.first);
        ranges.dedup_by(|next, range| {
            let is_joined = next.first <= range.last.saturating_add(1);
            if is_joined {
                range.last = range.last.max(next.last);
                range.end = range.end.max(next.end);
            }
            is_joined
        });
        Outcomes { saved: ranges.into(), ..self.clone() }
    }

    /// Combines the outcomes of a file with the numbers of a catalog, of which either may be the newer one. The
    /// catalog's aborts count as saved at `end`. Unlike [`Outcomes::following`], this never lowers the next number.
    pub(in crate::log) fn with_numbers(&self, numbers: &Numbers, end: Offset) -> Outcomes {
        let unsaved = numbers.unsaved_aborts().filter(|number| !self.is_aborted(*number));
        let mut combined = self.with_aborts(unsaved.map(|number| AbortedRange::of(number, end)));
        let newer = if self.numbers.next() > numbers.next() { &self.numbers } else { numbers };
        let open = Vec::from_iter(newer.open().filter(|(number, _)| !combined.is_aborted(*number)));
        let n_aborts = numbers.n_aborts().max(self.numbers.n_aborts());
        combined.numbers = Numbers::new(newer.next(), open, [], n_aborts);
        combined
    }
}
