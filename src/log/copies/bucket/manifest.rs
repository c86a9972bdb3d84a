//! A manifest: the list of all that makes one backup in a bucket.
//!
//! Invariants
//! - A log's packs have no gap from its start up to `packed_to`, and the increments have the rest of its records.
//! - A log's outcomes are at least as new as its records.
//! - The catalog is that of a cut. In the manifest that finishes this cut, each log has exactly the records of the cut,
//!   unless it is marked as behind. In later manifests, logs are on their way to the next cut.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::key::ObjectKey;
use super::pack_info::{PackInfo, StoredPack};
use crate::log::catalog::codec;
use crate::log::catalog::{Catalog, LogEntry, ObjectId};
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, LogId, Offset};

/// One backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub(crate) id: ObjectId,
    /// The catalog of the last cut; `None` until the first one is finished.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// The time of that cut in Unix microseconds.
    pub(crate) cut_us: u64,
    /// The oldest first.
    pub(crate) increments: Vec<StoredIncrement>,
    pub(crate) logs: BTreeMap<LogId, ManifestLog>,
}

/// An increment in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredIncrement {
    pub(crate) id: ObjectId,
    pub(crate) n_bytes: u64,
}

/// A log in a manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestLog {
    pub(crate) copy: BucketCopy,
    /// The unfinished new copy of a log that was compacted. It has only packs.
    pub(crate) replacement: Option<BucketCopy>,
    /// `None` if the log has never been in a transaction.
    pub(crate) outcomes: Option<Outcomes>,
    /// Whether the log may lack records that it had in the cut.
    pub(crate) is_behind: bool,
}

/// The records of a log in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BucketCopy {
    /// The log start offset. The first pack may begin before it.
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) packs: Vec<StoredPack>,
    /// Set if the increments have records that no pack has.
    pub(crate) unpacked: Option<Unpacked>,
    /// The tag of the record before `end`, which shows whether a log continues this copy.
    pub(crate) last_tag: Option<u64>,
    /// The highest `compacted_to` of the frames. The copy is whole only if it reaches this offset.
    pub(crate) compacted_to: Offset,
    /// The lowest `clean_to` of a replacement's packs, if they have records.
    pub(crate) clean_to: Option<Offset>,
}

/// The oldest increment that a log needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unpacked {
    pub(crate) cycle: u64,
    /// When it was uploaded, in Unix microseconds.
    pub(crate) since_us: u64,
}

impl BucketCopy {
    /// A copy without records.
    pub(crate) fn at(start: Offset) -> BucketCopy {
        BucketCopy { start, end: start, ..BucketCopy::default() }
    }

    /// The offset up to which packs have the log's records.
    pub(crate) fn packed_to(&self) -> Offset {
        self.packs.last().map_or(self.start, |last| last.info.end)
    }

    /// The pack that has this offset.
    pub(crate) fn pack_of(&self, offset: Offset) -> Option<&StoredPack> {
        let pack = self.packs.get(self.packs.partition_point(|pack| pack.info.end <= offset));
        pack.filter(|pack| pack.info.base <= offset)
    }

    /// Drops the records that the log has removed.
    pub(crate) fn raise_start(&mut self, start: Offset) {
        if start > self.start && start >= self.end {
            *self = BucketCopy::at(start);
        } else if start > self.start {
            self.start = start;
            self.packs.drain(..self.packs.partition_point(|pack| pack.info.end <= start));
        }
    }

    /// Adds a pack, which replaces the packs that it has absorbed.
    pub(crate) fn add_pack(&mut self, pack: StoredPack) {
        self.packs.truncate(self.packs.partition_point(|older| older.info.end <= pack.info.base));
        self.packs.push(pack);
        if pack.info.end >= self.end {
            self.end = pack.info.end;
            self.unpacked = None;
        }
    }

    fn write(&self, message: &mut MessageWriter) {
        message.number(1, self.start.0);
        message.number(2, self.end.0);
        message.repeated(3, &self.packs, |message, pack| {
            pack.id.write(message);
            pack.info.write(message);
        });
        if let Some(Unpacked { cycle, since_us }) = self.unpacked {
            message.message(4, |message| {
                message.number(1, cycle);
                message.number(2, since_us);
            });
        }
        message.optional_number(5, self.last_tag);
        message.number(6, self.compacted_to.0);
        message.optional_number(7, self.clean_to.map(|offset| offset.0));
    }

    fn read(message: &mut MessageReader<'_>) -> Result<BucketCopy, DecodeError> {
        let copy = BucketCopy {
            start: Offset(message.number(1)?),
            end: Offset(message.number(2)?),
            packs: message.repeated(3, |it| {
                Ok(StoredPack { id: ObjectId::read(it)?, info: PackInfo::read(it)? })
            })?,
            unpacked: message
                .message(4, |it| Ok(Unpacked { cycle: it.number(1)?, since_us: it.number(2)? }))?,
            last_tag: message.optional_number(5)?,
            compacted_to: Offset(message.number(6)?),
            clean_to: message.optional_number(7)?.map(Offset),
        };
        let is_valid =
            copy.packs.first().is_none_or(|first| first.info.offsets().contains(&copy.start))
                && copy.packs.is_sorted_by(|one, next| one.info.end == next.info.base)
                && copy.packed_to() <= copy.end
                && copy.unpacked.is_some() == (copy.packed_to() < copy.end);
        is_valid.then_some(copy).ok_or(MALFORMED)
    }
}

impl ManifestLog {
    /// The copy, and its replacement if there is one.
    pub(crate) fn copies(&self) -> impl Iterator<Item = &BucketCopy> {
        [&self.copy].into_iter().chain(&self.replacement)
    }

    pub(crate) fn copies_mut(&mut self) -> impl Iterator<Item = &mut BucketCopy> {
        [&mut self.copy].into_iter().chain(&mut self.replacement)
    }
}

impl Manifest {
    /// The objects that this manifest needs, with their sizes.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (ObjectKey, u64)> {
        let packs = self.logs.iter().flat_map(|(id, log)| {
            log.copies().flat_map(|copy| &copy.packs).map(|pack| (pack.key(*id), pack.info.n_bytes))
        });
        packs.chain(self.increments.iter().map(|it| (ObjectKey::Increment(it.id), it.n_bytes)))
    }

    /// Drops the increments before the oldest one that a log may need.
    pub(crate) fn drop_packed_increments(&mut self) {
        let oldest =
            self.logs.values().filter_map(|log| log.copy.unpacked).map(|it| it.cycle).min();
        self.increments
            .retain(|increment| oldest.is_some_and(|oldest| increment.id.cycle >= oldest));
    }

    /// Takes the catalog of a finished cut. A log that is behind keeps its entry of the previous cut, since it may lack
    /// records of this cut's transactions.
    pub(crate) fn finish_cut(&mut self, mut catalog: Catalog, cut_us: u64) {
        let is_behind = |log: &&LogEntry| self.logs.get(&log.id).is_some_and(|log| log.is_behind);
        for previous in self.catalog.iter().flat_map(|previous| previous.logs()).filter(is_behind) {
            if catalog.find(&previous.name, Some(previous.id)).is_ok() {
                catalog.put_entry(previous.clone());
            }
        }
        self.catalog = Some(Arc::new(catalog));
        self.cut_us = cut_us;
        self.drop_unlisted_logs();
    }

    /// Drops the logs that the catalog doesn't list.
    pub(crate) fn drop_unlisted_logs(&mut self) {
        let ids = self.catalog.iter().flat_map(|catalog| catalog.logs()).map(|log| log.id);
        self.logs = ids.filter_map(|id| self.logs.remove_entry(&id)).collect();
    }

    /// Encodes one item for the manifest itself, one for the catalog, and one for each log.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, LogError> {
        let mut bytes = item::encode(FileKind::Manifest, |message| {
            message.message(3, |message| self.id.write(message));
            message.number(4, self.logs.len() as u64);
            message.optional_number(5, self.catalog.as_ref().map(|_| self.cut_us));
            message.repeated(6, &self.increments, |message, increment| {
                increment.id.write(message);
                message.number(3, increment.n_bytes);
            });
        })?;
        if let Some(catalog) = &self.catalog {
            bytes.extend(codec::encode(catalog)?);
        }
        for (id, log) in &self.logs {
            let outcomes = log.outcomes.as_ref().map(Outcomes::encode).transpose()?;
            bytes.extend(item::encode(FileKind::Manifest, |message| {
                message.fixed_64(3, id.0);
                message.message(4, |message| log.copy.write(message));
                log.replacement
                    .as_ref()
                    .inspect(|copy| message.message(5, |message| copy.write(message)));
                outcomes.inspect(|outcomes| message.bytes(6, outcomes));
                message.number(7, log.is_behind.into());
            })?);
        }
        Ok(bytes)
    }

    /// Decodes the manifest `id` of the bucket at `url`.
    pub(crate) fn decode(url: &str, id: ObjectId, bytes: &[u8]) -> Result<Manifest, LogError> {
        let other = DecodeError::Damage("it is another manifest under this name");
        let decoded = decode(bytes).and_then(|it| if it.id == id { Ok(it) } else { Err(other) });
        decoded.map_err(|error| ObjectKey::Manifest(id).undecodable(url, error))
    }
}

fn decode(mut bytes: &[u8]) -> Result<Manifest, DecodeError> {
    let mut next_item = || {
        let (message, rest) =
            item::split(bytes).ok_or(DecodeError::Damage("a checksum is wrong"))?;
        bytes = rest;
        Ok::<_, DecodeError>(message)
    };

    let (id, n_logs, cut_us, increments) =
        item::decode(FileKind::Manifest, next_item()?, |message| {
            let id = message.message(3, ObjectId::read)?.ok_or(MALFORMED)?;
            let increment = |it: &mut MessageReader<'_>| {
                Ok(StoredIncrement { id: ObjectId::read(it)?, n_bytes: it.number(3)? })
            };
            Ok((
                id,
                message.number(4)?,
                message.optional_number(5)?,
                message.repeated(6, increment)?,
            ))
        })?;
    let catalog = cut_us.map(|_| codec::decode(next_item()?)).transpose()?.map(Arc::new);
    let logs = (0..n_logs).map(|_| item::decode(FileKind::Manifest, next_item()?, read_log));
    let logs = logs.collect::<Result<Vec<_>, _>>()?;

    let is_sorted = logs.is_sorted_by(|one, next| one.0 < next.0);
    let logs = BTreeMap::from_iter(logs);
    let has_all =
        catalog.iter().flat_map(|catalog| catalog.logs()).all(|log| logs.contains_key(&log.id));
    let manifest = Manifest { id, catalog, cut_us: cut_us.unwrap_or(0), increments, logs };
    (bytes.is_empty() && is_sorted && has_all).then_some(manifest).ok_or(MALFORMED)
}

fn read_log(message: &mut MessageReader<'_>) -> Result<(LogId, ManifestLog), DecodeError> {
    let id = LogId(message.fixed_64(3)?);
    let log = ManifestLog {
        copy: message.message(4, BucketCopy::read)?.ok_or(MALFORMED)?,
        replacement: message.message(5, BucketCopy::read)?,
        outcomes: message.bytes(6)?.map(Outcomes::try_decode).transpose()?,
        is_behind: message.flag(7)?,
    };
    Ok((id, log))
}
