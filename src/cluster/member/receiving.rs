//! The progress of a snapshot that this node receives.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Receiving {
    /// Held from the first copied record until the installation is done.
    pub(super) is_busy: Arc<Mutex<()>>,
    /// By how many records the copies are ahead of the logs.
    pub(super) n_copied: AtomicU64,
}

impl Receiving {
    pub(crate) fn n_copied(&self) -> u64 {
        self.n_copied.load(Ordering::Relaxed)
    }
}
