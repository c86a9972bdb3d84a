//! The file `raft/checkpoint`: the catalog of a cluster node, and the end of each log, as of one Raft entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::codec::{self, LastFields};
use super::state::Catalog;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{
    DecodeError, MALFORMED, MessageReader, MessageWriter, read_id, write_id,
};
use crate::log::raft::{Boundary, RaftDir};
use crate::log::types::{EntryId, LogError, LogId, Offset};

const KIND: FileKind = FileKind::Checkpoint;

const LAST_FIELDS: LastFields = LastFields {
    transactions: 11,
    bucket: 12,
    flag: |flag| flag.checkpoint,
    baselines: 16,
    access: 21,
};

/// The state of a node after an entry. It is also the Raft snapshot: the records are copied separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// `None` before the first entry.
    pub(crate) last: Option<EntryId>,
    /// The newest membership, and the entry that it came with.
    pub(crate) membership: Option<(EntryId, Vec<u8>)>,
    /// The id of the last round that was executed; 0 before the first.
    pub(in crate::log) last_round: u64,
    /// The records that all logs together have ever got.
    pub(crate) n_appended: u64,
    /// Whether it came from the leader, so that the WAL may not have its entry yet.
    pub(in crate::log) is_installed: bool,
    pub(crate) catalog: Arc<Catalog>,
    /// The stored state of each log in the catalog.
    pub(crate) logs: BTreeMap<LogId, StoredLog>,
}

/// The bounds of a log, which are the same in all its replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) first_local: Offset,
    pub(crate) append_offset: Offset,
    /// No later record has an earlier timestamp.
    pub(crate) last_timestamp_us: u64,
}

/// A log in a checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredLog {
    pub(crate) extent: Extent,
    /// The base offset of this node's last segment.
    pub(in crate::log) segment: Offset,
    /// Where the records end in its store.
    pub(in crate::log) position: u64,
}

impl StoredLog {
    pub(in crate::log) const fn empty_at(end: Offset) -> StoredLog {
        let extent = Extent { first_local: end, append_offset: end, last_timestamp_us: 0 };
        StoredLog { extent, segment: end, position: 0 }
    }
}

impl Checkpoint {
    /// The state that a snapshot of protocol 1 stands for: only the default log, which is empty.
    pub(crate) fn of_boundary(boundary: Boundary) -> Checkpoint {
        Checkpoint {
            last: boundary.last,
            membership: boundary.membership,
            last_round: 0,
            n_appended: boundary.next_offset.0,
            is_installed: false,
            catalog: Arc::default(),
            logs: BTreeMap::from([(LogId::default(), StoredLog::empty_at(boundary.next_offset))]),
        }
    }

    /// The index of the first entry after it.
    pub(crate) fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    pub(in crate::log) fn load(dir: &RaftDir) -> Result<Checkpoint, LogError> {
        dir.load(KIND, read)
    }

    pub(in crate::log) fn save(&self, dir: &RaftDir) -> Result<(), LogError> {
        dir.replace(KIND, &self.encode()?).map(drop)
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(KIND, |message| {
            codec::write_logs(message, self.catalog.logs());
            message.repeated(4, &self.logs, |message, (id, log)| write_log(message, *id, log));
            if let Some(last) = self.last {
                message.message(5, |message| write_id(message, last));
            }
            if let Some((id, members)) = &self.membership {
                message.message(6, |message| {
                    write_id(message, *id);
                    message.bytes(3, members);
                });
            }

            message.fixed_64(7, self.last_round);
            message.number(8, self.n_appended);
            message.number(9, self.is_installed.into());

            codec::write_groups(message, 10, &self.catalog);
            LAST_FIELDS.write(message, &self.catalog);
        })
    }

    /// Accepts only what [`Checkpoint::encode`] can have written.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Checkpoint> {
        item::decode_single(KIND, bytes, read).ok()
    }
}

fn write_log(message: &mut MessageWriter, id: LogId, log: &StoredLog) {
    message.fixed_64(1, id.0);
    message.number(2, log.extent.first_local.0);
    message.number(3, log.extent.append_offset.0);
    message.number(4, log.extent.last_timestamp_us);
    message.number(5, log.segment.0);
    message.number(6, log.position);
}

fn read_log(message: &mut MessageReader<'_>) -> Result<(LogId, StoredLog), DecodeError> {
    let id = LogId(message.fixed_64(1)?);
    let first_local = Offset(message.number(2)?);
    let end = Offset(message.number(3)?);
    let extent = Extent { first_local, append_offset: end, last_timestamp_us: message.number(4)? };
    let segment = Offset(message.number(5)?);
    let position = message.number(6)?;
    let is_valid = first_local <= end && segment <= end && (segment == end) == (position == 0);
    is_valid.then_some((id, StoredLog { extent, segment, position })).ok_or(MALFORMED)
}

fn read(message: &mut MessageReader<'_>) -> Result<Checkpoint, DecodeError> {
    let catalog = codec::catalog_of(codec::read_logs(message)?, Vec::new())?;
    let logs = message.repeated(4, read_log)?;
    let checkpoint = Checkpoint {
        logs: logs.iter().copied().collect(),
        last: message.message(5, read_id)?,
        membership: message.message(6, |message| {
            Ok((read_id(message)?, message.bytes(3)?.ok_or(MALFORMED)?.to_vec()))
        })?,
        last_round: message.fixed_64(7)?,
        n_appended: message.number(8)?,
        is_installed: message.flag(9)?,
        catalog: {
            let catalog = codec::read_groups(message, 10, catalog)?;
            Arc::new(LAST_FIELDS.read(message, catalog)?)
        },
    };

    let mut ids = Vec::from_iter(checkpoint.catalog.stored_logs().map(|log| log.id));
    ids.sort_unstable();
    if logs.iter().map(|(id, _)| *id).eq(ids) { Ok(checkpoint) } else { Err(MALFORMED) }
}
