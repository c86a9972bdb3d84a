//! `IdLock`: the right to make one change of a transactional id.
//!
//! Invariant: the lock is held until the change has its result, even if the caller goes away. So a request that has
//! passed its checks can't stall, and take effect in the producer's next transaction.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::OwnedMutexGuard;

use super::id_table::Connections;
use crate::log::{
    Catalog, LogEntry, LogError, LogId, LogName, Offset, Outcomes, PendingCursor, ProducerEpoch,
    TransactionChange, TransactionError, TransactionOutcome,
};
use crate::service::{LogRef, LogTable, Logs, ServiceError};
use crate::telemetry::TransactionEnd;

/// The lock of one transactional id, on the server that led when it was taken.
pub(crate) struct IdLock {
    pub(super) logs: Logs,
    pub(super) id: String,
    pub(super) connections: OwnedMutexGuard<Connections>,
    pub(super) term: u64,
    pub(super) catalog: Arc<Catalog>,
}

impl IdLock {
    /// The term in which this server led when the lock was taken. A change fails in any other term.
    pub(crate) const fn term(&self) -> u64 {
        self.term
    }

    /// The newest catalog that this server knows.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.logs.backend.cached_catalog().unwrap_or_else(|| Arc::clone(&self.catalog))
    }

    /// Makes `connection` the newest one for this id and API. Returns false if a newer one has sent it in this term.
    pub(crate) fn admit(&mut self, api: i16, connection: u64) -> bool {
        self.connections.admit(self.term, api, connection)
    }

    /// The number that a log has given to the producer's open transaction.
    pub(crate) fn number_in(
        &self,
        producer: ProducerEpoch,
        name: &LogName,
        id: LogId,
    ) -> Result<u64, ServiceError> {
        Ok(self.catalog().number_in(&self.id, producer, name, id)?)
    }

    /// Starts a producer: aborts what its predecessor has left open, and fences the predecessor.
    pub(crate) async fn init(
        self,
        timeout_ms: i32,
        named: Option<ProducerEpoch>,
    ) -> Result<ProducerEpoch, ServiceError> {
        let max_timeout_ms = self.logs.backend.coordinator().max_timeout_ms.load(Ordering::Relaxed);
        let change = TransactionChange::Init {
            // The rules reject 0, as they would a negative timeout.
            timeout_ms: u32::try_from(timeout_ms).unwrap_or(0),
            named,
            new_producer_id: ProducerEpoch::random_id(),
            max_timeout_ms,
        };
        self.change(change).await?.ok_or_else(ServiceError::answer_lost)
    }

    /// Opens the producer's transaction if need be, and lets these logs join it: all or none.
    pub(crate) async fn join(
        self,
        producer: ProducerEpoch,
        mut logs: Vec<LogRef>,
    ) -> Result<(), ServiceError> {
        let catalog = self.catalog();
        let state = catalog.check_producer(&self.id, producer)?;
        logs.retain(|(name, id)| catalog.number_in(&self.id, producer, name, *id).is_err());
        if logs.is_empty() && state.open.is_some() && self.logs.backend.is_catalog_durable() {
            return Ok(());
        }
        self.check_aborts(&catalog, &logs).await?;
        // The backend fills in the end of each log.
        let logs = logs.into_iter().map(|(name, id)| (name, id, Offset(0))).collect();
        self.change(TransactionChange::Join { producer, logs }).await.map(drop)
    }

    /// Rejects a log whose list of aborts is full. Only logs that have had that many aborts are opened for the check.
    async fn check_aborts(&self, catalog: &Catalog, logs: &[LogRef]) -> Result<(), ServiceError> {
        let entries = logs.iter().filter_map(|(name, id)| catalog.find(name, Some(*id)).ok());
        for entry in entries.filter(|entry| Outcomes::may_be_full(&entry.numbers)) {
            let entry = entry.clone();
            self.logs.with_table(move |table| check_aborts_of(table, &entry)).await?;
        }
        Ok(())
    }

    /// Stores cursors that are set if the transaction commits. The records before them are synced first, so that no
    /// power cut leaves a cursor beyond the end of its log.
    pub(crate) async fn set_cursors(
        self,
        producer: ProducerEpoch,
        group: String,
        cursors: Vec<(LogName, PendingCursor)>,
        needs_members: bool,
    ) -> Result<(), ServiceError> {
        for (name, cursor) in &cursors {
            self.logs.backend.sync_before(name, cursor.id, cursor.offset).await?;
        }
        let change = TransactionChange::SetCursors { producer, group, cursors, needs_members };
        self.change(change).await.map(drop)
    }

    /// Commits or aborts the producer's transaction.
    pub(crate) async fn end(
        self,
        producer: ProducerEpoch,
        outcome: TransactionOutcome,
    ) -> Result<(), ServiceError> {
        self.change(TransactionChange::End { producer, outcome }).await.map(drop)
    }

    /// When the id's open transaction began, in Unix microseconds.
    pub(super) fn open_since_us(&self) -> Option<u64> {
        Some(self.catalog().transaction(&self.id)?.open.as_ref()?.started_us)
    }

    /// Applies a change durably, in a task of its own. Returns the id's producer after the change.
    pub(super) async fn change(
        self,
        change: TransactionChange,
    ) -> Result<Option<ProducerEpoch>, ServiceError> {
        tokio::spawn(self.apply(change)).await.unwrap_or_else(|_| Err(ServiceError::answer_lost()))
    }

    async fn apply(self, change: TransactionChange) -> Result<Option<ProducerEpoch>, ServiceError> {
        let backend = &self.logs.backend;
        let was_open = self.open_since_us().is_some();
        let end = end_by(&change);
        let changed = backend.change_transaction(Some(self.term), self.id.clone(), change).await;
        match (was_open, self.open_since_us().is_some(), end) {
            // A join that has failed may have taken effect all the same.
            (false, true, _) => backend.coordinator().opened.send_replace(()),
            (true, false, Some(end)) if changed.is_ok() => backend.coordinator().count(end),
            _ => {}
        }
        changed
    }
}

/// How a change ends the open transaction, if it can end one.
const fn end_by(change: &TransactionChange) -> Option<TransactionEnd> {
    use TransactionOutcome::{Abort, Commit};
    match change {
        TransactionChange::End { outcome: Commit, .. } => Some(TransactionEnd::Commit),
        TransactionChange::End { outcome: Abort, .. } => Some(TransactionEnd::Abort),
        TransactionChange::Init { .. } => Some(TransactionEnd::Restart),
        TransactionChange::Abort { started_us: Some(_), .. } => Some(TransactionEnd::Timeout),
        TransactionChange::Abort { started_us: None, .. } => Some(TransactionEnd::Operator),
        TransactionChange::Join { .. }
        | TransactionChange::SetCursors { .. }
        | TransactionChange::Expire { .. } => None,
    }
}

fn check_aborts_of(table: &dyn LogTable, entry: &LogEntry) -> Result<(), LogError> {
    table.log(entry)?.with_files(&mut |log| {
        let outcomes = log.outcomes();
        // Aborts whose records have been removed don't count, since the next save drops them.
        let start = entry.eviction.first_retained(log.first_local());
        if outcomes.is_full() && outcomes.folded(start..log.append_offset()).is_full() {
            return Err(TransactionError::TooManyAborts { log: entry.name.to_string() }.into());
        }
        Ok(())
    })
}
