//! A sync that runs while appends continue.

use std::path::PathBuf;
use std::sync::Arc;

use crate::log::base::types::{LogError, ObserverHandle, Offset, Stopwatch};
use crate::log::segment::open_files::OpenFiles;

/// A sync of the active store, and what the writer has to know when it is done.
#[derive(Debug)]
pub(in crate::log) struct SyncTask {
    pub(super) files: Arc<OpenFiles>,
    pub(super) store_path: PathBuf,
    /// All records below this offset were written before the sync.
    pub(super) up_to: Offset,
    /// The number of tail truncations by then. After another one, other records may have these offsets.
    pub(super) n_truncations: u64,
}

impl SyncTask {
    /// Syncs the store.
    pub(in crate::log) fn run(&self, observer: Option<&ObserverHandle>) -> Result<(), LogError> {
        let mut stopwatch = Stopwatch::start(observer);
        let synced = self.files.sync(|store| store.sync_data());
        synced.map_err(|error| LogError::io("sync", &self.store_path, error))?;
        if let Some(observer) = observer {
            observer.synced(stopwatch.lap());
        }
        Ok(())
    }
}
