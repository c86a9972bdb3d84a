//! The producer table of one log: loads it at its first use, completes it, and saves it.
//!
//! A standalone server saves by the `save_*` methods, which sync the log first. A node takes a [`TableCopy`] with a
//! checkpoint, and saves that once the checkpoint is durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use super::budget::{ProducerBudget, TableCell};
use super::file::SavedTable;
use super::loaded::{Closed, LoadedTable};
use super::table::ProducerTable;
use super::{scan, transfer};
use crate::locks::Mutex;
use crate::log::log::Log;
use crate::log::reading::frames::tag_before;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// Fewer bytes of frames are scanned faster than a file is replaced.
const MIN_UNSAVED_BYTES: u64 = 64 << 10;

/// The producer table of one log, whether the log is open or not.
#[derive(Debug)]
pub(crate) struct LogProducers {
    budget: Arc<ProducerBudget>,
    /// Locked while the log is written.
    cell: Arc<TableCell>,
    /// Held during a rebuild beside the writer. Locked before `cell`.
    rebuilding: Mutex<()>,
    /// Whether [`LogProducers::needs_scan`] has looked at the file.
    is_file_checked: AtomicBool,
}

/// A table as it was at some offset, to be saved once the records before that offset are durable.
#[derive(Debug)]
pub(in crate::log) struct TableCopy {
    saved: SavedTable,
    unsaved_bytes: u64,
}

impl TableCopy {
    /// `None` if there is nothing to save. An incomplete table must not replace the file that would complete it.
    fn of(loaded: &LoadedTable) -> Option<TableCopy> {
        let table = &loaded.table;
        (loaded.is_changed() && table.is_complete()).then(|| TableCopy {
            saved: SavedTable {
                end: loaded.end,
                tag: loaded.closed.as_ref().and_then(|closed| closed.tag),
                horizon: table.horizon(),
                batches: table.batches(),
            },
            unsaved_bytes: loaded.unsaved_bytes,
        })
    }

    pub(in crate::log) const fn end(&self) -> Offset {
        self.saved.end
    }

    /// Whether the copy lacks the tag of its last record, which takes the open log.
    pub(in crate::log) const fn needs_tag(&self) -> bool {
        self.saved.tag.is_none()
    }

    pub(in crate::log) fn read_tag(&mut self, log: &Log) -> Result<(), LogError> {
        tag_before(log.view(), self.saved.end).map(|tag| self.saved.tag = tag)
    }

    fn write(&mut self, dir: &LogDir, must_sync: bool) -> Result<(), LogError> {
        self.saved.batches.sort_unstable_by_key(|batch| batch.first_offset);
        self.saved.write(dir, must_sync)
    }

    fn mark_saved(&self, loaded: &mut LoadedTable) {
        loaded.saved_end = Some(self.saved.end);
        loaded.unsaved_bytes = loaded.unsaved_bytes.saturating_sub(self.unsaved_bytes);
    }
}

impl LogProducers {
    pub(crate) fn new(budget: &Arc<ProducerBudget>) -> LogProducers {
        LogProducers {
            budget: Arc::clone(budget),
            cell: budget.add_cell(),
            rebuilding: Mutex::default(),
            is_file_checked: AtomicBool::new(false),
        }
    }

    /// Works with the table, and loads it first if need be. Every append to the log has to happen in here.
    pub(crate) fn with_table<T>(&self, log: &Log, work: impl FnOnce(&mut LoadedTable) -> T) -> T {
        log.has_producer_table.store(true, Ordering::Relaxed);
        let mut cell = self.cell.lock();
        // After a failed write or close, recovery may have found another end.
        cell.take_if(|loaded| loaded.end != log.append_offset());
        let load = || LoadedTable::load(log, self.budget.dedup_bytes, self.budget.charge());
        let loaded = cell.get_or_insert_with(load);
        loaded.last_use = Instant::now();
        loaded.closed = None;
        let done = work(loaded);
        loaded.update_charge();
        done
    }

    /// Counts the table among those of closed logs. Call it before the log's files are closed.
    pub(in crate::log) fn note_close(&self, log: &Log) {
        let mut cell = self.cell.lock();
        let Some(loaded) = cell.as_mut().filter(|loaded| loaded.closed.is_none()) else { return };
        // A table with a wrong tag is discarded when it is read.
        let tag = tag_before(log.view(), loaded.end).unwrap_or_default();
        let _charge = self.budget.charge_closed(loaded.table.memory_bytes());
        loaded.closed = Some(Closed { tag, _charge });
    }

    /// Drops the table unsaved, since it may not fit the log.
    pub(crate) fn forget(&self) {
        *self.cell.lock() = None;
        self.is_file_checked.store(false, Ordering::Relaxed);
    }
}

/// For a standalone server. These may sync the log, so it may reject appends afterwards.
impl LogProducers {
    /// Saves the table at the log's first producer. Call it before that append is acknowledged: only the file tells the
    /// next start that the log has producers, and a kill may follow at once.
    pub(crate) fn save_if_first(&self, log: &Log) {
        self.save_if(log, |it| it.saved_end.is_none() && it.unsaved_bytes >= it.due_bytes);
    }

    /// Saves the table after a scan, and after each `dedup_bytes` of frames. Returns whether it has tried to save.
    pub(crate) fn save_if_due(&self, log: &Log) -> bool {
        self.save_if(log, |loaded| loaded.unsaved_bytes >= loaded.due_bytes)
    }

    /// Saves the table if records below `offset` aren't covered yet.
    pub(crate) fn save_before_trim(&self, log: &Log, offset: Offset) {
        self.with_table(log, |_| ());
        self.save_if(log, |loaded| loaded.saved_end.unwrap_or_default() < offset);
    }

    /// Completes the table, and makes it durable up to the log's end. Unlike the other saves, this one returns its
    /// error, so that the pass doesn't run.
    pub(crate) fn save_before_compaction(&self, log: &Log) -> Result<(), LogError> {
        self.rebuild_beside(log, |_, _| ())?;
        self.with_table(log, |loaded| {
            if !loaded.has_producers() {
                return Ok(());
            }
            if loaded.is_changed() {
                return sync_and_save(loaded, log, true);
            }
            // The file may have been written before the log was first compacted, without a sync.
            log.dir().sync_file(&log.dir().producers_path())
        })
    }

    /// Saves the table if that is cheaper than scanning the newer frames. The log may be opened again soon. Then
    /// keeps the tables within their budget.
    pub(crate) fn save_before_close(&self, log: &Log) {
        self.save_if(log, |loaded| {
            let min_bytes = loaded.table.memory_bytes().max(MIN_UNSAVED_BYTES);
            loaded.table.is_complete() && loaded.unsaved_bytes >= min_bytes
        });
        self.note_close(log);
        self.budget.shrink_within(self.budget.dedup_bytes);
    }

    /// Saves the table if it is idle and the budget is exceeded, and then unloads idle tables. Returns whether it has
    /// tried to save.
    pub(crate) fn save_to_unload(&self, log: &Log, now: Instant) -> bool {
        let has_tried = self.budget.is_exceeded() && self.save_if(log, |it| it.is_idle(now));
        if has_tried {
            // A table that can't be saved waits another minute, since each attempt holds up the log's appends.
            if let Some(unsaved) = self.cell.lock().as_mut().filter(|it| !it.is_saved()) {
                unsaved.last_use = now;
            }
            // Saving completes a table, so many saves in a row could take much more memory.
            self.budget.unload_idle(now, self.budget.dedup_bytes);
        }
        has_tried
    }

    pub(crate) fn save_at_shutdown(&self, log: &Log) {
        self.save_if(log, |loaded| loaded.table.is_complete());
    }

    /// A log that has never had a producer gets no file, and no sync.
    fn save_if(&self, log: &Log, is_due: impl FnOnce(&LoadedTable) -> bool) -> bool {
        let mut cell = self.cell.lock();
        let Some(loaded) = cell.as_mut().filter(|loaded| {
            loaded.has_producers()
                && loaded.is_changed()
                && loaded.end == log.append_offset()
                && is_due(loaded)
        }) else {
            return false;
        };
        report(sync_and_save(loaded, log, log.view().segments().compacted_to() > Offset(0)));
        loaded.due_bytes = loaded.unsaved_bytes.saturating_add(self.budget.dedup_bytes);
        loaded.update_charge();
        true
    }
}

fn sync_and_save(loaded: &mut LoadedTable, log: &Log, must_sync: bool) -> Result<(), LogError> {
    if log.permanent_rejection().is_some() {
        return Ok(());
    }
    loaded.rebuild(log)?;
    log.sync()?;
    let Some(mut copy) = TableCopy::of(loaded) else { return Ok(()) };
    copy.read_tag(log)?;
    copy.write(log.dir(), must_sync).map(|()| copy.mark_saved(loaded))
}

/// No append depends on a save, so a failure is only logged. A full disk has its own warning.
pub(super) fn report(saved: Result<(), LogError>) {
    match saved {
        Err(error) if !error.is_full_disk() => {
            tracing::warn!(%error, "saving a producer table failed: a restart may forget its older producers");
        }
        _ => {}
    }
}

/// For a node.
impl LogProducers {
    /// The table and its end, if it is in memory, complete, and reaches `offset`.
    pub(in crate::log) fn complete_table(&self, offset: Offset) -> Option<(ProducerTable, Offset)> {
        let cell = self.cell.lock();
        let loaded = cell.as_ref().filter(|it| it.table.is_complete() && it.end >= offset)?;
        Some((loaded.table.clone(), loaded.end))
    }

    /// Whether completing the table takes a scan. Reads the file only at the first call, and never opens the log.
    pub(in crate::log) fn needs_scan(&self, dir: &LogDir, next: Offset) -> bool {
        let cell = self.cell.lock();
        if let Some(loaded) = &*cell {
            return !loaded.table.is_complete();
        }
        let saved_end = || SavedTable::read(dir).ok().flatten().unwrap_or_default().end;
        !self.is_file_checked.swap(true, Ordering::Relaxed) && saved_end() < next
    }

    /// Makes [`LogProducers::needs_scan`] look at the file again.
    pub(in crate::log) fn note_failed_scan(&self) {
        self.is_file_checked.store(false, Ordering::Relaxed);
    }

    /// Completes the table while the applier goes on, and then calls `work` with it and its end.
    pub(in crate::log) fn rebuild_beside<T>(
        &self,
        log: &Log,
        work: impl Fn(&ProducerTable, Offset) -> T,
    ) -> Result<T, LogError> {
        let _rebuilding = self.rebuilding.lock();
        let mut scanned = None;
        loop {
            let done = self.with_table(log, |loaded| {
                let start = loaded.table.start();
                if let Some((older, end)) = scanned.take().filter(|(_, end)| *end == start) {
                    loaded.add_older(older, end);
                }
                let is_complete = loaded.table.is_complete();
                is_complete.then(|| work(&loaded.table, loaded.end)).ok_or(start)
            });
            match done {
                Ok(done) => return Ok(done),
                Err(end) => {
                    scanned = Some((scan::read_older(log, end, self.budget.dedup_bytes)?, end));
                }
            }
        }
    }

    /// Completes the table, and encodes it like its file. The file itself may be missing or behind.
    pub(in crate::log) fn export(&self, log: &Log) -> Result<Vec<u8>, LogError> {
        let (end, horizon, mut batches) =
            self.rebuild_beside(log, |table, end| (end, table.horizon(), table.batches()))?;
        batches.sort_unstable_by_key(|batch| batch.first_offset);
        SavedTable { end, tag: tag_before(log.view(), end)?, horizon, batches }.encode()
    }

    /// Takes the table that a peer has exported, if that reaches further back, or as far while no file has this one. A
    /// start has to keep the records that it covers, and no save may overlap this call.
    pub(in crate::log) fn adopt(&self, log: &Log, exported: &[u8]) -> Result<(), LogError> {
        let Some(of_peer) = SavedTable::decode(exported) else { return Ok(()) };
        let horizon = self.rebuild_beside(log, |table, _| table.horizon())?;
        let has_file = SavedTable::read(log.dir())?.is_some();
        if horizon < of_peer.horizon || horizon == of_peer.horizon && has_file {
            return Ok(());
        }
        let _rebuilding = self.rebuilding.lock();
        transfer::import(log, exported)?;
        self.forget();
        Ok(())
    }

    /// The offset up to which the saved table covers the log.
    pub(in crate::log) fn saved_end(&self, log: &Log) -> Offset {
        self.with_table(log, |loaded| loaded.saved_end.unwrap_or_default())
    }

    /// A copy of the table, unless it is saved already or incomplete.
    pub(in crate::log) fn copy_if_changed(&self) -> Option<TableCopy> {
        TableCopy::of(self.cell.lock().as_ref()?)
    }

    /// Saves a copy whose records a start will keep. Calls must not overlap. Returns the copy if the disk is full.
    pub(in crate::log) fn save_copy(
        &self,
        dir: &LogDir,
        mut copy: TableCopy,
        must_sync: bool,
    ) -> Option<TableCopy> {
        let saved = copy.write(dir, must_sync).map(|()| {
            if let Some(loaded) = &mut *self.cell.lock() {
                copy.mark_saved(loaded);
            }
        });
        let is_full = saved.as_ref().is_err_and(LogError::is_full_disk);
        report(saved);
        is_full.then_some(copy)
    }
}
