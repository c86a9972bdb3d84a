//! The transaction coordinator, for both backends. The leader coordinates all transactional ids.
//!
//! The rules are in the catalog, and a backend makes each change durable. This module orders the requests of an id
//! (`id_table`, `id_lock`), and ends the transactions and ids that their producers have abandoned (`clock`).

mod clock;
pub(crate) mod coordinator;
mod id_lock;
mod id_table;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::runtime::Handle;

use super::logs::Logs;
use crate::log::{Catalog, LogError, TransactionChange};
use crate::service::ServiceError;
use crate::telemetry::TransactionEnd;

#[cfg(test)]
pub(crate) use self::clock::TransactionClock;
pub(crate) use self::id_lock::IdLock;

impl Logs {
    /// Waits until no other request has the lock of this id. Fails with `no_leader` unless this server leads.
    pub(crate) async fn lock_transaction(&self, id: &str) -> Result<IdLock, ServiceError> {
        let backend = &self.backend;
        let connections = backend.coordinator().ids.lock(id, || backend.cached_catalog()).await;
        let term = backend.leading_term().ok_or(LogError::NoLeader)?;
        let catalog = self.catalog_as_leader(term).await?;
        Ok(IdLock { logs: self.clone(), id: id.to_owned(), connections, term, catalog })
    }

    /// The catalog with all that earlier leaders have acknowledged. That takes one read barrier in each term.
    async fn catalog_as_leader(&self, term: u64) -> Result<Arc<Catalog>, ServiceError> {
        let caught_up_term = &self.backend.coordinator().caught_up_term;
        let is_caught_up = *caught_up_term.lock() == Some(term);
        if is_caught_up && let Some(catalog) = self.backend.cached_catalog() {
            return Ok(catalog);
        }
        let catalog = self.backend.read_barrier().await?;
        *caught_up_term.lock() = Some(term);
        Ok(catalog)
    }

    /// The catalog with every change of a transaction that was acknowledged before the call. Any node serves this.
    pub(crate) async fn list_transactions(&self) -> Result<Arc<Catalog>, ServiceError> {
        self.backend.read_barrier().await
    }

    /// Aborts the open transaction of an id for an operator, and fences its producer. Any node serves this.
    pub(crate) async fn abort_transaction(&self, id: &str) -> Result<(), ServiceError> {
        let change = TransactionChange::abort_any();
        if self.backend.is_replicated() {
            self.backend.change_transaction(None, id.to_owned(), change).await?;
            self.backend.coordinator().count(TransactionEnd::Operator);
        } else {
            self.lock_transaction(id).await?.change(change).await?;
        }
        Ok(())
    }

    /// Sets the longest timeout that a producer may ask for.
    pub(crate) fn set_max_transaction_timeout(&self, timeout: Duration) {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        self.backend.coordinator().max_timeout_ms.store(timeout_ms, Ordering::Relaxed);
    }

    /// Starts the task for timeouts and expiry, unless it is running or there is no runtime. It ends with the backend.
    pub(crate) fn start_transaction_clock(&self) {
        let coordinator = self.backend.coordinator();
        if let Ok(runtime) = Handle::try_current()
            && !coordinator.has_clock.swap(true, Ordering::Relaxed)
        {
            let backend = Arc::downgrade(&self.backend);
            let opened = coordinator.opened.subscribe();
            runtime.spawn(clock::run(backend, opened, self.backend.watch_state()));
        }
    }
}
