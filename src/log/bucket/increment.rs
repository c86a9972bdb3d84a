//! An increment: one object with the newest records of all logs. It has a table of contents, and then a small pack for
//! each entry of that table.

use super::key::Key;
use super::pack_info::PackInfo;
use crate::log::catalog::ObjectId;
use crate::log::catalog::codec::repeated;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED};
use crate::log::types::{LogError, LogId};

/// The content of an increment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Increment {
    /// The packs, each with its log and its bytes. Those of one log are in the order of their offsets.
    pub(crate) packs: Vec<(LogId, PackInfo, Vec<u8>)>,
}

impl Increment {
    pub(crate) fn encode(&self, id: ObjectId) -> Result<Vec<u8>, LogError> {
        let mut bytes = item::encode(FileKind::Increment, |message| {
            message.message(3, |message| id.write(message));
            for (log, info, _) in &self.packs {
                message.message(4, |message| {
                    message.fixed_64(1, log.0);
                    info.write(message);
                });
            }
        })?;
        self.packs.iter().for_each(|(_, _, pack)| bytes.extend_from_slice(pack));
        Ok(bytes)
    }

    /// Decodes the increment `id` of the bucket at `url`. Its packs are checked when they are read.
    pub(crate) fn decode(url: &str, id: ObjectId, bytes: &[u8]) -> Result<Increment, LogError> {
        decode(id, bytes).map_err(|error| Key::Increment(id).undecodable(url, error))
    }
}

fn decode(id: ObjectId, bytes: &[u8]) -> Result<Increment, DecodeError> {
    let (message, mut rest) =
        item::split(bytes).ok_or(DecodeError::Damage("its checksum is wrong"))?;
    let contents = item::decode(FileKind::Increment, message, |message| {
        if message.message(3, ObjectId::read)? != Some(id) {
            return Err(DecodeError::Damage("it is another increment under this name"));
        }
        repeated(message, 4, |message| Ok((LogId(message.fixed_64(1)?), PackInfo::read(message)?)))
    })?;
    let mut packs = Vec::new();
    for (log, info) in contents {
        let pack = usize::try_from(info.n_bytes).ok().and_then(|n_bytes| rest.split_off(..n_bytes));
        packs.push((log, info, pack.ok_or(DecodeError::Damage("it is cut short"))?.to_vec()));
    }
    rest.is_empty().then_some(Increment { packs }).ok_or(MALFORMED)
}
