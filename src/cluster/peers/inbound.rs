//! Notes when parts of large messages arrive on the peer port, by which a leader tells a slow link from a blocked one.

use std::sync::Arc;

use tokio::time::Instant;

use super::peer_table::MAX_SILENCE;
use crate::locks::Mutex;

/// Heartbeats, gossip and probes are shorter.
const MIN_BYTES: usize = 4096;

/// When the last large part arrived. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inbound(Arc<Mutex<Option<Instant>>>);

impl Inbound {
    /// Notes an HTTP/2 data frame.
    pub(crate) fn note(&self, n_bytes: usize) {
        if n_bytes >= MIN_BYTES {
            *self.0.lock() = Some(Instant::now());
        }
    }

    pub(crate) fn is_receiving(&self) -> bool {
        let last = self.0.lock();
        last.is_some_and(|at| at.elapsed() < MAX_SILENCE)
    }
}
