//! The backend of a standalone server, which commits directly to the files of its directory.

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::slots::Slots;
use crate::log::{
    Catalog, Change, Changed, Cursor, CursorStatus, CursorUpdate, Log, LogError, LogId, LogName,
    LogSettings, Offset,
};
use crate::service::local::slot::Slot;
use crate::service::local::storage::{Storage, blocking};
use crate::service::{
    Backend, Limits, LocalLog, LogHandle, LogInfo, LogRef, LogTable, Outcomes, Reply, ServiceError,
};

/// The most requests about the catalog that take a blocking thread at a time, so that reads always get one.
const MAX_BLOCKING: usize = 64;

/// The logs that are created or deleted with one write of the catalog. A crash leaves at most this many unlisted.
const LOGS_PER_BATCH: usize = 256;

#[derive(Debug)]
pub(super) struct Direct {
    pub(super) slots: Arc<Slots>,
    pub(super) storage: Arc<Storage>,
    blocking: Arc<Semaphore>,
}

impl Direct {
    pub(super) fn new(slots: Arc<Slots>, storage: Arc<Storage>) -> Direct {
        Direct { slots, storage, blocking: Arc::new(Semaphore::new(MAX_BLOCKING)) }
    }

    pub(super) fn local_log(&self, slot: Arc<Slot>) -> LocalLog {
        LocalLog { slot, storage: Arc::clone(&self.storage) }
    }

    pub(super) async fn slot(&self, name: &LogName, id: LogId) -> Result<Arc<Slot>, ServiceError> {
        if let Some(slot) = self.slots.existing(id) {
            return Ok(slot);
        }
        let name = name.clone();
        let load =
            move |slots: &Slots| slots.get(slots.directory.catalog()?.find(&name, Some(id))?);
        Box::pin(self.with_slots(load)).await
    }

    /// Does blocking work, which is finished even if the caller goes away.
    async fn with_slots<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Slots) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let permit = Arc::clone(&self.blocking).acquire_owned().await;
        let permit = permit.map_err(|_| ServiceError::Closed)?;
        let slots = Arc::clone(&self.slots);
        blocking(move || (work(&slots), permit).0).await
    }

    async fn set_cursors(
        &self,
        updates: Vec<(LogName, LogId, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let mut ends = Vec::with_capacity(updates.len());
        for (name, id, update) in &updates {
            let LogInfo { lowest, next, .. } = self.slot(name, *id).await?.info();
            if update.offset > next {
                return Err(ServiceError::OutOfRange { offset: update.offset, lowest, next });
            }
            self.sync_before(name, *id, update.offset).await?;
            ends.push(next);
        }
        let cursors = self.write(Change::SetCursors(updates)).await?.into_iter();
        Ok(cursors.zip(ends).map(|(cursor, next)| CursorStatus::of(cursor, next)).collect())
    }

    /// Commits a change that concerns the catalog alone.
    async fn write(&self, change: Change) -> Result<Vec<Cursor>, ServiceError> {
        if self.blocking.is_closed() {
            return Err(ServiceError::Closed);
        }
        Ok(self.slots.directory.served.commit(change).await?)
    }

    pub(super) async fn close(&self) -> Result<(), ServiceError> {
        self.blocking.close();
        self.slots.default.end(LogError::Closed);
        let slots = Arc::clone(&self.slots);
        self.storage.close(move || slots.close()).await
    }
}

impl Backend for Direct {
    fn table(&self) -> Arc<dyn LogTable> {
        Arc::clone(&self.slots) as _
    }

    fn limits(&self) -> Limits {
        let directory = &self.slots.directory;
        let max_record_bytes = directory.log_config.max_record_bytes;
        Limits {
            max_record_bytes,
            max_logs: directory.config.max_logs,
            logs_per_batch: LOGS_PER_BATCH,
        }
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.slots.directory.cached()
    }

    fn is_catalog_durable(&self) -> bool {
        self.slots.directory.served.is_durable()
    }

    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>> {
        Box::pin(self.with_slots(|slots| slots.directory.refresh()))
    }

    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, LogHandle> {
        Box::pin(async move {
            Ok(LogHandle::new(id, Arc::new(self.local_log(self.slot(name, id).await?))))
        })
    }

    fn commit(&self, change: Change) -> Reply<'_, Vec<CursorStatus>> {
        Box::pin(async move {
            match change {
                Change::Create { name, id, settings, .. } => {
                    self.create_all(vec![(name, id)], settings).await?.pop().transpose()?;
                }
                Change::Configure { name, id, change } => {
                    self.with_slots(move |slots| slots.configure((name, id), change)).await?;
                }
                Change::Delete { name, id } => {
                    self.delete_all(vec![(name, id)]).await?.pop().transpose()?;
                }
                Change::SetCursors(updates) => return self.set_cursors(updates).await,
                change => drop(self.write(change).await?),
            }
            Ok(Vec::new())
        })
    }

    fn create_all(&self, logs: Vec<LogRef>, settings: LogSettings) -> Reply<'_, Outcomes> {
        Box::pin(async move {
            self.storage.disk.borrow().rejection.clone().map_or(Ok(()), Err)?;
            self.with_slots(move |slots| Ok(outcomes(slots.directory.create_all(&logs, settings))))
                .await
        })
    }

    fn delete_all(&self, logs: Vec<LogRef>) -> Reply<'_, Outcomes> {
        Box::pin(self.with_slots(move |slots| Ok(outcomes(slots.delete_all(&logs)))))
    }

    fn commit_as_leader(&self, _term: u64, change: Change) -> Reply<'_, ()> {
        Box::pin(async move { self.write(change).await.map(drop) })
    }

    fn sync_before<'a>(&'a self, name: &'a LogName, id: LogId, offset: Offset) -> Reply<'a, ()> {
        Box::pin(async move {
            let slot = self.slot(name, id).await?;
            if offset <= slot.info().committed {
                return Ok(());
            }
            match blocking(move || slot.changing(Log::sync)).await {
                // A damaged log has been read-only since it was opened, so this server has nothing to sync.
                Ok(_) | Err(ServiceError::Damaged(_)) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Reply<'_, ()> {
        Box::pin(self.with_slots(move |_| {
            work();
            Ok(())
        }))
    }
}

fn outcomes(results: Vec<Changed>) -> Outcomes {
    results.into_iter().map(|result| Ok(result.map(drop)?)).collect()
}
