//! An entry of the WAL: one record, whose type says what its value is.
//!
//! A WAL may still have entries of protocol 1, from a directory of version 0.1.0. They are records, too, even a new log
//! start offset. Stored as a control entry, that would trim the WAL itself instead of the default log.

use std::borrow::Cow;

use super::compressed_round::CompressedRound;
use super::round::{Command, Round};
use crate::log::format::frame;
use crate::log::format::message::{DecodeError, MALFORMED};
use crate::log::format::record::NewRecord;
use crate::log::index::ENTRY_BYTES;
use crate::log::node::wal::{StoredEntry, StoredPayload};
use crate::log::types::{LogId, Offset};
use crate::log::writing::received::count_in_stored_batches;

/// The encoding of an entry's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    Round = 0,
    /// Protocol 1: frames for the default log.
    Frames = 1,
    /// Protocol 1: the default log's new lowest offset, as 8 bytes.
    LogStart = 2,
    /// Protocol 1: a rejected batch's expected offset and the next one, as 8 bytes each.
    Void = 3,
}

/// How many bytes of frames and how many logs the commands of an entry add.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    pub(crate) frame_bytes: u64,
    /// The index entries of stored batches, which may take more space than their frames.
    pub(crate) index_bytes: u64,
    pub(crate) n_logs: u64,
}

/// A Raft entry that changes the logs, as opposed to a blank entry or a change of membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WalEntry<'a> {
    pub(crate) kind: EntryKind,
    pub(crate) bytes: &'a [u8],
}

/// An entry without compression.
#[derive(Debug)]
pub(in crate::log) struct PlainEntry<'a> {
    kind: EntryKind,
    pub(in crate::log) bytes: Cow<'a, [u8]>,
}

impl<'a> WalEntry<'a> {
    /// The entry in a frame that the WAL has checked. `None` if a newer version wrote it.
    pub(crate) fn of_frame(frame: &'a [u8]) -> Option<WalEntry<'a>> {
        let record = frame::decode_with(frame, true).ok()?;
        WalEntry::of_record(record.record_type, record.value)
    }

    pub(super) fn of_record(record_type: u32, bytes: &'a [u8]) -> Option<WalEntry<'a>> {
        let kinds = [EntryKind::Round, EntryKind::Frames, EntryKind::LogStart, EntryKind::Void];
        Some(WalEntry { kind: *kinds.get(record_type as usize)?, bytes })
    }

    pub(crate) const fn to_record(self) -> NewRecord<'a> {
        NewRecord { record_type: self.kind as u32, ..NewRecord::new(self.bytes) }
    }

    /// Encodes the value of a `LogStart` or `Void` entry.
    pub(crate) fn encode_offsets(offsets: &[Offset]) -> Vec<u8> {
        offsets.iter().flat_map(|offset| offset.0.to_le_bytes()).collect()
    }

    /// Decodes the value of a `LogStart` or `Void` entry. `None` unless it has exactly `N` offsets.
    pub(crate) fn offsets<const N: usize>(self) -> Option<[Offset; N]> {
        let (offsets, []) = self.bytes.as_chunks() else { return None };
        let offsets: [[u8; 8]; N] = offsets.try_into().ok()?;
        Some(offsets.map(|bytes| Offset(u64::from_le_bytes(bytes))))
    }

    /// A malformed round counts as one without compression here. The applier reports it.
    fn compressed(self) -> Option<CompressedRound<'a>> {
        CompressedRound::decode(self.bytes).ok()?.filter(|_| self.kind == EntryKind::Round)
    }

    pub(crate) fn is_compressed(self) -> bool {
        self.compressed().is_some()
    }

    /// The bytes that compression has saved.
    pub(crate) fn saved_bytes(self) -> usize {
        self.compressed().map_or(0, |round| round.plain_bytes.saturating_sub(self.bytes.len()))
    }

    /// Like [`WalEntry::saved_bytes`], for an entry as the WAL returns it.
    pub(crate) fn saved_bytes_of(stored: &StoredEntry) -> u64 {
        let StoredPayload::Frames(frame) = &stored.payload else { return 0 };
        WalEntry::of_frame(frame).map_or(0, |entry| entry.saved_bytes() as u64)
    }

    /// How much the entry adds to the logs. For a compressed round, which isn't decompressed, this is an upper bound.
    pub(crate) fn growth(self) -> Growth {
        if let Some(round) = self.compressed() {
            return Growth { frame_bytes: round.plain_bytes as u64, ..Growth::default() };
        }
        let plain = PlainEntry { kind: self.kind, bytes: self.bytes.into() };
        let mut growth = Growth::default();
        for (_, command) in plain.to_round(0).unwrap_or_default().commands {
            match command {
                Command::Append(frames, _) => {
                    growth.frame_bytes += frames.len() as u64;
                    growth.index_bytes += count_in_stored_batches(&frames) * ENTRY_BYTES;
                }
                // A pack needs new files, as a log does.
                Command::AppendPack(_, frames) => {
                    growth.frame_bytes += frames.len() as u64;
                    growth.n_logs += 1;
                }
                Command::Create(..) | Command::Stage(_) => growth.n_logs += 1,
                _ => {}
            }
        }
        growth
    }

    /// Decompresses the entry, if it is compressed.
    pub(in crate::log) fn to_plain(self) -> Result<PlainEntry<'a>, DecodeError> {
        let compressed = match self.kind {
            EntryKind::Round => CompressedRound::decode(self.bytes)?,
            EntryKind::Frames | EntryKind::LogStart | EntryKind::Void => None,
        };
        let decompressed = compressed.map(CompressedRound::decompress).transpose()?;
        let bytes = decompressed.map_or(Cow::Borrowed(self.bytes), Cow::Owned);
        Ok(PlainEntry { kind: self.kind, bytes })
    }
}

impl PlainEntry<'_> {
    /// Decodes the entry as a round. Entries of protocol 1 have no round id, so they are never skipped.
    pub(in crate::log) fn to_round(&self, last_round: u64) -> Result<Round<'_>, DecodeError> {
        let entry = WalEntry { kind: self.kind, bytes: &self.bytes };
        let command = match entry.kind {
            EntryKind::Round => return Round::decode(entry.bytes),
            EntryKind::Frames => Some(Command::Append(entry.bytes.into(), None)),
            EntryKind::LogStart => Some(Command::Trim(entry.offsets::<1>().ok_or(MALFORMED)?[0])),
            EntryKind::Void => None,
        };
        let commands = Vec::from_iter(command.map(|command| (LogId::default(), command)));
        Ok(Round { id: last_round, after: last_round, commands })
    }
}
