//! The files of one log. Nothing here knows about the catalog or about other logs.
//!
//! - `bounds`: the file that shows a lost first or last segment
//! - `transactions`: the outcomes of the log's transactions
//! - `reading`: all segments as readers see them
//! - `opening`: crash recovery
//! - `writing`: group commit, syncs, new segments, tail truncation
//! - `packing`: compression and compaction of sealed segments

pub(super) mod bounds;
pub(super) mod opening;
pub(super) mod packing;
pub(super) mod reading;
pub(super) mod transactions;
pub(super) mod writing;
