//! The outcomes of a log's transactions in memory, and the rule that decides the outcome of a record.

use std::ops::Range;
use std::sync::Arc;

use super::numbers::Numbers;
use crate::log::types::Offset;

/// With this many ranges of aborts, a log joins no further transaction. They take 48 MB of memory.
const MAX_RANGES: usize = 2_000_000;

/// What becomes of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordOutcome {
    Committed,
    Aborted,
    Undecided,
}

/// Consecutive aborted numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedRange {
    pub(in crate::log) first: u64,
    pub(in crate::log) last: u64,
    /// The end of the log when these aborts were first saved. All their records lie before it.
    pub(in crate::log) end: Offset,
}

/// What a log knows about its transactions: its file, and what the catalog has added since. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcomes {
    /// Sorted and disjoint.
    pub(in crate::log) saved: Arc<[AbortedRange]>,
    /// Records before this offset may have aborts that were dropped, so they must not be read.
    pub(in crate::log) complete_from: Offset,
    /// Numbers below this one may be aborts that were dropped.
    pub(in crate::log) complete_from_number: u64,
    /// The next and the open numbers, the count of aborts, and the aborts that `saved` may lack.
    pub(in crate::log) numbers: Numbers,
    /// Whether the file is a backup's, which may be newer than its catalog.
    pub(in crate::log) is_backup: bool,
    /// The records below this offset are deleted; see `log/maintenance.rs`. Only a log's own file has it.
    pub(in crate::log) deleted_to: Offset,
}

impl Outcomes {
    /// The outcome of a record with this number. A record outside of transactions has the number 0.
    pub(crate) fn record_outcome(&self, number: u64) -> RecordOutcome {
        if number == 0 {
            RecordOutcome::Committed
        } else if number >= self.numbers.next() || self.numbers.joined_at(number).is_some() {
            RecordOutcome::Undecided
        } else if self.is_aborted(number) {
            RecordOutcome::Aborted
        } else {
            RecordOutcome::Committed
        }
    }

    pub(crate) fn is_aborted(&self, number: u64) -> bool {
        self.numbers.has_unsaved(number) || self.has_saved(number)
    }

    fn has_saved(&self, number: u64) -> bool {
        let position = self.saved.partition_point(|range| range.last < number);
        self.saved.get(position).is_some_and(|range| range.first <= number)
    }

    /// Whether the log has never joined a transaction.
    pub(crate) fn is_unused(&self) -> bool {
        self.numbers.is_unused() && self.numbers.n_aborts() == 0
    }

    pub(crate) fn stable_limit(&self) -> Option<Offset> {
        self.numbers.stable_limit()
    }

    pub(crate) const fn numbers(&self) -> &Numbers {
        &self.numbers
    }

    pub(crate) const fn complete_from(&self) -> Offset {
        self.complete_from
    }

    pub(crate) const fn is_backup(&self) -> bool {
        self.is_backup
    }

    /// Whether a log has had so many aborts that its outcomes may be full.
    pub(crate) const fn may_be_full(catalog: &Numbers) -> bool {
        catalog.n_aborts() >= MAX_RANGES as u64
    }

    pub(crate) fn is_full(&self) -> bool {
        self.saved.len() >= MAX_RANGES
    }

    /// These outcomes with the catalog's next and open numbers, and with the aborts of both.
    pub(crate) fn following(&self, catalog: &Numbers) -> Outcomes {
        Outcomes { numbers: catalog.with_aborts_of(&self.numbers), ..self.clone() }
    }

    /// Whether this file has all aborts that the catalog has forgotten.
    pub(crate) fn covers(&self, catalog: &Numbers) -> bool {
        self.numbers.n_aborts() >= catalog.n_aborts().saturating_sub(catalog.n_unsaved() as u64)
    }

    /// Whether this file knows of a join or an outcome that the catalog lacks.
    pub(crate) fn is_newer_than(&self, catalog: &Numbers) -> bool {
        self.numbers.next() > catalog.next()
            || self.numbers.n_aborts() > catalog.n_aborts()
            || catalog.open().any(|(number, _)| self.record_outcome(number) != RecordOutcome::Undecided)
            // A timeout may have aborted a committed transaction, because an outdated catalog called it open.
            || catalog.unsaved_aborts().any(|number| self.has_committed(number))
    }

    /// Whether a transaction is known to have committed. A lower number may be an abort that was dropped.
    pub(in crate::log) fn has_committed(&self, number: u64) -> bool {
        number >= self.complete_from_number
            && self.record_outcome(number) == RecordOutcome::Committed
    }

    /// These outcomes as they are saved for a log with these offsets: the aborts that wait get the log's end, and those
    /// whose records are gone are dropped.
    pub(crate) fn folded(&self, offsets: Range<Offset>) -> Outcomes {
        let mut ranges = self.saved.to_vec();
        let n_saved = ranges.len();
        for number in self.numbers.unsaved_aborts().filter(|number| !self.has_saved(*number)) {
            match ranges[n_saved..].last_mut() {
                Some(range) if range.last + 1 == number => range.last = number,
                _ => ranges.push(AbortedRange { first: number, last: number, end: offsets.end }),
            }
        }
        ranges.sort_by_key(|range| range.first);
        let mut folded = Outcomes { numbers: self.numbers.without_aborts(), ..self.clone() };
        // A range whose end equals the log start offset stays. A backup may end exactly there, and still need it.
        for dropped in ranges.extract_if(.., |range| range.end < offsets.start) {
            folded.complete_from = folded.complete_from.max(dropped.end.next());
            folded.complete_from_number =
                folded.complete_from_number.max(dropped.last.saturating_add(1));
        }
        Outcomes { saved: ranges.into(), ..folded }
    }
}

// Adds aborts to a log's outcomes that weren't made by its own catalog: those of a backup's source, and those by
// which a backup is settled.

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
