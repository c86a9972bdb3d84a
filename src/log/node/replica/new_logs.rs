//! Creates the logs of a node without a sync, so that a topic of many partitions doesn't hold up the applier.
//!
//! A log is *new* until the durable checkpoint lists it. A power cut may take any of its names, that is, the directory
//! entries of `logs/`, of its own directory, or of its first files. That loses nothing, because a start removes the
//! logs that the checkpoint doesn't list, and the WAL creates them again.
//!
//! Only the names that are created here wait for a checkpoint. All of them exist before the log enters the node's
//! state, so no checkpoint can miss one. Whatever changes the directory later, such as starting the next segment, syncs
//! as in any other log. The records are synced when the log is closed, or else by the checkpoint.
//!
//! Invariant: the names and the first stores of all its logs are durable before a checkpoint is saved, also that of a
//! snapshot.

use std::io::ErrorKind;
use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use super::lost_dirs::lost_directory;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::Access;
use crate::log::system::overlap::overlap_syncs;
use crate::log::types::{LogError, LogId, LogName, Offset};

impl Replica {
    /// Creates the directory of a new log, with an empty segment. After a full disk, the call can be repeated.
    pub(super) fn create_files(&self, name: &LogName, id: LogId) -> Result<LogDir, LogError> {
        let dir = self.folder.log_dir(name, id);
        self.folder.create_unsynced(&self.folder.dir)?;
        self.folder.create_unsynced(&dir)?;
        for path in [dir.store_path(Offset(0)), dir.index_path(Offset(0))] {
            match dir.fs.open(&path, Access::CreateNew) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                    return Err(LogError::io("create", &path, error));
                }
                _ => {}
            }
        }
        Ok(dir)
    }

    pub(super) fn is_new(&self, log: &AppliedLog) -> bool {
        !self.state().durable.logs.contains_key(&log.id)
    }

    /// Makes the names of the new ones among these logs durable, whether they are open or closed. The caller holds
    /// `checkpointing`. A failure stops the node, because a later sync might succeed without writing anything.
    pub(super) fn sync_new_logs<'a>(
        &self,
        logs: impl Iterator<Item = &'a Arc<AppliedLog>>,
    ) -> Result<(), LogError> {
        let new = Vec::from_iter(logs.filter(|log| self.is_new(log)));
        if new.is_empty() {
            return Ok(());
        }

        overlap_syncs(&new, |log| {
            match sync_first_store(&log.dir).and_then(|()| log.dir.sync()) {
                Err(error) if error.is_not_found() => {
                    Err(self.fail(self.damaged(lost_directory(&log.dir))))
                }
                synced => synced.map_err(|failure| self.fail(failure)),
            }
        })?;

        let synced = self.folder.dir.sync().and_then(|()| self.folder.root.sync());
        synced.map_err(|failure| self.fail(failure))
    }
}

/// Nothing else syncs a store that stays empty. Without a journal, a file system may then lose the file, although its
/// name is durable.
fn sync_first_store(dir: &LogDir) -> Result<(), LogError> {
    let path = dir.store_path(Offset(0));
    match dir.open_file(&path, Access::Read) {
        Err(error) if error.is_not_found() => Ok(()),
        store => store?.sync_all().map_err(|error| LogError::io("sync", &path, error)),
    }
}
