//! The state that a server keeps in memory to coordinate transactions.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use tokio::sync::watch;

use super::id_table::IdTable;
use crate::locks::Mutex;
use crate::telemetry::TransactionEnd;

/// The default of `--transaction-max-timeout`. Flink asks for that much by default.
const DEFAULT_MAX_TIMEOUT_MS: u32 = 3_600_000;

/// The coordinator's state in memory. Everything durable is in the catalog.
#[derive(Debug)]
pub(crate) struct TransactionCoordinator {
    pub(super) ids: IdTable,
    pub(super) max_timeout_ms: AtomicU32,
    /// The last term in which this server has passed a read barrier as the leader.
    pub(super) caught_up_term: Mutex<Option<u64>>,
    /// Wakes the clock when a transaction may have been opened.
    pub(super) opened: watch::Sender<()>,
    pub(super) has_clock: AtomicBool,
    /// The number of transactions that this server has ended, for each [`TransactionEnd`].
    n_ended: [AtomicU64; TransactionEnd::ALL.len()],
}

impl Default for TransactionCoordinator {
    fn default() -> TransactionCoordinator {
        TransactionCoordinator {
            ids: IdTable::default(),
            max_timeout_ms: AtomicU32::new(DEFAULT_MAX_TIMEOUT_MS),
            caught_up_term: Mutex::default(),
            opened: watch::Sender::default(),
            has_clock: AtomicBool::new(false),
            n_ended: Default::default(),
        }
    }
}

impl TransactionCoordinator {
    pub(super) fn count(&self, end: TransactionEnd) {
        self.n_ended[end as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The number of transactions that this server has ended since it started.
    pub(in crate::service) fn n_ended(&self) -> Vec<(TransactionEnd, u64)> {
        let count = |end| (end, self.n_ended[end as usize].load(Ordering::Relaxed));
        TransactionEnd::ALL.map(count).into()
    }
}
