//! The damaged ranges of a segment. Only a limited number is kept in full, also of a whole log that
//! is opened, and the rest is counted. So no content of a disk can exhaust the memory.

use std::ops::Range;

use crate::log::types::{Corruption, Offset};

/// How many damaged ranges of a segment, or of a log that is opened, are kept in full, and how many
/// findings of one kind `verify` reports for a segment.
pub(in crate::log) const MAX_LISTED: usize = 1000;

/// The damaged ranges of one segment, in order.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct Damage {
    ranges: Vec<DamagedRange>,
    /// The ranges that are only counted.
    pub(in crate::log) unlisted: UnlistedDamage,
}

/// Consecutive records that aren't what was written.
#[derive(Clone, Debug)]
pub(in crate::log) struct DamagedRange {
    /// The corruption of the first record.
    pub(in crate::log) first: Corruption,
    pub(in crate::log) offsets: Range<Offset>,
    /// Bytes of the store from the first damaged record to the next intact one.
    pub(in crate::log) n_bytes: u64,
}

/// Totals of the damaged ranges that aren't kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct UnlistedDamage {
    pub(in crate::log) n_ranges: u64,
    pub(in crate::log) n_records: u64,
    pub(in crate::log) n_bytes: u64,
}

impl UnlistedDamage {
    fn add(&mut self, range: &DamagedRange) {
        self.n_ranges += 1;
        self.n_records += range.offsets.end.since(range.offsets.start);
        self.n_bytes += range.n_bytes;
    }
}

impl Damage {
    pub(in crate::log) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Whether the next range will only be counted.
    pub(in crate::log) fn is_full(&self) -> bool {
        self.ranges.len() >= MAX_LISTED
    }

    pub(in crate::log) fn add(&mut self, range: DamagedRange) {
        if self.is_full() {
            self.unlisted.add(&range);
        } else {
            self.ranges.push(range);
        }
    }

    /// Keeps only as many ranges in full as the log may have, of which it has `n_listed` already.
    pub(in crate::log) fn limit(&mut self, n_listed: &mut usize) {
        let n_kept = self.ranges.len().min(MAX_LISTED.saturating_sub(*n_listed));
        self.ranges.drain(n_kept..).for_each(|range| self.unlisted.add(&range));
        self.ranges.shrink_to_fit();
        *n_listed += n_kept;
    }

    /// The ranges that are kept in full.
    pub(in crate::log) fn ranges(&self) -> &[DamagedRange] {
        &self.ranges
    }
}
