//! What a server does for all of its logs in the background: retention, syncs at intervals, and metrics.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::slots::Slots;
use crate::log::{Catalog, LogEntry, LogId};
use crate::service::local::slot::SlotOwner;
use crate::service::retention::enforcer::RetentionEnforcer;
use crate::telemetry::{CursorStats, LogSetStats, NamedLogStats};

/// The most logs, and the most cursors, that get series of their own.
const MAX_LABELLED: usize = 1000;

/// Enforces the retention of all logs.
#[derive(Debug, Default)]
pub(super) struct SetRetention {
    enforcers: HashMap<LogId, RetentionEnforcer>,
}

impl SetRetention {
    pub(super) fn tick(&mut self, slots: &Slots) {
        // Without the catalog, holds are unknown.
        let Ok(catalog) = slots.directory.catalog() else { return };
        let mut enforcers = HashMap::with_capacity(self.enforcers.len());
        for entry in catalog.logs() {
            let retention = slots.directory.config.retention.with(&entry.settings);
            if retention.keeps_all() || slots.is_closed() {
                continue;
            }
            // Requests for the log report why it can't be opened.
            let Ok(slot) = slots.get(entry) else { continue };
            let mut enforcer = self.enforcers.remove(&entry.id).unwrap_or_default();
            let _named = slot.label().map(|log| tracing::error_span!("retention", log).entered());
            enforcer.tick(&slot, retention);
            enforcers.insert(entry.id, enforcer);
        }
        self.enforcers = enforcers;
    }
}

/// Syncs the named logs that are open. After a failure, a log rejects appends.
pub(super) fn sync_all(slots: &Slots) {
    for slot in slots.directory.open_slots() {
        slot.if_open(|log| log.sync().inspect_err(|_| slot.publish(log)));
    }
}

/// The metrics of the first logs by name, and of the cursors with the most lag.
pub(super) fn stats(slots: &Slots, has_disk_space: bool) -> LogSetStats {
    let n_open = slots.directory.open_slots().len() as u64;
    let Ok(catalog) = slots.directory.refresh() else {
        return LogSetStats { n_open, is_catalog_damaged: true, ..LogSetStats::default() };
    };
    let of_log = |entry: &LogEntry| {
        let slot = slots.get(entry).ok();
        NamedLogStats {
            name: entry.name.to_string(),
            figures: slot.as_ref().map(|slot| slot.figures(has_disk_space)),
            metrics: slot.and_then(|slot| slot.meter.metrics().cloned()),
        }
    };
    let named = catalog.logs().filter(|entry| !entry.name.is_default());
    LogSetStats {
        n_logs: catalog.n_named(),
        n_open,
        is_catalog_damaged: false,
        logs: named.take(MAX_LABELLED).map(of_log).collect(),
        cursors: cursor_stats(slots, &catalog),
    }
}

fn cursor_stats(slots: &Slots, catalog: &Catalog) -> Vec<CursorStats> {
    let mut cursors = Vec::new();
    for entry in catalog.logs().filter(|entry| entry.cursors().next().is_some()) {
        let Ok(slot) = slots.get(entry) else { continue };
        let next = slot.info().next;
        cursors.extend(entry.cursors().map(|cursor| CursorStats {
            log: slot.label().map(str::to_owned),
            name: cursor.name.clone(),
            offset: cursor.offset.0,
            lag_records: next.0.saturating_sub(cursor.offset.0),
        }));
    }
    cursors.sort_by_key(|cursor| Reverse(cursor.lag_records));
    cursors.truncate(MAX_LABELLED);
    cursors
}
