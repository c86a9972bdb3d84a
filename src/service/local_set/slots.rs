//! A slot for each log of a server that has been used.
//!
//! Invariant: a deleted log has no slot, and is closed before its directory is removed.

use std::collections::HashMap;
use std::sync::Arc;

use super::directory::Directory;
use crate::locks::Mutex;
use crate::log::{CatalogError, Change, LogEntry, LogError, LogId, LogName, SettingsChange};
use crate::service::local::slot::Slot;

/// The slots of the default log, and of the named logs that have been used.
#[derive(Debug)]
pub(super) struct Slots {
    pub(super) directory: Arc<Directory>,
    pub(super) default: Arc<Slot>,
    /// `None` once the server has closed its logs.
    named: Mutex<Option<HashMap<LogId, Arc<Slot>>>>,
    /// Held from the change of a log's entry until its slot agrees.
    altering: Mutex<()>,
}

impl Slots {
    pub(super) fn new(directory: Arc<Directory>, default: Arc<Slot>) -> Slots {
        Slots {
            directory,
            default,
            named: Mutex::new(Some(HashMap::new())),
            altering: Mutex::default(),
        }
    }

    /// The slot of a log, if it has one. Never blocks.
    pub(super) fn existing(&self, entry: &LogEntry) -> Option<Arc<Slot>> {
        match entry.name.is_default() {
            true => Some(Arc::clone(&self.default)),
            false => self.named.lock().as_ref()?.get(&entry.id).cloned(),
        }
    }

    /// The slot of a log. The first call looks at its files, but opens it only if it needs recovery.
    pub(super) fn get(&self, entry: &LogEntry) -> Result<Arc<Slot>, LogError> {
        if let Some(slot) = self.existing(entry) {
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
            ))
        });
        let slot = Arc::clone(slot);
        drop(named);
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
        self.directory.commit_blocking(Change::Configure { name: name.clone(), id, change })?;
        let catalog = self.directory.catalog()?;
        let entry = catalog.find(&name, Some(id))?;
        let Some(slot) = self.existing(entry) else { return Ok(()) };
        slot.reconfigure(&self.directory.config_of(&entry.settings, &slot.meter))
    }

    pub(super) fn delete(&self, (name, id): (LogName, LogId)) -> Result<(), LogError> {
        let _altering = self.altering.lock();
        self.directory.commit_blocking(Change::Delete { name: name.clone(), id })?;
        let slot = self.named.lock().as_mut().and_then(|named| named.remove(&id));
        if let Some(slot) = slot {
            slot.end(CatalogError::NoSuchLog { name: name.to_string() }.into());
            // Its records no longer matter.
            let _ = slot.close();
        }
        if let Err(error) = self.directory.logs.remove_deleted() {
            tracing::warn!(log = name.as_str(), %error, "the log is deleted, but its files stay until the next start");
        }
        Ok(())
    }

    pub(super) fn is_closed(&self) -> bool {
        self.named.lock().is_none()
    }

    /// Closes all logs, and returns the first error.
    pub(super) fn close(&self) -> Result<(), LogError> {
        let named = self.named.lock().take().unwrap_or_default();
        let close = |slot: &Arc<Slot>| {
            slot.end(LogError::Closed);
            slot.close()
        };
        [&self.default].into_iter().chain(named.values()).map(close).fold(Ok(()), Result::and)
    }
}
