//! Syncs a log at intervals, for [`SyncPolicy::Interval`](crate::log::SyncPolicy::Interval).
//!
//! Appends continue during a sync. The writer is locked only before it, and to note its result. After a failed sync the
//! log rejects appends.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::group_commit::GroupCommit;
use crate::log::types::ObserverHandle;

/// A thread that syncs a log at intervals. Dropping this ends it.
#[derive(Debug)]
pub(in crate::log) struct BackgroundSync {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundSync {
    /// Starts the thread. Fails if the system gives none.
    pub(in crate::log) fn start(
        group_commit: Arc<GroupCommit>,
        interval: Duration,
        observer: Option<ObserverHandle>,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new().name("proglog-sync".to_owned()).spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                if let Err(failure) = group_commit.sync(observer.as_ref()) {
                    tracing::error!(error = %failure, "a background sync failed: the log rejects appends");
                }
            }
        })?;
        Ok(BackgroundSync { stop, thread: Some(thread) })
    }
}

impl Drop for BackgroundSync {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        if let Some(thread) = self.thread.take() {
            // If the thread has panicked, the panic hook has reported that.
            let _ = thread.join();
        }
    }
}
