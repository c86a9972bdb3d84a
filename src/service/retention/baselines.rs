//! Keeps the catalog's baselines, and its note of the records that wait for the packer.
//!
//! 1. As long as the catalog has no baselines, each leader takes its own at the start of its term, and keeps them in
//!    memory. Only a log with records in packs without a count gets one, and its limit is then a legacy one.
//! 2. Once there is a bucket, or some log is packed or has a size limit, the leader stores the baselines. The packer
//!    waits for that, because its new packs have counts, and would hide the old ones from the next leader.
//! 3. From then on, it stores each change of a legacy limit, and of what the records of a log wait for.
//!
//! Until step 2, each server notes in its own memory what the records wait for, since any node may lead next.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::log::{Baseline, Baselines, Catalog, Change, LogEntry, Offset, Waiting};
use crate::retention::legacy::followed;
use crate::service::backend::{LogTable, ServedLog};
use crate::service::packer::KeepFrom;

/// Provides the baselines to the thread that enforces retention.
pub(super) struct BaselineKeeper {
    /// The server's `--retain-bytes`.
    default_limit: Option<u64>,
    /// The baselines of step 1, with their term.
    unstored: Option<(u64, Baselines)>,
    /// What the records of each log wait for, as long as the catalog has no baselines.
    waiting: Baselines,
}

impl BaselineKeeper {
    pub(super) fn new(default_limit: Option<u64>) -> BaselineKeeper {
        BaselineKeeper { default_limit, unstored: None, waiting: Baselines::default() }
    }

    /// The baselines for the limits in `catalog`. Only a server that leads, in `term`, needs and gets them.
    pub(super) fn refresh(
        &mut self,
        table: &dyn LogTable,
        catalog: &Catalog,
        term: Option<u64>,
    ) -> Baselines {
        if let Some(stored) = &catalog.baselines {
            let Some(term) = term else { return Baselines::default() };
            let baselines = self.follow_limits(stored.clone(), catalog);
            let baselines = self.follow_waiting(baselines, table, catalog);
            if baselines != *stored {
                store(table, term, baselines.clone());
            }
            return baselines;
        }
        self.waiting = self.follow_waiting(self.waiting.clone(), table, catalog);
        let baselines =
            term.map(|term| self.refresh_unstored(table, catalog, term)).unwrap_or_default();
        table.backlogs().set_unstored_baselines(self.with_waiting(&baselines));
        baselines
    }

    /// Takes steps 1 and 2.
    fn refresh_unstored(
        &mut self,
        table: &dyn LogTable,
        catalog: &Catalog,
        term: u64,
    ) -> Baselines {
        let baselines = match self.unstored.take() {
            Some((own_term, baselines)) if own_term == term => {
                self.follow_limits(baselines, catalog)
            }
            _ if table.was_empty_in(term) => Baselines::default(),
            _ => self.take(table, catalog),
        };
        if !baselines.is_empty() || self.needs_baselines(table, catalog) {
            store(table, term, self.with_waiting(&baselines));
        }
        self.unstored = Some((term, baselines.clone()));
        baselines
    }

    /// Takes the baselines of the logs that have records in packs without a count.
    fn take(&self, table: &dyn LogTable, catalog: &Catalog) -> Baselines {
        let mut baselines = Baselines::default();
        let compresses = table.does_any_member_compress();
        for entry in catalog.logs() {
            let legacy_limit = self.limit_of(entry);
            let is_packed = is_packed(catalog, entry, compresses);
            let Ok(log) = table.log(entry) else {
                // The log keeps its legacy limit for the time when it can be opened again.
                if is_packed {
                    let offsets = Default::default();
                    baselines.put(entry.id, Baseline { offsets, n_bytes: 0, legacy_limit });
                }
                continue;
            };

            // A server that writes counts has stored its baselines before it evicts the records of a packed log.
            let start = log.offsets().start;
            let is_evicted = start < log.first_local();
            if (is_packed && is_evicted) || has_uncounted(&*log) {
                let segments = log.segments();
                let offsets = Baseline::offsets_of(&segments, start);
                let n_bytes = if is_evicted { u64::MAX } else { Baseline::bytes_of(&segments) };
                baselines.put(entry.id, Baseline { offsets, n_bytes, legacy_limit });
            }
        }
        baselines
    }

    fn with_waiting(&self, baselines: &Baselines) -> Baselines {
        let mut all = self.waiting.clone();
        all.add_all(baselines);
        all
    }

    fn limit_of(&self, log: &LogEntry) -> Option<u64> {
        log.settings.size_limit(self.default_limit)
    }

    /// Whether there is a reason to store the baselines. A bucket is one, since records that were evicted without
    /// baselines later pass for packs without a count.
    fn needs_baselines(&self, table: &dyn LogTable, catalog: &Catalog) -> bool {
        let compresses = table.does_any_member_compress();
        table.bucket().is_some()
            || catalog
                .logs()
                .any(|log| is_packed(catalog, log, compresses) || self.limit_of(log).is_some())
    }

    fn follow_limits(&self, mut baselines: Baselines, catalog: &Catalog) -> Baselines {
        for log in catalog.logs() {
            let Some(baseline) = baselines.get(log.id) else { continue };
            let new = followed(baseline, &log.settings, self.default_limit);
            if new != *baseline {
                baselines.put(log.id, new);
            }
        }
        baselines
    }

    /// Notes what the records of each log wait for. A log without a limit is followed, too, because the change that
    /// ends its compression or compaction may give it one.
    fn follow_waiting(
        &self,
        mut baselines: Baselines,
        table: &dyn LogTable,
        catalog: &Catalog,
    ) -> Baselines {
        let does_any_compress = table.does_any_member_compress();
        let is_compression_known = table.is_compression_known();
        let mut has_changed = false;

        for entry in catalog.logs() {
            let stored = baselines.waiting(entry.id);
            // A member that is away may be the one that has the flag.
            let by_default = does_any_compress
                || (!is_compression_known && stored.compress_to == Waiting::NO_END);
            let compresses = catalog.is_compressed(entry, by_default);
            let waiting = if self.limit_of(entry).is_some() {
                let Ok(log) = table.log(entry) else { continue };
                follow_limited(stored, entry, &*log, compresses)
            } else {
                // No limit has kept the waiting records few, so none go on waiting after a change.
                stored.follow(&entry.settings, compresses, Offset(0))
            };
            if waiting != stored {
                baselines.put_waiting(entry.id, waiting);
                has_changed = true;
            }
        }

        // Each change writes all entries, so a deleted log alone is no reason for one.
        if has_changed {
            baselines.keep_only(&BTreeSet::from_iter(catalog.logs().map(|log| log.id)));
        }
        baselines
    }
}

/// What the records of a log with a size limit wait for now.
fn follow_limited(
    stored: Waiting,
    entry: &LogEntry,
    log: &dyn ServedLog,
    compresses: bool,
) -> Waiting {
    let mut waiting = stored.follow(&entry.settings, compresses, log.offsets().end);
    if waiting.compact_to > stored.compact_to {
        // The records within the earlier lag haven't waited, so they go on counting, if the log can be read.
        let mut earlier = entry.clone();
        earlier.settings.compact_min_lag = stored.lag_ms.map(Duration::from_millis);
        if let Ok(end) = KeepFrom::default().lowered_for_lag(log, &earlier, waiting.compact_to) {
            waiting.compact_to = end.max(stored.compact_to);
        }
    }
    waiting
}

/// Whether some records on the disk are in packs without a count, or may be.
fn has_uncounted(log: &dyn ServedLog) -> bool {
    log.segments().iter().any(|segment| segment.may_be_pack() && !segment.is_gap)
        && !log.pack_status().is_ok_and(|status| !status.has_uncounted)
}

fn is_packed(catalog: &Catalog, log: &LogEntry, compresses: bool) -> bool {
    log.settings.compact || catalog.is_compressed(log, compresses)
}

fn store(table: &dyn LogTable, term: u64, baselines: Baselines) {
    // Requests report the causes of a failure, such as a full disk, and the next check tries again.
    if let Err(error) = table.commit_as_leader(term, Change::SetBaselines(baselines)) {
        tracing::debug!(%error, "the baselines of size limits aren't stored yet");
    }
}
