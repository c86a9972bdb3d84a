//! The files in `logs/` that tell a copy from a directory with a writer of its own.

use std::io::ErrorKind;

use super::folder::LogsFolder;
use crate::log::format::item::FileKind;
use crate::log::raft::RaftDir;
use crate::log::system::dir::{BACKUP_ID_FILE, KAFKA_SOURCE_FILE, LogDir};
use crate::log::types::LogError;

/// The only mark of a copy, in which it also states its time. `backup-id` is none: a backup that was served keeps it.
pub(in crate::log) const AS_OF_FILE: &str = "as-of";

/// An empty file, which tells a backup that has got a writer of its own from one that an older version has made. Neither
/// has a time, but only the first is as new as its records.
const SERVED_FILE: &str = "served";

/// Whether a folder has a file of this name, or may have one that can't be examined.
fn may_have(dir: &LogDir, name: &str) -> bool {
    let is_missing = |kind| matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory);
    !dir.fs.is_dir(&dir.path.join(name)).is_err_and(|error| is_missing(error.kind()))
}

impl LogsFolder {
    pub(in crate::log) fn has_copy_time(&self) -> bool {
        may_have(&self.dir, AS_OF_FILE)
    }

    pub(in crate::log) fn is_of_kafka(&self) -> bool {
        may_have(&self.root, KAFKA_SOURCE_FILE)
    }

    fn was_backup(&self) -> bool {
        may_have(&self.root, BACKUP_ID_FILE) || self.is_of_kafka()
    }

    /// Whether `backup` has written the directory, and it hasn't had a writer of its own.
    pub(in crate::log) fn is_unserved_backup(&self) -> bool {
        self.was_backup() && !may_have(&self.dir, SERVED_FILE)
    }

    /// Fails for a copy that has to be promoted before it gets a writer. That writer's retention could remove records
    /// which only a backup has, and its records could get offsets which the source has given out.
    pub(in crate::log) fn check_promoted(&self) -> Result<(), LogError> {
        if !self.has_copy_time()
            || may_have(&self.dir, FileKind::Promoted.name())
            || RaftDir::reject_member(&self.root).is_err()
        {
            return Ok(());
        }
        Err(LogError::UnpromotedCopy { dir: self.root.path.clone(), is_backup: self.was_backup() })
    }

    /// Forgets that a backup has had a writer, once a run continues it.
    pub(in crate::log) fn forget_served(&self) -> Result<(), LogError> {
        self.dir.remove_if_there(&self.dir.path.join(SERVED_FILE))
    }

    /// Removes the mark of a copy durably, if it is there.
    pub(in crate::log) fn remove_copy_time(&self) -> Result<(), LogError> {
        if !self.has_copy_time() {
            return Ok(());
        }
        self.dir.remove_if_there(&self.dir.path.join(AS_OF_FILE))?;
        self.dir.sync()
    }

    /// Notes durably that the directory has a writer of its own, if it was a copy.
    pub(in crate::log) fn end_copy(&self) -> Result<(), LogError> {
        self.remove_copy_time()?;
        if self.is_unserved_backup() {
            // A full disk must not stop a server. Without the file, backups of this directory merely have no time.
            let _ = self.replace_file(SERVED_FILE, &[]);
        }
        Ok(())
    }
}
