//! A round: the commands of one Raft entry. The leader has already checked the requests and assigned offsets and
//! timestamps, so a command describes a result that every node only has to store.

use std::borrow::Cow;
use std::sync::Arc;

use crate::log::catalog::codec::{self, transactions};
use crate::log::catalog::{
    Baselines, BucketState, Catalog, Definition, Edit, Eviction, Extent, LogEntry, LogSettings,
    StoredFeature, access,
};
use crate::log::copies::restore::ChunkHead;
use crate::log::format::frame::{self, BatchFields, Stamp};
use crate::log::format::message::{
    DecodeError, FIXED_64_FIELD_BYTES, MALFORMED, MessageReader, MessageWriter, field_bytes,
};
use crate::log::format::record::NewRecord;
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::format::stored_batch::{StorableRecords, StoredBatch};
use crate::log::types::{CatalogError, LogId, LogName, Offset};
use crate::log::writing::batch::Origin;

/// The encoded size of an append's [`TimeBounds`]: a tag of two bytes, a length, and two numbers.
const TIME_BOUNDS_BYTES: usize = 3 + 2 * FIXED_64_FIELD_BYTES;

/// The commands that the leader has decided together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Round<'a> {
    pub(crate) id: u64,
    /// The id of the round that the leader decided before this one. A node executes this round only if that was the
    /// last round that it executed, and otherwise skips it.
    pub(crate) after: u64,
    pub(crate) commands: Vec<(LogId, Command<'a>)>,
}

/// A change of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command<'a> {
    /// The frames of one or more batches. After a command that marks stored batches, some may be such. Their
    /// bounds, if the command has them, spare each node from reading their records for its time index.
    Append(Cow<'a, [u8]>, Option<TimeBounds>),
    /// The new lowest offset.
    Trim(Offset),
    Create(LogName, LogSettings),
    Configure(LogSettings),
    Define(Definition),
    Delete,
    /// Changes nothing but the catalog. A round knows logs only by their ids, so the edit names the default log until
    /// [`Edit::in_log`] gives it the right name. An edit that concerns no single log carries the default log's id.
    Edit(Edit),
    /// Creates a staged log.
    Stage(Box<LogEntry>),
    /// Deletes all live logs of some topics, and publishes these staged ones. It carries the default log's id.
    Replace(Vec<LogEntry>),
    /// Appends the frames of a chunk to a staged log, as one pack.
    AppendPack(ChunkHead, Cow<'a, [u8]>),
}

impl<'a> Round<'a> {
    /// Adds the commands for a result of a change, and returns the id that they carry. `catalog` doesn't have the
    /// result yet.
    pub(crate) fn push_edit(
        &mut self,
        catalog: &Catalog,
        edit: Edit,
    ) -> Result<LogId, CatalogError> {
        let id = match &edit {
            Edit::Create(_, id, _) | Edit::Forget(id) | Edit::Unstage(_, id) => *id,
            Edit::Stage(log) | Edit::Publish(log) => log.id,
            _ => catalog.find_stored(edit.existing_log().unwrap_or(&LogName::default()), None)?.id,
        };

        let command = match edit {
            Edit::Create(name, _, settings) => Command::Create(name, settings),
            Edit::Configure(_, settings, definition) => {
                // A round has the definition before the settings, unlike the tail of a catalog.
                self.commands.extend(definition.map(|it| (id, Command::Define(it))));
                Command::Configure(settings)
            }
            Edit::Define(_, definition) => Command::Define(definition),
            Edit::Delete(_) | Edit::Forget(_) | Edit::Unstage(..) => Command::Delete,
            Edit::Replace(logs) => Command::Replace(logs),
            Edit::Stage(log) => Command::Stage(log),
            edit => edit.into(),
        };

        self.commands.push((id, command));
        Ok(id)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let appends = self.commands.iter().filter_map(|(_, command)| command.append_bytes());
        let n_bytes = 2 * FIXED_64_FIELD_BYTES + appends.map(field_bytes).sum::<usize>();
        let mut message = MessageWriter::with_capacity(n_bytes);
        message.fixed_64(1, self.id);
        message.fixed_64(2, self.after);
        for (log, command) in &self.commands {
            let write = |message: &mut MessageWriter| {
                message.fixed_64(1, log.0);
                command.write(message);
            };
            match command.append_bytes() {
                Some(n_bytes) => {
                    message.begin(3, n_bytes);
                    write(&mut message);
                }
                None => message.message(3, write),
            }
        }
        message.into_bytes()
    }

    pub(in crate::log) fn decode(bytes: &'a [u8]) -> Result<Round<'a>, DecodeError> {
        MessageReader::new(bytes).read_all(|message| {
            let id = message.fixed_64(1)?;
            let after = message.fixed_64(2)?;
            let commands = message.repeated(3, |message| {
                Ok((LogId(message.fixed_64(1)?), Command::read(message)?))
            })?;
            Ok(Round { id, after, commands })
        })
    }
}

impl<'a> Command<'a> {
    /// Whether the command creates, configures, defines or deletes a log.
    pub(super) const fn changes_logs(&self) -> bool {
        self.creates_log()
            || matches!(self, Command::Configure(_) | Command::Define(_) | Command::Delete)
            || matches!(self, Command::Replace(_))
    }

    pub(super) const fn appends(&self) -> bool {
        matches!(self, Command::Append(..) | Command::AppendPack(..))
    }

    pub(super) const fn creates_log(&self) -> bool {
        matches!(self, Command::Create(..) | Command::Stage(_))
    }

    /// The encoded size of an `Append`, including its log's id; `None` for other commands. Knowing the size in advance
    /// lets `encode` copy the frames only once.
    fn append_bytes(&self) -> Option<usize> {
        let Command::Append(frames, bounds) = self else { return None };
        let bounds_bytes = if bounds.is_some() { TIME_BOUNDS_BYTES } else { 0 };
        Some(FIXED_64_FIELD_BYTES + field_bytes(frames.len()) + bounds_bytes)
    }

    fn write(&self, message: &mut MessageWriter) {
        match self {
            Command::Append(frames, bounds) => {
                message.bytes(2, frames);
                if let Some(bounds) = bounds {
                    message.message(27, |message| {
                        message.fixed_64(1, bounds.oldest_us);
                        message.fixed_64(2, bounds.max_delay_us);
                    });
                }
            }
            Command::Trim(lowest) => message.optional_number(3, Some(lowest.0)),
            Command::Create(name, settings) => message.message(4, |message| {
                message.bytes(2, name.as_str().as_bytes());
                codec::write_settings(message, settings);
            }),
            Command::Configure(settings) => {
                message.message(5, |it| codec::write_settings(it, settings))
            }
            Command::Delete => message.message(6, |_| {}),
            Command::Define(definition) => {
                message.message(10, |it| codec::write_definition(it, definition))
            }
            Command::Stage(log) => message.message(18, |it| codec::write_log(it, log)),
            Command::Replace(logs) => message.message(23, |it| codec::write_logs(it, logs)),
            Command::AppendPack(head, frames) => message.message(20, |message| {
                head.write(message);
                message.bytes(6, frames);
            }),
            Command::Edit(edit) => write_edit(message, edit),
        }
    }

    fn read(message: &mut MessageReader<'a>) -> Result<Command<'a>, DecodeError> {
        if let Some(frames) = message.bytes(2)? {
            let bounds = message.message(27, |message| {
                Ok(TimeBounds {
                    oldest_us: message.fixed_64(1)?,
                    max_delay_us: message.fixed_64(2)?,
                })
            })?;
            return Ok(Command::Append(frames.into(), bounds));
        }

        let create = |message: &mut MessageReader<'a>| {
            Ok(Command::Create(message.log_name(2)?, codec::read_settings(message)?))
        };
        let pack = |message: &mut MessageReader<'a>| {
            Ok(Command::AppendPack(
                ChunkHead::read(message)?,
                message.bytes(6)?.ok_or(MALFORMED)?.into(),
            ))
        };
        let cursor_name = |name: &[u8]| String::from_utf8(name.to_vec()).map_err(|_| MALFORMED);
        let log = LogName::default;

        let fields = [
            message.optional_number(3)?.map(|lowest| Command::Trim(Offset(lowest))),
            message.message(4, create)?,
            message.message(5, codec::read_settings)?.map(Command::Configure),
            message.message(6, |_| Ok(Command::Delete))?,
            message.message(7, codec::read_cursor)?.map(|it| Edit::SetCursor(log(), it).into()),
            message
                .bytes(8)?
                .map(cursor_name)
                .transpose()?
                .map(|it| Edit::DeleteCursor(log(), it).into()),
            message
                .message(9, codec::read_group)?
                .map(|(name, state)| Edit::SetGroup(name, state).into()),
            message.message(10, codec::read_definition)?.map(Command::Define),
            message
                .message(11, transactions::read_number_edit)?
                .map(|it| Edit::Number(log(), it).into()),
            message
                .message(12, transactions::read_state)?
                .map(|(id, state)| Edit::SetTransaction(id, state).into()),
            message.message(13, BucketState::read)?.map(|it| Edit::SetBucket(Arc::new(it)).into()),
            message.message(14, Eviction::read)?.map(|it| Edit::SetEviction(log(), it).into()),
            message.optional_number(15)?.map(|it| Edit::DeleteRecords(log(), Offset(it)).into()),
            message.message(17, Baselines::read)?.map(|it| Edit::SetBaselines(it).into()),
            message.message(18, codec::read_log)?.map(|it| Command::Stage(Box::new(it))),
            message.message(19, codec::read_log)?.map(|it| Edit::Publish(Box::new(it)).into()),
            message.message(20, pack)?,
            StoredFeature::read_mark(message, |mark| mark.command)?.map(|it| Edit::Use(it).into()),
            message.message(23, codec::read_logs)?.map(Command::Replace),
            message.flag(24)?.then(|| Edit::ForgetSwap(log()).into()),
            message.message(25, access::codec::read_edits)?.map(|it| Edit::Access(it).into()),
        ];

        let mut commands = fields.into_iter().flatten();
        match (commands.next(), commands.next()) {
            (Some(command), None) => Ok(command),
            (None, _) => Err(DecodeError::Newer),
            (Some(_), Some(_)) => Err(MALFORMED),
        }
    }
}

impl From<Edit> for Command<'_> {
    fn from(edit: Edit) -> Self {
        Command::Edit(edit.in_log(&LogName::default()))
    }
}

fn write_edit(message: &mut MessageWriter, edit: &Edit) {
    match edit {
        Edit::SetCursor(_, cursor) => message.message(7, |it| codec::write_cursor(it, cursor)),
        Edit::DeleteCursor(_, name) => message.bytes(8, name.as_bytes()),
        Edit::SetGroup(name, state) => {
            message.message(9, |it| codec::write_group(it, name, state.as_deref()))
        }
        Edit::Number(_, edit) => {
            message.message(11, |it| transactions::write_number_edit(it, edit))
        }
        Edit::SetTransaction(id, state) => {
            message.message(12, |it| transactions::write_state(it, id, state.as_deref()))
        }
        Edit::SetBucket(state) => message.message(13, |it| state.write(it)),
        Edit::SetEviction(_, eviction) => message.message(14, |it| eviction.write(it)),
        Edit::DeleteRecords(_, before) => message.optional_number(15, Some(before.0)),
        Edit::SetBaselines(baselines) => message.bytes(17, &baselines.encode()),
        Edit::Publish(log) => message.message(19, |it| codec::write_log(it, log)),
        Edit::Use(feature) => message.number(feature.mark().command, 1),
        Edit::ForgetSwap(_) => message.number(24, 1),
        Edit::Access(edits) => message.message(25, |it| access::codec::write_edits(it, edits)),
        Edit::Create(..)
        | Edit::Configure(..)
        | Edit::Define(..)
        | Edit::Delete(_)
        | Edit::Forget(_)
        | Edit::Stage(_)
        | Edit::Unstage(..)
        | Edit::Replace(_) => unreachable!("`push_edit` gives these commands of their own"),
    }
}

impl Extent {
    /// Encodes a batch onto the end of `frames`, gives its records the log's next offsets, and advances this extent.
    pub(crate) fn append<'a>(
        &mut self,
        frames: &mut Vec<u8>,
        records: impl ExactSizeIterator<Item = NewRecord<'a>>,
        origin: Origin,
        now_us: u64,
        max_record_bytes: u64,
    ) {
        let Origin { mut producer, transaction, .. } = origin;
        let end = self.append_offset.plus(records.len() as u64);
        for record in records {
            self.last_timestamp_us =
                record.timestamp_us.unwrap_or(now_us).max(self.last_timestamp_us);
            let stamp = Stamp {
                offset: self.append_offset,
                timestamp_us: Some(self.last_timestamp_us),
                // These frames are nested in a record of the WAL. If a power cut destroys the start of that record,
                // recovery may find this frame and take it for a later record of the WAL. The highest `unsynced` says
                // that nothing before the frame is known to be synced, so recovery treats the loss as a torn tail
                // rather than as damage to durable data.
                unsynced: u32::MAX,
                batch: BatchFields { has_more: self.append_offset.next() < end, raft_index: 0 },
                producer: producer.take(),
                transaction,
                created_ms: origin.created_ms(
                    &record,
                    self.last_timestamp_us,
                    now_us,
                    max_record_bytes,
                ),
                ..Stamp::default()
            };
            frame::encode(frames, &record.stored_at(self.last_timestamp_us), &stamp);
            self.append_offset = self.append_offset.next();
        }
    }

    /// Like [`Extent::append`], for a batch that is stored as it came. Returns the bounds of its times.
    pub(crate) fn append_compressed(
        &mut self,
        frames: &mut Vec<u8>,
        records: &StorableRecords,
        origin: Origin,
    ) -> TimeBounds {
        let start = self.append_offset;
        let batch = records.at(start, self.last_timestamp_us, origin.producer, origin.transaction);
        // See `append` for `unsynced`.
        let stamped = StoredBatch { unsynced: u32::MAX, ..batch };
        let frame = stamped.encode(records.bytes(), records.sections());
        frames.reserve(frame.iter().map(|part| part.len()).sum());
        frame.iter().for_each(|part| frames.extend_from_slice(part));
        self.append_offset = batch.end();
        self.last_timestamp_us = batch.last_timestamp_us();
        records.times.bounds(batch.timestamp_us)
    }
}
