//! The file `id`: node ID, cluster ID and incarnation. Its presence makes the log a cluster node's.

use super::dir::RaftDir;
use super::types::Identity;
use crate::log::format::item::{self, FileKind};
use crate::log::types::LogError;

impl Identity {
    /// Reads the identity of the node that the log belongs to.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Identity, LogError> {
        dir.load(FileKind::Id, |message| {
            let (node, cluster) = (message.number(3)?, message.number(4)?);
            Ok(Identity { node, cluster, n_starts: message.number(5)? })
        })
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        let item = item::encode(FileKind::Id, |message| {
            message.number(3, self.node);
            message.number(4, self.cluster);
            message.number(5, self.n_starts);
        })?;
        dir.replace(FileKind::Id, &item).map(drop)
    }
}
