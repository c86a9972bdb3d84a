//! Finds out what a crash left, and repairs what costs no records.
//!
//! `examine` reports on one segment, `recover` decides on all of them together and then makes the
//! harmless changes. `inventory` says what the log has lost, and what each command does about that. `survey` decides
//! in the place of both for a damaged log of a node that has peers. `missing_files` tells a backup which files its
//! source has lost by now.

pub(in crate::log) mod damage;
pub(in crate::log) mod examine;
mod examine_pack;
pub(in crate::log) mod inventory;
pub(in crate::log) mod missing_files;
pub(in crate::log) mod recover;
pub(in crate::log) mod recovery_scan;
pub(in crate::log) mod segment_state;
pub(in crate::log) mod survey;
