//! What a log knows about the transactions of its records.
//!
//! A log gives each transaction that it joins a number, counting from 1, and each frame of that transaction carries the
//! number. The catalog says which numbers are open, and has the newest aborts. The log's file `outcomes` has the older
//! aborts. Together they decide the outcome of every record:
//!
//! 1. A record is undecided if its number is open, or not below the next number.
//! 2. It is aborted if the catalog or the file lists its number.
//! 3. Any other record is committed.
//!
//! - `numbers`: the catalog's part for one log
//! - `outcomes`: that part together with the saved aborts, and the rule above
//! - `file`: the bytes of the file
//!
//! Invariant: the catalog forgets an abort only after the file has it durably. So whoever reads the catalog first and
//! the file second misses none.

mod file;
mod numbers;
mod outcomes;

pub(crate) use file::OUTCOMES_FILE;
pub(super) use file::{read_numbers, write_numbers};
pub(crate) use numbers::{NumberEdit, Numbers, TransactionOutcome};
pub(crate) use outcomes::{AbortedRange, Outcomes, RecordOutcome};

#[cfg(test)]
mod tests;
