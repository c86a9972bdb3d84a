//! Keeps the saved table of a log usable while a command or the library writes it.
//!
//! Such a writer has no table in memory, since its appends have no producers. But it may remove the frames from which a
//! server would complete the saved table, so it first brings the file up to the log's end. The caller holds the log's
//! lock `removing`.

use super::file::SavedTable;
use super::log_producers::report;
use super::scan::{self, Older};
use super::table::ProducerTable;
use crate::log::log::Log;
use crate::log::reading::frames::tag_before;
use crate::log::types::{LogError, Offset};

/// Makes the table durable up to the log's end, if the log has producers.
pub(in crate::log) fn save_before_compaction(log: &Log) -> Result<(), LogError> {
    let end = log.append_offset();
    let Older { table, has_file } = scan::read_older(log, end, u64::MAX)?;
    if has_file || !table.is_empty() { save(log, &table, end, true) } else { Ok(()) }
}

/// Saves the table if the log has one that doesn't cover the records below `offset`. A failure is only logged, because
/// the removal may have to free a full disk.
pub(in crate::log) fn save_before_removal(log: &Log, offset: Offset) {
    report(extend_saved(log, offset));
}

fn extend_saved(log: &Log, offset: Offset) -> Result<(), LogError> {
    if SavedTable::read(log.dir())?.is_none_or(|saved| saved.end >= offset) {
        return Ok(());
    }
    let end = log.append_offset();
    let Older { table, has_file } = scan::read_older(log, end, 0)?;
    let is_compacted = log.view().segments().compacted_to() > Offset(0);
    if has_file { save(log, &table, end, is_compacted) } else { Ok(()) }
}

fn save(log: &Log, table: &ProducerTable, end: Offset, must_sync: bool) -> Result<(), LogError> {
    log.sync()?;
    let mut batches = table.batches();
    batches.sort_unstable_by_key(|batch| batch.first_offset);
    let tag = tag_before(log.view(), end)?;
    SavedTable { end, tag, horizon: table.horizon(), batches }.write(log.dir(), must_sync)
}
