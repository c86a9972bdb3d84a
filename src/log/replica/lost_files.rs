//! Finds files and directories that have vanished while the node runs. That is damage, as it is at a start.

use std::collections::BTreeSet;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::raft::RaftDir;
use crate::log::types::LogError;

impl Replica {
    /// Turns the error about a missing file or directory of a log into damage.
    pub(super) fn explain_loss(&self, log: &AppliedLog, error: LogError) -> LogError {
        let is_lost = error.is_not_found()
            || matches!(error, LogError::NoSuchLog { .. } | LogError::DanglingLink { .. });
        if !is_lost {
            return error;
        }
        let damage = || self.damaged(format!("log {} has lost files: {error}", log.name));
        log.check_exists().err().unwrap_or_else(damage)
    }

    /// Returns the damage that has stopped the applier, and stops it if a directory is missing. Writes to the open files
    /// of such a directory would succeed, and be lost.
    pub(crate) fn find_damage(&self) -> Option<LogError> {
        if let Some(LogError::Closed) = self.failure.get() {
            return None;
        }
        // A write may have failed for this reason already. A failure to look shows no loss.
        if let Ok(Some(finding)) = self.find_lost_directory() {
            let damage = self.damaged(finding);
            self.fail(damage.clone());
            return Some(damage);
        }
        let is_damage = |failure: &&LogError| {
            matches!(failure, LogError::NodeDamaged { .. } | LogError::Corrupt(_))
        };
        self.failure.get().filter(is_damage).cloned()
    }

    fn find_lost_directory(&self) -> Result<Option<String>, LogError> {
        // Checkpoints and the installation of a snapshot remove directories.
        let Ok(_checkpointing) = self.checkpointing.try_lock() else { return Ok(None) };
        let root = &self.folder.root;
        if !RaftDir::of(root).is_member()? {
            return Ok(Some("raft/id is missing".to_owned()));
        }
        if !RaftDir::of(&root.wal()).is_member()? {
            return Ok(Some("its WAL is missing".to_owned()));
        }
        // A log's directory is created before the log is known here.
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let found = BTreeSet::from_iter(self.folder.list()?.into_iter().map(|(id, _)| id));
        let lost = logs.iter().find(|log| !log.name.is_default() && !found.contains(&log.id));
        Ok(lost.map(|log| {
            format!("the directory of log {} is missing: {}", log.name, log.dir.path.display())
        }))
    }
}
