//! The producer tables of a node, by which a leader recognizes a retried append. The applier updates the tables, and
//! each checkpoint saves those that have changed. If a table can't be completed from its saved file, a background scan
//! of the log rebuilds it, so that no append has to wait for that scan after a failover.

use std::sync::Arc;
use std::time::Instant;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::locks::Mutex;
use crate::log::log::producers::{ProducerBudget, ProducerTable, TableCopy};
use crate::log::system::overlap::overlap_syncs;
use crate::log::types::{LogError, LogId, Offset};

pub(super) type TableCopies = Vec<(Arc<AppliedLog>, TableCopy)>;

impl Replica {
    pub(crate) fn producer_budget(&self) -> &ProducerBudget {
        &self.producer_budget
    }

    /// Completes `table`, in which a leader has noted only the batches that it decided itself, with the older batches
    /// from the applier's table.
    pub(crate) fn rebuild_producers(
        &self,
        log: &Arc<AppliedLog>,
        table: &mut ProducerTable,
    ) -> Result<(), LogError> {
        let (applied, end) = match log.producers.complete_table(table.start()) {
            Some(applied) => applied,
            None => self.with_log(log, |open| {
                log.producers.rebuild_beside(open, |applied, end| (applied.clone(), end))
            })?,
        };
        table.rebuild(applied, end);
        Ok(())
    }

    /// A log's table for a peer's snapshot, or no bytes if the log is deleted. The table may be ahead of the snapshot,
    /// and so have forgotten some batches. The peer would forget those, too, as it applies the later entries.
    pub(crate) fn export_producers(&self, id: LogId) -> Result<Vec<u8>, LogError> {
        // No producer can append to a staged log, and each pack of its restore would outdate the scan.
        let log = self.log(id).filter(|log| !self.catalog().is_staged(&log.name, id));
        let Some(log) = log else { return Ok(Vec::new()) };
        match self.with_log(&log, |open| log.producers.export(open)) {
            Err(_) if log.check_exists().is_err() => Ok(Vec::new()),
            exported => exported,
        }
    }

    /// Takes a peer's table of a repaired log, if that knows more. This node has applied all that the peer had.
    pub(crate) fn adopt_producers(
        &self,
        log: &Arc<AppliedLog>,
        exported: &[u8],
    ) -> Result<(), LogError> {
        // The scan comes first, so that no checkpoint waits for it.
        self.scan_producers(log)?;
        self.checkpoint()?;
        let _checkpointing = self.checkpointing.lock();
        self.with_log(log, |open| log.producers.adopt(open, exported))
    }

    /// Shrinks the tables to their memory budget, and returns the logs whose tables need [`Replica::scan_producers`].
    pub(crate) fn logs_to_scan(&self) -> Vec<Arc<AppliedLog>> {
        let now = Instant::now();
        self.producer_budget.shrink();
        self.producer_budget.unload_idle(now, 0);
        self.producer_budget.warn_if_exceeded(now);

        let mut logs = Vec::from_iter(self.state().logs.values().cloned());
        // Each pack of a restore outdates its log's table, so a staged log would be scanned again and again.
        let catalog = self.catalog();
        logs.retain(|log| !catalog.is_staged(&log.name, log.id));
        logs.retain(|log| log.producers.needs_scan(&log.dir, log.extent().append_offset));
        logs
    }

    /// Completes a log's table by scanning the log. If the checkpoint covers all of the log's records, this also saves
    /// the table, because an idle node may not take another checkpoint that would save it.
    pub(crate) fn scan_producers(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        self.check_working()?;
        let scanned = self.with_log(log, |open| log.producers.rebuild_beside(open, |_, _| ()));
        scanned.inspect_err(|_| log.producers.note_failed_scan())?;
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;
        let durable_end =
            self.durable().logs.get(&log.id).map_or(Offset(0), |it| it.extent.append_offset);
        let copy = log.producers.copy_if_changed().filter(|copy| copy.end() <= durable_end);
        self.save_producers(Vec::from_iter(copy.map(|copy| (Arc::clone(log), copy))));
        Ok(())
    }

    /// Saves tables as of the durable checkpoint. The caller holds `checkpointing`. Returns the tables that the disk
    /// had no space for.
    pub(super) fn save_producers(&self, copies: TableCopies) -> TableCopies {
        let waiting = Vec::from_iter(copies.into_iter().map(|it| Mutex::new(Some(it))));
        // A save logs its own failure.
        let _ = overlap_syncs(&waiting, |slot| {
            let mut slot = slot.lock();
            *slot = slot
                .take()
                .and_then(|(log, copy)| self.save_table(&log, copy).map(|kept| (log, kept)));
            Ok(())
        });
        self.producer_budget.shrink();
        waiting.iter().filter_map(|slot| slot.lock().take()).collect()
    }

    /// Returns the copy if the disk has no space for it.
    fn save_table(&self, log: &Arc<AppliedLog>, mut copy: TableCopy) -> Option<TableCopy> {
        // A saved table includes the tag of its last record, which may have to be read from the log. If that fails, the
        // table isn't saved, and the next use of the log reports the error.
        let has_tag = !copy.needs_tag() || self.with_log(log, |it| copy.read_tag(it)).is_ok();
        if !has_tag || log.check_exists().is_err() {
            return None;
        }
        // No scan can replace a torn table once the records are compacted or evicted.
        let must_sync = self.settings(&log.name).compact || self.catalog().evicts();
        // Opening the log would remove the new file as the leftover of a crash, so that has to wait.
        let _files = log.files();
        log.producers.save_copy(&log.dir, copy, must_sync)
    }
}
