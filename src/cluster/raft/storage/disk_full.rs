//! The disk-full state, in which writes wait for free space. Peers see a stalled disk, and the node resumes by itself;
//! after an error, openraft would stop for good.

use std::sync::Arc;
use std::time::Duration;

use crate::locks::{Condvar, Mutex, MutexGuard};
use crate::log::LogError;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the disk is full, and the writes that wait for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFull(Arc<(Mutex<State>, Condvar)>);

#[derive(Debug, Default)]
struct State {
    /// The first disk-full error. It stays until a write or a probe succeeds while no other write waits.
    error: Option<LogError>,
    n_waiting: usize,
    /// Whether writes wait. They fail while the node starts, which would otherwise hang, and while it stops.
    may_wait: bool,
    /// Whether the last checkpoint had no space.
    lacks_checkpoint: bool,
}

impl DiskFull {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock()
    }

    /// The disk-full error, while the disk is full.
    pub(crate) fn error(&self) -> Option<LogError> {
        self.state().error.clone()
    }

    /// Whether a write waits for free space. openraft responds to nothing meanwhile.
    pub(crate) fn is_awaited(&self) -> bool {
        self.state().n_waiting > 0
    }

    /// Updates the state from the result of a write.
    pub(crate) fn note<T>(&self, written: &Result<T, LogError>) {
        let mut state = self.state();
        match written {
            // The waiting writes may need more space.
            Ok(_) if state.n_waiting > 0 => {}
            Ok(_) => {
                if state.error.take().is_some() {
                    tracing::info!("the disk has free space again");
                }
            }
            Err(error) if error.is_full_disk() && state.error.is_none() => {
                tracing::error!("{error}; nothing is written until space is freed");
                state.error = Some(error.clone());
            }
            Err(_) => {}
        }
    }

    /// Logs once that checkpoints have no space. They block nothing, but the WAL grows and trimmed records stay.
    pub(crate) fn note_checkpoint(&self, error: Option<&LogError>) {
        let lacked = std::mem::replace(&mut self.state().lacks_checkpoint, error.is_some());
        if let Some(error) = error.filter(|_| !lacked) {
            tracing::error!("{error}; there is no checkpoint until space is freed");
        }
    }

    pub(crate) fn begin_wait(&self) {
        self.state().n_waiting += 1;
    }

    pub(crate) fn end_wait(&self) {
        self.state().n_waiting -= 1;
    }

    pub(crate) fn clear(&self) {
        self.state().error = None;
    }

    /// Lets writes wait from now on.
    pub(crate) fn allow_waits(&self) {
        self.state().may_wait = true;
    }

    /// Ends all waits: their writes fail.
    pub(crate) fn abort(&self) {
        self.state().may_wait = false;
        self.0.1.notify_all();
    }

    /// Waits for the retry interval. Returns whether to retry.
    pub(crate) fn wait(&self) -> bool {
        let keeps_waiting = |state: &mut State| state.may_wait;
        self.0.1.wait_timeout_while(self.state(), RETRY_INTERVAL, keeps_waiting).may_wait
    }
}
