//! The checker. It knows what each worker has asked for and was told, and compares every reading with that.
//!
//! Each piece of evidence decides a transaction: a response, a record that a reader saw or skipped, or the group's
//! offset. Two pieces that disagree are a fault. So an unknown outcome needs no rule of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

pub(crate) const N_WORKERS: usize = 3;

/// The number that plain records have in place of a transaction's.
pub(super) const PLAIN: u64 = 0;

/// Older transactions are forgotten, to bound the memory. Retention and compaction remove their records long before.
const MAX_TRANSACTIONS: usize = 10_000;

/// The topics that transactions write to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// It has a size limit.
    Results,
    /// It is compacted.
    Totals,
}

impl Output {
    pub(crate) const BOTH: [Output; 2] = [Output::Results, Output::Totals];

    pub(crate) const fn topic(self) -> &'static str {
        match self {
            Output::Results => "results",
            Output::Totals => "totals",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// The worker has asked for the commit, and its outcome is unknown so far.
    InDoubt,
    Committed,
    Aborted,
}

#[derive(Clone, Debug)]
struct Transaction {
    worker: usize,
    /// The offsets of the input that it has consumed.
    inputs: Range<u64>,
    state: State,
    /// What has led to that state.
    evidence: String,
}

/// A record whose append was acknowledged.
#[derive(Clone, Debug)]
struct Written {
    transaction: u64,
    key: String,
    /// The number of records that were acknowledged before it.
    serial: u64,
}

/// What a reader got from one output.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// Who has read, for messages.
    pub(crate) reader: String,
    pub(crate) output: Output,
    /// The value of [`Ledger::n_acknowledged`] before the reading began.
    pub(crate) since: u64,
    /// The offsets that the reader has passed.
    pub(crate) offsets: Range<u64>,
    /// The value at each offset that it didn't skip.
    pub(crate) values: BTreeMap<u64, String>,
}

/// What has happened in a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) n_committed: u64,
    pub(crate) n_aborted: u64,
    /// Commits whose outcome a worker learned only by reading its offset.
    pub(crate) n_unknown: u64,
    pub(crate) n_fenced: u64,
    pub(crate) n_of_zombies: u64,
    pub(crate) n_delayed: u64,
    pub(crate) n_read: u64,
}

/// The history of a workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    transactions: BTreeMap<u64, Transaction>,
    n_begun: u64,
    /// The records of each output, by offset.
    written: [BTreeMap<u64, Written>; 2],
    n_acknowledged: u64,
    /// The newest transaction of each worker.
    newest: [Option<u64>; N_WORKERS],
    /// The offset of each worker after its last commit.
    positions: [u64; N_WORKERS],
    pub(crate) counts: Counts,
    first_fault: Option<String>,
}

/// The value of a transaction's records. It is long enough to fill a segment soon.
pub(super) fn value_of(transaction: u64) -> String {
    format!("{transaction:0100}")
}

impl Ledger {
    pub(crate) fn report(&mut self, fault: String) {
        self.first_fault.get_or_insert(fault);
    }

    /// Fails once any guarantee was broken.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.first_fault.clone().map_or(Ok(()), Err)
    }

    pub(crate) const fn n_acknowledged(&self) -> u64 {
        self.n_acknowledged
    }

    pub(crate) const fn positions(&self) -> [u64; N_WORKERS] {
        self.positions
    }

    /// Returns the number of the new transaction.
    pub(super) fn begin(&mut self, worker: usize, inputs: Range<u64>) -> u64 {
        self.n_begun += 1;
        let evidence = "its worker hasn't asked for a commit".to_owned();
        let transaction = Transaction { worker, inputs, state: State::Open, evidence };
        self.transactions.insert(self.n_begun, transaction);
        self.newest[worker] = Some(self.n_begun);
        if self.transactions.len() > MAX_TRANSACTIONS {
            self.forget_older_half();
        }
        self.n_begun
    }

    fn forget_older_half(&mut self) {
        let oldest = self.n_begun - MAX_TRANSACTIONS as u64 / 2;
        let newest = self.newest;
        self.transactions.retain(|number, _| *number >= oldest || newest.contains(&Some(*number)));
        for written in &mut self.written {
            let first = written.iter().find(|(_, record)| record.transaction >= oldest);
            let first = first.map_or(0, |(offset, _)| *offset);
            *written = written.split_off(&first);
        }
    }

    pub(super) fn acknowledge(&mut self, output: Output, offset: u64, transaction: u64, key: &str) {
        let record = Written { transaction, key: key.to_owned(), serial: self.n_acknowledged };
        self.n_acknowledged += 1;
        if let Some(other) = self.written[output as usize].insert(offset, record) {
            self.report(format!(
                "LOST: offset {offset} of {output:?} was given to transaction {}, and again to {transaction}",
                other.transaction
            ));
        }
    }

    /// Has to be called before the request is sent.
    pub(super) fn ask_for_commit(&mut self, number: u64) {
        if let Some(open) = self.transactions.get_mut(&number).filter(|it| it.state == State::Open)
        {
            open.state = State::InDoubt;
        }
    }

    /// Notes evidence of an outcome.
    pub(super) fn decide(&mut self, number: u64, is_commit: bool, evidence: impl Fn() -> String) {
        let Some(transaction) = self.transactions.get_mut(&number) else { return };
        let fault = match (transaction.state, is_commit) {
            (State::Committed, true) | (State::Aborted, false) => return,
            (State::Open, true) => "UNDECIDED",
            (State::Aborted, true) => "ABORTED",
            (State::Committed, false) => "LOST",
            (State::InDoubt, true) => {
                transaction.state = State::Committed;
                transaction.evidence = evidence();
                self.positions[transaction.worker] = transaction.inputs.end;
                self.counts.n_committed += 1;
                return;
            }
            (State::Open | State::InDoubt, false) => {
                transaction.state = State::Aborted;
                transaction.evidence = evidence();
                self.counts.n_aborted += 1;
                return;
            }
        };
        let fault = format!("{fault}: {}, but transaction {number} is {transaction:?}", evidence());
        self.report(fault);
    }

    /// Notes the offset of a worker whose newest transaction has ended, or hasn't been asked to commit.
    pub(super) fn see_offset(&mut self, worker: usize, offset: u64, is_stable: bool) {
        let evidence = || format!("worker {worker} has the offset {offset}");
        if let Some(number) = self.newest[worker].filter(|_| is_stable) {
            let transaction = &self.transactions[&number];
            self.counts.n_unknown += u64::from(transaction.state == State::InDoubt);
            self.decide(number, transaction.inputs.end == offset, evidence);
        }
        if offset != self.positions[worker] {
            self.report(format!("OFFSET: {} instead of {}", evidence(), self.positions[worker]));
        }
    }

    /// Checks the records that a reader got, and those that it has skipped.
    pub(crate) fn see(&mut self, reading: &Reading) {
        let place = |offset| format!("offset {offset} of {:?}", reading.output);
        for (&offset, value) in &reading.values {
            self.counts.n_read += 1;
            let evidence = || format!("{} has read {}", reading.reader, place(offset));
            let number = value.parse().unwrap_or(u64::MAX);
            self.decide(number, true, evidence);
            let is_in_place = match self.written[reading.output as usize].get(&offset) {
                Some(record) if record.serial < reading.since => record.transaction == number,
                Some(_) => true,
                // A worker commits only after all its records were acknowledged.
                None => number <= self.n_begun && !self.has_records_of(number),
            };
            if !is_in_place {
                self.report(format!(
                    "MISPLACED: {} as {number}, which wasn't put there",
                    evidence()
                ));
            }
        }
        for (offset, number) in self.skipped(reading) {
            let evidence = || format!("{} has skipped {}", reading.reader, place(offset));
            if number == PLAIN {
                self.report(format!("LOST: {}, a plain record", evidence()));
            }
            self.decide(number, false, evidence);
        }
    }

    fn has_records_of(&self, number: u64) -> bool {
        number != PLAIN && number + MAX_TRANSACTIONS as u64 / 2 > self.n_begun
    }

    /// The offsets and transactions of the records that a reading lacks, except those that compaction may remove.
    fn skipped(&self, reading: &Reading) -> Vec<(u64, u64)> {
        let mut superseded = BTreeSet::new();
        let mut skipped = Vec::new();
        let written = &self.written[reading.output as usize];
        for (offset, record) in written.range(reading.offsets.start..).rev() {
            let was_passed = reading.offsets.contains(offset) && record.serial < reading.since;
            if was_passed
                && !reading.values.contains_key(offset)
                && !superseded.contains(&record.key)
            {
                skipped.push((*offset, record.transaction));
            }
            let state = self.transactions.get(&record.transaction).map(|it| it.state);
            let may_be_committed = matches!(state, Some(State::InDoubt | State::Committed));
            if reading.output == Output::Totals && may_be_committed {
                superseded.insert(&record.key);
            }
        }
        skipped
    }

    /// The history of a backup in which the workers have these offsets. It has exactly the transactions that led there.
    pub(crate) fn rewound(&self, offsets: [u64; N_WORKERS]) -> Ledger {
        let mut copy = self.clone();
        for (worker, offset) in offsets.into_iter().enumerate() {
            if offset > copy.positions[worker] {
                copy.see_offset(worker, offset, true);
            }
            let ends_there = |it: &Transaction| {
                it.worker == worker && it.state == State::Committed && it.inputs.end == offset
            };
            if offset != 0 && !copy.transactions.values().any(ends_there) {
                copy.report(format!("OFFSET: no commit has moved worker {worker} to {offset}"));
            }
        }
        for transaction in copy.transactions.values_mut() {
            if transaction.state != State::Committed
                || transaction.inputs.end > offsets[transaction.worker]
            {
                transaction.state = State::Aborted;
                transaction.evidence = format!("the backup has the offsets {offsets:?}");
            }
        }
        // The backup may end before any other record, and its offset is then given out again.
        let is_kept =
            |number| copy.transactions.get(&number).is_some_and(Transaction::is_committed);
        for written in &mut copy.written {
            written.retain(|_, record| is_kept(record.transaction));
        }
        Ledger { newest: [None; N_WORKERS], positions: offsets, ..copy }
    }
}

impl Transaction {
    fn is_committed(&self) -> bool {
        self.state == State::Committed
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { n_committed, n_aborted, n_unknown, n_fenced, .. } = self;
        write!(
            f,
            "{n_committed} transactions committed and {n_aborted} aborted, {n_unknown} outcomes learned by reading, \
             {n_fenced} producers fenced, {} requests of zombies, {} delayed ones, {} records read",
            self.n_of_zombies, self.n_delayed, self.n_read
        )
    }
}
