//! Opens and closes the logs of a node.

use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::log::Log;
use crate::log::open_logs::Files;
use crate::log::system::dir::LogDir;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CommitPolicy, LogConfig, LogError, LogName, Offset, SyncPolicy};
use crate::log::writing::writer::Role;

/// Opens a log that is synced only on request, and whose records are visible only once they are committed.
pub(super) fn open_unsynced(dir: &LogDir, config: LogConfig) -> Result<Log, LogError> {
    let config = LogConfig { sync: SyncPolicy::Never, commit: CommitPolicy::Explicit, ..config };
    Log::recover(dir.clone(), WriterLock::take(dir)?, config, Role::Standalone)
}

impl Replica {
    /// Calls `work` with the open log. It must not use another one. [`Log::committed`] has the records for clients.
    pub(crate) fn with_log<T>(
        &self,
        log: &Arc<AppliedLog>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        // A deleted log must not evict another one.
        log.check_exists()?;
        // The next entry or checkpoint reports a failed close.
        let evict = |idle: &AppliedLog, files: &mut Files| drop(self.close_log(idle, files));
        let work = |open: &Log| log.check_exists().and_then(|()| work(open));
        let done = self.open.with_log(log, || self.open_log(log), evict, work);
        done.map_err(|error| self.explain_loss(log, error))
    }

    fn open_log(&self, log: &AppliedLog) -> Result<Arc<Log>, LogError> {
        log.check_exists()?;
        self.check_working()?;
        let extent = log.extent();
        let opened = open_unsynced(&log.dir, self.config_of(&log.name, extent.next))?;
        let next = opened.next_offset();
        if let Some(refusal) = opened.refusal() {
            return Err(self.damaged(refusal.to_string()));
        } else if next != extent.next || opened.lowest_offset() > extent.lowest {
            let dir = log.dir.path.display();
            return Err(self.damaged(format!(
                "the segments in {dir} were changed by something else while the node was running"
            )));
        }
        opened.commit(next);
        opened.raise_log_start(extent.lowest);
        Ok(Arc::new(opened))
    }

    pub(super) fn config_of(&self, name: &LogName, initial_offset: Offset) -> LogConfig {
        let observer = self.config.log.observer.clone().filter(|_| name.is_default());
        LogConfig { initial_offset, observer, ..self.settings(name).apply_to(&self.config.log) }
    }

    /// The failure is noted while `files` is locked, so that no checkpoint takes them for durable.
    pub(super) fn close_log(&self, log: &AppliedLog, files: &mut Files) -> Result<(), LogError> {
        match files {
            // A log that only waits for free space stays open: closing would report a failure.
            Files::Open(open) if open.permanent_rejection().is_none() => open.resume()?,
            _ => {}
        }
        files.log().inspect(|open| log.producers.note_close(open));
        self.open.remove(log.id);
        files.close().map_err(|failure| self.fail(failure))
    }

    /// Closes a deleted log, whose records no longer matter.
    pub(super) fn discard_log(&self, log: &AppliedLog) {
        let _ = log.exclusive().close();
        self.open.remove(log.id);
    }

    /// Starts a new segment, so that the active one can be removed.
    pub(crate) fn seal(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        // The applier waits for the sync of sealing, but not for this one.
        self.with_log(log, |log| log.resume().and_then(|()| log.sync()).and_then(|_| log.seal()))
    }
}
