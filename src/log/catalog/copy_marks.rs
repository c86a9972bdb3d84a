//! The files in `logs/` that tell a copy from a directory with a writer of its own.

use std::io::ErrorKind;

use super::folder::LogsFolder;
use crate::log::base::system::dir::{BACKUP_ID_FILE, KAFKA_SOURCE_FILE, LogDir};
use crate::log::base::types::LogError;

/// The file in which a copy states its time.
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

    /// Whether `backup` has written the directory, and it hasn't had a writer of its own.
    pub(in crate::log) fn is_unserved_backup(&self) -> bool {
        (may_have(&self.root, BACKUP_ID_FILE) || may_have(&self.root, KAFKA_SOURCE_FILE))
            && !may_have(&self.dir, SERVED_FILE)
    }

    /// Notes durably that the directory has a writer of its own, if it was a copy.
    pub(in crate::log) fn end_copy(&self) -> Result<(), LogError> {
        if self.has_copy_time() {
            self.dir.remove_if_there(&self.dir.path.join(AS_OF_FILE))?;
            self.dir.sync()?;
        }
        if self.is_unserved_backup() {
            // A full disk must not stop a server. Without the file, backups of this directory merely have no time.
            let _ = self.replace_file(SERVED_FILE, &[]);
        }
        Ok(())
    }
}
