//! The file `producers`: a saved table. `docs/internals/format-records.md`, "Producers", specifies its bytes.
//!
//! The file is synced only where frames can't replace it: in a compacted log, in a copy, and on a node that evicts. One
//! that a power cut has torn fails its checksum, and counts as missing.

use super::batch::{BatchContent, ProducerBatch};
use super::table::ProducerTable;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader};
use crate::log::format::producer::ProducerStamp;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// More than the fullest table takes.
const MAX_BYTES: u64 = 8 << 20;

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct SavedTable {
    /// The offset up to which the table is complete.
    pub(super) end: Offset,
    /// The tag of the record before `end`, unless that was removed, lost or damaged.
    pub(super) tag: Option<u64>,
    pub(super) horizon: Offset,
    /// In ascending order.
    pub(super) batches: Vec<ProducerBatch>,
}

impl SavedTable {
    pub(in crate::log) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::Producers, |message| {
            message.number(3, self.end.0);
            message.optional_number(4, self.tag);
            message.number(5, self.horizon.0);
            message.repeated(6, &self.batches, |message, batch| {
                message.bytes(1, &batch.stamp.to_field());
                message.number(2, batch.stamp.sequence.into());
                message.number(3, batch.first_offset.0);
                message.number(4, batch.content.n_records.into());
                message.number(5, batch.content.checksum.into());
            });
        })
    }

    /// `None` if the bytes are damaged, or of a newer version.
    pub(in crate::log) fn decode(bytes: &[u8]) -> Option<SavedTable> {
        let saved = item::decode_single(FileKind::Producers, bytes, |message| {
            Ok(SavedTable {
                end: Offset(message.number(3)?),
                tag: message.optional_number(4)?,
                horizon: Offset(message.number(5)?),
                batches: message.repeated(6, read_batch)?,
            })
        });
        saved.ok().filter(SavedTable::is_ordered)
    }

    pub(in crate::log) fn to_table(&self) -> ProducerTable {
        ProducerTable::of(self.horizon, &self.batches)
    }

    /// Whether the batches have records, follow each other, and lie before the end.
    fn is_ordered(&self) -> bool {
        let end_of_last = self.batches.iter().try_fold(0, |end, batch| {
            let first = batch.first_offset.0;
            let n_records = u64::from(batch.content.n_records);
            first.checked_add(n_records).filter(|_| first >= end && n_records > 0)
        });
        end_of_last.is_some_and(|end| end <= self.end.0) && self.horizon <= self.end
    }

    /// The content of the file; `None` if there is none.
    pub(super) fn read_bytes(dir: &LogDir) -> Result<Option<Vec<u8>>, LogError> {
        dir.read_if_there(&dir.producers_path(), MAX_BYTES)
    }

    /// `None` if there is no file. One that can't be decoded is removed.
    pub(super) fn read(dir: &LogDir) -> Result<Option<SavedTable>, LogError> {
        let Some(bytes) = SavedTable::read_bytes(dir)? else { return Ok(None) };
        let saved = SavedTable::decode(&bytes);
        if saved.is_none() {
            discard(dir, "it is torn, damaged, or of a newer version")?;
        }
        Ok(saved)
    }

    pub(super) fn write(&self, dir: &LogDir, must_sync: bool) -> Result<(), LogError> {
        let path = dir.producers_path();
        let bytes = self.encode()?;
        if must_sync && !self.batches.is_empty() {
            dir.write_file(&path, &bytes)
        } else {
            dir.replace_unsynced(&path, &bytes)
        }
    }
}

fn read_batch(message: &mut MessageReader<'_>) -> Result<ProducerBatch, DecodeError> {
    let id = message.bytes(1)?.ok_or(MALFORMED)?;
    let stamp = ProducerStamp::from_fields(id, message.number(2)?).ok_or(MALFORMED)?;
    let first_offset = Offset(message.number(3)?);
    let n_records = u32::try_from(message.number(4)?).map_err(|_| MALFORMED)?;
    let checksum = u32::try_from(message.number(5)?).map_err(|_| MALFORMED)?;
    Ok(ProducerBatch { stamp, content: BatchContent { n_records, checksum }, first_offset })
}

/// Removes a file that doesn't count, so that later records can't make it look valid.
pub(super) fn discard(dir: &LogDir, reason: &str) -> Result<(), LogError> {
    let path = dir.producers_path();
    tracing::info!(
        "{} is removed, since {reason}: retries are recognized within the last --dedup-bytes",
        path.display()
    );
    dir.remove_producers()
}
