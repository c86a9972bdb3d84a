//! A server's directory: its catalog, and which named logs are open.

use std::io;
use std::sync::{Arc, OnceLock};

use super::served_catalog::ServedCatalog;
use crate::log::directory::open_logs::OpenLogs;
use crate::log::producers::{MAX_TABLES_BYTES, ProducerBudget};
use crate::log::{
    Catalog, CatalogError, Change, FileFault, Log, LogConfig, LogError, LogId, LogName, LogReader,
    LogSet, LogSettings, Numbers, Offset, SyncPolicy, TimeRules,
};
use crate::service::health::{DiskWaits, ScrubState};
use crate::service::meter::Meter;
use crate::service::{LocalLogSetConfig, ServedBucket};
use crate::standalone::local::open_log::{OpenLog, OpenLogOwner};

/// The state of the directory that `OpenLog`s share. It doesn't own the `OpenLog`s.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) logs: LogSet,
    /// The configuration of the default log.
    pub(super) log_config: LogConfig,
    pub(super) config: LocalLogSetConfig,
    pub(super) served: ServedCatalog,
    pub(super) producer_budget: Arc<ProducerBudget>,
    pub(super) bucket: OnceLock<Arc<ServedBucket>>,
    pub(super) scrub: OnceLock<Arc<ScrubState>>,
    open: OpenLogs<OpenLog>,
}

impl Directory {
    pub(super) fn new(
        logs: LogSet,
        log_config: LogConfig,
        config: LocalLogSetConfig,
        waits: DiskWaits,
    ) -> io::Result<Directory> {
        let served = ServedCatalog::start(Arc::clone(&logs.catalog().file), waits)?;
        let open = OpenLogs::new(config.max_open_logs);
        let producer_budget = ProducerBudget::new(config.dedup_bytes, MAX_TABLES_BYTES);
        Ok(Directory {
            logs,
            log_config,
            config,
            served,
            producer_budget,
            bucket: OnceLock::new(),
            scrub: OnceLock::new(),
            open,
        })
    }

    /// The catalog in memory. Never blocks.
    pub(super) fn cached(&self) -> Option<Arc<Catalog>> {
        self.served.cached()
    }

    /// The catalog with all logs, but maybe with old cursors: other processes change only those.
    pub(super) fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.cached().map_or_else(|| self.refresh(), Ok)
    }

    /// The catalog with the cursors that other processes have set.
    pub(super) fn refresh(&self) -> Result<Arc<Catalog>, LogError> {
        self.served.latest()
    }

    /// Writes a damaged catalog anew, or else returns the fault. Blocks.
    pub(super) fn scrub_catalog(&self) -> Result<Option<FileFault>, LogError> {
        let file = &self.logs.catalog().file;
        match file.scrub() {
            Err(error @ LogError::Catalog(CatalogError::Damaged { .. })) => {
                let mut message = format!(
                    "{error}: put the file back, since a restart doesn't help; otherwise `proglog verify` says what to do"
                );
                if self.cached().is_some_and(|catalog| !catalog.access().is_empty()) {
                    message += ". Until then, the stored ACL rules and users count, but can't be changed. An older \
                                file brings back deleted ones";
                }
                Ok(Some(FileFault { path: file.path(), message }))
            }
            scrubbed => scrubbed,
        }
    }

    /// Creates an empty log durably. Blocks.
    pub(super) fn create(
        &self,
        (name, id): (&LogName, LogId),
        settings: LogSettings,
    ) -> Result<(), LogError> {
        let prepared = self.logs.prepare((name, id), settings, Offset(0));
        prepared
            .and_then(|change| self.commit(change))
            .inspect(|()| tracing::info!(log = name.as_str(), %id, "a log was created"))
            .inspect_err(|_| self.logs.abandon(name, id))
    }

    /// Applies a change durably. Blocks.
    pub(super) fn commit(&self, change: Change) -> Result<(), LogError> {
        self.served.commit_all(vec![change]).pop().transpose().map(drop)
    }

    /// Removes the directories of the deleted logs, and then their marks. Blocks.
    pub(super) fn remove_deleted(&self, committed: &[Change]) -> Result<(), LogError> {
        let forgotten = self.served.commit_all(self.logs.remove_directories(committed)?);
        forgotten.into_iter().try_for_each(|result| result.map(drop))
    }

    /// The configuration of a named log. The limit on requests follows from the default log's records, so no other
    /// log takes larger ones.
    pub(super) fn config_of(&self, settings: &LogSettings, meter: &Meter) -> LogConfig {
        let config = settings.apply_with_limit(&self.log_config, self.config.retention.max_bytes);
        LogConfig {
            max_record_bytes: config.max_record_bytes.min(self.log_config.max_record_bytes),
            // One thread syncs all logs at intervals.
            sync: if config.sync == SyncPolicy::Always { config.sync } else { SyncPolicy::Never },
            observer: meter.observer(),
            ..config
        }
    }
}

impl OpenLogOwner for Directory {
    fn open(&self, open_log: &OpenLog) -> Result<Log, LogError> {
        let catalog = self.catalog()?;
        let entry = catalog.find_stored(&open_log.name, Some(open_log.id))?;
        match self.logs.open_entry(entry, self.config_of(&entry.settings, &open_log.meter)) {
            // A damaged log fails to open only if it has no store at all.
            Err(LogError::Damaged { dir, .. }) => {
                Err(CatalogError::LogMissing { name: entry.name.to_string(), dir }.into())
            }
            opened => opened,
        }
    }

    fn peek(&self, open_log: &OpenLog) -> Result<LogReader, LogError> {
        self.logs.catalog().read(self.catalog()?.find_stored(&open_log.name, Some(open_log.id))?)
    }

    fn latest_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.refresh()
    }

    fn hold_bytes(&self) -> u64 {
        self.config.hold_bytes
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.cached()
    }

    fn damaged_catalog(&self) -> LogError {
        CatalogError::Damaged { path: self.logs.catalog().file.path(), reason: "it can't be read" }
            .into()
    }

    fn commit(&self, change: Change) -> Result<(), LogError> {
        Directory::commit(self, change)
    }

    fn rewind_cursors(&self, open_log: &OpenLog, log: &Log) -> Result<(), LogError> {
        self.logs.catalog().rewind_cursors(&open_log.name, open_log.id, log)
    }

    fn bucket(&self) -> Option<&Arc<ServedBucket>> {
        self.bucket.get()
    }

    fn note_damage(&self, error: &LogError) {
        if let Some(scrub) = self.scrub.get() {
            scrub.note(error);
        }
    }

    fn is_catalog_durable(&self) -> bool {
        self.served.is_durable()
    }

    fn forget_aborts(&self, open_log: &OpenLog, numbers: Vec<u64>) {
        // If this change fails, the next save repeats it.
        drop(self.served.submit(vec![Change::ForgetAborts(
            open_log.name.clone(),
            open_log.id,
            numbers,
        )]));
    }

    fn numbers(&self, open_log: &OpenLog) -> Option<Numbers> {
        Some(self.cached()?.find_stored(&open_log.name, Some(open_log.id)).ok()?.numbers.clone())
    }

    fn open_logs(&self) -> &OpenLogs<OpenLog> {
        &self.open
    }

    fn time_rules(&self, open_log: &OpenLog) -> TimeRules {
        let catalog = open_log.label().and_then(|_| self.cached());
        catalog.map(|catalog| catalog.time_rules(&open_log.name)).unwrap_or_default()
    }
}
