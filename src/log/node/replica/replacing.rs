//! Replaces the directory of a log with a copy that was fetched for a snapshot. Saving the snapshot's checkpoint is the
//! commit point. If the node crashes before that, its next start removes the copy. If it crashes afterwards, its next
//! start finishes the replacement.

use std::io::ErrorKind;

use super::Replica;
use crate::log::catalog::Checkpoint;
use crate::log::checking::replacement;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, LogId};

/// The suffix of a directory that was replaced. The directory is renamed before it is deleted, so that no reader sees a
/// half-deleted log.
const OLD: &str = "replaced";

fn rename(from: &LogDir, to: &LogDir) -> Result<(), LogError> {
    let renamed = from.fs.rename(&from.path, &to.path);
    renamed.map_err(|error| LogError::io("rename to", &to.path, error))?;
    to.sync_parent()
}

/// Moves a closed copy beside the directory that it is to replace, durably, and returns its new place.
pub(super) fn stage(
    copy: &LogDir,
    dir: &LogDir,
    snapshot: &Checkpoint,
) -> Result<LogDir, LogError> {
    let staged = replacement::place(dir, snapshot);
    rename(copy, &staged)?;
    copy.sync_parent()?;
    Ok(staged)
}

impl Replica {
    /// Finishes the replacements that the durable checkpoint has committed. Then removes the old directories, and the
    /// staged copies that were never committed.
    pub(super) fn finish_replacements(&self) -> Result<(), LogError> {
        let checkpoint = self.durable();
        for log in checkpoint.catalog.stored_logs() {
            let dir = self.folder.log_dir(&log.name, log.id);
            let Some(staged) = replacement::find(&dir, &checkpoint)? else { continue };
            match rename(&dir, &replacement::beside(&dir, OLD)) {
                Err(error) if error.is_not_found() => {}
                renamed => renamed?,
            }
            rename(&staged, &dir)?;
        }
        let LogDir { fs, path } = &self.folder.dir;
        let entries = match fs.list(path) {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return Ok(());
            }
            listed => listed.map_err(|error| LogError::io("list", path, error))?,
        };
        let mut leftovers = entries.iter().filter(|entry| is_leftover(&entry.name));
        leftovers.try_for_each(|entry| self.folder.remove(&path.join(&entry.name)))
    }
}

fn is_leftover(name: &str) -> bool {
    let parts = name.rsplit_once('@').and_then(|(_, rest)| rest.split_once('.'));
    parts.is_some_and(|(id, suffix)| {
        LogId::parse(id).is_some() && (suffix == OLD || suffix.parse::<u64>().is_ok())
    })
}
