//! The producer tables of a node. The applier keeps them, and each checkpoint saves the changed ones. A table that no
//! file completes is rebuilt in the background, so that no append has to wait for a scan after a failover.

use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::producers::{ProducerTable, TableCopy};
use crate::log::types::{LogError, Offset};

pub(super) type TableCopies = Vec<(Arc<AppliedLog>, TableCopy)>;

impl Replica {
    /// Completes a leader's table of its own batches with a copy of the applier's.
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

    /// Keeps the tables within their budget, and returns the logs for [`Replica::scan_producers`].
    pub(crate) fn logs_to_scan(&self) -> Vec<Arc<AppliedLog>> {
        self.producer_budget.shrink();
        let mut logs = Vec::from_iter(self.state().logs.values().cloned());
        logs.retain(|log| log.producers.needs_scan(&log.dir, log.extent().next));
        logs
    }

    /// Completes the table of a log. Saves it if the log is unchanged since the checkpoint, as no other may follow.
    pub(crate) fn scan_producers(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        self.check_working()?;
        let scanned = self.with_log(log, |open| log.producers.rebuild_beside(open, |_, _| ()));
        scanned.inspect_err(|_| log.producers.note_failed_scan())?;
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;
        let durable_end = self.durable().logs.get(&log.id).map_or(Offset(0), |it| it.extent.next);
        let copy = log.producers.copy_if_changed().filter(|copy| copy.end() <= durable_end);
        self.save_producers(Vec::from_iter(copy.map(|copy| (Arc::clone(log), copy))));
        Ok(())
    }

    /// Saves tables as of the durable checkpoint. The caller holds `checkpointing`. Returns the tables that the disk
    /// had no space for.
    pub(super) fn save_producers(&self, copies: TableCopies) -> TableCopies {
        let mut unsaved = Vec::new();
        for (log, mut copy) in copies {
            // The log's next use reports why it can't be opened.
            let has_tag = !copy.needs_tag() || self.with_log(&log, |it| copy.read_tag(it)).is_ok();
            if has_tag && log.check_exists().is_ok() {
                let must_sync = self.settings(&log.name).compact;
                let kept = log.producers.save_copy(&log.dir, copy, must_sync);
                unsaved.extend(kept.map(|copy| (log, copy)));
            }
        }
        self.producer_budget.shrink();
        unsaved
    }
}
