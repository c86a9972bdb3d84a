//! An increment: one object with the newest records of all logs. It has a table of contents, and then a small pack for
//! each entry of that table.

use std::ops::Range;

use super::key::ObjectKey;
use super::pack_info::PackInfo;
use crate::log::catalog::ObjectId;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED};
use crate::log::types::{LogError, LogId};

/// The content of an increment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Increment {
    /// The packs, each with its log and its bytes. Those of one log are in the order of their offsets.
    pub(crate) packs: Vec<(LogId, PackInfo, Vec<u8>)>,
}

/// An entry of an increment's table of contents.
#[derive(Clone, Debug)]
pub(crate) struct IncrementEntry {
    pub(crate) log: LogId,
    pub(crate) info: PackInfo,
    /// Where the pack lies in the increment.
    pub(crate) bytes: Range<u64>,
}

impl Increment {
    pub(crate) fn encode(&self, id: ObjectId) -> Result<Vec<u8>, LogError> {
        let mut bytes = item::encode(FileKind::Increment, |message| {
            message.message(3, |message| id.write(message));
            message.repeated(4, &self.packs, |message, (log, info, _)| {
                message.fixed_64(1, log.0);
                info.write(message);
            });
        })?;
        self.packs.iter().for_each(|(_, _, pack)| bytes.extend_from_slice(pack));
        Ok(bytes)
    }

    /// Decodes the table of contents from the `head` of an increment. `None` unless that has a whole, sound item.
    pub(crate) fn contents(
        url: &str,
        id: ObjectId,
        head: &[u8],
    ) -> Result<Option<Vec<IncrementEntry>>, LogError> {
        let Some((message, rest)) = item::split(head) else { return Ok(None) };
        let contents = read_contents(id, message)
            .map_err(|error| ObjectKey::Increment(id).undecodable(url, error))?;
        let mut position = (head.len() - rest.len()) as u64;
        let mut entries = Vec::new();
        for (log, info) in contents {
            let bytes = position..position.saturating_add(info.n_bytes);
            position = bytes.end;
            entries.push(IncrementEntry { log, info, bytes });
        }
        Ok(Some(entries))
    }

    /// Decodes the increment `id` of the bucket at `url`. Its packs are checked when they are read.
    pub(crate) fn decode(url: &str, id: ObjectId, bytes: &[u8]) -> Result<Increment, LogError> {
        decode(id, bytes).map_err(|error| ObjectKey::Increment(id).undecodable(url, error))
    }
}

fn read_contents(id: ObjectId, message: &[u8]) -> Result<Vec<(LogId, PackInfo)>, DecodeError> {
    item::decode(FileKind::Increment, message, |message| {
        if message.message(3, ObjectId::read)? != Some(id) {
            return Err(DecodeError::Damage("it is another increment under this name"));
        }
        message.repeated(4, |message| Ok((LogId(message.fixed_64(1)?), PackInfo::read(message)?)))
    })
}

fn decode(id: ObjectId, bytes: &[u8]) -> Result<Increment, DecodeError> {
    let (message, mut rest) =
        item::split(bytes).ok_or(DecodeError::Damage("its checksum is wrong"))?;
    let contents = read_contents(id, message)?;
    let mut packs = Vec::new();
    for (log, info) in contents {
        let pack = usize::try_from(info.n_bytes).ok().and_then(|n_bytes| rest.split_off(..n_bytes));
        packs.push((log, info, pack.ok_or(DecodeError::Damage("it is cut short"))?.to_vec()));
    }
    rest.is_empty().then_some(Increment { packs }).ok_or(MALFORMED)
}
