//! Writes that wait for room on a full disk. For the others this member is then one whose disk hangs, and it goes on by
//! itself. openraft would stop for good after an error.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::log::LogError;

/// How often to try again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What the disk of a member has no room for.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFull(Arc<(Mutex<State>, Condvar)>);

#[derive(Debug, Default)]
struct State {
    /// The first error for want of room. It stays until a write or a look at the disk finds some, while no other write waits.
    error: Option<LogError>,
    n_waiting: usize,
    /// Whether the member stops, and nothing is tried again.
    is_aborted: bool,
}

impl DiskFull {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What there was no room for, if there hasn't been any since.
    pub(crate) fn error(&self) -> Option<LogError> {
        self.state().error.clone()
    }

    /// Whether a write waits for room. openraft answers nothing then.
    pub(crate) fn is_awaited(&self) -> bool {
        self.state().n_waiting > 0
    }

    /// Takes note of whether the disk had room for a write.
    pub(crate) fn note<T>(&self, written: &Result<T, LogError>) {
        let mut state = self.state();
        match written {
            // What others wait for may be more.
            Ok(_) if state.n_waiting > 0 => {}
            Ok(_) => {
                if state.error.take().is_some() {
                    tracing::info!("there is room on the disk again");
                }
            }
            Err(error) if error.is_full_disk() && state.error.is_none() => {
                tracing::error!("{error}; nothing is written until there is room");
                state.error = Some(error.clone());
            }
            Err(_) => {}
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

    /// Ends all waits: their writes fail.
    pub(crate) fn abort(&self) {
        self.state().is_aborted = true;
        self.0.1.notify_all();
    }

    /// Waits until it's time to try again. Returns whether to do so.
    pub(crate) fn wait(&self) -> bool {
        let keeps_waiting = |state: &mut State| !state.is_aborted;
        let waited = self.0.1.wait_timeout_while(self.state(), RETRY_INTERVAL, keeps_waiting);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.is_aborted
    }
}
