//! Takes the baselines of a server's packed logs, and stores them in the catalog. That makes all further packs have
//! counts, and rules out a rollback to version 0.1.4.
//!
//! 1. As long as the catalog has no baselines, each leader takes its own at the start of its term, and keeps them in
//!    memory. The limits that it finds then may have been set for an older version. Later ones are new.
//! 2. Once all members can read counts and some log needs them, the leader takes the baselines again, and stores them.
//! 3. From then on, it only stores that a legacy limit has changed.

use crate::log::{Baseline, Baselines, Catalog, Change, LogEntry, SegmentInfo, StoredFeature};
use crate::service::logs::backend::LogTable;
use crate::service::retention::legacy::follow_limit;

/// Provides the baselines to the thread that enforces retention.
pub(super) struct BaselineKeeper {
    /// The server's `--retain-bytes`.
    default_limit: Option<u64>,
    /// The baselines of step 1, with their term.
    unstored: Option<(u64, Baselines)>,
}

impl BaselineKeeper {
    pub(super) const fn new(default_limit: Option<u64>) -> BaselineKeeper {
        BaselineKeeper { default_limit, unstored: None }
    }

    /// The baselines for the limits in `catalog`. This server has to lead in `term`.
    pub(super) fn refresh(
        &mut self,
        table: &dyn LogTable,
        catalog: &Catalog,
        term: u64,
    ) -> Baselines {
        if let Some(stored) = &catalog.baselines {
            let baselines = self.follow_limits(stored.clone(), catalog);
            if baselines != *stored {
                store(table, term, &baselines);
            }
            return baselines;
        }
        let baselines = match self.unstored.take() {
            Some((own_term, baselines)) if own_term == term => {
                self.follow_limits(baselines, catalog)
            }
            _ if table.was_empty_in(term) => Baselines::default(),
            _ => {
                let limited = catalog.logs().filter(|log| self.limit_of(log).is_some());
                take(table, catalog, limited, |log| self.limit_of(log))
            }
        };
        let needs_counts = || {
            // The copies of plain batches are packs, which are larger than their source.
            catalog.has_plain_batches
                || !baselines.is_empty()
                || catalog.logs().any(|log| self.needs_counts(table, catalog, log))
        };
        if table.may_write_formats_of(StoredFeature::COUNTS.since) && needs_counts() {
            let legacy_limit = |log: &LogEntry| baselines.get(log.id)?.legacy_limit;
            store(table, term, &take(table, catalog, catalog.logs(), legacy_limit));
        }
        self.unstored = Some((term, baselines.clone()));
        baselines
    }

    fn limit_of(&self, log: &LogEntry) -> Option<u64> {
        log.settings.size_limit(self.default_limit)
    }

    /// Whether a log is a reason to store the baselines. A plain log with a limit is one, or that limit would pass for
    /// a legacy one once the log is packed. But it is no reason to create a catalog, with which the Go original
    /// can't open the directory, unless a repair is about to write a pack.
    fn needs_counts(&self, table: &dyn LogTable, catalog: &Catalog, log: &LogEntry) -> bool {
        let has_catalog = catalog.n_named() > 0 || catalog.bucket.is_some();
        is_packed(table, catalog, log)
            || (self.limit_of(log).is_some() && (has_catalog || table.has_damaged_node()))
    }

    fn follow_limits(&self, mut baselines: Baselines, catalog: &Catalog) -> Baselines {
        for log in catalog.logs() {
            let Some(baseline) = baselines.get(log.id) else { continue };
            let legacy_limit = baseline
                .legacy_limit
                .and_then(|it| follow_limit(it, &log.settings, self.default_limit));
            if legacy_limit != baseline.legacy_limit {
                baselines.put(log.id, Baseline { legacy_limit, ..baseline.clone() });
            }
        }
        baselines
    }
}

/// Takes the baselines of those `logs` that are packed and have records.
fn take<'a>(
    table: &dyn LogTable,
    catalog: &Catalog,
    logs: impl Iterator<Item = &'a LogEntry>,
    legacy_limit: impl Fn(&LogEntry) -> Option<u64>,
) -> Baselines {
    let mut baselines = Baselines::default();
    for entry in logs {
        let legacy_limit = legacy_limit(entry);
        let is_packed = is_packed(table, catalog, entry);
        let Ok(log) = table.log(entry) else {
            // The log keeps its legacy limit for the time when it can be opened again.
            if is_packed {
                baselines.put(
                    entry.id,
                    Baseline { offsets: Default::default(), n_bytes: 0, legacy_limit },
                );
            }
            continue;
        };
        let offsets = log.offsets();
        let segments = log.segments();
        if !offsets.is_empty() && (is_packed || segments.iter().any(SegmentInfo::is_pack)) {
            let local_bytes = Baseline::bytes_of(&segments);
            let n_bytes = if offsets.start < log.first_local() { u64::MAX } else { local_bytes };
            baselines.put(entry.id, Baseline { offsets, n_bytes, legacy_limit });
        }
    }
    baselines
}

fn is_packed(table: &dyn LogTable, catalog: &Catalog, log: &LogEntry) -> bool {
    log.settings.compact || catalog.is_compressed(log, table.compresses())
}

fn store(table: &dyn LogTable, term: u64, baselines: &Baselines) {
    // Requests report the causes of a failure, such as a full disk, and the next check tries again.
    if let Err(error) = table.commit_as_leader(term, Change::SetBaselines(baselines.clone())) {
        tracing::debug!(%error, "the baselines of size limits aren't stored yet");
    }
}
