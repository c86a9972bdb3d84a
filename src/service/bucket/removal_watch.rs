//! Notices the changes of the catalog that let records go, so that the bucket saves the state before them.
//!
//! Comparing two cuts isn't enough, since a mistyped limit may empty a log and be corrected between them. So retention
//! and compaction show the watch each catalog by which they remove records.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::locks::Mutex;
use crate::log::{Catalog, LogEntry, LogSettings};

/// Kafka Streams deletes the records of these topics all the time, once it has processed them.
const REPARTITION_SUFFIX: &str = "-repartition";

#[derive(Debug, Default)]
pub(in crate::service) struct RemovalWatch {
    last: Mutex<Option<Arc<Catalog>>>,
    n_changes: AtomicU64,
}

impl RemovalWatch {
    pub(in crate::service) fn note(&self, catalog: &Arc<Catalog>) {
        let mut last = self.last.lock();
        let Some(old) = last.replace(Arc::clone(catalog)) else { return };
        let is_changed = |new: &LogEntry| {
            old.find(&new.name, Some(new.id)).is_ok_and(|old| lets_records_go(old, new))
        };
        if !Arc::ptr_eq(&old, catalog) && catalog.logs().any(is_changed) {
            self.n_changes.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// The number of such changes so far, including those of the `current` catalog if that can be read.
    pub(super) fn count(&self, current: Option<Arc<Catalog>>) -> u64 {
        if let Some(catalog) = current {
            self.note(&catalog);
        }
        self.n_changes.load(Ordering::SeqCst)
    }
}

fn lets_records_go(old: &LogEntry, new: &LogEntry) -> bool {
    may_keep_less(&old.settings, &new.settings)
        || new.deleted_to > old.deleted_to && !new.name.topic().ends_with(REPARTITION_SUFFIX)
}

fn may_keep_less(old: &LogSettings, new: &LogSettings) -> bool {
    // Without compaction, the server's own retention applies.
    old.compact != new.compact
        || may_be_lower(old.retain_age, new.retain_age, Duration::MAX)
        || may_be_lower(old.retain_bytes, new.retain_bytes, u64::MAX)
        || may_be_lower(old.retain_deletes, new.retain_deletes, Duration::MAX)
        || new.compact_min_lag < old.compact_min_lag
}

/// `None` stands for the server's limit, which may be any.
fn may_be_lower<T: Copy + Default + Ord>(old: Option<T>, new: Option<T>, unlimited: T) -> bool {
    old != new && new.unwrap_or_default() < old.unwrap_or(unlimited)
}
