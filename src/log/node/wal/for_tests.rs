//! Short forms of a node's calls, which only tests make.

use std::path::Path;
use std::sync::Arc;

use super::{Boundary, MemberLog, NodeIdentity};
use crate::log::checking::losses;
use crate::log::raft::RaftDir;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{EntryId, LogConfig, LogError};

impl MemberLog {
    /// Creates a new node, `node` of `cluster`, in an empty directory. The log begins after `snapshot`.
    pub fn create(
        dir: &Path,
        config: LogConfig,
        (node, cluster): (u64, u64),
        snapshot: &Boundary,
    ) -> Result<MemberLog, LogError> {
        MemberLog::create_on(Arc::new(OsFileSystem), dir, config, (node, cluster), snapshot)
    }

    /// Like [`MemberLog::create`], on any file system.
    pub fn create_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        (node, cluster): (u64, u64),
        snapshot: &Boundary,
    ) -> Result<MemberLog, LogError> {
        config.validate()?;
        let dir = LogDir::open_or_create(fs, dir)?;
        let lock = WriterLock::take(&dir)?;
        if RaftDir::of(&dir).is_member()? {
            return Err(LogError::ClusterMember { dir: dir.path });
        }
        losses::check(&dir)?;
        MemberLog::remove_empty_log(&dir)?;
        MemberLog::create_in(
            dir,
            lock,
            config,
            NodeIdentity { node, cluster, n_starts: 0 },
            snapshot,
        )
    }

    /// [`MemberLog::open_on`] the real file system.
    pub fn open(dir: &Path, config: LogConfig) -> Result<MemberLog, LogError> {
        MemberLog::open_on(Arc::new(OsFileSystem), dir, config)
    }

    /// [`MemberLog::start_afresh_on`] the real file system.
    pub fn start_afresh(
        dir: &Path,
        config: LogConfig,
        (node, cluster): (u64, u64),
        members: &[u8],
    ) -> Result<MemberLog, LogError> {
        let fs = Arc::new(OsFileSystem);
        MemberLog::start_afresh_on(fs, dir, config, (node, cluster), members)
    }

    /// Moves the snapshot to a committed entry, and removes the segments that lie wholly before it.
    pub fn purge(&self, id: EntryId) -> Result<(), LogError> {
        self.forget_up_to(id)?;
        self.remove_purged()
    }
}
