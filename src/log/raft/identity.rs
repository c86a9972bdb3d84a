//! The file `id`: node ID, cluster ID and incarnation. Its presence makes the log a cluster node's.

use super::dir::RaftDir;
use super::types::Identity;
use crate::log::format::item::{self, FileKind};
use crate::log::types::LogError;

impl Identity {
    /// Reads the identity of the node that the log belongs to.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Identity, LogError> {
        load(dir).map(|(identity, _)| identity)
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        self.write(dir, false)
    }

    /// Marks the node as one with a WAL, which has its identity from now on.
    pub(in crate::log) fn save_with_wal(&self, dir: &RaftDir) -> Result<(), LogError> {
        self.write(dir, true)
    }

    fn write(&self, dir: &RaftDir, has_wal: bool) -> Result<(), LogError> {
        let item = item::encode(FileKind::Id, |message| {
            message.number(3, self.node);
            message.number(4, self.cluster);
            message.number(5, self.n_starts);
            message.number(6, has_wal.into());
        })?;
        dir.replace(FileKind::Id, &item).map(drop)
    }
}

impl RaftDir {
    /// Whether the log belongs to a node whose Raft log is the folder `wal`, and not the log itself.
    pub(in crate::log) fn has_wal(&self) -> Result<bool, LogError> {
        Ok(self.is_member()? && load(self)?.1)
    }
}

fn load(dir: &RaftDir) -> Result<(Identity, bool), LogError> {
    dir.load(FileKind::Id, |message| {
        let node = message.number(3)?;
        let cluster = message.number(4)?;
        Ok((Identity { node, cluster, n_starts: message.number(5)? }, message.flag(6)?))
    })
}
