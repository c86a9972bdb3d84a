//! Limits on what clients may send and on the memory that they may hold.
//!
//! - `byte_budget`: memory that all clients share
//! - `response_budget`: that budget for responses
//! - `filter_budget`: that budget for the filters of searches
//! - `permits`: how many tasks may fill a buffer that no budget counts yet
//! - `record_check`, `timestamps`: validate records before they reach the log
//! - `warnings`: rate-limited warnings about the connection limits

pub(super) mod byte_budget;
pub(super) mod filter_budget;
pub(super) mod permits;
pub(super) mod record_check;
pub(super) mod response_budget;
#[cfg(test)]
pub(super) mod testing;
pub(super) mod timestamps;
pub(super) mod warnings;
