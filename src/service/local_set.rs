//! All logs of a directory, for async callers: the default log, named logs, and their cursors.
//!
//! A named log is opened at its first use, and the least recently used one is closed, so an idle log costs no thread
//! and no file descriptor.

mod config;
mod directory;
mod leader;
mod slots;
mod upkeep;

use std::io;
use std::sync::Arc;

use tokio::sync::Semaphore;

pub use self::config::LocalLogSetConfig;
use self::directory::Directory;
use self::slots::Slots;
use self::upkeep::SetRetention;
use super::local::slot::Slot;
use super::local::storage::{Storage, blocking};
use super::meter::Meter;
use super::retention::enforcer::TICK;
use super::{
    CommitLog, DiskWatch, LocalLog, LogHandle, ServiceError, any_log_set, check_record_limit,
};
use crate::log::{
    Change, Cursor, CursorStatus, CursorUpdate, Expected, Log, LogEntry, LogError, LogId, LogName,
    LogSet, LogSettings, LogSummary, SettingsChange, SyncPolicy,
};
use crate::telemetry::Metrics;

/// The most requests about the catalog that take a blocking thread at a time, so that reads always get one.
const MAX_BLOCKING: usize = 64;

/// The logs of one directory. They share one queue budget, the storage threads, the disk monitor and retention.
///
/// Methods that take an id reject a log of the same name that has another one, with `log_replaced`.
#[derive(Debug)]
pub struct LocalLogSet {
    slots: Arc<Slots>,
    storage: Arc<Storage>,
    blocking: Arc<Semaphore>,
}

impl LocalLogSet {
    /// Takes the open default log of a directory, and starts the threads for it and for the named logs beside it.
    /// Those get its configuration. A damaged catalog is no error here: it stops named logs, cursors and retention.
    ///
    /// # Errors
    /// A thread can't be spawned, or the directory can't be read.
    pub fn start(
        log: Log,
        config: LocalLogSetConfig,
        metrics: Option<&Arc<Metrics>>,
    ) -> io::Result<LocalLogSet> {
        let log_config = log.config().clone();
        let log = Arc::new(log);
        let logs = LogSet::beside(&log).map_err(io::Error::other)?.with_max_logs(config.max_logs);
        let storage = Arc::new(Storage::start(&config.queue, config.dedup_bytes)?);
        let directory = Arc::new(Directory::new(logs, log_config, config));
        report(&directory);
        let default = Slot::of_default(log, Meter::new(metrics), Some(Arc::clone(&directory) as _));
        let slots = Arc::new(Slots::new(directory, Arc::new(default)));
        let set = LocalLogSet { slots, storage, blocking: Arc::new(Semaphore::new(MAX_BLOCKING)) };
        set.start_upkeep()?;
        if let Some(metrics) = metrics {
            set.default_log().export(metrics);
            let slots = Arc::downgrade(&set.slots);
            let disk = set.storage.disk.subscribe();
            metrics.watch_log_set(move || {
                let has_disk_space = disk.borrow().rejection.is_none();
                Some(upkeep::stats(&*slots.upgrade()?, has_disk_space))
            });
        }
        Ok(set)
    }

    fn start_upkeep(&self) -> io::Result<()> {
        let slots = Arc::clone(&self.slots);
        let mut retention = SetRetention::default();
        self.storage.background.start("proglog-retain", TICK, move || retention.tick(&slots))?;
        let SyncPolicy::Interval(pause) = self.slots.directory.log_config.sync else {
            return Ok(());
        };
        let slots = Arc::clone(&self.slots);
        self.storage.background.start("proglog-sync", pause, move || upkeep::sync_all(&slots))
    }

    /// Monitors the disk from now on, for all logs; see [`LocalLog::watch_disk`].
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        self.default_log().watch_disk(watch)
    }

    pub(super) fn default_log(&self) -> LocalLog {
        LocalLog { slot: Arc::clone(&self.slots.default), storage: Arc::clone(&self.storage) }
    }

    /// Returns a log. It stays bound to that id: once the log is deleted, its calls fail with `no_such_log`.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`, `catalog_damaged`, `log_missing`, or a failed read.
    pub async fn get(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<impl CommitLog + use<>, ServiceError> {
        self.local_log(name, id).await
    }

    async fn handle(&self, name: &LogName, id: Option<LogId>) -> Result<LogHandle, ServiceError> {
        self.local_log(name, id).await.map(|log| LogHandle::new(log.slot.id, Arc::new(log)))
    }

    async fn local_log(&self, name: &LogName, id: Option<LogId>) -> Result<LocalLog, ServiceError> {
        Ok(LocalLog { slot: self.slot(name, id).await?, storage: Arc::clone(&self.storage) })
    }

    async fn slot(&self, name: &LogName, id: Option<LogId>) -> Result<Arc<Slot>, ServiceError> {
        if name.is_default() && id.unwrap_or_default() == LogId::default() {
            return Ok(Arc::clone(&self.slots.default));
        }
        if let Some(catalog) = self.slots.directory.cached()
            && let Some(slot) = self.slots.existing(catalog.find(name, id).map_err(LogError::from)?)
        {
            return Ok(slot);
        }
        Box::pin(self.with_entry(name, id, |slots, entry| slots.get(entry))).await
    }

    /// Does blocking work. It is finished even if the caller goes away.
    async fn with_slots<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Slots) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let permit = Arc::clone(&self.blocking).acquire_owned().await;
        let permit = permit.map_err(|_| ServiceError::Closed)?;
        let slots = Arc::clone(&self.slots);
        blocking(move || (work(&slots), permit).0).await
    }

    async fn with_entry<T: Send + 'static>(
        &self,
        name: &LogName,
        id: Option<LogId>,
        work: impl FnOnce(&Slots, &LogEntry) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let name = name.clone();
        self.with_slots(move |slots| work(slots, slots.directory.catalog()?.find(&name, id)?)).await
    }

    /// Describes a log. The default log needs no catalog for that.
    pub(crate) async fn describe(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<LogSummary, ServiceError> {
        if name.is_default() && id.unwrap_or_default() == LogId::default() {
            return Ok(summary(&self.slots, &LogEntry::default()));
        }
        self.with_entry(name, id, |slots, entry| Ok(summary(slots, entry))).await
    }

    /// Lists up to `limit` logs by name, beginning after `after`. Only those count that `is_visible` accepts.
    ///
    /// # Errors
    /// `catalog_damaged`, or a failed read.
    pub async fn list(
        &self,
        after: Option<LogName>,
        limit: usize,
        is_visible: impl Fn(&LogName) -> bool + Send + 'static,
    ) -> Result<Vec<LogSummary>, ServiceError> {
        self.with_slots(move |slots| {
            let catalog = slots.directory.refresh()?;
            let visible =
                catalog.logs_after(after.as_ref()).filter(|entry| is_visible(&entry.name));
            Ok(visible.take(limit).map(|entry| summary(slots, entry)).collect())
        })
        .await
    }

    /// Creates an empty log durably.
    ///
    /// # Errors
    /// `log_exists`, `too_many_logs`, `bad_log_settings`, `catalog_full`, or those of a full or failing disk.
    pub async fn create(
        &self,
        name: &LogName,
        settings: LogSettings,
    ) -> Result<LogSummary, ServiceError> {
        check_record_limit(&settings, &self.slots.directory.log_config)?;
        if let Some(rejection) = &self.storage.disk.borrow().rejection {
            return Err(rejection.clone());
        }
        let name = name.clone();
        self.with_slots(move |slots| {
            let commit = |change| slots.directory.commit_blocking(change);
            let id = slots.directory.logs.create_by(&name, settings, commit)?;
            tracing::info!(log = name.as_str(), %id, "a log was created");
            Ok(LogSummary::of_new(name, id, settings))
        })
        .await
    }

    /// Changes settings of a named log, durably and at once.
    pub(crate) async fn configure(
        &self,
        name: &LogName,
        id: Option<LogId>,
        change: SettingsChange,
    ) -> Result<LogSummary, ServiceError> {
        check_record_limit(&change.settings(), &self.slots.directory.log_config)?;
        self.with_entry(name, id, move |slots, entry| {
            slots.configure((entry.name.clone(), entry.id), change)?;
            Ok(summary(slots, slots.directory.catalog()?.find(&entry.name, Some(entry.id))?))
        })
        .await
    }

    /// Deletes a log with its records and cursors, durably.
    ///
    /// # Errors
    /// `no_such_log`, `log_replaced`, or an I/O error, after which it may be deleted.
    pub async fn delete(&self, name: &LogName, id: Option<LogId>) -> Result<(), ServiceError> {
        self.with_entry(name, id, |slots, entry| {
            slots.delete((entry.name.clone(), entry.id))?;
            tracing::info!(log = entry.name.as_str(), id = %entry.id, "a log was deleted");
            Ok(())
        })
        .await
    }

    /// The cursors of a log, sorted by name; with `only`, just that one.
    ///
    /// # Errors
    /// `no_such_log`, `no_such_cursor`, `log_replaced`, `catalog_damaged`, or a failed read.
    pub async fn cursors(
        &self,
        name: &LogName,
        id: Option<LogId>,
        only: Option<String>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let name = name.clone();
        self.with_slots(move |slots| {
            let catalog = slots.directory.refresh()?;
            let entry = catalog.find(&name, id)?;
            Ok(CursorStatus::list(entry, only.as_deref(), slots.get(entry)?.info().next)?)
        })
        .await
    }

    /// Sets cursors of any logs, all or none, durably. The records before them are synced first, so that no power cut
    /// leaves a cursor beyond the end of its log.
    ///
    /// # Errors
    /// `cursor_mismatch`, `offset_out_of_range`, `bad_cursor`, those of [`LocalLogSet::get`], or an I/O error, after
    /// which they may be set.
    pub async fn set_cursors(
        &self,
        updates: Vec<(LogName, Option<LogId>, CursorUpdate)>,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let mut bound = Vec::new();
        let mut ends = Vec::new();
        for (name, id, update) in updates {
            let slot = self.slot(&name, id).await?;
            let offset = update.offset;
            let info = slot.info();
            if offset > info.next {
                return Err(ServiceError::OutOfRange {
                    offset,
                    lowest: info.lowest,
                    next: info.next,
                });
            }
            ends.push(info.next);
            bound.push((name, slot.id, update));
            if offset > info.committed {
                blocking(move || slot.changing(Log::sync)).await?;
            }
        }
        if bound.is_empty() {
            return Ok(Vec::new());
        }
        let cursors = self.commit(Change::SetCursors(bound)).await?.into_iter();
        Ok(cursors.zip(ends).map(|(cursor, next)| CursorStatus::of(cursor, next)).collect())
    }

    /// Deletes a cursor, durably.
    ///
    /// # Errors
    /// `no_such_cursor`, `cursor_mismatch`, those of [`LocalLogSet::get`], or an I/O error.
    pub async fn delete_cursor(
        &self,
        name: &LogName,
        id: Option<LogId>,
        cursor: String,
        expected: Expected,
    ) -> Result<(), ServiceError> {
        let id = self.with_entry(name, id, |_, entry| Ok(entry.id)).await?;
        self.commit(Change::DeleteCursor { name: name.clone(), id, cursor, expected })
            .await
            .map(drop)
    }

    async fn commit(&self, change: Change) -> Result<Vec<Cursor>, ServiceError> {
        if self.blocking.is_closed() {
            return Err(ServiceError::Closed);
        }
        Ok(self.slots.directory.commit(change).await.unwrap_or(Err(LogError::Closed))?)
    }

    /// Rejects further requests, finishes the appends that wait, then syncs and closes all logs.
    ///
    /// # Errors
    /// The first error of closing a log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.blocking.close();
        self.slots.default.end(LogError::Closed);
        let slots = Arc::clone(&self.slots);
        self.storage.close(move || slots.close()).await
    }
}

any_log_set!(LocalLogSet);

/// Logs what an operator has to know about the catalog at the start.
fn report(directory: &Directory) {
    match directory.refresh().and_then(|_| directory.logs.catalog().unlisted()) {
        Ok(unlisted) => unlisted.iter().for_each(|path| {
            tracing::warn!(
                "{} isn't in the catalog: it is neither served nor removed",
                path.display()
            );
        }),
        Err(error) => {
            let error = ServiceError::from(error);
            tracing::error!(
                "named logs, cursors and retention are stopped: {error}; {}",
                error.hint()
            );
        }
    }
}

fn summary(slots: &Slots, entry: &LogEntry) -> LogSummary {
    match slots.get(entry) {
        Ok(slot) => {
            LogSummary::of(entry, &slot.segments(), slot.info().refusal.map(|why| why.to_string()))
        }
        Err(error) => LogSummary::of(entry, &[], Some(error.to_string())),
    }
}
