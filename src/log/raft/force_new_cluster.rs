//! The file `fresh-start`: the intent to force a new cluster, with this node as its only member. It exists while the
//! other files are being updated, and the next open finishes the update.

use super::dir::RaftDir;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::DecodeError;
use crate::log::system::fs::Access;
use crate::log::types::LogError;

const KIND: FileKind = FileKind::FreshStart;

/// The node's new identity and membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct FreshStart {
    pub(in crate::log) node: u64,
    pub(in crate::log) cluster: u64,
    /// The membership that names it alone.
    pub(in crate::log) members: Vec<u8>,
}

impl FreshStart {
    /// Reads what is still to be finished, if anything is.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Option<FreshStart>, LogError> {
        if dir.open(KIND, Access::Read)?.is_none() {
            return Ok(None);
        }
        let start = dir.load(KIND, |message| {
            let node = message.number(3)?;
            let cluster = message.number(4)?;
            let members = message.bytes(5)?.ok_or(DecodeError::Damage("it names no members"))?;
            Ok(FreshStart { node, cluster, members: members.to_vec() })
        });
        start.map(Some)
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        let item = item::encode(KIND, |message| {
            message.number(3, self.node);
            message.number(4, self.cluster);
            message.bytes(5, &self.members);
        })?;
        dir.replace(KIND, &item).map(drop)
    }

    /// Notes that all other files say the same.
    pub(in crate::log) fn remove(dir: &RaftDir) -> Result<(), LogError> {
        dir.remove(KIND)?;
        dir.sync()
    }
}
