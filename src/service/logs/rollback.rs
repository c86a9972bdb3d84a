//! Tells operators whether a rollback to the previous release is possible, and when that ends.

use super::service::Logs;
use crate::log::Catalog;
use crate::service::ServiceError;
use crate::text::rollback_status::RollbackStatus;

impl Logs {
    /// The status as far as this server knows. It needs no leader, since a cluster may be rolled back for lack of one.
    pub(crate) async fn rollback_status(&self) -> Result<RollbackStatus, ServiceError> {
        let catalog = match self.backend.cached_catalog() {
            Some(catalog) => catalog,
            None => self.backend.read_barrier().await?,
        };
        let new_formats = Some(self.backend.may_write_new_formats());
        Ok(RollbackStatus { new_formats, ..RollbackStatus::of(&catalog) })
    }
}

/// Logs one line when a rollback ceases to be possible.
#[derive(Debug, Default)]
pub(super) struct RollbackWarning {
    has_ended: bool,
}

impl RollbackWarning {
    /// `catalog` is the one with which the server has started.
    pub(super) fn new(catalog: &Catalog) -> RollbackWarning {
        RollbackWarning { has_ended: !RollbackStatus::of(catalog).possible }
    }

    pub(super) fn check(&mut self, catalog: &Catalog) {
        if self.has_ended {
            return;
        }
        let status = RollbackStatus::of(catalog);
        if !status.possible {
            self.has_ended = true;
            tracing::warn!("from now on, a rollback {status}");
        }
    }
}
