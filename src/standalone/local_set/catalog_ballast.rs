//! Disk space that a standalone server reserves for its catalog, so that a full disk can still be freed.
//!
//! An open transaction stops retention in its logs, so a disk that is full might otherwise stay so for good. An
//! eviction needs changes of the catalog, too, and a revocation must not wait for free space. The ballast is the folder
//! `logs/ballast`, which a server creates only once it has had a transactional id or stored access, or evicts.

use std::sync::Arc;

use crate::log::{Ballast, CatalogFile, Change, Changed, LogError, TransactionChange};

/// The catalog's file, and the space that is reserved for it.
#[derive(Debug)]
pub(super) struct CatalogBallast {
    file: Arc<CatalogFile>,
    ballast: Ballast,
    n_bytes: u64,
}

impl CatalogBallast {
    pub(super) fn of(file: Arc<CatalogFile>) -> CatalogBallast {
        CatalogBallast { ballast: Ballast::of_catalog(&file), file, n_bytes: 0 }
    }

    /// Writes changes. If the disk is full and one of them can't wait for free space, the ballast makes room for them.
    pub(super) fn append_all(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        let write = || self.file.append_all(changes);
        if changes.iter().any(|change| self.is_urgent(change)) {
            self.ballast.retry_keeping(0, write)
        } else {
            write()
        }
    }

    fn is_urgent(&self, change: &Change) -> bool {
        match change {
            Change::Access(_)
            | Change::SetBucket(_)
            | Change::SetEviction(..)
            | Change::DeleteRecords(..)
            | Change::ForgetSwap(..) => true,
            Change::Transaction(
                _,
                TransactionChange::End { .. } | TransactionChange::Abort { .. },
            ) => true,
            Change::Transaction(id, TransactionChange::Init { .. }) => {
                let catalog = self.file.cached().unwrap_or_default();
                catalog.transaction(id).is_some_and(|state| state.open.is_some())
            }
            _ => false,
        }
    }

    /// Restores the ballast, or grows it with the catalog. Does no I/O if it is complete.
    pub(super) fn fill(&mut self) {
        let Some(catalog) = self
            .file
            .cached()
            .filter(|it| it.n_transactional_ids() > 0 || it.evicts() || !it.access().is_empty())
        else {
            return;
        };
        let n_bytes = Ballast::bytes_for(&catalog);
        if n_bytes > self.n_bytes {
            *self = CatalogBallast { n_bytes, ..CatalogBallast::of(Arc::clone(&self.file)) };
        }
        if let Err(error) = self.ballast.fill(self.n_bytes) {
            tracing::debug!(%error, "the ballast is incomplete");
        }
    }
}
