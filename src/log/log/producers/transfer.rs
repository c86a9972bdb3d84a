//! Gives a log's producer table to a copy: to every snapshot, and to the backup or restore of a log with producers.
//!
//! Without the table, a restored log would know only the producers of its newest frames. An older retry would look new,
//! and in a compacted log put an old value over a newer one.

use super::budget::DEFAULT_DEDUP_BYTES;
use super::file::SavedTable;
use super::scan::frame_bytes;
use crate::log::log::Log;
use crate::log::reading::frames::tag_before;
use crate::log::reading::view::View;
use crate::log::system::dir::LogDir;
use crate::log::types::LogError;

/// Whether a table was saved for this log, and reaches the records that compaction has left untouched.
fn fits(saved: &SavedTable, view: &View) -> Result<bool, LogError> {
    let start = view.first_local().max(view.segments().compacted_to());
    Ok((start..=view.append_offset()).contains(&saved.end)
        && (saved.end == view.first_local() || tag_before(view, saved.end)? == saved.tag))
}

/// The bytes of a log's saved table. They are empty if it has none, or one that doesn't fit it. Changes no file.
pub(in crate::log) fn export(dir: &LogDir, view: &View) -> Result<Vec<u8>, LogError> {
    let bytes = SavedTable::read_bytes(dir)?.unwrap_or_default();
    match SavedTable::decode(&bytes) {
        // A reader in another process may not have seen the newest records yet.
        Some(saved) if saved.end > view.append_offset() || fits(&saved, view)? => Ok(bytes),
        _ => Ok(Vec::new()),
    }
}

/// Whether a copy should ask its source for the table. A copy without one always does, since a node saves its table only
/// some time after the first producer. A table that fits is replaced only once it is far behind, so that a restored
/// server has few frames to scan.
pub(in crate::log) fn is_needed(copy: &Log) -> Result<bool, LogError> {
    let Some(bytes) = SavedTable::read_bytes(copy.dir())? else { return Ok(true) };
    match SavedTable::decode(&bytes) {
        Some(saved) if fits(&saved, copy.view())? => {
            let behind = frame_bytes(copy, saved.end..copy.append_offset());
            Ok(!behind.is_ok_and(|n_bytes| n_bytes <= DEFAULT_DEDUP_BYTES))
        }
        _ => Ok(true),
    }
}

/// Durably saves the source's table for a copy, without the batches beyond the copy's end. A table that doesn't fit
/// the copy is ignored.
pub(in crate::log) fn import(copy: &Log, bytes: &[u8]) -> Result<(), LogError> {
    let Some(mut saved) = SavedTable::decode(bytes) else { return Ok(()) };
    let end = copy.append_offset();
    // The source has no tag if it has removed the last record since that was copied.
    if saved.end > end || saved.end == end && saved.tag.is_none() {
        saved.batches.retain(|it| it.first_offset.plus(it.content.n_records.into()) <= end);
        saved.end = end;
        saved.horizon = saved.horizon.min(end);
        saved.tag = tag_before(copy.view(), end)?;
    }
    if !fits(&saved, copy.view())? {
        return Ok(());
    }
    copy.sync()?;
    saved.write(copy.dir(), true)
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests;
