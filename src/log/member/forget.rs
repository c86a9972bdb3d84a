//! Detaches a node that has no entries from its cluster.

use std::path::Path;
use std::sync::Arc;

use super::MemberLog;
use super::inspect::summary;
use super::open::lock_member;
use crate::log::raft::RaftDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::types::LogError;

impl MemberLog {
    /// Turns the directory of a node without entries into one that belongs to no cluster. Returns `false`, and changes
    /// nothing, if there are entries: the cluster has been bootstrapped.
    ///
    /// # Errors
    /// Those of [`MemberLog::summary`], or an I/O error.
    pub fn forget(dir: &Path) -> Result<bool, LogError> {
        let (dir, _lock) = lock_member(Arc::new(OsFileSystem), dir)?;
        if summary(&dir)?.last.is_some() {
            return Ok(false);
        }
        RaftDir::of(&dir).clear()?;
        for segment in dir.list()?.segments {
            dir.remove_segment(segment)?;
        }
        Ok(true)
    }
}
