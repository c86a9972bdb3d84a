//! Checks and repairs a log: `verify` reports what is wrong, `repair` fixes it with the user's consent, `dump` shows
//! the entries of an index, and `scrub` checks single files for a running server.

mod all_segments;
mod catalog_entry;
pub(in crate::log) mod dump;
mod entry_order;
pub(in crate::log) mod finding;
pub(in crate::log) mod losses;
mod outcomes_check;
pub(super) mod quarantine;
pub(in crate::log) mod repair;
pub(in crate::log) mod repair_plan;
pub(in crate::log) mod replacement;
pub(in crate::log) mod replica;
mod revived_keys;
pub(in crate::log) mod rewrite;
#[cfg(feature = "program")]
pub(in crate::log) mod scrub;
mod segment_check;
pub(in crate::log) mod verify;
