//! The gaps of a log: segments that have offsets, but no records.
//!
//! A promotion, an undo or a repair leaves a gap so that no offset is given twice. A gap has no age and no size, and
//! its offsets aren't counted as records. `PackHead::is_gap` says how one is stored.

use std::ops::Range;

use super::offset::Offset;

/// The width of a gap after records whose number is unknown.
pub(crate) const DEFAULT_GAP_OFFSETS: u64 = 10_000_000;

/// The offsets of a log's gaps, in order. Gaps that touch or overlap share a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GapList(Vec<Range<Offset>>);

impl FromIterator<Range<Offset>> for GapList {
    fn from_iter<I: IntoIterator<Item = Range<Offset>>>(gaps: I) -> GapList {
        let mut ranges: Vec<Range<Offset>> = Vec::new();
        for gap in gaps {
            match ranges.last_mut() {
                Some(last) if gap.start <= last.end => last.end = last.end.max(gap.end),
                _ => ranges.push(gap),
            }
        }
        GapList(ranges)
    }
}

impl GapList {
    pub(crate) fn ranges(&self) -> &[Range<Offset>] {
        &self.0
    }

    /// The first offset from `offset` on that lies in no gap.
    pub(crate) fn skip(&self, offset: Offset) -> Offset {
        self.holding(offset).map_or(offset, |gap| gap.end)
    }

    /// Where a range that ends at `end` would end without a gap at its end.
    pub(crate) fn skip_back(&self, end: Offset) -> Offset {
        let gap = end.0.checked_sub(1).and_then(|last| self.holding(Offset(last)));
        gap.map_or(end, |gap| gap.start)
    }

    /// The offset that lies `n_records` before `end` if gaps don't count, or 0.
    pub(crate) fn go_back(&self, end: Offset, n_records: u64) -> Offset {
        let mut at = end;
        let mut n_left = n_records;
        for gap in self.0.iter().rev().filter(|gap| gap.start < end) {
            let n_after = at.0.saturating_sub(gap.end.0);
            if n_left <= n_after {
                break;
            }
            at = gap.start;
            n_left -= n_after;
        }
        Offset(at.0.saturating_sub(n_left))
    }

    /// The number of offsets in a range that lie in no gap. Each has a record, unless compaction has removed it.
    pub(crate) fn n_records(&self, offsets: Range<Offset>) -> u64 {
        offsets.end.since(offsets.start) - self.n_offsets(offsets)
    }

    /// The number of offsets in a range that lie in gaps.
    pub(crate) fn n_offsets(&self, offsets: Range<Offset>) -> u64 {
        let n_within =
            |gap: &Range<Offset>| gap.end.min(offsets.end).since(gap.start.max(offsets.start));
        self.0.iter().map(n_within).sum()
    }

    fn holding(&self, offset: Offset) -> Option<&Range<Offset>> {
        let number = self.0.partition_point(|gap| gap.end <= offset);
        self.0.get(number).filter(|gap| gap.start <= offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_gaps_are_skipped_as_one_and_none_is_counted() {
        let range = |start, end| Offset(start)..Offset(end);
        let gaps = GapList::from_iter([range(10, 20), range(20, 30), range(35, 40)]);
        assert_eq!([9, 10, 29, 30, 35].map(|at| gaps.skip(Offset(at)).0), [9, 30, 30, 30, 40]);
        assert_eq!([0, 10, 11, 30, 31].map(|at| gaps.skip_back(Offset(at)).0), [0, 10, 10, 10, 31]);
        let back = |end, n_records| gaps.go_back(Offset(end), n_records).0;
        assert_eq!(
            [0, 2, 3, 7, 8, 99].map(|n_records| back(42, n_records)),
            [42, 40, 34, 30, 9, 0]
        );
        assert_eq!([back(40, 0), back(40, 1), back(15, 1), back(10, 1)], [40, 34, 9, 9]);
        for (start, end, n_records) in [(0, 50, 25), (15, 37, 5), (12, 18, 0), (50, 45, 0)] {
            assert_eq!(gaps.n_records(range(start, end)), n_records, "{start}..{end}");
        }
    }
}
