//! A round: the commands of one Raft entry. The leader has already checked the requests and assigned offsets and
//! timestamps, so a command describes a result that every node only has to store.

use std::borrow::Cow;
use std::sync::Arc;

use crate::log::base::format::frame::{self, BatchFields, Stamp};
use crate::log::base::format::message::{
    DecodeError, FIXED_64_FIELD_BYTES, MALFORMED, MessageReader, MessageWriter, field_bytes,
};
use crate::log::base::format::record::NewRecord;
use crate::log::base::format::stored_batch::{StorableRecords, StoredBatch};
use crate::log::base::types::{CatalogError, LogId, LogName, Offset};
use crate::log::catalog::access::{self, AccessEdit};
use crate::log::catalog::codec::{self, repeated, transactions};
use crate::log::catalog::{
    Baselines, BucketState, Catalog, Cursor, Definition, Edit, Eviction, Extent, LogEntry,
    LogSettings, StoredFeature, TransactionState,
};
use crate::log::copies::restore::ChunkHead;
use crate::log::single::transactions::NumberEdit;
use crate::log::single::writing::batch::Origin;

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
    /// The frames of one or more batches. After a command that marks stored batches, some may be such.
    Append(Cow<'a, [u8]>),
    /// The new lowest offset.
    Trim(Offset),
    Create(LogName, LogSettings),
    Configure(LogSettings),
    Define(Definition),
    Delete,
    SetCursor(Cursor),
    DeleteCursor(String),
    /// Stores the state of a consumer group, or removes the group if the state is `None`. A group belongs to no single
    /// log, so the command carries the id of the default log.
    SetGroup(String, Option<Arc<[u8]>>),
    /// Opens or closes a transaction's number in the log.
    Number(NumberEdit),
    /// Stores the state of a transactional id, or removes the id. Like `SetGroup`, it carries the default log's id.
    SetTransaction(String, Option<Arc<TransactionState>>),
    /// Replaces the state of the cluster's bucket. It carries the default log's id, too.
    SetBucket(Arc<BucketState>),
    /// Replaces the range of the log's evicted records.
    SetEviction(Eviction),
    /// Hides the records below this offset from readers. Unlike `Trim`, it changes no segment.
    DeleteRecords(Offset),
    /// Resets the log's `swap_end`.
    ForgetSwap,
    /// Notes that appends may have this feature from now on. It carries the default log's id.
    Use(StoredFeature),
    /// Replaces the baselines of all logs. It carries the default log's id.
    SetBaselines(Baselines),
    /// Changes ACL rules or users. It carries the default log's id.
    Access(Vec<AccessEdit>),
    /// Creates a staged log.
    Stage(Box<LogEntry>),
    /// Replaces a staged log's entry by this published one.
    Publish(Box<LogEntry>),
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
            Edit::SetCursor(_, cursor) => Command::SetCursor(cursor),
            Edit::DeleteCursor(_, cursor) => Command::DeleteCursor(cursor),
            Edit::SetGroup(name, state) => Command::SetGroup(name, state),
            Edit::Number(_, edit) => Command::Number(edit),
            Edit::SetTransaction(id, state) => Command::SetTransaction(id, state),
            Edit::SetBucket(state) => Command::SetBucket(state),
            Edit::SetEviction(_, eviction) => Command::SetEviction(eviction),
            Edit::SetBaselines(baselines) => Command::SetBaselines(baselines),
            Edit::Access(edits) => Command::Access(edits),
            Edit::ForgetSwap(_) => Command::ForgetSwap,
            Edit::Use(feature) => Command::Use(feature),
            Edit::Stage(log) => Command::Stage(log),
            Edit::Publish(log) => Command::Publish(log),
            Edit::DeleteRecords(_, before) => Command::DeleteRecords(before),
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
            let commands = repeated(message, 3, |message| {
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

    pub(super) const fn creates_log(&self) -> bool {
        matches!(self, Command::Create(..) | Command::Stage(_))
    }

    /// The reverse of [`Round::push_edit`]. `None` for a command that changes more than the catalog.
    pub(super) fn to_edit(&self, log: &LogName) -> Option<Edit> {
        Some(match self {
            Command::SetCursor(cursor) => Edit::SetCursor(log.clone(), cursor.clone()),
            Command::DeleteCursor(cursor) => Edit::DeleteCursor(log.clone(), cursor.clone()),
            Command::SetGroup(name, state) => Edit::SetGroup(name.clone(), state.clone()),
            Command::Number(edit) => Edit::Number(log.clone(), edit.clone()),
            Command::SetBucket(state) => Edit::SetBucket(Arc::clone(state)),
            Command::SetEviction(eviction) => Edit::SetEviction(log.clone(), *eviction),
            Command::SetBaselines(baselines) => Edit::SetBaselines(baselines.clone()),
            Command::Access(edits) => Edit::Access(edits.clone()),
            Command::ForgetSwap => Edit::ForgetSwap(log.clone()),
            Command::Use(feature) => Edit::Use(*feature),
            Command::DeleteRecords(before) => Edit::DeleteRecords(log.clone(), *before),
            Command::SetTransaction(id, state) => Edit::SetTransaction(id.clone(), state.clone()),
            Command::Publish(log) => Edit::Publish(log.clone()),
            Command::Append(_)
            | Command::Trim(_)
            | Command::Stage(_)
            | Command::AppendPack(..)
            | Command::Replace(_)
            | Command::Create(..)
            | Command::Configure(_)
            | Command::Define(_)
            | Command::Delete => return None,
        })
    }

    /// The encoded size of an `Append`, including its log's id; `None` for other commands. Knowing the size in advance
    /// lets `encode` copy the frames only once.
    fn append_bytes(&self) -> Option<usize> {
        let Command::Append(frames) = self else { return None };
        Some(FIXED_64_FIELD_BYTES + field_bytes(frames.len()))
    }

    fn write(&self, message: &mut MessageWriter) {
        match self {
            Command::Append(frames) => message.bytes(2, frames),
            Command::Trim(lowest) => message.optional_number(3, Some(lowest.0)),
            Command::Create(name, settings) => message.message(4, |message| {
                message.bytes(2, name.as_str().as_bytes());
                codec::write_settings(message, settings);
            }),
            Command::Configure(settings) => {
                message.message(5, |message| codec::write_settings(message, settings));
            }
            Command::Delete => message.message(6, |_| {}),
            Command::SetCursor(cursor) => {
                message.message(7, |message| codec::write_cursor(message, cursor));
            }
            Command::DeleteCursor(name) => message.bytes(8, name.as_bytes()),
            Command::SetGroup(name, state) => {
                message.message(9, |message| codec::write_group(message, name, state.as_deref()));
            }
            Command::Define(definition) => {
                message.message(10, |message| codec::write_definition(message, definition));
            }
            Command::Number(edit) => {
                message.message(11, |message| transactions::write_number_edit(message, edit));
            }
            Command::SetTransaction(id, state) => {
                message.message(12, |it| transactions::write_state(it, id, state.as_deref()));
            }
            Command::SetBucket(state) => message.message(13, |message| state.write(message)),
            Command::SetEviction(eviction) => {
                message.message(14, |message| eviction.write(message))
            }
            Command::DeleteRecords(before) => message.optional_number(15, Some(before.0)),
            Command::ForgetSwap => message.number(24, 1),
            Command::Access(edits) => {
                message.message(25, |it| access::codec::write_edits(it, edits))
            }
            Command::Use(feature) => message.number(feature.mark().command, 1),
            Command::SetBaselines(baselines) => message.bytes(17, &baselines.encode()),
            Command::Stage(log) => message.message(18, |message| codec::write_log(message, log)),
            Command::Publish(log) => message.message(19, |message| codec::write_log(message, log)),
            Command::Replace(logs) => message.message(23, |it| codec::write_entries(it, logs)),
            Command::AppendPack(head, frames) => message.message(20, |message| {
                head.write(message);
                message.bytes(6, frames);
            }),
        }
    }

    fn read(message: &mut MessageReader<'a>) -> Result<Command<'a>, DecodeError> {
        let create = |message: &mut MessageReader<'a>| {
            Ok(Command::Create(codec::read_name(message)?, codec::read_settings(message)?))
        };
        let pack = |message: &mut MessageReader<'a>| {
            Ok(Command::AppendPack(
                ChunkHead::read(message)?,
                message.bytes(6)?.ok_or(MALFORMED)?.into(),
            ))
        };
        let cursor_name = |name: &[u8]| String::from_utf8(name.to_vec()).map_err(|_| MALFORMED);

        let fields = [
            message.bytes(2)?.map(|frames| Command::Append(frames.into())),
            message.optional_number(3)?.map(|lowest| Command::Trim(Offset(lowest))),
            message.message(4, create)?,
            message.message(5, codec::read_settings)?.map(Command::Configure),
            message.message(6, |_| Ok(Command::Delete))?,
            message.message(7, codec::read_cursor)?.map(Command::SetCursor),
            message.bytes(8)?.map(cursor_name).transpose()?.map(Command::DeleteCursor),
            message
                .message(9, codec::read_group)?
                .map(|(name, state)| Command::SetGroup(name, state)),
            message.message(10, codec::read_definition)?.map(Command::Define),
            message.message(11, transactions::read_number_edit)?.map(Command::Number),
            message
                .message(12, transactions::read_state)?
                .map(|(id, state)| Command::SetTransaction(id, state)),
            message
                .message(13, BucketState::read)?
                .map(|state| Command::SetBucket(Arc::new(state))),
            message.message(14, Eviction::read)?.map(Command::SetEviction),
            message.optional_number(15)?.map(|before| Command::DeleteRecords(Offset(before))),
            message.message(17, Baselines::read)?.map(Command::SetBaselines),
            message.message(18, codec::read_log)?.map(|log| Command::Stage(Box::new(log))),
            message.message(19, codec::read_log)?.map(|log| Command::Publish(Box::new(log))),
            message.message(20, pack)?,
            StoredFeature::read_mark(message, |mark| mark.command)?.map(Command::Use),
            message.message(23, codec::read_logs)?.map(Command::Replace),
            message.flag(24)?.then_some(Command::ForgetSwap),
            message.message(25, access::codec::read_edits)?.map(Command::Access),
        ];

        let mut commands = fields.into_iter().flatten();
        match (commands.next(), commands.next()) {
            (Some(command), None) => Ok(command),
            (None, _) => Err(DecodeError::Newer),
            (Some(_), Some(_)) => Err(MALFORMED),
        }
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
        let Origin { mut producer, transaction, keeps_times } = origin;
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
                created_ms: if keeps_times {
                    record.displaced_ms_within(self.last_timestamp_us, max_record_bytes)
                } else {
                    None
                },
                ..Stamp::default()
            };
            frame::encode(frames, &record.stored_at(self.last_timestamp_us), &stamp);
            self.append_offset = self.append_offset.next();
        }
    }

    /// Like [`Extent::append`], for a batch that is stored as it came.
    pub(crate) fn append_compressed(
        &mut self,
        frames: &mut Vec<u8>,
        records: &StorableRecords,
        origin: Origin,
    ) {
        let start = self.append_offset;
        let batch = records.at(start, self.last_timestamp_us, origin.producer, origin.transaction);
        // See `append` for `unsynced`.
        let stamped = StoredBatch { unsynced: u32::MAX, ..batch };
        let frame = stamped.encode(records.bytes(), records.sections());
        frames.reserve(frame.iter().map(|part| part.len()).sum());
        frame.iter().for_each(|part| frames.extend_from_slice(part));
        self.append_offset = batch.end();
        self.last_timestamp_us = batch.last_timestamp_us();
    }
}
