//! A server's directory: its catalog, its configuration, and the budget of its producer tables.

use std::io;
use std::sync::{Arc, OnceLock};

use super::served_catalog::ServedCatalog;
use crate::log::producers::{MAX_TABLES_BYTES, ProducerBudget};
use crate::log::{
    Catalog, CatalogError, Change, FileFault, LogConfig, LogError, LogId, LogName, LogSet,
    LogSettings, Offset, SyncPolicy,
};
use crate::service::health::{DiskWaits, ScrubState};
use crate::service::meter::Meter;
use crate::service::{LocalLogSetConfig, ServedBucket};

/// The state of the directory that `OpenLog`s share. It doesn't own the `OpenLog`s.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) logs: LogSet,
    /// The configuration of the default log.
    pub(crate) log_config: LogConfig,
    pub(crate) config: LocalLogSetConfig,
    pub(crate) served: ServedCatalog,
    pub(crate) producer_budget: Arc<ProducerBudget>,
    pub(crate) bucket: OnceLock<Arc<ServedBucket>>,
    pub(crate) scrub: OnceLock<Arc<ScrubState>>,
}

impl Directory {
    pub(crate) fn new(
        logs: LogSet,
        log_config: LogConfig,
        config: LocalLogSetConfig,
        waits: DiskWaits,
    ) -> io::Result<Directory> {
        let served = ServedCatalog::start(Arc::clone(&logs.catalog().file), waits)?;
        let producer_budget = ProducerBudget::new(config.dedup_bytes, MAX_TABLES_BYTES);
        Ok(Directory {
            logs,
            log_config,
            config,
            served,
            producer_budget,
            bucket: OnceLock::new(),
            scrub: OnceLock::new(),
        })
    }

    /// The catalog in memory; `None` if reading it has failed. Never blocks.
    pub(crate) fn cached(&self) -> Option<Arc<Catalog>> {
        self.logs.catalog().file.cached()
    }

    /// The catalog with all logs, but maybe with old cursors: other processes change only those.
    pub(crate) fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.cached().map_or_else(|| self.refresh(), Ok)
    }

    /// The catalog with the cursors that other processes have set. The file is read only if they have changed it.
    pub(crate) fn refresh(&self) -> Result<Arc<Catalog>, LogError> {
        self.logs.catalog().file.load()
    }

    /// The error of a request that needs the catalog while it can't be read. Never blocks.
    pub(super) fn damaged_catalog(&self) -> LogError {
        let path = self.logs.catalog().file.path();
        CatalogError::Damaged { path, reason: "it can't be read" }.into()
    }

    /// Records the error of a read, if it shows damage. Never blocks.
    pub(super) fn note_damage(&self, error: &LogError) {
        if let Some(scrub) = self.scrub.get() {
            scrub.note(error);
        }
    }

    /// Writes a damaged catalog anew, or else returns the fault. Blocks.
    pub(crate) fn scrub_catalog(&self) -> Result<Option<FileFault>, LogError> {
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
    pub(crate) fn create(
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
    pub(crate) fn commit(&self, change: Change) -> Result<(), LogError> {
        self.served.commit_all(vec![change]).pop().transpose().map(drop)
    }

    /// Removes the directories of the deleted logs, and then their marks. Blocks.
    pub(crate) fn remove_deleted(&self, committed: &[Change]) -> Result<(), LogError> {
        let forgotten = self.served.commit_all(self.logs.remove_directories(committed)?);
        forgotten.into_iter().try_for_each(|result| result.map(drop))
    }

    /// The configuration of a named log. The limit on requests follows from the default log's records, so no other
    /// log takes larger ones.
    pub(crate) fn config_of(&self, settings: &LogSettings, meter: &Meter) -> LogConfig {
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
