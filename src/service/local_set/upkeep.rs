//! What a server does for all of its logs in the background: retention, syncs at intervals, and metrics.

use std::collections::HashMap;

use super::slots::Slots;
use crate::log::{LogEntry, LogId};
use crate::service::local::slot::SlotOwner;
use crate::service::log_set_stats;
use crate::service::retention::enforcer::RetentionEnforcer;
use crate::telemetry::LogSetStats;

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
    for slot in slots.directory.open_logs().all() {
        slot.if_open(|log| log.sync().inspect_err(|_| slot.publish(log)));
    }
}

pub(super) fn stats(slots: &Slots, has_disk_space: bool) -> LogSetStats {
    let n_open = slots.directory.open_logs().len() as u64;
    let Ok(catalog) = slots.directory.refresh() else {
        return LogSetStats { n_open, is_catalog_damaged: true, ..LogSetStats::default() };
    };
    let figures_of = |entry: &LogEntry| {
        let slot = slots.get(entry).ok()?;
        Some((slot.figures(has_disk_space), slot.meter.metrics().cloned()))
    };
    log_set_stats(&catalog, n_open, figures_of, |entry| Some(slots.get(entry).ok()?.info().next))
}
