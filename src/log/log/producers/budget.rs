//! The memory budget of the producer tables of a server or a node.
//!
//! A table that is in use stays in memory whatever the budget says, since loading it again for each append would cost
//! more than the append. Two rules unload the others: the tables of closed logs always fit into the budget, and idle
//! tables leave while all tables together exceed it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::loaded::{Charge, LoadedTable};
use crate::locks::Mutex;

/// The default of how much of a log is read to recognize retries that no saved table covers.
pub(crate) const DEFAULT_DEDUP_BYTES: u64 = 64 << 20;

/// The memory for all tables.
pub(crate) const MAX_TABLES_BYTES: u64 = 256 << 20;

/// How long the budget has to be exceeded before a warning, so that idle tables have had their time to leave.
const WARNING_DELAY: Duration = Duration::from_secs(90);

/// How often the warning about an exceeded budget is repeated.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// The table of one log; `None` while it isn't in memory.
pub(super) type TableCell = Mutex<Option<LoadedTable>>;

/// The limits that the tables of a server or a node share.
#[derive(Debug)]
pub(crate) struct ProducerBudget {
    pub(super) dedup_bytes: u64,
    max_bytes: u64,
    /// The memory of all tables, and of a leader's copies.
    used_bytes: Arc<AtomicU64>,
    /// The part of that which belongs to closed logs.
    closed_bytes: Arc<AtomicU64>,
    /// When the next warning is due, while the budget is exceeded.
    next_warning: Mutex<Option<Instant>>,
    cells: Mutex<Vec<Weak<TableCell>>>,
}

impl ProducerBudget {
    pub(crate) fn new(dedup_bytes: u64, max_bytes: u64) -> Arc<ProducerBudget> {
        Arc::new(ProducerBudget {
            dedup_bytes,
            max_bytes,
            used_bytes: Arc::default(),
            closed_bytes: Arc::default(),
            next_warning: Mutex::default(),
            cells: Mutex::default(),
        })
    }

    pub(super) fn add_cell(&self) -> Arc<TableCell> {
        let cell = Arc::default();
        let mut cells = self.cells.lock();
        if cells.len() == cells.capacity() {
            cells.retain(|cell| cell.strong_count() > 0);
        }
        cells.push(Arc::downgrade(&cell));
        cell
    }

    /// A share of the budget for one table, which is 0 at first.
    pub(crate) fn charge(&self) -> Charge {
        Charge::new(&self.used_bytes, 0)
    }

    /// Counts a table among those of closed logs.
    pub(super) fn charge_closed(&self, n_bytes: u64) -> Charge {
        Charge::new(&self.closed_bytes, n_bytes)
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.used_bytes() > self.max_bytes
    }

    pub(in crate::log) fn is_exceeded_by_closed_logs(&self) -> bool {
        self.closed_bytes.load(Ordering::Relaxed) > self.max_bytes
    }

    /// Drops tables of closed logs if those exceed the budget. A table stays unless it is saved, apart from
    /// `max_unsaved_bytes` of frames that a rebuild can scan.
    pub(super) fn shrink_within(&self, max_unsaved_bytes: u64) {
        self.unload(&self.closed_bytes, |loaded| loaded.is_closed_within(max_unsaved_bytes));
    }

    /// Drops saved tables of closed logs if those exceed the budget.
    pub(in crate::log) fn shrink(&self) {
        self.shrink_within(0);
    }

    /// Drops idle tables if the budget is exceeded. An open log's table stays unless it is saved, and a closed log's as
    /// in [`ProducerBudget::shrink_within`].
    pub(crate) fn unload_idle(&self, now: Instant, max_unsaved_bytes: u64) {
        self.unload(&self.used_bytes, |loaded| {
            loaded.is_idle(now) && (loaded.is_saved() || loaded.is_closed_within(max_unsaved_bytes))
        });
    }

    /// Drops the least recently used tables that `may_drop` accepts, if `n_bytes` exceeds the budget.
    fn unload(&self, n_bytes: &AtomicU64, may_drop: impl Fn(&LoadedTable) -> bool) {
        if n_bytes.load(Ordering::Relaxed) <= self.max_bytes {
            return;
        }
        let mut cells = Vec::from_iter(self.cells.lock().iter().filter_map(Weak::upgrade));
        let last_use = |cell: &Arc<TableCell>| Some(cell.try_lock()?.as_ref()?.last_use);
        let now = Instant::now();
        cells.sort_by_cached_key(|cell| last_use(cell).unwrap_or(now));
        // Some more is freed, so that the next call doesn't sort again.
        let is_over = |_: &_| n_bytes.load(Ordering::Relaxed) > self.max_bytes / 8 * 7;
        for mut cell in cells.iter().take_while(is_over).filter_map(|cell| cell.try_lock()) {
            cell.take_if(|loaded| may_drop(loaded));
        }
    }

    /// Warns if the budget stays exceeded, unless it has done so lately. Returns whether it has warned.
    pub(crate) fn warn_if_exceeded(&self, now: Instant) -> bool {
        let mut next_warning = self.next_warning.lock();
        if !self.is_exceeded() {
            *next_warning = None;
            return false;
        }
        if now < *next_warning.get_or_insert(now + WARNING_DELAY) {
            return false;
        }

        *next_warning = Some(now + WARNING_INTERVAL);
        tracing::warn!(
            "the idempotency keys and producers of the logs in use take {} MiB of memory, more than their budget of \
             {} MiB. None is forgotten, so allow the server that much memory, or send keys to fewer partitions. The \
             metric proglog_producer_table_bytes has the current size",
            self.used_bytes().div_ceil(1 << 20),
            self.max_bytes >> 20
        );
        true
    }
}
