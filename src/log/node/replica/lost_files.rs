//! Finds files and directories that have vanished while the node runs. The node reports that as damage, just as it
//! would if they were missing when it starts.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use super::damaged_log::has_peers;
use super::lost_dirs::LostDirs;
use crate::log::log::Log;
use crate::log::raft::RaftDir;
use crate::log::segment::Segment;
use crate::log::types::{CorruptReason, Corruption, LogError, Offset, Position};

impl Replica {
    /// Tells the observer of the error of an operation on a log, which may show damage. The log's files may be locked.
    pub(crate) fn note_damage(&self, log: &AppliedLog, error: &LogError) {
        let Some(observer) = &self.config.damage_observer else { return };
        // The files of a deleted log vanish on purpose, and a stopped applier gives its failure for all logs.
        if log.check_exists().is_err() || self.failure.get().is_some() {
            return;
        }
        match error {
            LogError::Damaged { first, .. } => {
                observer.note(&log.name, log.id, &LogError::Corrupt(Corruption::clone(first)));
            }
            other => observer.note(&log.name, log.id, other),
        }
    }

    /// Turns the error about a missing file or directory of a log into damage.
    pub(super) fn explain_loss(&self, log: &AppliedLog, error: LogError) -> LogError {
        let is_lost = error.is_not_found()
            || matches!(error, LogError::NoSuchLog { .. } | LogError::DanglingLink { .. });
        if !is_lost {
            return error;
        }
        let damage =
            || match error.store_base().filter(|_| log.dir.fs.is_dir(&log.dir.path).is_ok()) {
                Some(base) => no_store(log, base),
                None => self.damaged(format!("log {} has lost files: {error}", log.name)),
            };
        log.check_exists().err().unwrap_or_else(damage)
    }

    /// Stops the applier if a directory or an active store is missing, and no peer can replace it. This check is needed
    /// because writes to an open file that was deleted still succeed, and their data is lost. Returns the damage that
    /// has stopped the applier, whether this call found it or an earlier operation did.
    pub(crate) fn find_damage(&self) -> Option<LogError> {
        if let Some(LogError::Closed) = self.failure.get() {
            return None;
        }
        // Search even if the applier has already stopped, because a missing file may be why its write failed. An error
        // during the search doesn't prove that anything is missing, so it is ignored.
        if let Ok(Some(finding)) = self.find_loss() {
            let damage = self.damaged(finding);
            self.fail(damage.clone());
            return Some(damage);
        }
        let is_damage = |failure: &&LogError| {
            matches!(failure, LogError::NodeDamaged { .. } | LogError::Corrupt(_))
        };
        self.failure.get().filter(is_damage).cloned()
    }

    fn find_loss(&self) -> Result<Option<String>, LogError> {
        // Skip the search during a checkpoint or the installation of a snapshot, because those remove directories on
        // purpose.
        let Some(_checkpointing) = self.checkpointing.try_lock() else { return Ok(None) };

        let root = &self.folder.root;
        if !RaftDir::of(root).is_member()? {
            return Ok(Some("raft/id is missing".to_owned()));
        }
        if !RaftDir::of(&root.wal()).is_member()? {
            return Ok(Some("its WAL is missing".to_owned()));
        }

        // Take the list of logs before listing the directories. A log's directory is created before the log enters the
        // state, so a log that is being created can't look lost.
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let found = BTreeSet::from_iter(self.folder.list()?.into_iter().map(|(id, _)| id));
        if logs.iter().any(|log| !log.name.is_default() && !found.contains(&log.id)) {
            let lost = self.lost_dirs(&logs)?;
            if !lost.may_be_created()
                || !has_peers(root, &self.config)
                || self.check_working().is_err()
            {
                return Ok(lost.finding());
            }
            lost.create(&self.folder)?;
            lost.dirs
                .iter()
                .filter_map(|(id, _)| self.log(*id))
                .for_each(|log| self.note_all_lost(&log));
        }

        let describe = |path: PathBuf| Some(format!("{} is missing", path.display()));
        if let Some(path) = lost_store(self.wal.log()) {
            return Ok(describe(path));
        }
        for log in &logs {
            let Some(path) = log.files().log().and_then(lost_store) else { continue };
            if !has_peers(root, &self.config) {
                return Ok(describe(path));
            }
            // The next search tries again, as after a full disk.
            let _ = self.leave_lost_store(log);
        }
        Ok(None)
    }

    fn lost_dirs(&self, logs: &[Arc<AppliedLog>]) -> Result<LostDirs, LogError> {
        let entries = Vec::from_iter(logs.iter().map(|log| self.entry(log)));
        LostDirs::among(&self.folder, entries.iter().zip(logs.iter().map(|log| log.dir.clone())))
    }

    /// Whether the applier has stopped for missing directories of logs, which the next start can deal with.
    pub(crate) fn needs_only_restart(&self) -> bool {
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let is_repairable = |lost: LostDirs| !lost.dirs.is_empty() && !lost.had_outcomes;
        has_peers(&self.folder.root, &self.config) && self.lost_dirs(&logs).is_ok_and(is_repairable)
    }

    /// Reports the sealed segments of a log whose directory was missing.
    fn note_all_lost(&self, log: &Arc<AppliedLog>) {
        if log.files().log().is_none() {
            // Opening the log reports them, and also its own failure.
            let _ = self.with_log(log, |_| Ok(()));
        } else if let [sealed @ .., _active] = &log.segments()[..] {
            sealed.iter().for_each(|it| self.note_damage(log, &no_store(log, it.base_offset)));
        }
    }

    /// Lets new records go to a new store. The open log can still read the lost one, which a repair then writes anew.
    fn leave_lost_store(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        let stored = log.stored();
        if stored.position == 0 {
            self.close_log(log, &mut log.exclusive())?;
            return self.with_log(log, |_| Ok(()));
        }
        self.note_damage(log, &no_store(log, stored.segment));
        self.seal(log)
    }
}

fn no_store(log: &AppliedLog, base: Offset) -> LogError {
    LogError::Corrupt(Corruption {
        segment: base,
        offset: base,
        position: Position(0),
        reason: CorruptReason::NoStore,
        path: log.dir.store_path(base),
    })
}

/// The path of an open log's active store, if that has vanished.
fn lost_store(log: &Log) -> Option<PathBuf> {
    log.view().lost_active(Segment::is_removed).map(|active| active.store_path())
}
