//! Tells operators whether a rollback to the previous release is possible, and when that ends.

use std::sync::Arc;

use super::backend::LogTable;
use super::logs::Logs;
use crate::log::{Catalog, LogEntry, Offset, Release};
use crate::service::ServiceError;
use crate::text::rollback_status::RollbackStatus;

impl Logs {
    /// The status as far as this server knows. It needs no leader, since a cluster may be rolled back for lack of one.
    pub(crate) async fn rollback_status(&self) -> Result<RollbackStatus, ServiceError> {
        let catalog = match self.backend.cached_catalog() {
            Some(catalog) => catalog,
            None => self.backend.read_barrier().await?,
        };
        let table = self.backend.table();
        let new_formats = Some(table.may_write_formats_of(Release::CURRENT));
        Ok(RollbackStatus { new_formats, ..status_of(&*table, &catalog) })
    }
}

/// Logs one line when a rollback ceases to be possible. A server that has started without any data wasn't upgraded, so
/// it logs none, unless it has `--compatible-with`.
pub(super) struct RollbackWarning {
    table: Arc<dyn LogTable>,
    is_pending: bool,
}

impl RollbackWarning {
    /// Warns at once if the server has `--compatible-with`, although it is too late for a rollback.
    pub(super) fn start(table: Arc<dyn LogTable>) -> RollbackWarning {
        let ended = ended_rollback(&*table);
        if table.compatible_with().is_some()
            && let Some(status) = &ended
        {
            tracing::warn!("despite --compatible-with, a rollback {status}");
        }
        let may_be_upgraded = table.compatible_with().is_some() || !is_empty(&*table);
        let is_pending = ended.is_none() && may_be_upgraded;
        RollbackWarning { table, is_pending }
    }

    pub(super) fn check(&mut self) {
        if self.is_pending
            && let Some(status) = ended_rollback(&*self.table)
        {
            self.is_pending = false;
            // A directory doesn't record which versions have opened it, so the text has to suit any directory.
            tracing::warn!(
                "a new storage feature is now in use: {}. This matters only if you have just upgraded, since it rules \
                 out a rollback",
                status.obstacles.join("; ")
            );
        }
    }
}

/// Checks once more at shutdown, because the next start assumes that the warning was logged.
impl Drop for RollbackWarning {
    fn drop(&mut self) {
        self.check();
    }
}

fn status_of(table: &dyn LogTable, catalog: &Catalog) -> RollbackStatus {
    RollbackStatus::of(catalog, table.compatible_with().unwrap_or(Release::PREVIOUS))
}

/// The status, if a rollback is known to be impossible.
fn ended_rollback(table: &dyn LogTable) -> Option<RollbackStatus> {
    let catalog = table.catalog().ok()?;
    Some(status_of(table, &catalog)).filter(|status| !status.possible)
}

/// Whether the server is known to have no named log, and never to have had a record in the default log.
fn is_empty(table: &dyn LogTable) -> bool {
    let Ok(catalog) = table.catalog() else { return false };
    let is_unused =
        |entry: &LogEntry| table.log(entry).is_ok_and(|log| log.offsets().end == Offset(0));
    catalog.n_named() == 0 && catalog.logs().all(is_unused)
}
