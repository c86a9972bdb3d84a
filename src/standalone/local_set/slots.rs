//! A slot for each log of a server that has been used.
//!
//! Invariant: a deleted log has no slot, and is closed before its directory is removed.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::slice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use tokio::sync::watch;

use super::directory::Directory;
use crate::locks::Mutex;
use crate::log::{
    Catalog, CatalogError, Change, FileFault, Log, LogEntry, LogError, LogId, LogName, LogReader,
    LogSettings, Offset, Release, TopicAction, TopicChange, overlap_syncs,
};
use crate::service::{Backlogs, DiskLevel, LogTable, ServedBucket, ServedLog, ServiceError};
use crate::standalone::local::slot::{Slot, SlotOwner};

/// The slots of the default log, and of the named logs that have been used.
#[derive(Debug)]
pub(super) struct Slots {
    pub(super) directory: Arc<Directory>,
    pub(super) default: Arc<Slot>,
    disk: watch::Receiver<DiskLevel>,
    /// `None` once the server has closed its logs.
    named: Mutex<Option<HashMap<LogId, Arc<Slot>>>>,
    /// Set if a transaction was changed while the catalog couldn't be read, so that its logs couldn't follow.
    may_lag: AtomicBool,
    backlogs: Backlogs,
    /// Whether the directory had neither a record nor a named log at the start.
    was_empty: bool,
}

impl Slots {
    pub(super) fn new(
        directory: Arc<Directory>,
        default: Arc<Slot>,
        disk: watch::Receiver<DiskLevel>,
    ) -> Slots {
        let named = Mutex::new(Some(HashMap::new()));
        let was_empty = default.offsets().is_empty()
            && directory.cached().is_some_and(|catalog| catalog.n_named() == 0);
        Slots {
            directory,
            default,
            disk,
            named,
            backlogs: Backlogs::default(),
            was_empty,
            may_lag: AtomicBool::new(false),
        }
    }

    /// The slot of a log, if it has one. Never blocks.
    fn existing(&self, id: LogId) -> Option<Arc<Slot>> {
        if id == LogId::default() {
            return Some(Arc::clone(&self.default));
        }
        self.named.lock().as_ref()?.get(&id).cloned()
    }

    /// The slot of a log. The first call looks at its files, but opens it only if it needs recovery. All callers
    /// wait for that recovery, because the slot may show offsets that aren't durable until then.
    pub(super) fn get(&self, entry: &LogEntry) -> Result<Arc<Slot>, LogError> {
        let slot = self.existing(entry.id).map_or_else(|| self.add(entry), Ok)?;
        if slot.needs_recovery.load(Ordering::Acquire) {
            // A sync alone would not do: after a failed one, only recovery writes the records again.
            slot.with_log(|_| Ok(()))?;
            slot.needs_recovery.store(false, Ordering::Release);
        }
        Ok(slot)
    }

    /// Like [`Slots::get`], but returns `None` where that would block.
    pub(super) fn try_get(&self, id: LogId) -> Option<Arc<Slot>> {
        self.existing(id).filter(|slot| !slot.needs_recovery.load(Ordering::Acquire))
    }

    /// Gives a log a slot, unless another thread does so first.
    fn add(&self, entry: &LogEntry) -> Result<Arc<Slot>, LogError> {
        let directory = &self.directory;
        let peeked = directory.logs.catalog().read(entry);
        let lost_start = peeked.as_ref().map_or(Ok(None), LogReader::lost_start);
        let first_frames = peeked.as_ref().map(LogReader::first_frames).unwrap_or_default();

        let mut named = self.named.lock();
        // Under this lock, so that a later deletion, new setting or outcome finds the slot.
        let catalog = directory.catalog()?;
        let entry = catalog.find_stored(&entry.name, Some(entry.id))?;
        let log = peeked?;
        let lost_start = lost_start?;
        // A log without any store can't be opened, and its slot would pass for that of an empty log.
        if log.segments().is_empty() && !log.recovery().damage.is_empty() {
            let dir = directory.logs.catalog().path_of(entry);
            return Err(CatalogError::LogMissing { name: entry.name.to_string(), dir }.into());
        }

        let slot = named.as_mut().ok_or(LogError::Closed)?.entry(entry.id).or_insert_with(|| {
            let meter = self.default.meter.for_named_log();
            let config = directory.config_of(&entry.settings, &meter);
            let owner = Arc::clone(directory) as _;
            let slot = Slot::new(
                (entry.name.clone(), entry.id),
                log.segments(),
                &config,
                meter,
                owner,
                &directory.producer_budget,
            );

            slot.requires_keys.store(entry.settings.compact, Ordering::Relaxed);
            slot.hide_before(entry.deleted_to);
            let needs_recovery = !log.recovery().is_clean() || lost_start.is_some();
            slot.needs_recovery.store(needs_recovery, Ordering::Relaxed);
            slot.set_lost_start(lost_start);
            slot.as_ref().set_first_frames(first_frames);
            slot.follow_catalog();
            Arc::new(slot)
        });
        Ok(Arc::clone(slot))
    }

    /// Lets logs follow the catalog after a change of their transaction, and returns those that have a slot. The others
    /// follow when they get one. Never waits for the disk.
    pub(super) fn follow_transactions(&self, ids: &[LogId]) -> Vec<Arc<Slot>> {
        let slots = Vec::from_iter(ids.iter().filter_map(|id| self.existing(*id)));
        for slot in &slots {
            if !slot.follow_catalog() {
                self.may_lag.store(true, Ordering::Release);
            }
        }
        slots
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

    /// Makes slots and directories agree with committed changes, and returns the first error.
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
        let Some(slot) = self.existing(id) else { return Ok(()) };
        slot.requires_keys.store(settings.compact, Ordering::Relaxed);
        slot.reconfigure(&self.directory.config_of(&settings, &slot.meter))
    }

    fn close_deleted(&self, name: &LogName, id: LogId) {
        let slot = self.named.lock().as_mut().and_then(|named| named.remove(&id));
        if let Some(slot) = slot {
            slot.end(CatalogError::NoSuchLog { name: name.to_string() }.into());
            // The log is deleted, so a failure to sync its records doesn't matter.
            let _ = slot.close();
        }
    }

    fn remove_deleted(&self, committed: &[Change]) {
        if let Err(error) = self.directory.remove_deleted(committed) {
            tracing::warn!(%error, "the files of a deleted log stay until the next start");
        }
    }

    /// Syncs the named logs that are open. After a failure, a log rejects appends.
    pub(super) fn sync_all(&self) {
        for slot in self.directory.open_logs().all() {
            slot.if_open(|log| log.sync().inspect_err(|_| slot.publish(log)));
        }
    }

    /// Makes the open logs reject appends whose active store was deleted or replaced.
    pub(super) fn check_stores(&self) {
        for slot in self.directory.open_logs().all().iter().chain([&self.default]) {
            slot.if_open(|log| slot.check_store(log));
        }
    }

    /// Unloads idle producer tables if the tables exceed their budget, and warns if that isn't enough.
    pub(super) fn unload_idle_producers(&self) {
        let budget = &self.directory.producer_budget;
        let now = Instant::now();
        if budget.is_exceeded() {
            budget.unload_idle(now, self.directory.config.dedup_bytes);
            for slot in self.directory.open_logs().all().iter().chain([&self.default]) {
                slot.if_open(|log| slot.save_idle_producers(log, now));
            }
        }
        budget.warn_if_exceeded(now);
    }

    /// Saves the bounds of the logs that this run hasn't opened, if a kill, an older version or a restore has left none.
    fn save_missing_bounds(&self) {
        let Some(catalog) = self.directory.cached() else { return };
        let reader = self.directory.logs.catalog();
        for entry in catalog.logs().filter(|entry| reader.lacks_bounds(entry)) {
            if let Err(error) = self.get(entry).and_then(|slot| slot.save_missing_bounds()) {
                tracing::debug!(log = entry.name.as_str(), %error, "the log's bounds aren't saved");
            }
        }
    }

    /// Closes all logs, and returns the first error.
    pub(super) fn close(&self) -> Result<(), LogError> {
        self.save_missing_bounds();
        let named = self.named.lock().take().unwrap_or_default();
        let slots = Vec::from_iter([&self.default].into_iter().chain(named.values()));
        let closed = overlap_syncs(&slots, |slot| {
            slot.end(LogError::Closed);
            slot.close()
        });
        self.directory.served.close();
        closed
    }
}

impl LogTable for Slots {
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
        for slot in self.directory.open_logs().all().iter().chain([&self.default]) {
            faults.extend(slot.if_open(Log::scrub_outcomes).transpose()?.flatten());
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
        self.directory.open_logs().len()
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
