//! An item: a message between its length and its checksum. The catalog, a saved producer table and all files in
//! `raft/` consist of items.
//!
//! Invariant: an item's length is a multiple of 4. So neither its length prefix nor its checksum ever lies in two
//! sectors of a disk, and a sector that a power cut has lost shows as zeros where there can't be any.

use super::message::{DecodeError, MessageReader, MessageWriter};
use crate::log::format::checksum;
use crate::log::types::LogError;

const PREFIX_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 4;
const MAX_MESSAGE_BYTES: usize = 64 << 20;
const FORMAT: u64 = 1;

/// The most bytes that an item takes.
pub(in crate::log) const MAX_BYTES: usize = item_bytes(MAX_MESSAGE_BYTES);

/// The files, with the number that says in each item which one it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum FileKind {
    Id = 1,
    Vote = 2,
    Control = 3,
    Committed = 4,
    FreshStart = 5,
    Durable = 6,
    Catalog = 7,
    Checkpoint = 8,
    Producers = 9,
    KafkaSource = 10,
    Outcomes = 11,
    Root = 12,
    Manifest = 13,
    Increment = 14,
    Bounds = 15,
    Promoted = 16,
    TimeIndex = 17,
}

impl FileKind {
    pub(in crate::log) const fn name(self) -> &'static str {
        match self {
            FileKind::Id => "id",
            FileKind::Vote => "vote",
            FileKind::Control => "control",
            FileKind::Committed => "committed",
            FileKind::FreshStart => "fresh-start",
            FileKind::Durable => "durable",
            FileKind::Catalog => "catalog",
            FileKind::Checkpoint => "checkpoint",
            FileKind::Producers => "producers",
            FileKind::KafkaSource => "kafka-source",
            FileKind::Outcomes => "outcomes",
            FileKind::Root => "root",
            FileKind::Manifest => "manifest",
            FileKind::Increment => "increment",
            FileKind::Bounds => "bounds",
            FileKind::Promoted => "promoted",
            FileKind::TimeIndex => "time-index",
        }
    }
}

/// Encodes an item. `write` adds the fields from number 3 on.
pub(in crate::log) fn encode(
    kind: FileKind,
    write: impl FnOnce(&mut MessageWriter),
) -> Result<Vec<u8>, LogError> {
    let mut message = MessageWriter::default();
    message.number(1, FORMAT);
    message.number(2, kind as u64);
    write(&mut message);
    let message = message.into_bytes();
    if message.len() > MAX_MESSAGE_BYTES {
        let bytes = message.len() as u64;
        return Err(LogError::BatchTooLarge { bytes, max: MAX_MESSAGE_BYTES as u64 });
    }
    let mut item = (message.len() as u32).to_be_bytes().to_vec();
    item.extend_from_slice(&message);
    item.resize(item.len().next_multiple_of(4), 0);
    item.extend_from_slice(&checksum::of(&item).to_le_bytes());
    Ok(item)
}

/// Decodes the message of an item. `read` has to ask for all fields from number 3 on.
pub(in crate::log) fn decode<'a, T>(
    kind: FileKind,
    message: &'a [u8],
    read: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut message = MessageReader::new(message);
    if message.number(1)? > FORMAT {
        return Err(DecodeError::Newer);
    }
    if message.number(2)? != kind as u64 {
        return Err(DecodeError::Damage("it is another file under this name"));
    }
    message.read_all(read)
}

/// Decodes bytes that have to be exactly one item.
pub(in crate::log) fn decode_single<'a, T>(
    kind: FileKind,
    bytes: &'a [u8],
    read: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    match split(bytes) {
        Some((message, [])) => decode(kind, message, read),
        _ => Err(DecodeError::Damage("its checksum is wrong")),
    }
}

/// The number of bytes of an item with a message of this length.
const fn item_bytes(message_bytes: usize) -> usize {
    PREFIX_BYTES + message_bytes.next_multiple_of(4) + CHECKSUM_BYTES
}

/// The length of the item that starts here, as its prefix says; `None` if the prefix isn't whole or is impossible.
pub(in crate::log) fn claimed_bytes(bytes: &[u8]) -> Option<usize> {
    let message_bytes = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    (message_bytes <= MAX_MESSAGE_BYTES).then(|| item_bytes(message_bytes))
}

/// Splits the item off that starts here, if its checksum holds: its message and the bytes after it.
pub(in crate::log) fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (item, rest) = bytes.split_at_checked(claimed_bytes(bytes)?)?;
    let (covered, stored) = item.split_last_chunk()?;
    if checksum::of(covered) != u32::from_le_bytes(*stored) {
        return None;
    }
    let message_bytes = u32::from_be_bytes(*item.first_chunk()?) as usize;
    Some((&covered[PREFIX_BYTES..][..message_bytes], rest))
}

/// Whether these bytes are exactly one item, whose checksum holds.
pub(in crate::log) fn is_single(bytes: &[u8]) -> bool {
    matches!(split(bytes), Some((_, [])))
}

/// Whether these bytes are an item of which only the length prefix is damaged.
pub(in crate::log) fn is_intact_but_for_its_length(bytes: &[u8]) -> bool {
    let Some((covered, stored)) = bytes.split_last_chunk() else { return false };
    let Some(message) = covered.get(PREFIX_BYTES..) else { return false };
    let possible = message.len().saturating_sub(3)..=message.len();
    possible.into_iter().any(|message_bytes| {
        let prefix = checksum::of(&(message_bytes as u32).to_be_bytes());
        checksum::extend(prefix, message) == u32::from_le_bytes(*stored)
    })
}
