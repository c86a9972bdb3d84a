//! All logs of a directory, for async callers: the default log, named logs, and their cursors.
//!
//! A named log is opened at its first use, and the least recently used one is closed, so an idle log costs no thread
//! and no file descriptor.

mod backend;
mod log_table;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use self::backend::StandaloneBackend;
use self::log_table::OpenLogTable;
use super::local::directory::Directory;
use super::local::open_log::OpenLog;
use super::local::storage::Storage;
use crate::log::{Log, LogError, LogId, LogName, LogSet, SyncPolicy, max_segment_bytes};
use crate::service::health::ScrubState;
use crate::service::logs::warn_of_hole;
use crate::service::meter::Meter;
use crate::service::{
    Backend, DiskWatch, LocalLogSetConfig, LogHandle, LogRegistry, Logs, ServedBucket,
    ServiceError, disown_foreign_stores, export_logs, start_packer, start_retention,
};
use crate::telemetry::Metrics;

/// How often the open logs look whether their active stores still exist.
const STORE_INTERVAL: Duration = Duration::from_secs(2);

/// How often the server looks for idle producer tables.
const UNLOAD_INTERVAL: Duration = Duration::from_secs(5);

/// The logs of one directory. They share one queue budget, the storage threads, the disk monitor and retention.
#[derive(Debug)]
pub struct LocalLogSet {
    backend: Arc<StandaloneBackend>,
    logs: Logs,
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
        log.lower_segment_bytes(max_segment_bytes(config.retention.max_bytes));
        let log = Arc::new(log);
        let logs = LogSet::beside(&log).map_err(io::Error::other)?.with_max_logs(config.max_logs);
        match logs.catalog().settle_backup() {
            // `report` names a damaged catalog.
            Ok(()) | Err(LogError::Catalog(_) | LogError::NewerFormat { .. }) => {}
            // A log that isn't settled yet is settled when it is opened, or else fails to open.
            Err(error) => {
                tracing::warn!(%error, "can't abort the open transactions of a backup yet")
            }
        }

        let storage = Arc::new(Storage::start(&config.queue)?);
        let sync = log_config.sync;
        let LocalLogSetConfig { retention, packing, hold_bytes, .. } = config;
        let directory = Arc::new(Directory::new(logs, log_config, config, storage.waits.clone())?);
        report(&directory);
        save_missing_starts(&directory);
        let default = OpenLog::of_default(log, Meter::new(metrics), Arc::clone(&directory));
        let log_table =
            Arc::new(OpenLogTable::new(directory, Arc::new(default), storage.disk.subscribe()));

        let background = &storage.background;
        start_retention(Arc::clone(&log_table) as _, retention, background)?;
        let temporary = storage.temporary.clone();
        start_packer(Arc::clone(&log_table) as _, packing, hold_bytes, temporary, background)?;
        if let SyncPolicy::Interval(pause) = sync {
            let log_table = Arc::clone(&log_table);
            background.start("proglog-sync", pause, move || log_table.sync_all())?;
        }
        let checked = Arc::clone(&log_table);
        background.start("proglog-stores", STORE_INTERVAL, move || checked.check_stores())?;
        let unloaded = Arc::clone(&log_table);
        let unload = move || unloaded.unload_idle_producers();
        background.start("proglog-tables", UNLOAD_INTERVAL, unload)?;

        let backend = Arc::new(StandaloneBackend::new(log_table, storage));
        if let Some(metrics) = metrics {
            export_logs(&backend.log_table, backend.coordinator(), metrics);
        }
        let logs = Logs { backend: Arc::clone(&backend) as _ };
        logs.start_transaction_clock();
        Ok(LocalLogSet { backend, logs })
    }

    /// Monitors the disk from now on. Appends are rejected while it is nearly full. After an append met a full disk,
    /// appends resume as soon as there is free space.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        self.backend.default_log().watch_disk(watch)
    }

    /// Runs one pass of retention over all logs.
    #[cfg(test)]
    pub(crate) async fn run_retention(&self) {
        self.backend.storage.background.run_once("proglog-retain").await;
    }

    /// Runs one pass of the packer over all logs. That takes two ticks, since the first may only seal a segment.
    #[cfg(test)]
    pub(crate) async fn run_packer(&self) {
        for _ in 0..2 {
            self.backend.storage.background.run_once("proglog-pack").await;
        }
    }

    /// Returns the default log.
    #[must_use]
    pub fn log(&self) -> LogHandle {
        let copy = Arc::new(self.backend.default_log());
        LogHandle::new(&LogName::default(), LogId::default(), copy, Arc::clone(&self.backend) as _)
    }

    /// Returns all logs, with their cursors.
    #[must_use]
    pub const fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Creates the catalog, unless there is one, so that Kafka's clients get the same cluster id before and after the
    /// first topic is created. Blocks.
    pub(crate) fn create_catalog(&self) -> Result<(), ServiceError> {
        Ok(self.backend.log_table.directory.logs.catalog().file.create()?)
    }

    /// Gives the logs their bucket, before they are served. [`Logs::start_bucket`] begins the uploads.
    pub(crate) fn set_bucket(&self, served: Arc<ServedBucket>) {
        let _ = self.backend.log_table.directory.bucket.set(served);
    }

    /// Says where to record the damage that reads find, and the segments that logs have lost.
    pub(crate) fn set_scrub(&self, scrub: Arc<ScrubState>) {
        let log_table = &*self.backend.log_table;
        disown_foreign_stores(log_table, &scrub);
        let _ = log_table.directory.scrub.set(scrub);
        for open_log in log_table.all_open() {
            open_log.if_open(|log| open_log.note_lost_segments(log));
        }
    }

    /// Lets a server serve these logs.
    pub fn offer(&self, registry: &LogRegistry) {
        self.backend.storage.waits.connect(&registry.health_state.waits);
        registry.open(self.log());
    }

    /// Rejects further requests, finishes the appends that wait, then syncs and closes all logs.
    ///
    /// # Errors
    /// The first error of closing a log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.backend.close().await
    }
}

/// Logs what an operator has to know about the catalog at the start.
fn report(directory: &Directory) {
    if let Ok(catalog) = directory.refresh() {
        catalog.partitioned_topics().for_each(|logs| warn_of_hole(&logs));
    }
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

/// Saves the starts of the named logs that a restore or an older version has left without bounds. Such a log may never
/// be opened, and a backup would then take its deleted oldest segment for the work of retention.
fn save_missing_starts(directory: &Directory) {
    let Some(catalog) = directory.cached() else { return };
    for entry in catalog.logs().filter(|entry| !entry.name.is_default()) {
        if let Err(error) = directory.logs.catalog().save_missing_start(entry) {
            tracing::debug!(log = entry.name.as_str(), %error, "the log's start isn't saved");
        }
    }
}
