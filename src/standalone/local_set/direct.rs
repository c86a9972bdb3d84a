//! The backend of a standalone server, which commits directly to the files of its directory.

mod restore;
mod swap;
mod transactions;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, RwLock, Semaphore};

use super::slots::Slots;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::RestoreStep;
use crate::log::{
    Catalog, Change, Cursor, CursorStatus, CursorUpdate, Log, LogError, LogId, LogName, Offset,
    ProducerEpoch, TopicChange, TransactionChange,
};
use crate::service::vitals::Wait;
use crate::service::{
    Backend, BucketAction, BucketStatus, Limits, LogCopy, LogRef, LogTable, Reply, Retention,
    ServedLog, ServiceError, TransactionCoordinator, serve_bucket_request,
};
use crate::standalone::local::LocalLog;
use crate::standalone::local::slot::Slot;
use crate::standalone::local::storage::{Storage, blocking};
use crate::wire::v1::RestoreDisk;

/// The most requests about the catalog that take a blocking thread at a time, so that reads always get one.
const MAX_BLOCKING: usize = 64;

#[derive(Debug)]
pub(super) struct Direct {
    pub(super) slots: Arc<Slots>,
    pub(super) storage: Arc<Storage>,
    blocking: Arc<Semaphore>,
    /// Held from the change of a log's entry until its slot and its directory agree. Creations of single logs share
    /// it, and so share writes of the catalog.
    altering: Arc<RwLock<()>>,
    /// Held from the evaluation of a change of rules or users until its commit, so that its outcomes are the real ones.
    changing_access: Arc<Mutex<()>>,
    coordinator: Arc<TransactionCoordinator>,
}

impl Direct {
    pub(super) fn new(slots: Arc<Slots>, storage: Arc<Storage>) -> Direct {
        let blocking = Arc::new(Semaphore::new(MAX_BLOCKING));
        Direct {
            slots,
            storage,
            blocking,
            altering: Arc::default(),
            changing_access: Arc::default(),
            coordinator: Arc::default(),
        }
    }

    pub(super) fn default_log(&self) -> LocalLog {
        self.local_log(Arc::clone(&self.slots.default))
    }

    fn local_log(&self, slot: Arc<Slot>) -> LocalLog {
        LocalLog { slot, storage: Arc::clone(&self.storage) }
    }

    async fn slot(&self, name: &LogName, id: LogId) -> Result<Arc<Slot>, ServiceError> {
        if let Some(slot) = self.slots.try_get(id) {
            return Ok(slot);
        }
        let name = name.clone();
        let load =
            move |slots: &Slots| slots.get(slots.directory.catalog()?.find(&name, Some(id))?);
        Box::pin(self.with_slots(load)).await
    }

    /// Like [`Direct::run`], for work that a client waits for.
    async fn with_slots<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Slots) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let wait = self.storage.waits.begin();
        self.run(move |slots| (work(slots), wait).0).await
    }

    /// Does blocking work, which is finished even if the caller goes away.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Slots) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let permit = Arc::clone(&self.blocking).acquire_owned().await;
        let permit = permit.map_err(|_| ServiceError::closed())?;
        let slots = Arc::clone(&self.slots);
        blocking(move || (work(&slots), permit).0).await
    }

    /// Like [`Direct::with_slots`], while no other request creates, configures or deletes a log.
    async fn alter(
        &self,
        work: impl FnOnce(&Slots) -> Result<(), LogError> + Send + 'static,
    ) -> Result<(), ServiceError> {
        let exclusive = Arc::clone(&self.altering).write_owned().await;
        self.with_slots(move |slots| (work(slots), exclusive).0).await
    }

    /// Rejects new logs while the disk is full or nearly full.
    fn check_disk(&self) -> Result<(), ServiceError> {
        self.storage.disk.borrow().rejection.clone().map_or(Ok(()), Err)
    }

    async fn set_cursors(
        &self,
        updates: Vec<(LogName, LogId, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let mut ends = Vec::with_capacity(updates.len());
        for (name, id, update) in &updates {
            let slot = self.slot(name, *id).await?;
            let next = slot.append_offset();
            if update.offset > next {
                let lowest = slot.log_start();
                return Err(LogError::OutOfRange { offset: update.offset, lowest, next }.into());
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
            return Err(ServiceError::closed());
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

    fn coordinator(&self) -> &Arc<TransactionCoordinator> {
        &self.coordinator
    }

    fn limits(&self) -> Limits {
        let directory = &self.slots.directory;
        let max_record_bytes = directory.log_config.max_record_bytes;
        Limits {
            max_record_bytes,
            max_logs: directory.config.max_logs,
            hold_bytes: directory.config.hold_bytes,
        }
    }

    fn default_retain_deletes(&self) -> Option<Duration> {
        self.slots.directory.config.packing.retain_deletes
    }

    fn default_retention(&self) -> Retention {
        self.slots.directory.config.retention
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.slots.directory.cached()
    }

    fn ask_bucket(&self, action: BucketAction) -> Reply<'_, BucketStatus> {
        Box::pin(serve_bucket_request(self, action))
    }

    fn is_catalog_durable(&self) -> bool {
        self.slots.directory.served.is_durable()
    }

    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>> {
        Box::pin(self.with_slots(Slots::refresh_catalog))
    }

    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, Arc<dyn LogCopy>> {
        Box::pin(async move { Ok(Arc::new(self.local_log(self.slot(name, id).await?)) as _) })
    }

    fn unready(&self) -> Option<ServiceError> {
        self.default_log().info().refusal
    }

    fn wait_for_readiness(&self, is_ready: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.default_log().wait_for_readiness(is_ready).await })
    }

    fn commit(&self, change: Change) -> Reply<'_, Vec<CursorStatus>> {
        Box::pin(async move {
            match change {
                Change::Create { name, id, settings, .. } => {
                    self.check_disk()?;
                    let shared = Arc::clone(&self.altering).read_owned().await;
                    let create = move |slots: &Slots| slots.directory.create((&name, id), settings);
                    self.with_slots(move |slots| (create(slots), shared).0).await?;
                }
                Change::Configure { .. } | Change::Delete { .. } => {
                    self.alter(move |slots| slots.alter_log(change)).await?;
                }
                Change::SetCursors(updates) => return self.set_cursors(updates).await,
                change => drop(self.write(change).await?),
            }
            Ok(Vec::new())
        })
    }

    fn commit_access(&self, change: AccessChange) -> Reply<'_, Vec<AccessOutcome>> {
        Box::pin(async move {
            let exclusive = Arc::clone(&self.changing_access).lock_owned().await;
            let commit = move |slots: &Slots| {
                let _exclusive = exclusive;
                let outcomes = slots.refresh_catalog()?.access().evaluate(&change).outcomes;
                slots.directory.commit(Change::Access(change)).map(|()| outcomes)
            };
            self.with_slots(commit).await
        })
    }

    fn restore(&self, step: RestoreStep) -> Reply<'_, ()> {
        Box::pin(self.take_restore_step(step))
    }

    fn restore_disks(&self) -> Reply<'_, Vec<RestoreDisk>> {
        let level = self.storage.disk.borrow().clone();
        Box::pin(self.with_slots(move |slots| Ok(Vec::from_iter(restore::disk(slots, &level)))))
    }

    fn change_topic(&self, change: TopicChange) -> Reply<'_, ()> {
        Box::pin(async move {
            if change.n_partitions().is_some() {
                self.check_disk()?;
            }
            self.alter(move |slots| slots.alter_topic(&change)).await
        })
    }

    fn commit_as_leader(&self, _term: u64, change: Change) -> Reply<'_, ()> {
        Box::pin(async move { self.write(change).await.map(drop) })
    }

    fn change_transaction(
        &self,
        _term: Option<u64>,
        id: String,
        change: TransactionChange,
    ) -> Reply<'_, Option<ProducerEpoch>> {
        Box::pin(self.apply_to_transaction(id, change))
    }

    fn sync_before<'a>(&'a self, name: &'a LogName, id: LogId, offset: Offset) -> Reply<'a, ()> {
        Box::pin(async move {
            let slot = self.slot(name, id).await?;
            if offset <= slot.info().committed {
                return Ok(());
            }
            match self.storage.for_client(move || slot.changing(Log::sync)).await {
                // A damaged log has been read-only since it was opened, so this server has nothing to sync.
                Ok(_) | Err(ServiceError { code: StableCode::Damaged, .. }) => Ok(()),
                // A backup has to save the records of a deleted file, which has been synced all the same.
                Err(error) if matches!(error.cause(), Some(LogError::StoreLost { .. })) => Ok(()),
                Err(error) => Err(error),
            }
        })
    }

    fn delete_records<'a>(&'a self, log: &'a LogRef, before: Offset) -> Reply<'a, Offset> {
        Box::pin(async move {
            let slot = self.slot(&log.0, log.1).await?;
            self.with_slots(move |_| slot.delete_records(before)).await
        })
    }

    fn evict<'a>(&'a self, _term: u64, (name, id): &'a LogRef, before: Offset) -> Reply<'a, ()> {
        Box::pin(async move {
            let slot = self.slot(name, *id).await?;
            blocking(move || slot.evict_before(before)).await
        })
    }

    fn disk_percent(&self) -> Option<u8> {
        self.storage.disk.borrow().used_percent()
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Reply<'_, ()> {
        Box::pin(self.run(move |_| {
            work();
            Ok(())
        }))
    }

    fn begin_wait(&self) -> Option<Wait> {
        self.storage.waits.begin()
    }
}
