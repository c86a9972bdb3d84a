//! The directory `logs/NAME@ID.INDEX`: a copy that replaces a node's log once the checkpoint of entry INDEX is saved.

use crate::log::catalog::Checkpoint;
use crate::log::system::dir::LogDir;
use crate::log::types::LogError;

/// The directory of a named log with a suffix.
pub(in crate::log) fn beside(dir: &LogDir, suffix: &str) -> LogDir {
    let mut path = dir.path.clone().into_os_string();
    path.push(format!(".{suffix}"));
    dir.at(path)
}

/// Where the replacement of a log waits for this checkpoint.
pub(in crate::log) fn place(dir: &LogDir, checkpoint: &Checkpoint) -> LogDir {
    beside(dir, &checkpoint.last.map_or(0, |last| last.index).to_string())
}

/// The replacement that has a log's records as of this checkpoint, if an installation was interrupted.
pub(in crate::log) fn find(
    dir: &LogDir,
    checkpoint: &Checkpoint,
) -> Result<Option<LogDir>, LogError> {
    if !checkpoint.is_installed || dir.as_named().is_none() {
        return Ok(None);
    }
    let replacement = place(dir, checkpoint);
    match replacement.fs.is_dir(&replacement.path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(LogError::io("stat", &replacement.path, error)),
        Ok(_) => Ok(Some(replacement)),
    }
}
