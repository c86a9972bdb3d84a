//! Opens a node's logs at their first use, and closes the least recently used ones.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use super::Replica;
use super::applied_log::{AppliedLog, Files};
use crate::log::log::Log;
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
        log.last_use.store(self.n_uses.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        loop {
            let files = log.files();
            log.check_exists()?;
            if let Files::Open(open) = &*files {
                return work(open).map_err(|error| self.explain_loss(log, error));
            }
            drop(files);
            self.open_log(log).map_err(|error| self.explain_loss(log, error))?;
        }
    }

    fn open_log(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        self.make_room();
        let mut files = log.exclusive();
        if let Files::Open(_) = *files {
            return Ok(());
        }
        self.check_working()?;
        log.check_exists()?;
        let extent = log.extent();
        let opened = open_unsynced(&log.dir, self.config_of(&log.name, extent.next))?;
        let next = opened.next_offset();
        if let Some(refusal) = opened.refusal() {
            return Err(self.damaged(refusal.to_string()));
        } else if next != extent.next || opened.lowest_offset() > extent.lowest {
            let dir = log.dir.path.display();
            return Err(self.damaged(format!("the segments in {dir} were changed while it ran")));
        }
        opened.commit(next);
        opened.raise_log_start(extent.lowest);
        *files = Files::Open(Box::new(opened));
        if !log.name.is_default() {
            self.open.lock().push(Arc::downgrade(log));
        }
        Ok(())
    }

    pub(super) fn config_of(&self, name: &LogName, initial_offset: Offset) -> LogConfig {
        let observer = self.config.log.observer.clone().filter(|_| name.is_default());
        LogConfig { initial_offset, observer, ..self.settings(name).apply_to(&self.config.log) }
    }

    /// Closes the least recently used logs that aren't in use, so that one more may open.
    fn make_room(&self) {
        let n_excess = (self.n_open() + 1).saturating_sub(self.config.max_open_logs.max(1));
        if n_excess == 0 {
            return;
        }
        let mut open = Vec::from_iter(self.open.lock().iter().filter_map(Weak::upgrade));
        open.sort_by_cached_key(|log| log.last_use.load(Ordering::Relaxed));
        let idle = open.iter().filter_map(|log| Some((log, log.files.try_write()?)));
        for (log, mut files) in idle.take(n_excess) {
            // The next entry or checkpoint reports the failure.
            let _ = self.close_log(log, &mut files);
        }
    }

    /// The failure is noted while `files` is locked, so that no checkpoint takes them for durable.
    pub(super) fn close_log(&self, log: &AppliedLog, files: &mut Files) -> Result<(), LogError> {
        match files {
            // A log that only waits for free space stays open: closing would report a failure.
            Files::Open(open) if open.permanent_rejection().is_none() => open.resume()?,
            _ => {}
        }
        self.open.lock().retain(|open| !std::ptr::eq(open.as_ptr(), log));
        files.close().map_err(|failure| self.fail(failure))
    }

    /// Closes a deleted log, whose records no longer matter.
    pub(super) fn discard_log(&self, log: &AppliedLog) {
        let _ = log.exclusive().close();
        self.open.lock().retain(|open| !std::ptr::eq(open.as_ptr(), log));
    }

    /// Starts a new segment, so that the active one can be removed.
    pub(crate) fn seal(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        // The applier waits for the sync of sealing, but not for this one.
        self.with_log(log, |log| log.resume().and_then(|()| log.sync()).and_then(|_| log.seal()))
    }
}
