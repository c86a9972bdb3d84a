//! Cuts a log back to a checkpoint. The records after the checkpoint are discarded without being examined, and the
//! WAL's replay writes them again. They can't be trusted, because after a failed sync they may look intact although
//! they are only in the page cache.

use std::path::Path;

use crate::log::catalog::StoredLog;
use crate::log::index::ENTRY_BYTES;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::Access;
use crate::log::types::LogError;

/// Removes what a log has after its end in the checkpoint, and its trimmed segments. Returns whether the index was
/// longer, as it is in a log that was open when its node crashed.
pub(super) fn roll_back(dir: &LogDir, log: &StoredLog) -> Result<bool, LogError> {
    let segments = dir.list()?.segments;
    for later in segments.iter().rev().take_while(|files| files.base > log.segment) {
        dir.remove_segment(*later)?;
    }
    // Truncate the index before the store, so that a crash never leaves an index entry that points to a missing record.
    let index_len = log.extent.append_offset.since(log.segment) * ENTRY_BYTES;
    let was_open = shorten(dir, &dir.index_path(log.segment), index_len)?;
    let store = dir.store_path(log.segment);
    let has_store = segments.iter().any(|files| files.base == log.segment && files.has_store);
    if !shorten(dir, &store, log.position)? && was_open && has_store {
        // The segment looks closed now, but a node that shares it by a hard link may still be appending to it.
        dir.unshare(&store, dir.open_file(&store, Access::ReadWrite)?, log.position)?;
    }
    let mut trimmed = segments.iter().take_while(|files| log.has_trimmed(files));
    trimmed.try_for_each(|files| dir.remove_segment(*files))?;
    Ok(was_open)
}

/// Returns whether the file was longer.
fn shorten(dir: &LogDir, path: &Path, len: u64) -> Result<bool, LogError> {
    let file = match dir.open_file(path, Access::ReadWrite) {
        // Opening the log rebuilds a missing index.
        Err(error) if error.is_not_found() => return Ok(false),
        opened => opened?,
    };
    let failed = |error| LogError::io("truncate", path, error);
    if file.len().map_err(failed)? <= len {
        return Ok(false);
    }
    let file = dir.unshare(path, file, len)?;
    file.set_len(len).and_then(|()| file.sync_all()).map_err(failed)?;
    Ok(true)
}
