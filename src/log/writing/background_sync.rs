//! Syncs a log at intervals, for [`SyncPolicy::Interval`](crate::log::SyncPolicy::Interval).
//!
//! Appends continue during a sync. The writer is locked only before it, and to note its result. After a failed sync the
//! log rejects appends.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::group_commit::GroupCommit;
use crate::locks::{Condvar, Mutex};
use crate::log::types::ObserverHandle;

/// A thread that syncs a log at intervals. Dropping this ends it.
#[derive(Debug)]
pub(in crate::log) struct BackgroundSync {
    stop: Arc<Stop>,
    thread: Option<JoinHandle<()>>,
}

/// The request to end the thread.
#[derive(Debug, Default)]
struct Stop {
    requested: Mutex<bool>,
    signal: Condvar,
}

impl BackgroundSync {
    /// Starts the thread. Fails if the system gives none.
    pub(in crate::log) fn start(
        group_commit: Arc<GroupCommit>,
        interval: Duration,
        observer: Option<ObserverHandle>,
    ) -> io::Result<Self> {
        let stop = Arc::new(Stop::default());
        let its_stop = Arc::clone(&stop);
        let thread = thread::Builder::new().name("proglog-sync".to_owned()).spawn(move || {
            while !its_stop.wait(interval) {
                sync(&group_commit, observer.as_ref());
            }
        })?;
        Ok(BackgroundSync { stop, thread: Some(thread) })
    }
}

impl Drop for BackgroundSync {
    fn drop(&mut self) {
        *self.stop.requested.lock() = true;
        self.stop.signal.notify_all();
        if let Some(thread) = self.thread.take() {
            // If the thread has panicked, the panic hook has reported that.
            let _ = thread.join();
        }
    }
}

impl Stop {
    /// Waits for `interval`, or until the thread has to end. Returns whether it has to.
    fn wait(&self, interval: Duration) -> bool {
        let requested = self.requested.lock();
        *self.signal.wait_timeout_while(requested, interval, |requested| !*requested)
    }
}

fn sync(group_commit: &GroupCommit, observer: Option<&ObserverHandle>) {
    if let Err(failure) = group_commit.sync(observer) {
        tracing::error!(error = %failure, "a background sync failed: the log rejects appends");
    }
}
