//! The backend of a standalone server, which commits directly to the files of its directory.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{Mutex, RwLock, Semaphore};

use super::log_table::OpenLogTable;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::{CopiedLog, RestoreStep, RestoredLog, Swap, VerifiedChunk};
use crate::log::{
    Catalog, CatalogError, Change, Cursor, CursorStatus, CursorUpdate, Log, LogEntry, LogError,
    LogId, LogName, Offset, ProducerEpoch, TopicChange, TransactionChange,
};
use crate::service::health::Wait;
use crate::service::{
    Backend, BucketAction, BucketStatus, DiskLevel, DiskUse, Limits, LogCopy, LogRef, LogTable,
    Reply, Retention, ServedLog, ServiceError, TransactionCoordinator, serve_bucket_request,
};
use crate::standalone::local::LocalLog;
use crate::standalone::local::open_log::{Joining, OpenLog};
use crate::standalone::local::storage::{Storage, blocking};
use crate::wire::v1::RestoreDisk;

/// The most requests about the catalog that take a blocking thread at a time, so that reads always get one.
const MAX_BLOCKING: usize = 64;

#[derive(Debug)]
pub(super) struct StandaloneBackend {
    pub(super) log_table: Arc<OpenLogTable>,
    pub(super) storage: Arc<Storage>,
    blocking: Arc<Semaphore>,
    /// Held from the change of a log's entry until its `OpenLog` and its directory agree. Creations of single logs
    /// share it, and so share writes of the catalog.
    altering: Arc<RwLock<()>>,
    /// Held from the evaluation of a change of rules or users until its commit, so that its outcomes are the real ones.
    changing_access: Arc<Mutex<()>>,
    coordinator: Arc<TransactionCoordinator>,
}

impl StandaloneBackend {
    pub(super) fn new(log_table: Arc<OpenLogTable>, storage: Arc<Storage>) -> StandaloneBackend {
        let blocking = Arc::new(Semaphore::new(MAX_BLOCKING));
        StandaloneBackend {
            log_table,
            storage,
            blocking,
            altering: Arc::default(),
            changing_access: Arc::default(),
            coordinator: Arc::default(),
        }
    }

    pub(super) fn default_log(&self) -> LocalLog {
        self.local_log(Arc::clone(&self.log_table.default))
    }

    fn local_log(&self, open_log: Arc<OpenLog>) -> LocalLog {
        LocalLog { open_log, storage: Arc::clone(&self.storage) }
    }

    async fn open_log(&self, name: &LogName, id: LogId) -> Result<Arc<OpenLog>, ServiceError> {
        if let Some(open_log) = self.log_table.try_get(id) {
            return Ok(open_log);
        }
        let name = name.clone();
        let load = move |log_table: &OpenLogTable| {
            log_table.get(log_table.directory.catalog()?.find(&name, Some(id))?)
        };
        Box::pin(self.with_log_table(load)).await
    }

    /// Like [`StandaloneBackend::run`], for work that a client waits for.
    async fn with_log_table<T: Send + 'static>(
        &self,
        work: impl FnOnce(&OpenLogTable) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let wait = self.storage.waits.begin();
        self.run(move |log_table| (work(log_table), wait).0).await
    }

    /// Does blocking work, which is finished even if the caller goes away.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&OpenLogTable) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let permit = Arc::clone(&self.blocking).acquire_owned().await;
        let permit = permit.map_err(|_| ServiceError::closed())?;
        let log_table = Arc::clone(&self.log_table);
        blocking(move || (work(&log_table), permit).0).await
    }

    /// Like [`StandaloneBackend::with_log_table`], while no other request creates, configures or deletes a log.
    async fn alter(
        &self,
        work: impl FnOnce(&OpenLogTable) -> Result<(), LogError> + Send + 'static,
    ) -> Result<(), ServiceError> {
        let exclusive = Arc::clone(&self.altering).write_owned().await;
        self.with_log_table(move |log_table| (work(log_table), exclusive).0).await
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
            let open_log = self.open_log(name, *id).await?;
            let next = open_log.append_offset();
            if update.offset > next {
                let lowest = open_log.log_start();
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
        Ok(self.log_table.directory.served.commit(change).await?)
    }

    pub(super) async fn close(&self) -> Result<(), ServiceError> {
        self.blocking.close();
        self.log_table.default.end(LogError::Closed);
        let log_table = Arc::clone(&self.log_table);
        self.storage.close(move || log_table.close()).await
    }
}

impl Backend for StandaloneBackend {
    fn table(&self) -> Arc<dyn LogTable> {
        Arc::clone(&self.log_table) as _
    }

    fn coordinator(&self) -> &Arc<TransactionCoordinator> {
        &self.coordinator
    }

    fn limits(&self) -> Limits {
        let directory = &self.log_table.directory;
        Limits {
            max_record_bytes: directory.log_config.max_record_bytes,
            max_logs: directory.config.max_logs,
            hold_bytes: directory.config.hold_bytes,
        }
    }

    fn default_retain_deletes(&self) -> Option<Duration> {
        self.log_table.directory.config.packing.retain_deletes
    }

    fn default_retention(&self) -> Retention {
        self.log_table.directory.config.retention
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.log_table.directory.cached()
    }

    fn ask_bucket(&self, action: BucketAction) -> Reply<'_, BucketStatus> {
        Box::pin(serve_bucket_request(self, action))
    }

    fn is_catalog_durable(&self) -> bool {
        self.log_table.directory.served.is_durable()
    }

    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>> {
        Box::pin(self.with_log_table(OpenLogTable::refresh_catalog))
    }

    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, Arc<dyn LogCopy>> {
        Box::pin(async move { Ok(Arc::new(self.local_log(self.open_log(name, id).await?)) as _) })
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
                    let create = move |log_table: &OpenLogTable| {
                        log_table.directory.create((&name, id), settings)
                    };
                    self.with_log_table(move |log_table| (create(log_table), shared).0).await?;
                }
                Change::Configure { .. } | Change::Delete { .. } => {
                    self.alter(move |log_table| log_table.alter_log(change)).await?;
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
            let commit = move |log_table: &OpenLogTable| {
                let _exclusive = exclusive;
                let outcomes = log_table.refresh_catalog()?.access().evaluate(&change).outcomes;
                log_table.directory.commit(Change::Access(change)).map(|()| outcomes)
            };
            self.with_log_table(commit).await
        })
    }

    fn restore(&self, step: RestoreStep) -> Reply<'_, ()> {
        Box::pin(self.take_restore_step(step))
    }

    fn restore_disks(&self) -> Reply<'_, Vec<RestoreDisk>> {
        let level = self.storage.disk.borrow().clone();
        Box::pin(self.with_log_table(move |log_table| Ok(Vec::from_iter(disk(log_table, &level)))))
    }

    fn change_topic(&self, change: TopicChange) -> Reply<'_, ()> {
        Box::pin(async move {
            if change.n_partitions().is_some() {
                self.check_disk()?;
            }
            self.alter(move |log_table| log_table.alter_topic(&change)).await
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
            let open_log = self.open_log(name, id).await?;
            if offset <= open_log.info().committed {
                return Ok(());
            }
            match self.storage.for_client(move || open_log.changing(Log::sync)).await {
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
            let open_log = self.open_log(&log.0, log.1).await?;
            self.with_log_table(move |_| open_log.delete_records(before)).await
        })
    }

    fn evict<'a>(&'a self, _term: u64, (name, id): &'a LogRef, before: Offset) -> Reply<'a, ()> {
        Box::pin(async move {
            let open_log = self.open_log(name, *id).await?;
            blocking(move || open_log.evict_before(before)).await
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
impl StandaloneBackend {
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
        let open_logs = self.log_table.follow_transactions(&affected);
        let is_join = !joinings.is_empty();
        drop(joinings);
        written?;
        if is_join {
            self.create_outcomes(&open_logs).await;
        }
        for open_log in open_logs.into_iter().filter(|open_log| open_log.is_save_due()) {
            self.save_later(open_log);
        }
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
        let open_log = self.open_log(name, *id).await?;
        let joining = self.with_log_table(move |_| open_log.begin_join()).await?;
        *end = joining.end;
        Ok(joining)
    }

    /// Saves the file `outcomes` of logs that have joined for the first time. With that file, a log can detect a
    /// catalog that was replaced by an older one.
    async fn create_outcomes(&self, open_logs: &[Arc<OpenLog>]) {
        let new = open_logs.iter().filter(|open_log| !open_log.has_saved_outcomes()).cloned();
        let saves =
            new.map(|open_log| self.run_blocking(Box::new(move || open_log.create_outcomes())));
        // A save is rejected only if the server stops, and closing a log saves the file, too.
        stream::iter(Vec::from_iter(saves)).buffer_unordered(MAX_PARALLEL_LOGS).count().await;
    }

    fn save_later(&self, open_log: Arc<OpenLog>) {
        let permits = Arc::clone(&self.blocking);
        tokio::spawn(async move {
            if let Ok(permit) = permits.acquire_owned().await {
                tokio::task::spawn_blocking(move || (open_log.save_aborts(), permit));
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
impl StandaloneBackend {
    async fn take_restore_step(&self, step: RestoreStep) -> Result<(), ServiceError> {
        if step.needs_space() {
            self.check_disk()?;
        }
        let level = self.storage.disk.borrow().clone();
        self.alter(move |log_table| match step {
            RestoreStep::Begin(logs) => begin(log_table, &logs),
            RestoreStep::Append(name, id, chunk) => {
                let n_bytes = chunk.frames().len() as u64;
                disk(log_table, &level).map_or(Ok(()), |disk| disk.check(n_bytes))?;
                append(log_table, &name, id, chunk)
            }
            RestoreStep::Publish(logs) => publish(log_table, &logs),
            RestoreStep::Swap(request) => {
                finish_all(log_table, &request.restored())?;
                swap(log_table, &request)
            }
            RestoreStep::Cancel(topics) => {
                log_table.execute(&log_table.directory.catalog()?.plan_cancellation(&topics))
            }
        })
        .await
    }
}

/// Measures the disk anew, since a restore can write much between two checks of its `level`. `None` if the server
/// doesn't watch its disk.
fn disk(log_table: &OpenLogTable, level: &DiskLevel) -> Option<RestoreDisk> {
    let last = level.usage?;
    let dir = log_table.default.if_open(|log| log.path().to_owned())?;
    let room_bytes = DiskUse::measure(&dir).unwrap_or(last).room_for_restore(level.watermarks);
    Some(RestoreDisk { room_bytes, ..RestoreDisk::default() })
}

fn begin(log_table: &OpenLogTable, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = log_table.directory.catalog()?;
    let max_logs = log_table.directory.config.max_logs;
    log_table.execute(&catalog.plan_staging(&RestoredLog::entries(logs), max_logs)?)
}

fn append(
    log_table: &OpenLogTable,
    name: &LogName,
    id: LogId,
    chunk: VerifiedChunk,
) -> Result<(), LogError> {
    let catalog = log_table.directory.catalog()?;
    let entry = catalog.find_staged(name, id)?;
    let max_record_bytes = log_table.directory.log_config.max_record_bytes;
    let open_log = log_table.get(entry)?;
    open_log.changing(|log| chunk.append_to(log, catalog.pack_layout(entry), max_record_bytes))
}

fn publish(log_table: &OpenLogTable, logs: &[RestoredLog]) -> Result<(), LogError> {
    finish_all(log_table, logs)?;
    log_table.directory.commit(RestoredLog::change_to_publish(logs))
}

fn finish_all(log_table: &OpenLogTable, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = log_table.directory.catalog()?;
    if !catalog.has_published(&RestoredLog::entries(logs)) {
        for log in logs {
            let open_log = log_table.get(catalog.find_staged(&log.entry.name, log.entry.id)?)?;
            open_log.changing(|files| finish(files, log))?;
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
fn swap(log_table: &OpenLogTable, request: &Swap) -> Result<(), LogError> {
    let catalog = log_table.directory.catalog()?;
    let change = request.change();
    let entries = Vec::from_iter(request.successors.iter().map(|log| &log.entry));
    if catalog.has_published(&entries) {
        return log_table.directory.commit(change);
    }
    // No append is rejected for a swap that the catalog's rules forbid anyway.
    catalog.edits_of(&change)?;
    let open_log_of = |log: &LogEntry| log_table.get(catalog.find_stored(&log.name, Some(log.id))?);
    let live =
        request.live.iter().map(|log| open_log_of(&log.entry)).collect::<Result<Vec<_>, _>>()?;
    let staged = entries.iter().copied().map(open_log_of).collect::<Result<Vec<_>, _>>()?;

    for open_log in live.iter().chain(&staged) {
        let name = open_log.name.topic().to_owned();
        open_log.gate.close(CatalogError::TopicPaused { name }.into());
    }
    let compared =
        live.iter().zip(&request.live).try_for_each(|(open_log, log)| compare(open_log, log));
    let swapped = compared.and_then(|()| log_table.directory.commit(change));
    if request.may_pause
        && matches!(swapped, Err(LogError::Catalog(CatalogError::TopicBusy { .. })))
    {
        live.iter().for_each(|open_log| open_log.gate.pause());
    }

    match settle(log_table).and_then(|()| log_table.directory.catalog()) {
        Ok(catalog) if catalog.has_published(&entries) => {
            staged.iter().for_each(|open_log| open_log.gate.open());
            retire(log_table, &live)
        }
        Ok(_) => {
            live.iter().for_each(|open_log| open_log.gate.open());
            swapped
        }
        Err(error) => {
            tracing::error!(
                %error,
                "it is unknown whether a topic was replaced, so it rejects appends until the server is restarted"
            );
            let rejection = LogError::Failed { cause: Box::new(error.clone()) };
            live.iter().chain(&staged).for_each(|open_log| open_log.gate.close(rejection.clone()));
            Err(error)
        }
    }
}

/// Fails unless a live log, whose gate is closed, has only the records that were copied.
fn compare(open_log: &Arc<OpenLog>, copied: &CopiedLog) -> Result<(), LogError> {
    copied.check_end(open_log.append_offset())?;
    open_log.with_log(|log| {
        // A damaged log may have acknowledged records behind the end that it shows.
        log.refusal().map_or(Ok(()), Err)?;
        Ok(copied.check_tag(log.read_frames(copied.end..copied.end)?.previous_tag)?)
    })
}

/// Makes the catalog in memory the durable one. After a failed write, a power cut could bring back either version.
fn settle(log_table: &OpenLogTable) -> Result<(), LogError> {
    if log_table.directory.served.is_durable() {
        return Ok(());
    }
    log_table.directory.commit(Change::All(Vec::new()))
}

/// Closes the replaced logs, and removes their files.
fn retire(log_table: &OpenLogTable, replaced: &[Arc<OpenLog>]) -> Result<(), LogError> {
    let mut deletions = Vec::new();
    for open_log in replaced {
        // A Kafka batch that has just found this log needs a transient error, so that the next can't overtake it.
        open_log.gate.pause();
        open_log.gate.close(CatalogError::LogReplaced { name: open_log.name.to_string() }.into());
        deletions.push(Change::Delete { name: open_log.name.clone(), id: open_log.id });
    }
    log_table.directory.logs.note_deletions(&deletions);
    log_table.finish(&deletions)
}
