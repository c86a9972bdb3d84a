//! A slot for each log of a server that has been used.
//!
//! Invariant: a deleted log has no slot, and is closed before its directory is removed.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::watch;

use super::directory::Directory;
use crate::locks::Mutex;
use crate::log::{
    Catalog, CatalogError, Change, Changed, LogEntry, LogError, LogId, LogName, SettingsChange,
};
use crate::service::local::slot::{Slot, SlotOwner};
use crate::service::{DiskLevel, LogRef, LogTable, ServedLog};

/// The slots of the default log, and of the named logs that have been used.
#[derive(Debug)]
pub(super) struct Slots {
    pub(super) directory: Arc<Directory>,
    pub(super) default: Arc<Slot>,
    disk: watch::Receiver<DiskLevel>,
    /// `None` once the server has closed its logs.
    named: Mutex<Option<HashMap<LogId, Arc<Slot>>>>,
    /// Held from the change of a log's entry until its slot agrees.
    altering: Mutex<()>,
}

impl Slots {
    pub(super) fn new(
        directory: Arc<Directory>,
        default: Arc<Slot>,
        disk: watch::Receiver<DiskLevel>,
    ) -> Slots {
        Slots {
            directory,
            default,
            disk,
            named: Mutex::new(Some(HashMap::new())),
            altering: Mutex::default(),
        }
    }

    /// The slot of a log, if it has one. Never blocks.
    pub(super) fn existing(&self, id: LogId) -> Option<Arc<Slot>> {
        if id == LogId::default() {
            return Some(Arc::clone(&self.default));
        }
        self.named.lock().as_ref()?.get(&id).cloned()
    }

    /// The slot of a log. The first call looks at its files, but opens it only if it needs recovery.
    pub(super) fn get(&self, entry: &LogEntry) -> Result<Arc<Slot>, LogError> {
        if let Some(slot) = self.existing(entry.id) {
            return Ok(slot);
        }
        let directory = &self.directory;
        let peeked = directory.logs.catalog().read(entry);
        let mut named = self.named.lock();
        // Under this lock, so that a later deletion or new setting finds the slot.
        let catalog = directory.catalog()?;
        let entry = catalog.find(&entry.name, Some(entry.id))?;
        let log = peeked?;
        let slot = named.as_mut().ok_or(LogError::Closed)?.entry(entry.id).or_insert_with(|| {
            let meter = self.default.meter.for_named_log();
            let config = directory.config_of(&entry.settings, &meter);
            let owner = Some(Arc::clone(directory) as _);
            Arc::new(Slot::new(
                (entry.name.clone(), entry.id),
                log.segments(),
                &config,
                meter,
                owner,
                &directory.producer_budget,
            ))
        });
        let slot = Arc::clone(slot);
        drop(named);
        // A sync alone would not do: after a failed one, only recovery writes the records again.
        if !log.recovery().is_clean() {
            slot.with_log(|_| Ok(()))?;
        }
        Ok(slot)
    }

    pub(super) fn configure(
        &self,
        (name, id): (LogName, LogId),
        change: SettingsChange,
    ) -> Result<(), LogError> {
        let _altering = self.altering.lock();
        let change = Change::Configure { name: name.clone(), id, change };
        self.directory.served.commit_all(vec![change]).pop().transpose()?;
        let catalog = self.directory.catalog()?;
        let entry = catalog.find(&name, Some(id))?;
        let Some(slot) = self.existing(entry.id) else { return Ok(()) };
        slot.reconfigure(&self.directory.config_of(&entry.settings, &slot.meter))
    }

    /// Deletes logs durably, all with the same writes of the catalog. Returns a result for each.
    pub(super) fn delete_all(&self, logs: &[LogRef]) -> Vec<Changed> {
        let _altering = self.altering.lock();
        let changes = logs.iter().cloned().map(|(name, id)| Change::Delete { name, id });
        let results = self.directory.served.commit_all(changes.collect());
        // A write that has failed may have marked the logs all the same. Their slots are open, so their files stay.
        if !results.iter().any(Result::is_ok) {
            return results;
        }
        for ((name, id), _) in logs.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
            tracing::info!(log = name.as_str(), %id, "a log was deleted");
            let slot = self.named.lock().as_mut().and_then(|named| named.remove(id));
            if let Some(slot) = slot {
                slot.end(CatalogError::NoSuchLog { name: name.to_string() }.into());
                // The log is deleted, so a failure to sync its records doesn't matter.
                let _ = slot.close();
            }
        }
        if let Err(error) = self.directory.remove_deleted() {
            tracing::warn!(%error, "the files of a deleted log stay until the next start");
        }
        results
    }

    /// Syncs the named logs that are open. After a failure, a log rejects appends.
    pub(super) fn sync_all(&self) {
        for slot in self.directory.open_logs().all() {
            slot.if_open(|log| log.sync().inspect_err(|_| slot.publish(log)));
        }
    }

    /// Closes all logs, and returns the first error.
    pub(super) fn close(&self) -> Result<(), LogError> {
        let named = self.named.lock().take().unwrap_or_default();
        let close = |slot: &Arc<Slot>| {
            slot.end(LogError::Closed);
            slot.close()
        };
        let slots = [&self.default].into_iter().chain(named.values());
        let closed = slots.map(close).fold(Ok(()), Result::and);
        self.directory.served.close();
        closed
    }
}

impl LogTable for Slots {
    fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.directory.catalog()
    }

    fn refresh_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.directory.refresh()
    }

    fn log(&self, entry: &LogEntry) -> Result<Box<dyn ServedLog + '_>, LogError> {
        Ok(Box::new(self.get(entry)?))
    }

    fn n_open(&self) -> usize {
        self.directory.open_logs().len()
    }

    fn accepts_appends(&self) -> bool {
        self.disk.borrow().rejection.is_none()
    }

    fn enforces_retention(&self) -> bool {
        self.named.lock().is_some()
    }
}
