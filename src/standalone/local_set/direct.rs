//! The backend of a standalone server, which commits directly to the files of its directory.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{Mutex, RwLock, Semaphore};

use super::slots::Slots;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::{CopiedLog, RestoreStep, RestoredLog, Swap, VerifiedChunk};
use crate::log::{
    Catalog, CatalogError, Change, Cursor, CursorStatus, CursorUpdate, Log, LogEntry, LogError,
    LogId, LogName, Offset, ProducerEpoch, TopicChange, TransactionChange,
};
use crate::service::vitals::Wait;
use crate::service::{
    Backend, BucketAction, BucketStatus, DiskLevel, DiskUse, Limits, LogCopy, LogRef, LogTable,
    Reply, Retention, ServedLog, ServiceError, TransactionCoordinator, serve_bucket_request,
};
use crate::standalone::local::LocalLog;
use crate::standalone::local::slot::{Joining, Slot};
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
        Box::pin(self.with_slots(move |slots| Ok(Vec::from_iter(disk(slots, &level)))))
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

/// The most logs that one join syncs or saves at a time.
const MAX_PARALLEL_LOGS: usize = 16;

/// Changes of transactions on a standalone server. The caller has the lock of the id, and awaits a change to its end.
///
/// Invariants
/// - When a change returns, its logs agree with the catalog, even if it has failed.
/// - Ending a transaction writes only the catalog. It opens no log, and waits for no save.
impl Direct {
    /// Applies a change durably, and returns the id's producer after it.
    async fn apply_to_transaction(
        &self,
        id: String,
        mut change: TransactionChange,
    ) -> Result<Option<ProducerEpoch>, ServiceError> {
        let (affected, joinings) = match &mut change {
            TransactionChange::Join { logs, .. } => {
                (logs.iter().map(|(_, id, _)| *id).collect(), self.begin_joins(logs).await?)
            }
            TransactionChange::SetCursors { .. } => (Vec::new(), Vec::new()),
            _ => (logs_of(&*self.catalog().await?, &id), Vec::new()),
        };
        let written = self.write(Change::Transaction(id.clone(), change)).await;
        let slots = self.slots.follow_transactions(&affected);
        let is_join = !joinings.is_empty();
        drop(joinings);
        written?;
        if is_join {
            self.create_outcomes(&slots).await;
        }
        slots.into_iter().filter(|slot| slot.is_save_due()).for_each(|slot| self.save_later(slot));
        Ok(self.catalog().await?.transaction(&id).map(|state| state.producer))
    }

    async fn catalog(&self) -> Result<Arc<Catalog>, ServiceError> {
        match self.cached_catalog() {
            Some(catalog) => Ok(catalog),
            None => self.read_barrier().await,
        }
    }

    /// Holds the stable offset of each log at its end, syncs the log, and fills in that end.
    async fn begin_joins(
        &self,
        logs: &mut [(LogName, LogId, Offset)],
    ) -> Result<Vec<Joining>, ServiceError> {
        let begun = Vec::from_iter(logs.iter_mut().map(|log| self.begin_join(log)));
        stream::iter(begun).buffer_unordered(MAX_PARALLEL_LOGS).try_collect().await
    }

    async fn begin_join(
        &self,
        (name, id, end): &mut (LogName, LogId, Offset),
    ) -> Result<Joining, ServiceError> {
        let slot = self.slot(name, *id).await?;
        let joining = self.with_slots(move |_| slot.begin_join()).await?;
        *end = joining.end;
        Ok(joining)
    }

    /// Saves the file `outcomes` of logs that have joined for the first time. With that file, a log can detect a
    /// catalog that was replaced by an older one.
    async fn create_outcomes(&self, slots: &[Arc<Slot>]) {
        let new = slots.iter().filter(|slot| !slot.has_saved_outcomes()).cloned();
        let saves = new.map(|slot| self.run_blocking(Box::new(move || slot.create_outcomes())));
        // A save is rejected only if the server stops, and closing a log saves the file, too.
        stream::iter(Vec::from_iter(saves)).buffer_unordered(MAX_PARALLEL_LOGS).count().await;
    }

    fn save_later(&self, slot: Arc<Slot>) {
        let permits = Arc::clone(&self.blocking);
        tokio::spawn(async move {
            if let Ok(permit) = permits.acquire_owned().await {
                tokio::task::spawn_blocking(move || (slot.save_aborts(), permit));
            }
        });
    }
}

/// The logs in the open transaction of an id.
fn logs_of(catalog: &Catalog, id: &str) -> Vec<LogId> {
    let open = catalog.transaction(id).and_then(|state| state.open.as_ref());
    open.iter().flat_map(|open| open.logs.values()).map(|(id, _)| *id).collect()
}

/// The steps of a restore on a standalone server, which `log/copies/restore` explains.
///
/// Each step excludes all other changes of logs. So no chunk overlaps with its own retry, or arrives after publishing.
impl Direct {
    async fn take_restore_step(&self, step: RestoreStep) -> Result<(), ServiceError> {
        if step.needs_space() {
            self.check_disk()?;
        }
        let level = self.storage.disk.borrow().clone();
        self.alter(move |slots| match step {
            RestoreStep::Begin(logs) => begin(slots, &logs),
            RestoreStep::Append(name, id, chunk) => {
                let n_bytes = chunk.frames().len() as u64;
                disk(slots, &level).map_or(Ok(()), |disk| disk.check(n_bytes))?;
                append(slots, &name, id, chunk)
            }
            RestoreStep::Publish(logs) => publish(slots, &logs),
            RestoreStep::Swap(request) => {
                finish_all(slots, &request.restored())?;
                swap(slots, &request)
            }
            RestoreStep::Cancel(topics) => {
                slots.execute(&slots.directory.catalog()?.plan_cancellation(&topics))
            }
        })
        .await
    }
}

/// Measures the disk anew, since a restore can write much between two checks of its `level`. `None` if the server
/// doesn't watch its disk.
fn disk(slots: &Slots, level: &DiskLevel) -> Option<RestoreDisk> {
    let last = level.usage?;
    let dir = slots.default.if_open(|log| log.path().to_owned())?;
    let room_bytes = DiskUse::measure(&dir).unwrap_or(last).room_for_restore(level.watermarks);
    Some(RestoreDisk { room_bytes, ..RestoreDisk::default() })
}

fn begin(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    slots.execute(
        &catalog.plan_staging(&RestoredLog::entries(logs), slots.directory.config.max_logs)?,
    )
}

fn append(slots: &Slots, name: &LogName, id: LogId, chunk: VerifiedChunk) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    let entry = catalog.find_staged(name, id)?;
    let max_record_bytes = slots.directory.log_config.max_record_bytes;
    slots
        .get(entry)?
        .changing(|log| chunk.append_to(log, catalog.pack_layout(entry), max_record_bytes))
}

fn publish(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    finish_all(slots, logs)?;
    slots.directory.commit(RestoredLog::change_to_publish(logs))
}

fn finish_all(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    if !catalog.has_published(&RestoredLog::entries(logs)) {
        for log in logs {
            let slot = slots.get(catalog.find_staged(&log.entry.name, log.entry.id)?)?;
            slot.changing(|files| finish(files, log))?;
        }
    }
    Ok(())
}

/// Makes a staged log durable, and removes the gap before its start.
fn finish(files: &Log, log: &RestoredLog) -> Result<(), LogError> {
    files.resume()?;
    log.check_end(files.append_offset())?;
    files.sync()?;
    let start = log.offsets.start;
    files.truncate_before(start)?;
    if files.first_local() != start {
        let reason =
            format!("the first chunk of {} doesn't end at its start, {start}", log.entry.name);
        return Err(CatalogError::bad_restore(reason).into());
    }
    Ok(())
}

// Swaps staged logs for the live ones of their topics, on a standalone server.
//
// 1. Close the gates of the live and the staged logs, and wait for the groups that are being written.
// 2. Compare the ends of the live logs with those that were copied, and commit the change.
// 3. Open the gates of the logs that the catalog now lists, once it is known to be durable.
//
// Invariant: no append is acknowledged by a log that a restart could find deleted or hidden.

/// The staged logs have to be durable. The caller keeps all other changes of logs out.
fn swap(slots: &Slots, request: &Swap) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    let change = request.change();
    let entries = Vec::from_iter(request.successors.iter().map(|log| &log.entry));
    if catalog.has_published(&entries) {
        return slots.directory.commit(change);
    }
    // No append is rejected for a swap that the catalog's rules forbid anyway.
    catalog.edits_of(&change)?;
    let slot_of = |log: &LogEntry| slots.get(catalog.find_stored(&log.name, Some(log.id))?);
    let live = request.live.iter().map(|log| slot_of(&log.entry)).collect::<Result<Vec<_>, _>>()?;
    let staged = entries.iter().copied().map(slot_of).collect::<Result<Vec<_>, _>>()?;

    for slot in live.iter().chain(&staged) {
        slot.gate.close(CatalogError::TopicPaused { name: slot.name.topic().to_owned() }.into());
    }
    let compared = live.iter().zip(&request.live).try_for_each(|(slot, log)| compare(slot, log));
    let swapped = compared.and_then(|()| slots.directory.commit(change));
    if request.may_pause
        && matches!(swapped, Err(LogError::Catalog(CatalogError::TopicBusy { .. })))
    {
        live.iter().for_each(|slot| slot.gate.pause());
    }

    match settle(slots).and_then(|()| slots.directory.catalog()) {
        Ok(catalog) if catalog.has_published(&entries) => {
            staged.iter().for_each(|slot| slot.gate.open());
            retire(slots, &live)
        }
        Ok(_) => {
            live.iter().for_each(|slot| slot.gate.open());
            swapped
        }
        Err(error) => {
            tracing::error!(
                %error,
                "it is unknown whether a topic was replaced, so it rejects appends until the server is restarted"
            );
            let rejection = LogError::Failed { cause: Box::new(error.clone()) };
            live.iter().chain(&staged).for_each(|slot| slot.gate.close(rejection.clone()));
            Err(error)
        }
    }
}

/// Fails unless a live log, whose gate is closed, has only the records that were copied.
fn compare(slot: &Arc<Slot>, copied: &CopiedLog) -> Result<(), LogError> {
    copied.check_end(slot.append_offset())?;
    slot.with_log(|log| {
        // A damaged log may have acknowledged records behind the end that it shows.
        log.refusal().map_or(Ok(()), Err)?;
        Ok(copied.check_tag(log.read_frames(copied.end..copied.end)?.previous_tag)?)
    })
}

/// Makes the catalog in memory the durable one. After a failed write, a power cut could bring back either version.
fn settle(slots: &Slots) -> Result<(), LogError> {
    if slots.directory.served.is_durable() {
        return Ok(());
    }
    slots.directory.commit(Change::All(Vec::new()))
}

/// Closes the replaced logs, and removes their files.
fn retire(slots: &Slots, replaced: &[Arc<Slot>]) -> Result<(), LogError> {
    let mut deletions = Vec::new();
    for slot in replaced {
        // A Kafka batch that has just found this log needs a transient error, so that the next can't overtake it.
        slot.gate.pause();
        slot.gate.close(CatalogError::LogReplaced { name: slot.name.to_string() }.into());
        deletions.push(Change::Delete { name: slot.name.clone(), id: slot.id });
    }
    slots.directory.logs.note_deletions(&deletions);
    slots.finish(&deletions)
}
