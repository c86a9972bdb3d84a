//! The outcomes of transactions in a backup: those of its source, how they are compared with the copy's, and how they
//! are added to them.
//!
//! Invariants
//! - A copy's file `outcomes` is saved before the frames that it describes, so its next number is above all of theirs.
//! - A copy has committed what its *catalog* has committed. The file may be newer, but a restore aborts the difference.
//! - The source's end is read before its outcomes. So a copy knows each abort that its source may drop later without
//!   causing a gap.

use std::ops::RangeInclusive;

use super::{BackupDir, LogCopy};
use crate::log::catalog::LogEntry;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::raft::RaftDir;
use crate::log::transactions::{AbortedRange, Fate, Numbers, OUTCOMES_FILE, Outcomes};
use crate::log::types::{LogError, LogName, Offset};

/// What the source of a backup knows about the transactions of one log.
#[derive(Debug)]
pub(crate) struct SourceOutcomes {
    /// The source's outcomes, which are at least as new as `cut`.
    outcomes: Outcomes,
    /// The log's numbers in the catalog that defines the backup.
    cut: Numbers,
    /// The copy has to stop at the first frame that has this number or a higher one.
    pub(crate) next_number: u64,
    /// The copy has to stop at this offset, too.
    pub(crate) max_end: Offset,
}

/// Why the transactions of a source don't continue those of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// The copy has this transaction, and the source hasn't begun it or hasn't decided it.
    SourceIsOlder(u64),
    /// One side has committed this transaction, and the other has aborted it.
    OtherOutcome(u64),
}

impl SourceOutcomes {
    /// The outcomes of a log that has never been in a transaction.
    pub(crate) fn unused() -> SourceOutcomes {
        SourceOutcomes::new(Outcomes::default(), &Numbers::default(), Offset(0))
    }

    fn new(outcomes: Outcomes, cut: &Numbers, end: Offset) -> SourceOutcomes {
        // A server's log learns of a change a moment after its catalog has it.
        let outcomes = outcomes.with_numbers(cut, end);
        let next_number = outcomes.numbers().next();
        SourceOutcomes { outcomes, cut: cut.clone(), next_number, max_end: Offset(u64::MAX) }
    }

    /// Decodes what a server has sent after it has reported `end`. `None` if the bytes are invalid.
    pub(crate) fn decode(bytes: &[u8], log: &LogEntry, end: Offset) -> Option<SourceOutcomes> {
        let outcomes =
            if bytes.is_empty() { Outcomes::default() } else { Outcomes::decode(bytes)? };
        Some(SourceOutcomes::new(outcomes, &log.numbers, end))
    }

    /// Reads the outcomes of a log in a directory, after its reader has reported `end`.
    pub(crate) fn read(
        reader: &CatalogReader,
        log: &LogEntry,
        end: Offset,
    ) -> Result<SourceOutcomes, LogError> {
        let folder = &reader.file.folder;
        let raft = RaftDir::of(&folder.root);
        let has_checkpoint = !reader.file.shows_other() && raft.has_checkpoint()?;
        let checkpoint = has_checkpoint.then(|| reader.file.checkpoint()).transpose()?;
        let catalog =
            checkpoint.as_ref().map_or_else(|| reader.load(), |it| Ok(it.catalog.clone()))?;
        let numbers = &catalog.find(&log.name, Some(log.id))?.numbers;

        let dir = folder.log_dir(&log.name, log.id);
        let file = Outcomes::load(&dir)?.unwrap_or_default();
        if !file.covers(numbers) {
            let path = dir.path.join(OUTCOMES_FILE);
            return Err(LogError::OutcomesDamaged { path, reason: "it is missing or outdated" });
        }

        let mut source = SourceOutcomes::new(file.with_numbers(numbers, end), &log.numbers, end);
        // A node has the aborts since its checkpoint only in memory. A copy that went beyond one of them without
        // knowing it would see no gap once another node has dropped it.
        if let Some(checkpoint) = checkpoint {
            source.next_number = numbers.next();
            if numbers.stable_limit().is_some() {
                source.max_end =
                    checkpoint.logs.get(&log.id).map_or(Offset(0), |it| it.extent.append_offset);
            }
        }
        Ok(source)
    }

    /// The offset from which the source knows all aborts. A copy must not take earlier records from it.
    pub(crate) fn complete_from(&self) -> Offset {
        self.outcomes.complete_from()
    }

    /// The fate of a record with this number according to the catalog, even if the log's file is newer.
    pub(in crate::log) fn fate_in_cut(&self, number: u64) -> Fate {
        if is_decided(&self.cut, number) { self.outcomes.fate(number) } else { Fate::Undecided }
    }

    /// Whether a record with this number is certain to be committed.
    pub(crate) fn is_committed(&self, number: u64) -> bool {
        self.outcomes.fate(number) == Fate::Committed
    }
}

impl BackupDir {
    /// In an incomplete backup, stores a log's first numbers ahead of its frames. Such a backup has no cut to keep. If a
    /// repair accepts it as it is, its committed records would otherwise all count as undecided, and be aborted.
    pub(crate) fn put_first_numbers(
        &self,
        log: &LogName,
        numbers: &Numbers,
    ) -> Result<(), LogError> {
        if !self.mark.is_incomplete_anyway() {
            return Ok(());
        }
        self.logs.catalog().file.update(|catalog| catalog.put_numbers(log, numbers.clone()))
    }
}

impl LogCopy {
    /// Whether the log has been in a transaction.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.outcomes.is_unused()
    }

    /// The numbers that the backup's catalog has to get for this log.
    pub(crate) const fn numbers(&self) -> &Numbers {
        &self.numbers
    }

    /// Whether the copy has all outcomes that these numbers of its source need.
    pub(crate) fn has_outcomes_of(&self, numbers: &Numbers) -> bool {
        (self.outcomes.is_backup() || !self.has_transactions())
            && self.numbers == numbers.without_aborts()
    }

    /// Compares the transactions of the copy with those of its source. Equal frames don't prove equal outcomes, because
    /// a restore aborts transactions that the original may have committed.
    pub(crate) fn find_conflict(
        &self,
        source: &SourceOutcomes,
    ) -> Result<Option<Conflict>, LogError> {
        let SourceOutcomes { outcomes: theirs, cut, .. } = source;
        let next = theirs.numbers().next();
        let unknown = (self.outcomes.numbers().next() > next).then_some(next);
        let mut undecided =
            cut.open().map(|(number, _)| number).chain(cut.next()..self.numbers.next());
        if let Some(number) =
            unknown.or_else(|| undecided.find(|it| is_decided(&self.numbers, *it)))
        {
            return Ok(Some(Conflict::SourceIsOlder(number)));
        }
        let own = &self.outcomes;
        let other = first_committed(own, theirs, cut, theirs.complete_from_number)
            .or_else(|| first_committed(theirs, own, &self.numbers, own.complete_from_number));
        let other =
            other.map_or_else(|| self.find_long_commit(theirs), |number| Ok(Some(number)))?;
        Ok(other.map(Conflict::OtherOutcome))
    }

    /// Finds a transaction that the source has aborted and the copy has committed, among the numbers for which the
    /// copy's list is incomplete. The copy lists each abort of which it still has a record, so its frames tell.
    fn find_long_commit(&self, theirs: &Outcomes) -> Result<Option<u64>, LogError> {
        let own = &self.outcomes;
        let lowest = self.offsets().start;
        let is_doubtful = |range: &&AbortedRange| {
            range.first < own.complete_from_number
                && range.end > lowest
                && unlisted(range, own).next().is_some()
        };
        let Some(end) = theirs.saved.iter().filter(is_doubtful).map(|range| range.end).max() else {
            return Ok(None);
        };
        let mut scan = self.log().scan_raw(lowest)?;
        while let Some(record) = scan.next_record().transpose()?.filter(|it| it.offset < end) {
            let number = record.transaction();
            if theirs.is_aborted(number)
                && !own.is_aborted(number)
                && is_decided(&self.numbers, number)
            {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// Adds the source's outcomes to the copy's file, and marks that as a backup's. The caller has found no conflict.
    ///
    /// If there is a gap, the source may have forgotten how the copy's open transactions have ended, and they may lack
    /// records. They are aborted, and this returns how many they are.
    pub(crate) fn merge_outcomes(&mut self, source: &SourceOutcomes) -> Result<usize, LogError> {
        let theirs = &source.outcomes;
        if theirs.is_unused() {
            return Ok(0);
        }

        let own = &self.outcomes;
        let offsets = self.offsets();
        let has_gap = offsets.end < theirs.complete_from();
        let is_forgotten = |number: &u64| {
            has_gap
                && *number < theirs.complete_from_number
                && theirs.fate(*number) == Fate::Committed
        };
        let forgotten = own.numbers().open().map(|(number, _)| number).filter(is_forgotten);
        // These aborts get the highest end, and are never dropped, since later runs may copy more of their records.
        let forgotten = Vec::from_iter(forgotten.map(|it| AbortedRange::of(it, Offset(u64::MAX))));

        let mut merged = own.with_aborts(theirs.saved.iter().chain(&forgotten).copied());
        // The copy may have skipped deleted records, and with them aborts that the source has dropped.
        if has_gap || own.is_unused() || own.deleted_to >= theirs.complete_from() {
            merged.complete_from_number = own.complete_from_number.max(theirs.complete_from_number);
        }
        if own.is_unused() {
            merged.complete_from = theirs.complete_from().min(offsets.start);
        }
        let n_aborts = own.numbers().n_aborts().max(theirs.numbers().n_aborts());
        merged.numbers =
            Numbers::new(theirs.numbers().next(), theirs.numbers().open(), [], n_aborts);
        merged.is_backup = true;

        let merged = merged.folded(self.first_stored()..offsets.end);
        if merged != *own {
            merged.save(self.log().dir())?;
        }
        self.outcomes = merged;
        self.numbers = source.cut.without_aborts();
        Ok(forgotten.len())
    }
}

fn is_decided(numbers: &Numbers, number: u64) -> bool {
    number < numbers.next() && numbers.joined_at(number).is_none()
}

/// The lowest number from `from` on that one side has `aborted`, and that the other has decided without aborting it.
fn first_committed(
    aborted: &Outcomes,
    other: &Outcomes,
    numbers: &Numbers,
    from: u64,
) -> Option<u64> {
    let mut parts = aborted.saved.iter().flat_map(|range| unlisted(range, other));
    parts.find_map(|part| {
        let mut candidates =
            from.max(*part.start())..numbers.next().min(part.end().saturating_add(1));
        candidates.find(|number| is_decided(numbers, *number))
    })
}

/// The parts of a range that `outcomes` doesn't list as aborted.
fn unlisted<'a>(
    range: &AbortedRange,
    outcomes: &'a Outcomes,
) -> impl Iterator<Item = RangeInclusive<u64>> + use<'a> {
    let AbortedRange { first, last, .. } = *range;
    let saved = &outcomes.saved[outcomes.saved.partition_point(|it| it.last < first)..];
    let listed = &saved[..saved.partition_point(|it| it.first <= last)];
    let starts = [first].into_iter().chain(listed.iter().map(|it| it.last.saturating_add(1)));
    let ends = listed.iter().map(|it| it.first.saturating_sub(1)).chain([last]);
    starts.zip(ends).map(|(start, end)| start..=end).filter(|part| !part.is_empty())
}
