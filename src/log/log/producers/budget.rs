//! The memory budget that the producer tables of closed logs share. An open log keeps its table: loading it again for
//! each append would cost more than the append.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use super::loaded::{Charge, LoadedTable};
use crate::locks::Mutex;

/// The default of how much of a log is read to recognize retries that no saved table covers.
pub(crate) const DEFAULT_DEDUP_BYTES: u64 = 64 << 20;

/// The memory for the tables of all closed logs.
pub(crate) const MAX_TABLES_BYTES: u64 = 256 << 20;

/// The table of one log; `None` while it isn't in memory.
pub(super) type TableCell = Mutex<Option<LoadedTable>>;

/// The limits that the tables of a server or a node share.
#[derive(Debug)]
pub(crate) struct ProducerBudget {
    pub(super) dedup_bytes: u64,
    max_bytes: u64,
    used_bytes: Arc<AtomicU64>,
    /// Orders the uses of all tables, to find the least recently used.
    n_uses: AtomicU64,
    cells: Mutex<Vec<Weak<TableCell>>>,
}

impl ProducerBudget {
    pub(crate) fn new(dedup_bytes: u64, max_bytes: u64) -> Arc<ProducerBudget> {
        Arc::new(ProducerBudget {
            dedup_bytes,
            max_bytes,
            used_bytes: Arc::default(),
            n_uses: AtomicU64::new(0),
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

    pub(super) fn charge(&self, n_bytes: u64) -> Charge {
        Charge::new(&self.used_bytes, n_bytes)
    }

    pub(super) fn count_use(&self) -> u64 {
        self.n_uses.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) > self.max_bytes
    }

    /// Drops the least recently used tables if the budget is exceeded. A table stays unless it is saved, apart from
    /// `max_unsaved_bytes` of frames that a rebuild can scan.
    pub(super) fn shrink_within(&self, max_unsaved_bytes: u64) {
        if !self.is_exceeded() {
            return;
        }
        let mut cells = Vec::from_iter(self.cells.lock().iter().filter_map(Weak::upgrade));
        let last_use = |cell: &Arc<TableCell>| Some(cell.try_lock()?.as_ref()?.last_use);
        cells.sort_by_cached_key(|cell| last_use(cell).unwrap_or(u64::MAX));
        // Some more is freed, so that the next close doesn't sort again.
        let is_over = |_: &_| self.used_bytes.load(Ordering::Relaxed) > self.max_bytes / 8 * 7;
        for mut cell in cells.iter().take_while(is_over).filter_map(|cell| cell.try_lock()) {
            cell.take_if(|loaded| {
                let is_saved =
                    loaded.saved_end.is_some() && loaded.unsaved_bytes <= max_unsaved_bytes;
                is_saved && loaded.closed.is_some()
            });
        }
    }

    /// Drops the least recently used tables that are saved, if the budget is exceeded.
    pub(in crate::log) fn shrink(&self) {
        self.shrink_within(0);
    }
}
