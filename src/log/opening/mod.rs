//! Finds out what a crash left, and repairs what costs no records.
//!
//! `examine` reports on one segment, `recover` decides on all of them together and then makes the
//! harmless changes. `inventory` says what the log has lost, and what each command does about that. `survey` decides
//! in the place of both for a damaged log of a node that has peers. `missing_files` tells a backup which files its
//! source has lost by now.

pub(super) mod damage;
pub(super) mod examine;
pub(super) mod inventory;
pub(super) mod missing_files;
pub(super) mod recover;
pub(super) mod recovery_scan;
pub(super) mod segment_state;
pub(super) mod survey;
