//! The frames of a pack: its head, its blocks and its table. `docs/internals/format-packs.md` specifies them.
//!
//! Each is a frame with field 13 alone, so a version that doesn't know packs rejects them as newer.
//!
//! Invariant: nothing is decoded before the checksum of its frame was verified.

use std::ops::Range;

use super::checksum;
use super::frame::{self, PREFIX_BYTES, TAG_CRC};
use super::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use super::protobuf::Fields;
use super::stored_batch::StoredFrame;
use crate::log::types::{CorruptReason, Offset};

/// The first byte of the payload of each of a pack's frames.
pub(in crate::log) const TAG_PACK: u8 = 0x6A;

/// The length of the head's frame.
pub(in crate::log) const HEAD_BYTES: u64 = 8 + 2 + 2 + 13 * 9 + 5;

/// The length of an entry of the table: a block's first offset and its position.
pub(in crate::log) const TABLE_ENTRY_BYTES: u64 = 16;

/// The most that a compressed block may decode to. A longer record is stored raw.
pub(in crate::log) const MAX_DECODED_BYTES: u64 = 16 << 20;

/// The bytes at the start of a block's frame that [`claimed_position`] needs.
pub(in crate::log) const BLOCK_START_BYTES: usize = 8 + 1 + 5 + 2 + 9;

/// The `compacted_to` of a pack that may have gaps, although no pass has compacted it. It isn't 0, so the pack is
/// copied as a pack. And no record has a successor below offset 1, so it hides no key from the first pass.
pub(crate) const ONLY_GAPS: Offset = Offset(1);

const KIND_HEAD: u64 = 1;
const KIND_COMPRESSED_HEAD: u64 = 2;
const KIND_TABLE: u64 = 3;
const KIND_RAW: u64 = 4;
const KIND_ZSTD: u64 = 5;
const KIND_LOST: u64 = 6;
const KIND_BATCH: u64 = 7;
const KIND_COUNTED_HEAD: u64 = 8;
const KIND_COUNTED_COMPRESSED_HEAD: u64 = 9;
const KIND_COLUMNS: u64 = 10;

/// Gives a head with a count the length of one without. Older versions would take another length for damage.
const HEAD_PADDING: [u8; 3] = [0; 3];

pub(in crate::log) const MALFORMED_PACK: CorruptReason =
    CorruptReason::Malformed("a pack's frame that isn't the expected one");

/// What a pack holds, and what it lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct PackHead {
    /// Whether compression was asked for. Blocks that it wouldn't shrink are raw all the same.
    pub(in crate::log) is_compressed: bool,
    pub(in crate::log) base: Offset,
    pub(in crate::log) end: Offset,
    /// The timestamps of the oldest and the newest record, also if these were removed.
    pub(in crate::log) first_timestamp_us: u64,
    pub(in crate::log) last_timestamp_us: u64,
    pub(in crate::log) n_records: u64,
    pub(in crate::log) frame_bytes: u64,
    /// The offset of the first delete marker or stored batch, which may hold one; `end` if there is neither.
    pub(in crate::log) first_marker_or_batch: Offset,
    /// Where the blocks end, and the table begins.
    pub(in crate::log) table_position: u64,
    pub(in crate::log) written_us: u64,
    /// No record here has a successor below this offset, and none was removed for one above it.
    pub(in crate::log) compacted_to: Offset,
    /// The offset after the last delete marker that was purged.
    pub(in crate::log) purged_to: Offset,
    pub(in crate::log) aging: Aging,
    /// The bytes that the pack counts towards size limits: its size, or the counts of its inputs if those are less. So
    /// no copy or rewrite makes records count more. `None` stands for the size, in a pack of an older version.
    pub(in crate::log) count: Option<u64>,
}

/// Delete markers below `offset` have been the only records of their keys since `since_us`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct Aging {
    pub(in crate::log) offset: Offset,
    pub(in crate::log) since_us: u64,
}

impl PackHead {
    /// The offset below which the pack has no superseded record.
    pub(in crate::log) fn clean_to(&self) -> Offset {
        if self.n_records == 0 { Offset(u64::MAX) } else { self.compacted_to.max(self.base) }
    }

    /// Whether the pack is a *gap*: it has no record, and compaction isn't the reason. Its offsets were never used, or
    /// else they are lost, which only its blocks tell.
    pub(in crate::log) fn is_gap(&self) -> bool {
        self.n_records == 0 && self.compacted_to == ONLY_GAPS
    }

    /// Whether some of its offsets have no record.
    pub(in crate::log) fn has_gaps(&self) -> bool {
        self.n_records < self.end.since(self.base)
    }

    pub(in crate::log) fn has_marker_below(&self, offset: Offset) -> bool {
        self.first_marker_or_batch < offset.min(self.end)
    }

    pub(in crate::log) fn encode(&self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        let kind = match (self.count, self.is_compressed) {
            (None, false) => KIND_HEAD,
            (None, true) => KIND_COMPRESSED_HEAD,
            (Some(_), false) => KIND_COUNTED_HEAD,
            (Some(_), true) => KIND_COUNTED_COMPRESSED_HEAD,
        };
        message.number(1, kind);

        let numbers = [
            self.base.0,
            self.end.0,
            self.first_timestamp_us,
            self.last_timestamp_us,
            self.n_records,
            self.frame_bytes,
            self.first_marker_or_batch.0,
            self.table_position,
            self.written_us,
            self.compacted_to.0,
            self.purged_to.0,
            self.aging.offset.0,
            self.aging.since_us,
        ];
        if let Some(count) = self.count {
            let bytes = numbers.into_iter().chain([count]).flat_map(u64::to_le_bytes);
            message.bytes(2, &Vec::from_iter(bytes.chain(HEAD_PADDING)));
        } else {
            (2..).zip(numbers).for_each(|(field, number)| message.fixed_64(field, number));
        }
        to_frame(message)
    }

    pub(in crate::log) fn decode(frame: &[u8]) -> Result<PackHead, CorruptReason> {
        let head = decode(frame, |message| {
            let kind = message.number(1)?;
            let (numbers, count) = read_head_numbers(kind, message)?;
            Ok(PackHead {
                is_compressed: matches!(kind, KIND_COMPRESSED_HEAD | KIND_COUNTED_COMPRESSED_HEAD),
                base: Offset(numbers[0]),
                end: Offset(numbers[1]),
                first_timestamp_us: numbers[2],
                last_timestamp_us: numbers[3],
                n_records: numbers[4],
                frame_bytes: numbers[5],
                first_marker_or_batch: Offset(numbers[6]),
                table_position: numbers[7],
                written_us: numbers[8],
                compacted_to: Offset(numbers[9]),
                purged_to: Offset(numbers[10]),
                aging: Aging { offset: Offset(numbers[11]), since_us: numbers[12] },
                count,
            })
        })?;
        let is_possible = head.base < head.end
            && head.n_records <= head.end.since(head.base)
            && (HEAD_BYTES..1 << 62).contains(&head.table_position);
        if is_possible { Ok(head) } else { Err(MALFORMED_PACK) }
    }
}

/// Reads the numbers that every head has, and the count if this kind of head has one.
fn read_head_numbers(
    kind: u64,
    message: &mut MessageReader<'_>,
) -> Result<([u64; 13], Option<u64>), DecodeError> {
    match kind {
        KIND_HEAD | KIND_COMPRESSED_HEAD => {
            let mut numbers = [0; 13];
            for (field, number) in (2..).zip(&mut numbers) {
                *number = message.fixed_64(field)?;
            }
            Ok((numbers, None))
        }
        KIND_COUNTED_HEAD | KIND_COUNTED_COMPRESSED_HEAD => {
            let (numbers, padding) = message.bytes(2)?.ok_or(MALFORMED)?.as_chunks();
            let numbers = <[[u8; 8]; 14]>::try_from(numbers).map_err(|_| MALFORMED)?;
            let [numbers @ .., count] = numbers.map(u64::from_le_bytes);
            if padding == HEAD_PADDING { Ok((numbers, Some(count))) } else { Err(MALFORMED) }
        }
        _ => Err(unexpected(kind)),
    }
}

/// How a block stores its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum BlockKind {
    Raw,
    /// The frames are compressed as they are.
    Zstd,
    /// The values are compressed apart from the other fields. Version 0.1.9 can't read that.
    Columns,
    /// A repair has discarded the records.
    Lost,
    /// The data is the frame of a stored batch.
    Batch,
}

impl BlockKind {
    /// Whether the data are the compressed frames of single records.
    pub(in crate::log) const fn is_compressed(self) -> bool {
        matches!(self, BlockKind::Zstd | BlockKind::Columns)
    }
}

/// A block without its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct BlockHeader {
    pub(in crate::log) kind: BlockKind,
    /// Where the block's frame begins. It tells a block from one inside of a record's value.
    pub(in crate::log) position: u64,
    /// The offsets that the block covers. Compaction has removed those without a record.
    pub(in crate::log) offsets: Range<Offset>,
    pub(in crate::log) n_records: u64,
    pub(in crate::log) decoded_bytes: u64,
    /// The newest timestamp up to the block's end.
    pub(in crate::log) timestamp_us: u64,
}

impl BlockHeader {
    pub(in crate::log) fn encode(&self, data: &[u8]) -> Vec<u8> {
        let kind = match self.kind {
            BlockKind::Raw => KIND_RAW,
            BlockKind::Zstd => KIND_ZSTD,
            BlockKind::Columns => KIND_COLUMNS,
            BlockKind::Lost => KIND_LOST,
            BlockKind::Batch => KIND_BATCH,
        };
        let mut message = MessageWriter::default();
        message.number(1, kind);
        message.fixed_64(2, self.position);
        message.number(3, self.offsets.start.0);
        message.number(4, self.offsets.end.0);
        message.number(5, self.n_records);
        message.number(6, self.decoded_bytes);
        message.number(7, self.timestamp_us);
        message.bytes(8, data);
        to_frame(message)
    }

    /// Returns the header, and the data as it is stored.
    pub(in crate::log) fn decode(frame: &[u8]) -> Result<(BlockHeader, &[u8]), CorruptReason> {
        let (header, data) = decode(frame, |message| {
            let kind = match message.number(1)? {
                KIND_RAW => BlockKind::Raw,
                KIND_ZSTD => BlockKind::Zstd,
                KIND_COLUMNS => BlockKind::Columns,
                KIND_LOST => BlockKind::Lost,
                KIND_BATCH => BlockKind::Batch,
                kind => return Err(unexpected(kind)),
            };
            let header = BlockHeader {
                kind,
                position: message.fixed_64(2)?,
                offsets: Offset(message.number(3)?)..Offset(message.number(4)?),
                n_records: message.number(5)?,
                decoded_bytes: message.number(6)?,
                timestamp_us: message.number(7)?,
            };
            Ok((header, message.bytes(8)?.ok_or(MALFORMED)?))
        })?;
        let has_right_length = match header.kind {
            BlockKind::Raw | BlockKind::Batch => header.decoded_bytes == data.len() as u64,
            BlockKind::Zstd | BlockKind::Columns => header.decoded_bytes <= MAX_DECODED_BYTES,
            BlockKind::Lost => header.decoded_bytes == 0 && header.n_records == 0,
        };
        let is_possible = has_right_length
            && !header.offsets.is_empty()
            && header.n_records <= header.offsets.end.since(header.offsets.start);
        if is_possible { Ok((header, data)) } else { Err(MALFORMED_PACK) }
    }

    /// The stored batch in the data of a block of that kind, if it has exactly the block's offsets. The block's
    /// checksum covers that of the batch.
    pub(in crate::log) fn batch_in<'a>(&self, data: &'a [u8]) -> Option<StoredFrame<'a>> {
        let stored = StoredFrame::decode_verified(data)?;
        let offsets = stored.batch.offset..stored.batch.end();
        (self.offsets == offsets && self.is_dense()).then_some(stored)
    }

    /// Whether each offset has a record.
    pub(in crate::log) fn is_dense(&self) -> bool {
        self.n_records == self.offsets.end.since(self.offsets.start)
    }
}

/// The position that a block which begins with these bytes claims to have. Nothing is verified.
pub(in crate::log) fn claimed_position(start: &[u8]) -> Option<u64> {
    let mut fields = Fields { rest: start.get(PREFIX_BYTES as usize..)? };
    fields.take_tag(TAG_PACK).then(|| fields.varint().ok())??;
    let mut message = MessageReader::new(fields.rest);
    message.number(1).and_then(|_| message.fixed_64(2)).ok()
}

/// The entries of a table, in the order of their blocks.
#[derive(Debug, Default)]
pub(in crate::log) struct Table {
    entries: Vec<u8>,
}

impl Table {
    pub(in crate::log) fn push(&mut self, block: &BlockHeader) {
        self.entries.extend_from_slice(&block.offsets.start.0.to_be_bytes());
        self.entries.extend_from_slice(&block.position.to_be_bytes());
    }

    pub(in crate::log) fn encode(&self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        message.number(1, KIND_TABLE);
        message.bytes(2, &self.entries);
        to_frame(message)
    }

    /// Where the entries begin in a table's frame of this length, and their number. They end at its checksum.
    pub(in crate::log) fn entries_in(frame_bytes: u64) -> (u64, u64) {
        // The bytes before the entries take 14 to 22, depending on two varints.
        let n_entries = frame_bytes.saturating_sub(14 + 5) / TABLE_ENTRY_BYTES;
        (frame_bytes.saturating_sub(5 + n_entries * TABLE_ENTRY_BYTES), n_entries)
    }
}

fn to_frame(message: MessageWriter) -> Vec<u8> {
    let message = message.into_bytes();
    let mut frame = frame::begin_message(message.len() + 24);
    frame.bytes(TAG_PACK >> 3, &message);
    frame::end_message(frame)
}

fn decode<'a, T>(
    frame: &'a [u8],
    read: impl FnOnce(&mut MessageReader<'a>) -> Result<T, DecodeError>,
) -> Result<T, CorruptReason> {
    let Some((covered, stored)) = frame.split_last_chunk() else { return Err(MALFORMED_PACK) };
    let stored = u32::from_le_bytes(*stored);
    let computed = checksum::of(covered);
    if stored != computed {
        return Err(CorruptReason::Checksum { stored, computed });
    }
    let mut fields = Fields { rest: covered.get(PREFIX_BYTES as usize..).unwrap_or_default() };
    if !fields.take_tag(TAG_PACK) {
        return Err(MALFORMED_PACK);
    }
    let message = fields.bytes()?;
    if fields.rest != [TAG_CRC] {
        return Err(MALFORMED_PACK);
    }
    MessageReader::new(message).read_all(read).map_err(|error| match error {
        DecodeError::Newer => CorruptReason::Newer,
        DecodeError::Damage(_) => MALFORMED_PACK,
    })
}

fn unexpected(kind: u64) -> DecodeError {
    if kind > KIND_COLUMNS { DecodeError::Newer } else { MALFORMED }
}

/// Splits the first frame off a series of frames, such as a decoded block.
#[inline(always)]
pub(in crate::log) fn split_frame(frames: &[u8]) -> Result<(&[u8], &[u8]), CorruptReason> {
    let n_bytes = frame::frame_len(*frames.first_chunk().ok_or(MALFORMED_PACK)?)?;
    frames.split_at_checked(n_bytes as usize).ok_or(MALFORMED_PACK)
}
