//! The replication lag of each peer, as it was last measured.

use std::collections::BTreeMap;

use crate::cluster::runtime::machine::now_us;
use crate::locks::Mutex;
use crate::log::node::wal::Lag;

/// The last results, by node ID.
#[derive(Debug, Default)]
pub(crate) struct Lags(Mutex<BTreeMap<u64, Lag>>);

impl Lags {
    pub(crate) fn get(&self, id: u64) -> Option<Lag> {
        self.0.lock().get(&id).copied()
    }

    pub(crate) fn set(&self, lags: BTreeMap<u64, Lag>) {
        *self.0.lock() = lags;
    }
}

/// The age of the oldest record that a node lacks, in milliseconds.
pub(crate) fn age_ms(lag: Lag) -> Option<u64> {
    Some(now_us().saturating_sub(lag.oldest_us?) / 1000)
}
