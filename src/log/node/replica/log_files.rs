//! Opens and closes the logs of a node.

use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use super::config::unsynced;
use super::damaged_log::has_peers;
use crate::log::catalog::Extent;
use crate::log::directory::open_logs::Files;
use crate::log::log::Log;
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::bounds::lost_start_damage;
use crate::log::system::dir::LogDir;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{LogConfig, LogError, Offset};
use crate::log::writing::writer::Role;

/// Opens a log that is synced only on request, and whose records are visible only once they are committed.
pub(super) fn open_unsynced(dir: &LogDir, config: LogConfig) -> Result<Log, LogError> {
    Log::recover(dir.clone(), WriterLock::take(dir)?, unsynced(config), Role::Standalone)
}

impl Replica {
    /// Opens the log if necessary, and calls `work` with it. `work` must not use any other log. Clients may only be
    /// given the records of [`Log::committed`].
    pub(crate) fn with_log<T>(
        &self,
        log: &Arc<AppliedLog>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        // Only a limited number of logs are open at a time. Check first, so that no log is closed to make room for a
        // deleted one.
        log.check_exists()?;
        // If closing an idle log fails, `close_log` records the failure, and the next entry or checkpoint reports it.
        let close_idle = |idle: &AppliedLog, files: &mut Files| drop(self.close_log(idle, files));
        let work = |open: &Log| log.check_exists().and_then(|()| work(open));
        let done = self.open.with_log(log, |closed| self.open_log(log, closed), close_idle, work);
        let done = done.map_err(|error| self.explain_loss(log, error));
        done.inspect_err(|error| self.note_damage(log, error))
    }

    fn open_log(&self, log: &AppliedLog, closed: &Files) -> Result<Arc<Log>, LogError> {
        log.check_exists()?;
        self.check_working()?;
        let as_damage = |error: LogError| {
            self.note_damage(log, &error);
            match error {
                LogError::Damaged { .. }
                | LogError::Corrupt(_)
                | LogError::OutcomesDamaged { .. } => self.damaged(error.to_string()),
                other => other,
            }
        };
        let opened = self.open_files(log, closed).map_err(as_damage)?;
        // The log follows the catalog before the check for damage, since only the catalog reveals a missing `outcomes`.
        let entry = self.entry(log);
        log.follow(Some(&opened), &entry.numbers);
        opened.refusal().map(as_damage).map_or(Ok(()), Err)?;
        opened.commit(opened.append_offset());
        opened.raise_trimmed_to(log.extent().first_local);
        opened.hide_before(entry.deleted_to);
        Ok(Arc::new(opened))
    }

    /// Opens the files of a closed log. If they are damaged, that takes a node with peers.
    pub(super) fn open_files(&self, log: &AppliedLog, closed: &Files) -> Result<Log, LogError> {
        let stored = log.stored_in(closed);
        let has_peers = || has_peers(&self.folder.root, &self.config);
        // An ordinary recovery might take a damaged end for a torn tail, and cut it off.
        let is_known_damaged = closed.segments().iter().any(SegmentInfo::is_withheld)
            || !stored.has_intact_end(&log.dir);
        if is_known_damaged && has_peers() {
            return self.open_damaged(log, stored);
        }
        match self.open_intact(log, stored.extent) {
            Err(error) if !error.is_full_disk() && has_peers() => self.open_damaged(log, stored),
            opened => opened,
        }
    }

    /// Fails unless the segments have all offsets of `extent`, and no damage at their ends.
    fn open_intact(&self, log: &AppliedLog, extent: Extent) -> Result<Log, LogError> {
        let config = self.config_of(log, extent.append_offset);
        let opened = if self.is_new(log) {
            Log::recover_new(log.dir.clone(), WriterLock::take(&log.dir)?, unsynced(config))?
        } else {
            open_unsynced(&log.dir, config)?
        };
        let start = opened.view().segments_start();
        let next = opened.append_offset();
        let missing = |offsets| Err(LogError::Corrupt(lost_start_damage(&log.dir, &offsets)));
        if let Some(damage @ LogError::Damaged { .. }) = opened.refusal() {
            Err(damage)
        } else if start > extent.first_local {
            missing(extent.first_local..start)
        } else if next != extent.append_offset {
            missing(next.min(extent.append_offset)..next.max(extent.append_offset))
        } else {
            Ok(opened)
        }
    }

    pub(super) fn config_of(&self, log: &AppliedLog, initial_offset: Offset) -> LogConfig {
        let observer = self.config.log.observer.clone().filter(|_| log.name.is_default());
        let config = self.entry(log).settings.apply_with_limit(&self.config.log, self.size_limit());
        LogConfig { initial_offset, observer, ..config }
    }

    /// The size limit of logs without a setting of their own.
    pub(crate) fn size_limit(&self) -> Option<u64> {
        self.size_limit.get().copied()
    }

    /// Makes the logs roll early enough for the node's size limit, also those that are open already. Every node does
    /// so, because it frees only whole segments, and may become the leader.
    pub(crate) fn set_size_limit(&self, max_bytes: u64) {
        let _ = self.size_limit.set(max_bytes);
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs {
            if let Some(open) = log.files().log() {
                open.lower_segment_bytes(self.config_of(&log, Offset(0)).segment_bytes);
            }
        }
    }

    /// Closes a log, which syncs it. A failure is recorded while the caller still has `files` locked. Otherwise a
    /// checkpoint could find the log closed, and assume that its records are durable.
    pub(super) fn close_log(&self, log: &AppliedLog, files: &mut Files) -> Result<(), LogError> {
        match files {
            // If the log is waiting for free space, try to resume it first. If the disk is still full, the log stays
            // open, because a failed close would stop the node.
            Files::Open(open) if open.permanent_rejection().is_none() => open.resume()?,
            _ => {}
        }
        files.log().inspect(|open| log.producers.note_close(open));
        self.open.remove(log.id);
        log.as_ref().close(files).map_err(|failure| self.fail(failure))
    }

    /// Closes a deleted log, whose records no longer matter.
    pub(super) fn discard_log(&self, log: &AppliedLog) {
        let _ = log.exclusive().close();
        self.open.remove(log.id);
    }

    /// Frees the disk space that the open logs have reserved ahead of their records.
    pub(crate) fn release_preallocation(&self) {
        for log in self.open.all().iter().chain([&self.default]) {
            if let Some(open) = log.files().log() {
                open.release_preallocation();
            }
        }
    }

    /// Starts a new segment, so that the active one can be removed.
    pub(crate) fn seal(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        // Sync before sealing. Sealing syncs, too, but blocks the applier while it does, so it should have little left
        // to write.
        self.with_log(log, |log| log.resume().and_then(|()| log.sync()).and_then(|_| log.seal()))
    }
}
