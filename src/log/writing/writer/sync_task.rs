//! A sync that runs while appends continue.

use std::sync::Arc;

use crate::log::store::StoreFile;
use crate::log::types::{LogError, ObserverHandle, Offset, Stopwatch};

/// A sync of the active store, and what the writer has to know when it is done.
#[derive(Debug)]
pub(in crate::log) struct SyncTask {
    pub(super) file: Arc<StoreFile>,
    /// All records below this offset were written before the sync.
    pub(super) up_to: Offset,
    /// The number of tail truncations by then. After another one, other records may have these offsets.
    pub(super) n_truncations: u64,
}

impl SyncTask {
    /// Syncs the store.
    pub(in crate::log) fn run(&self, observer: Option<&ObserverHandle>) -> Result<(), LogError> {
        let mut stopwatch = Stopwatch::start(observer);
        self.file.sync()?;
        if let Some(observer) = observer {
            observer.synced(stopwatch.lap());
        }
        Ok(())
    }
}
