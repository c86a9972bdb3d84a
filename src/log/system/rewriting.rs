//! Checks a small file whose content a running server has in memory, and writes it anew if the disk has damaged it.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::fs::direct::DirectFile;
use super::fs::{StorageFile, read_full};
use crate::log::types::LogError;

/// No such file is longer, unless it is damaged.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Lasting damage in a file that the server's next start needs, and that isn't a segment of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileFault {
    pub(crate) path: PathBuf,
    /// What is wrong, and what to do about it.
    pub(crate) message: String,
}

/// Reads a file past the page cache, and calls `rewrite` if it is missing, unreadable, or not `is_right`. Returns a
/// fault if that fails. Nobody else may write the file meanwhile.
pub(in crate::log) fn rewrite_if_damaged(
    path: &Path,
    is_right: impl FnOnce(&[u8]) -> bool,
    rewrite: impl FnOnce() -> Result<(), LogError>,
) -> Result<Option<FileFault>, LogError> {
    let bytes = match DirectFile::open(path) {
        Ok(file) => read_all(&file),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        // An error such as too many open files says nothing about the file.
        Err(error) => return Err(LogError::io("open", path, error)),
    };
    if bytes.as_deref().is_some_and(is_right) {
        return Ok(None);
    }
    let name = path.display();
    let Err(error) = rewrite() else {
        tracing::warn!(
            "{name} is damaged on the disk, so it was written anew from memory: check the disk"
        );
        return Ok(None);
    };
    let message = format!(
        "{name} is damaged, and can't be written anew ({error}): remove the cause, and don't restart this server \
         until it has written the file"
    );
    Ok(Some(FileFault { path: path.to_owned(), message }))
}

fn read_all(file: &DirectFile) -> Option<Vec<u8>> {
    let n_bytes = file.len().ok().filter(|n_bytes| *n_bytes <= MAX_FILE_BYTES)?;
    let mut bytes = vec![0; n_bytes as usize];
    read_full(file, &mut bytes, 0).ok()?;
    Some(bytes)
}
