//! The producer tables of a server or a node, by which it recognizes a retry. A table is a cache of its log's frames.
//!
//! - `batch`, `table`: a producer's batch, and the rules that decide it
//! - `file`, `scan`: a saved table, and reading a table from a file and from frames
//! - `transfer`: giving the table to a copy of the log
//! - `unserved`: keeping the saved table usable while a command or the library writes the log
//! - `loaded`: a table in memory, and how much of it is saved
//! - `budget`, `log_producers`: the memory of all tables, and the table of one log
//!
//! Invariants
//! - A server keeps the table of each log that it writes, and the table outlives the log's open files.
//! - A saved table is completed from the frames after it, however many they are.
//! - A saved table is never ahead of the records that a start keeps.
//! - A saved table counts only if the log still has the record that it ends with, and all records after it.
//! - Records are compacted only once a saved table covers them, since their frames are gone afterwards.

mod batch;
mod budget;
pub(in crate::log) mod file;
mod loaded;
mod log_producers;
mod scan;
mod table;
#[cfg(test)]
mod tests;
pub(in crate::log) mod transfer;
pub(super) mod unserved;

pub(crate) use self::batch::{BatchContent, Claim, KEY_EPOCH, SEQUENCE_MODULUS};
pub(crate) use self::budget::{DEFAULT_DEDUP_BYTES, MAX_TABLES_BYTES, ProducerBudget};
pub(crate) use self::loaded::{Charge, IDLE_TIME, LoadedTable};
pub(crate) use self::log_producers::LogProducers;
pub(in crate::log) use self::log_producers::TableCopy;
pub(crate) use self::table::{Decision, ProducerTable};
