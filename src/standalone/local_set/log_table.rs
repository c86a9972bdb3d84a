//! An `OpenLog` for each log of a server that has been used.
//!
//! Invariant: a deleted log has no `OpenLog`, and is closed before its directory is removed.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::slice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use tokio::sync::watch;

use crate::locks::Mutex;
use crate::log::{
    Catalog, CatalogError, Change, FileFault, Log, LogEntry, LogError, LogId, LogName, LogReader,
    LogSettings, Offset, Release, TopicAction, TopicChange, overlap_syncs,
};
use crate::service::{Backlogs, DiskLevel, LogTable, ServedBucket, ServedLog, ServiceError};
use crate::standalone::local::directory::Directory;
use crate::standalone::local::open_log::OpenLog;

/// The `OpenLog`s of the default log, and of the named logs that have been used.
#[derive(Debug)]
pub(super) struct OpenLogTable {
    pub(super) directory: Arc<Directory>,
    pub(super) default: Arc<OpenLog>,
    disk: watch::Receiver<DiskLevel>,
    /// `None` once the server has closed its logs.
    named: Mutex<Option<HashMap<LogId, Arc<OpenLog>>>>,
    /// Set if a transaction was changed while the catalog couldn't be read, so that its logs couldn't follow.
    may_lag: AtomicBool,
    backlogs: Backlogs,
    /// Whether the directory had neither a record nor a named log at the start.
    was_empty: bool,
}

impl OpenLogTable {
    pub(super) fn new(
        directory: Arc<Directory>,
        default: Arc<OpenLog>,
        disk: watch::Receiver<DiskLevel>,
    ) -> OpenLogTable {
        let named = Mutex::new(Some(HashMap::new()));
        let was_empty = default.offsets().is_empty()
            && directory.cached().is_some_and(|catalog| catalog.n_named() == 0);
        OpenLogTable {
            directory,
            default,
            disk,
            named,
            backlogs: Backlogs::default(),
            was_empty,
            may_lag: AtomicBool::new(false),
        }
    }

    /// The `OpenLog` of a log, if it has one. Never blocks.
    fn existing(&self, id: LogId) -> Option<Arc<OpenLog>> {
        if id == LogId::default() {
            return Some(Arc::clone(&self.default));
        }
        self.named.lock().as_ref()?.get(&id).cloned()
    }

    /// The named logs that are open, and then the default log.
    pub(super) fn all_open(&self) -> impl Iterator<Item = Arc<OpenLog>> {
        self.default.open_logs.all().into_iter().chain([Arc::clone(&self.default)])
    }

    /// The `OpenLog` of a log. The first call looks at its files, but opens it only if it needs recovery. All callers
    /// wait for that recovery, because the `OpenLog` may show offsets that aren't durable until then.
    pub(super) fn get(&self, entry: &LogEntry) -> Result<Arc<OpenLog>, LogError> {
        let open_log = self.existing(entry.id).map_or_else(|| self.add(entry), Ok)?;
        if open_log.needs_recovery.load(Ordering::Acquire) {
            // A sync alone would not do: after a failed one, only recovery writes the records again.
            open_log.with_log(|_| Ok(()))?;
            open_log.needs_recovery.store(false, Ordering::Release);
        }
        Ok(open_log)
    }

    /// Like [`OpenLogTable::get`], but returns `None` where that would block.
    pub(super) fn try_get(&self, id: LogId) -> Option<Arc<OpenLog>> {
        self.existing(id).filter(|open_log| !open_log.needs_recovery.load(Ordering::Acquire))
    }

    /// Gives a log an `OpenLog`, unless another thread does so first.
    fn add(&self, entry: &LogEntry) -> Result<Arc<OpenLog>, LogError> {
        let directory = &self.directory;
        let peeked = directory.logs.catalog().read(entry);
        let lost_start = peeked.as_ref().map_or(Ok(None), LogReader::lost_start);
        let first_frames = peeked.as_ref().map(LogReader::first_frames).unwrap_or_default();

        let mut named = self.named.lock();
        // Under this lock, so that a later deletion, new setting or outcome finds the `OpenLog`.
        let catalog = directory.catalog()?;
        let entry = catalog.find_stored(&entry.name, Some(entry.id))?;
        let log = peeked?;
        let lost_start = lost_start?;
        // A log without any store can't be opened, and its `OpenLog` would pass for that of an empty log.
        if log.segments().is_empty() && !log.recovery().damage.is_empty() {
            let dir = directory.logs.catalog().path_of(entry);
            return Err(CatalogError::LogMissing { name: entry.name.to_string(), dir }.into());
        }

        let open_log =
            named.as_mut().ok_or(LogError::Closed)?.entry(entry.id).or_insert_with(|| {
                let meter = self.default.meter.for_named_log();
                let config = directory.config_of(&entry.settings, &meter);
                let open_log = OpenLog::new(
                    (entry.name.clone(), entry.id),
                    log.segments(),
                    &config,
                    meter,
                    Arc::clone(directory),
                    Arc::clone(&self.default.open_logs),
                );

                open_log.requires_keys.store(entry.settings.compact, Ordering::Relaxed);
                open_log.hide_before(entry.deleted_to);
                let needs_recovery = !log.recovery().is_clean() || lost_start.is_some();
                open_log.needs_recovery.store(needs_recovery, Ordering::Relaxed);
                open_log.set_lost_start(lost_start);
                open_log.as_ref().set_first_frames(first_frames);
                open_log.follow_catalog();
                Arc::new(open_log)
            });
        Ok(Arc::clone(open_log))
    }

    /// Lets logs follow the catalog after a change of their transaction, and returns those that have an `OpenLog`. The
    /// others follow when they get one. Never waits for the disk.
    pub(super) fn follow_transactions(&self, ids: &[LogId]) -> Vec<Arc<OpenLog>> {
        let open_logs = Vec::from_iter(ids.iter().filter_map(|id| self.existing(*id)));
        for open_log in &open_logs {
            if !open_log.follow_catalog() {
                self.may_lag.store(true, Ordering::Release);
            }
        }
        open_logs
    }

    /// Configures or deletes one log durably.
    pub(super) fn alter_log(&self, change: Change) -> Result<(), LogError> {
        self.commit(change.clone())?;
        if let Change::Delete { name, id } = &change {
            tracing::info!(log = name.as_str(), %id, "a log was deleted");
            self.directory.logs.note_deletions(slice::from_ref(&change));
        }
        self.finish(&[change])
    }

    /// Changes all logs of a topic durably, or none.
    pub(super) fn alter_topic(&self, change: &TopicChange) -> Result<(), LogError> {
        let plan = self.directory.logs.plan(change)?;
        if !matches!(change.action, TopicAction::Delete) {
            return self.execute(&plan);
        }
        self.commit(Change::All(plan.clone()))?;
        self.directory.logs.note_deletions(&plan);
        self.finish(&plan)
    }

    /// Applies changes of logs durably: all or none.
    pub(super) fn execute(&self, plan: &[Change]) -> Result<(), LogError> {
        let committed = self.directory.logs.execute(plan, |change| self.commit(change));
        let creates = |change: &Change| matches!(change, Change::Create { .. } | Change::Stage(_));
        if committed.is_err() && plan.iter().any(creates) {
            self.remove_deleted(&[]);
        }
        committed.and_then(|()| self.finish(plan))
    }

    /// Applies a change durably. One that fails may be in the catalog all the same, and then open logs have to follow.
    fn commit(&self, change: Change) -> Result<(), LogError> {
        let committed = self.directory.commit(change.clone());
        // A change that the catalog's rules have rejected was never written.
        if committed.as_ref().is_err_and(|error| !matches!(error, LogError::Catalog(_))) {
            self.follow_catalog(&change);
        }
        committed
    }

    fn follow_catalog(&self, failed: &Change) {
        match failed {
            Change::All(changes) => changes.iter().for_each(|change| self.follow_catalog(change)),
            // The caller reports the first error.
            Change::Configure { name, id, .. } => drop(self.reconfigure(name, *id)),
            Change::Delete { name, id } => {
                let catalog = self.directory.catalog();
                if catalog.is_ok_and(|catalog| catalog.find_stored(name, Some(*id)).is_err()) {
                    self.close_deleted(name, *id);
                }
            }
            _ => {}
        }
    }

    /// Makes `OpenLog`s and directories agree with committed changes, and returns the first error.
    pub(super) fn finish(&self, changes: &[Change]) -> Result<(), LogError> {
        let mut result = Ok(());
        for change in changes {
            match change {
                Change::Configure { name, id, .. } => {
                    result = result.and(self.reconfigure(name, *id));
                }
                Change::Delete { name, id } => self.close_deleted(name, *id),
                _ => {}
            }
        }
        if changes.iter().any(|change| matches!(change, Change::Delete { .. })) {
            self.remove_deleted(changes);
        }
        result
    }

    fn reconfigure(&self, name: &LogName, id: LogId) -> Result<(), LogError> {
        let settings = self.directory.catalog()?.find(name, Some(id))?.settings;
        let Some(open_log) = self.existing(id) else { return Ok(()) };
        open_log.requires_keys.store(settings.compact, Ordering::Relaxed);
        open_log.reconfigure(&self.directory.config_of(&settings, &open_log.meter))
    }

    fn close_deleted(&self, name: &LogName, id: LogId) {
        let open_log = self.named.lock().as_mut().and_then(|named| named.remove(&id));
        if let Some(open_log) = open_log {
            open_log.end(CatalogError::NoSuchLog { name: name.to_string() }.into());
            // The log is deleted, so a failure to sync its records doesn't matter.
            let _ = open_log.close();
        }
    }

    fn remove_deleted(&self, committed: &[Change]) {
        if let Err(error) = self.directory.remove_deleted(committed) {
            tracing::warn!(%error, "the files of a deleted log stay until the next start");
        }
    }

    /// Syncs the named logs that are open. After a failure, a log rejects appends.
    pub(super) fn sync_all(&self) {
        for open_log in self.default.open_logs.all() {
            open_log.if_open(|log| log.sync().inspect_err(|_| open_log.publish(log)));
        }
    }

    /// Makes the open logs reject appends whose active store was deleted or replaced.
    pub(super) fn check_stores(&self) {
        for open_log in self.all_open() {
            open_log.if_open(|log| open_log.check_store(log));
        }
    }

    /// Unloads idle producer tables if the tables exceed their budget, and warns if that isn't enough.
    pub(super) fn unload_idle_producers(&self) {
        let budget = &self.directory.producer_budget;
        let now = Instant::now();
        if budget.is_exceeded() {
            budget.unload_idle(now, self.directory.config.dedup_bytes);
            for open_log in self.all_open() {
                open_log.if_open(|log| open_log.save_idle_producers(log, now));
            }
        }
        budget.warn_if_exceeded(now);
    }

    /// Saves the bounds of the logs that this run hasn't opened, if a kill, an older version or a restore has left none.
    fn save_missing_bounds(&self) {
        let Some(catalog) = self.directory.cached() else { return };
        let reader = self.directory.logs.catalog();
        for entry in catalog.logs().filter(|entry| reader.lacks_bounds(entry)) {
            if let Err(error) = self.get(entry).and_then(|open_log| open_log.save_missing_bounds())
            {
                tracing::debug!(log = entry.name.as_str(), %error, "the log's bounds aren't saved");
            }
        }
    }

    /// Closes all logs, and returns the first error.
    pub(super) fn close(&self) -> Result<(), LogError> {
        self.save_missing_bounds();
        let named = self.named.lock().take().unwrap_or_default();
        let open_logs = Vec::from_iter([&self.default].into_iter().chain(named.values()));
        let closed = overlap_syncs(&open_logs, |open_log| {
            open_log.end(LogError::Closed);
            open_log.close()
        });
        self.directory.served.close();
        closed
    }
}

impl LogTable for OpenLogTable {
    fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.directory.catalog()
    }

    fn refresh_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        let catalog = self.directory.refresh()?;
        if self.may_lag.swap(false, Ordering::Acquire) {
            self.follow_transactions(&Vec::from_iter(catalog.logs().map(|entry| entry.id)));
        }
        Ok(catalog)
    }

    fn log(&self, entry: &LogEntry) -> Result<Box<dyn ServedLog + '_>, LogError> {
        Ok(Box::new(self.get(entry)?))
    }

    fn scrub_files(
        &self,
        _on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Vec<FileFault>, LogError> {
        let mut faults = Vec::from_iter(self.directory.scrub_catalog()?);
        for open_log in self.all_open() {
            faults.extend(open_log.if_open(Log::scrub_outcomes).transpose()?.flatten());
        }
        Ok(faults)
    }

    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError> {
        self.directory.logs.catalog().deleted_among(ids)
    }

    fn newly_lost_start(&self, entry: &LogEntry, log: &dyn ServedLog) -> Option<Range<Offset>> {
        let reader = self.directory.logs.catalog();
        reader.newly_lost_start(entry, log.first_local(), log.log_start()).ok()?
    }

    fn bucket(&self) -> Option<&Arc<ServedBucket>> {
        self.directory.bucket.get()
    }

    fn n_open(&self) -> usize {
        self.default.open_logs.len()
    }

    fn producer_table_bytes(&self) -> u64 {
        self.directory.producer_budget.used_bytes()
    }

    fn accepts_appends(&self) -> bool {
        self.disk.borrow().rejection.is_none()
    }

    fn lacks_space(&self) -> bool {
        !self.accepts_appends()
    }

    fn compatible_with(&self) -> Option<Release> {
        self.directory.config.compatible_with
    }

    fn compresses(&self) -> bool {
        self.directory.config.packing.compress
    }

    fn default_size_limit(&self) -> Option<u64> {
        self.directory.config.retention.max_bytes
    }

    fn segment_bytes(&self, settings: &LogSettings) -> u64 {
        settings.segment_bytes.unwrap_or(self.directory.log_config.segment_bytes)
    }

    fn backlogs(&self) -> &Backlogs {
        &self.backlogs
    }

    fn leading_term(&self) -> Option<u64> {
        Some(0)
    }

    fn was_empty_in(&self, _term: u64) -> bool {
        self.was_empty
    }

    fn commit_as_leader(&self, _term: u64, change: Change) -> Result<(), ServiceError> {
        Ok(self.directory.commit(change)?)
    }
}
