//! Early syncs: for a log that doesn't sync its appends, the active store is synced periodically while appends
//! continue.
//!
//! The next segment is started only when all of this one is durable, and appends wait for that sync. With early syncs
//! little is left for it to do. Write-behind alone doesn't ensure that: only Linux has it, and it leaves the bytes in
//! the disk's own cache.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crate::log::store::StoreFile;
use crate::log::types::{LogConfig, LogError, ObserverHandle, Offset, Stopwatch};

/// Bytes that are written between two early syncs.
const BYTES_BETWEEN: u64 = 64 << 20;

/// No early sync begins in the first quarter of a segment, or in its first 256 MiB if that is less. A sync slows
/// appends down, and a short burst shouldn't pay for that. An endless stream waits about as long at the end of the
/// segment, with or without the syncs that are left out.
const MAX_UNSYNCED_START_BYTES: u64 = 256 << 20;

/// When the next early sync is due, and the one that is running.
#[derive(Debug)]
pub(super) struct EarlySync {
    /// The next early sync starts when the active store has this many bytes.
    due: u64,
    thread: Option<JoinHandle<(SyncTask, Result<(), LogError>)>>,
}

impl EarlySync {
    /// The schedule for a store that needs no sync up to `position`.
    pub(super) fn after(position: u64, segment_bytes: u64) -> EarlySync {
        let due = (position + BYTES_BETWEEN).max((segment_bytes / 4).min(MAX_UNSYNCED_START_BYTES));
        EarlySync { due, thread: None }
    }

    /// Whether an early sync has to start, now that the store has content up to `position`.
    pub(super) fn is_due(&self, position: u64) -> bool {
        position >= self.due && self.thread.is_none()
    }

    /// Starts an early sync of the content up to `position`.
    pub(super) fn start(&mut self, task: SyncTask, position: u64, config: &LogConfig) {
        let observer = config.observer.clone();
        let sync = move || {
            let synced = task.run(observer.as_ref());
            (task, synced)
        };
        let thread = thread::Builder::new().name("proglog-early".to_owned()).spawn(sync);
        *self = EarlySync::after(position, config.segment_bytes);
        // If no thread can be started, the next sync covers these bytes as well.
        self.thread = thread.ok();
    }

    /// Whether an early sync has ended whose result hasn't been taken. [`EarlySync::finish`]
    /// doesn't wait then.
    pub(super) fn is_done(&self) -> bool {
        self.thread.as_ref().is_some_and(JoinHandle::is_finished)
    }

    /// Waits for the early sync, if one is running, and returns what it has synced. Its failure is
    /// reported only here.
    pub(super) fn finish(&mut self) -> Result<Option<SyncTask>, LogError> {
        let Some(thread) = self.thread.take() else { return Ok(None) };
        let (task, synced) = thread.join().map_err(|_| LogError::Panicked)?;
        synced.map(|()| Some(task))
    }
}

// A sync that runs while appends continue.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_burst_is_not_synced_early() {
        let due = |position, segment_bytes| EarlySync::after(position, segment_bytes).due >> 20;
        assert_eq!([due(0, 1 << 30), due(0, 1 << 40), due(0, 1 << 20)], [256, 256, 64]);
        assert_eq!(due(300 << 20, 1 << 30), 364);
    }
}
