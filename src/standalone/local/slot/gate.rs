//! Keeps appends out of a log while `topics restore --replace` swaps it for another one.

use std::time::Instant;

use crate::locks::{Mutex, MutexGuard};
use crate::log::copies::restore::MAX_PAUSE;
use crate::log::{CatalogError, LogError, LogName};

/// Decides whether a log takes appends. It is open by default.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// Held while a group is written. Locked before the log's files.
    writing: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Why the gate is closed, if it is.
    rejection: Option<LogError>,
    paused_until: Option<Instant>,
}

impl Gate {
    /// Fails if the gate of this log is closed, or its appends are paused. Never waits for the disk.
    pub(crate) fn check(&self, log: &LogName) -> Result<(), LogError> {
        let state = self.state.lock();
        if state.paused_until.is_some_and(|end| Instant::now() < end) {
            return Err(CatalogError::TopicPaused { name: log.topic().to_owned() }.into());
        }
        state.rejection.clone().map_or(Ok(()), Err)
    }

    /// Admits a group. The caller keeps the guard until the log shows the group's records.
    pub(crate) fn enter(&self, log: &LogName) -> Result<MutexGuard<'_, ()>, LogError> {
        let writing = self.writing.lock();
        self.check(log).map(|()| writing)
    }

    /// Rejects all further groups, and waits for the one that is being written.
    pub(crate) fn close(&self, rejection: LogError) {
        self.state.lock().rejection = Some(rejection);
        drop(self.writing.lock());
    }

    pub(crate) fn open(&self) {
        self.state.lock().rejection = None;
    }

    pub(crate) fn pause(&self) {
        self.state.lock().paused_until = Some(Instant::now() + MAX_PAUSE);
    }
}
