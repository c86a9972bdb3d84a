//! Finds what the previous release can't read, and what therefore prevents a rollback to it.
//!
//! Invariant: each use of a newer format shows in the catalog, so no other file has to be read to decide this.

use super::state::Catalog;

/// The release to which a rollback is supported.
pub(crate) const PREVIOUS_RELEASE: &str = "0.1.3";

impl Catalog {
    /// Describes each newer feature that is in use. The texts name no log, because every caller may see them.
    pub(crate) fn rollback_obstacles(&self) -> Vec<&'static str> {
        let mut obstacles = Vec::new();
        if self.has_deleted_records {
            obstacles.push("DeleteRecords has set an exact log start offset");
        }
        if self.had_foreign_cursors {
            obstacles.push("a cursor was set by a caller who may not use the group of its name");
        }
        if self.has_stored_batches {
            obstacles.push("compressed batches are stored as their producers have sent them");
        }
        obstacles
    }
}
