//! Keeps the content of a file that many logs need, so that a command on thousands of them reads it once.

use std::path::Path;
use std::sync::Arc;

use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, FileId, StorageFile};
use crate::log::types::LogError;

/// The content of a file that is only ever replaced as a whole. It is read again only after that.
#[derive(Debug)]
pub(super) struct Cached<T> {
    /// Stays open, so that no later file gets its inode number.
    _file: Arc<dyn StorageFile>,
    id: FileId,
    content: T,
}

/// Calls `read`, unless the file at `path` is still the one whose content is in the cache.
pub(super) fn read_cached<T: Clone>(
    cache: &mut Option<Cached<T>>,
    dir: &LogDir,
    path: &Path,
    read: impl FnOnce() -> Result<T, LogError>,
) -> Result<T, LogError> {
    let file = dir.fs.open(path, Access::Read).ok();
    let id = file.as_ref().and_then(|file| file.id().ok().flatten());
    if let Some(cached) = cache.as_ref().filter(|cached| Some(cached.id) == id) {
        return Ok(cached.content.clone());
    }
    let content = read()?;
    *cache = file.zip(id).map(|(_file, id)| Cached { _file, id, content: content.clone() });
    Ok(content)
}
