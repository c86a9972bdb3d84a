//! A server's directory: its view of the catalog, changes that share a write, and which named logs are open.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use tokio::sync::oneshot;
use tokio::task;

use super::config::LocalLogSetConfig;
use crate::locks::Mutex;
use crate::log::open_logs::OpenLogs;
use crate::log::{
    Catalog, Change, Cursor, Log, LogConfig, LogError, LogReader, LogSet, LogSettings, Offset,
    SyncPolicy,
};
use crate::service::kept_for_hold;
use crate::service::local::slot::{Slot, SlotOwner};
use crate::service::meter::Meter;

type Changed = Result<Vec<Cursor>, LogError>;
type Waiting = (Change, oneshot::Sender<Changed>);

/// What slots need of the directory. It doesn't own them.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) logs: LogSet,
    /// That of the default log.
    pub(super) log_config: LogConfig,
    pub(super) config: LocalLogSetConfig,
    /// The catalog when it was last read. Other processes change only its cursors. `None` if reading it failed.
    catalog: ArcSwapOption<Catalog>,
    /// Makes reading the catalog and storing it one step, so that an old one never replaces a newer one.
    refreshing: Mutex<()>,
    /// The changes that wait for the next write; `None` while nothing is being written.
    changes: Mutex<Option<Vec<Waiting>>>,
    open: OpenLogs<Slot>,
}

impl Directory {
    pub(super) fn new(logs: LogSet, log_config: LogConfig, config: LocalLogSetConfig) -> Directory {
        let catalog = ArcSwapOption::empty();
        let refreshing = Mutex::default();
        let changes = Mutex::default();
        let open = OpenLogs::new(config.max_open_logs);
        Directory { logs, log_config, config, catalog, refreshing, changes, open }
    }

    /// The catalog in memory. Never blocks.
    pub(super) fn cached(&self) -> Option<Arc<Catalog>> {
        self.catalog.load_full()
    }

    /// The catalog with all logs, but maybe with old cursors.
    pub(super) fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.cached().map_or_else(|| self.refresh(), Ok)
    }

    /// Reads the catalog, with the cursors that other processes have set.
    pub(super) fn refresh(&self) -> Result<Arc<Catalog>, LogError> {
        let _refreshing = self.refreshing.lock();
        let read = self.logs.list();
        self.catalog.store(read.as_ref().ok().cloned());
        read
    }

    /// Applies a change durably. Those that wait together share one write.
    pub(super) fn commit(self: &Arc<Self>, change: Change) -> oneshot::Receiver<Changed> {
        let (sender, result) = oneshot::channel();
        let mut changes = self.changes.lock();
        if changes.is_none() {
            let directory = Arc::clone(self);
            task::spawn_blocking(move || while directory.write_changes() {});
        }
        changes.get_or_insert_default().push((change, sender));
        result
    }

    pub(super) fn commit_blocking(self: &Arc<Self>, change: Change) -> Result<(), LogError> {
        self.commit(change).blocking_recv().unwrap_or(Err(LogError::Closed)).map(drop)
    }

    /// Writes the changes that wait. Returns whether there were any.
    fn write_changes(&self) -> bool {
        let mut waiting = self.changes.lock();
        let (changes, senders): (Vec<_>, Vec<_>) = waiting.take().into_iter().flatten().unzip();
        if changes.is_empty() {
            return false;
        }
        *waiting = Some(Vec::new());
        drop(waiting);
        let results = self.logs.catalog().file.change_all(&changes);
        let results = results.unwrap_or_else(|error| vec![Err(error); changes.len()]);
        // After a failure the next call reads it again.
        let _ = self.refresh();
        for (sender, result) in senders.into_iter().zip(results) {
            let _ = sender.send(result);
        }
        true
    }

    /// The configuration of a named log. The limit on requests follows from the default log's records, so no other
    /// log takes larger ones.
    pub(super) fn config_of(&self, settings: &LogSettings, meter: &Meter) -> LogConfig {
        let config = settings.apply_to(&self.log_config);
        LogConfig {
            max_record_bytes: config.max_record_bytes.min(self.log_config.max_record_bytes),
            // One thread syncs all logs at intervals.
            sync: if config.sync == SyncPolicy::Always { config.sync } else { SyncPolicy::Never },
            observer: meter.observer(),
            ..config
        }
    }
}

impl SlotOwner for Directory {
    fn open(&self, slot: &Slot) -> Result<Log, LogError> {
        let catalog = self.catalog()?;
        let entry = catalog.find(&slot.name, Some(slot.id))?;
        self.logs.open_entry(entry, self.config_of(&entry.settings, &slot.meter))
    }

    fn peek(&self, slot: &Slot) -> Result<LogReader, LogError> {
        self.logs.catalog().read(self.catalog()?.find(&slot.name, Some(slot.id))?)
    }

    fn held_before(&self, slot: &Slot, before: Offset) -> Result<Offset, LogError> {
        let hold = self.refresh()?.find(&slot.name, Some(slot.id))?.hold();
        Ok(kept_for_hold(&slot.name, &slot.segments(), before, hold, self.config.hold_bytes))
    }

    fn open_logs(&self) -> &OpenLogs<Slot> {
        &self.open
    }
}
