//! A stored batch: one frame with the records of a Kafka producer, as they came.
//! `docs/internals/format-batches.md` specifies it.
//!
//! The frame *expands* to exactly the frames that its records would have had one by one. Readers get those.
//!
//! An *uncompressed batch* is a stored batch without a codec, so its "compressed" bytes are the records themselves. Its
//! frame lists `sections`, with which a reader needs only a part of it.
//!
//! Invariants
//! - Nothing is decompressed before the checksum of the frame was verified.
//! - [`frame::decode`] rejects the frame as that of a newer version. So code that doesn't know stored batches fails,
//!   and never takes one for a record or for damage.

pub(in crate::log) mod batch_times;
mod expansion;
mod kafka_records;
pub(in crate::log) mod outline;
pub(in crate::log) mod record_check;
pub(in crate::log) mod sections;
mod storable_records;
pub(in crate::log) mod uncompressed_records;

use std::borrow::Cow;
use std::ops::Range;

use self::sections::Sections;
use super::batch_codec::BatchCodec;
use super::checksum::{self, splicing};
use super::frame::{self, PREFIX_BYTES, TAG_CRC};
use super::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use super::producer::ProducerStamp;
use crate::log::types::Offset;

pub(in crate::log) use self::expansion::MISMATCH;
pub(in crate::log) use self::kafka_records::RecordBoundary;
pub(crate) use self::storable_records::StorableRecords;

/// The record type in the frame, "BTCH", by which other readers of protobuf can tell it from a record.
const TYPE_BATCH: u64 = 0x4254_4348;

/// The frame's last field has all bits set, and is followed by the tag of the checksum. A scan can't tell the frame's
/// transaction from such an end, so it leaves its fast path without a test of its own.
const MARK: [u8; 10] = [0x49, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, TAG_CRC];

/// The bytes of the checksum with its tag.
pub(in crate::log) const CHECKSUM_FIELD_BYTES: usize = 5;

/// More than a frame takes in addition to the compressed records and the table of sections.
const MAX_OVERHEAD_BYTES: usize = 192;

/// A smaller batch gains nothing, and a larger one would make a single read slow and a flipped bit expensive.
pub(in crate::log) const PLAIN_BYTES: Range<usize> = 512..(1 << 20) + 1;

/// The fewest bytes of records in a batch of the kind [`BatchKind::LargeUncompressed`].
const MIN_LARGE_BATCH_BYTES: usize = 64 << 10;

/// About how much longer a record's frame is than its encoding in Kafka's batch.
pub(in crate::log) const EXPECTED_GROWTH_BYTES: usize = 40;

/// The greatest ratio of compression. It bounds how much a segment grows in a copy.
const MAX_RATIO: usize = 32;

/// Compression makes a few short records longer, but not by more than this.
const MAX_GROWTH_BYTES: usize = 128;

/// After damage, recovery ignores a frame whose offset is too high for the bytes before it. A denser batch could
/// therefore make damage pass for a torn tail.
const MIN_BYTES_PER_RECORD: u64 = PREFIX_BYTES;

/// Deriving a checksum takes about as long as computing that of this many bytes.
const MIN_DERIVED_BYTES: usize = 4 << 10;

/// The most bytes of the frames to which a batch expands.
pub(in crate::log) const MAX_EXPANDED_BYTES: u64 = 4 << 20;

/// The kinds of stored batches. Each has its own mark in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchKind {
    Compressed,
    LargeUncompressed,
    SmallUncompressed,
}

impl BatchKind {
    /// The kind of an uncompressed batch whose records take `n_bytes`.
    pub(crate) const fn of_uncompressed(n_bytes: usize) -> BatchKind {
        if n_bytes < MIN_LARGE_BATCH_BYTES {
            BatchKind::SmallUncompressed
        } else {
            BatchKind::LargeUncompressed
        }
    }
}

/// What a producer's compressed records hold. It is known without decompressing them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchSummary {
    /// `None` for an uncompressed batch.
    pub(crate) codec: Option<BatchCodec>,
    pub(crate) n_records: u64,
    /// The Unix time in milliseconds to which those of the records are relative.
    pub(crate) base_timestamp_ms: u64,
    pub(crate) max_timestamp_ms: u64,
    /// The length of the records in Kafka's encoding, without compression.
    pub(crate) plain_bytes: usize,
    pub(crate) compressed_bytes: usize,
    /// The bytes of keys, values and headers.
    pub(crate) content_bytes: u64,
}

impl BatchSummary {
    pub(crate) const fn kind(&self) -> BatchKind {
        match self.codec {
            Some(_) => BatchKind::Compressed,
            None => BatchKind::of_uncompressed(self.plain_bytes),
        }
    }

    /// Whether these records may be a stored batch.
    fn is_within_limits(&self) -> bool {
        let compressed_bytes = self.compressed_bytes;
        let suits_codec = self.codec.is_some() || compressed_bytes == self.plain_bytes;
        suits_codec
            && PLAIN_BYTES.start <= self.plain_bytes
            && self.plain_bytes < PLAIN_BYTES.end
            && self.plain_bytes.div_ceil(MAX_RATIO) <= compressed_bytes
            && compressed_bytes <= self.plain_bytes + MAX_GROWTH_BYTES
            && 1 <= self.n_records
            && self.n_records <= compressed_bytes as u64 / MIN_BYTES_PER_RECORD
            && self.content_bytes <= self.plain_bytes as u64
            && self.max_timestamp_ms <= u64::MAX / 1000
            && self.base_timestamp_ms <= u64::MAX / 1000
    }
}

/// The fields of a stored batch without its records. Those that a record's frame has, too, are the first record's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredBatch {
    pub(crate) offset: Offset,
    pub(in crate::log) term: u64,
    pub(in crate::log) timestamp_us: u64,
    pub(in crate::log) unsynced: u32,
    pub(in crate::log) raft_index: u64,
    pub(in crate::log) producer: Option<ProducerStamp>,
    /// The checksum by which a producer table recognizes a retry; 0 without a producer.
    pub(in crate::log) producer_checksum: u32,
    pub(in crate::log) transaction: u64,
    pub(crate) summary: BatchSummary,
}

impl StoredBatch {
    /// The offset after the last record.
    pub(crate) fn end(&self) -> Offset {
        self.offset.plus(self.summary.n_records)
    }

    /// The time of the last record in the log, from which the log's time continues.
    pub(in crate::log) fn last_timestamp_us(&self) -> u64 {
        self.timestamp_us.max(self.summary.max_timestamp_ms * 1000)
    }

    /// Whether a pack keeps the batch whole. See [`BatchCodec::stays_whole`].
    pub(in crate::log) fn stays_whole(&self, keeps_fast_codecs: bool) -> bool {
        let plain_bytes = self.summary.plain_bytes;
        self.summary.codec.is_some_and(|codec| codec.stays_whole(plain_bytes, keeps_fast_codecs))
    }

    /// Whether a copy may take the batch whole. A copy has to find the transactions in its frames, and looks for them
    /// only in those of records.
    pub(in crate::log) fn is_copied_whole(&self, keeps_fast_codecs: bool) -> bool {
        self.stays_whole(keeps_fast_codecs) && self.transaction == 0
    }

    /// Returns the frame in three parts, so that the records in the middle aren't copied.
    pub(in crate::log) fn encode<'a>(
        &self,
        compressed: &'a [u8],
        sections: Sections<'_>,
    ) -> [Cow<'a, [u8]>; 3] {
        let mut head = frame::begin_message(frame::VALUE_HEAD_BYTES);
        head.begin(1, compressed.len());
        let mut head = head.into_bytes();
        let mut tail = self.fields_after_records(sections);
        tail.push(TAG_CRC);
        let n_bytes = head.len() + compressed.len() + tail.len() + size_of::<u32>();
        let prefix = (n_bytes as u64 - PREFIX_BYTES).to_be_bytes();
        head[..prefix.len()].copy_from_slice(&prefix);
        let up_to_tail = sections
            .checksum_after(&head)
            .unwrap_or_else(|| checksum::extend(checksum::of(&head), compressed));
        let checksum = checksum::extend(up_to_tail, &tail);
        tail.extend_from_slice(&checksum.to_le_bytes());
        [Cow::Owned(head), Cow::Borrowed(compressed), Cow::Owned(tail)]
    }

    fn fields_after_records(&self, sections: Sections<'_>) -> Vec<u8> {
        let summary = &self.summary;
        let mut message = MessageWriter::with_capacity(sections.table.len() + MAX_OVERHEAD_BYTES);
        message.number(2, self.offset.0);
        message.number(3, self.term);
        message.number(4, TYPE_BATCH);
        message.fixed_64(5, self.timestamp_us);
        message.number(6, self.unsynced.into());
        if !sections.table.is_empty() {
            message.bytes(7, sections.table);
        }
        message.number(10, self.raft_index);
        if let Some(producer) = self.producer {
            message.bytes(11, &producer.to_field());
            message.number(12, producer.sequence.into());
        }
        message.message(13, |message: &mut MessageWriter| {
            message.number(1, summary.codec.map_or(0, |codec| codec as u64));
            message.number(2, summary.n_records);
            message.fixed_64(3, summary.base_timestamp_ms);
            message.fixed_64(4, summary.max_timestamp_ms);
            message.number(5, summary.plain_bytes as u64);
            message.number(6, summary.content_bytes);
            message.number(7, self.producer_checksum.into());
            message.number(8, self.transaction);
            message.fixed_64(9, u64::MAX);
        });
        message.into_bytes()
    }
}

/// The frame of a stored batch, whose checksum holds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredFrame<'a> {
    pub(crate) batch: StoredBatch,
    /// The producer's records, without Kafka's header.
    pub(crate) compressed: &'a [u8],
    pub(in crate::log) sections: Sections<'a>,
    /// The whole frame.
    pub(in crate::log) bytes: &'a [u8],
}

impl<'a> StoredFrame<'a> {
    /// Returns `None` unless the frame is an intact stored batch. [`frame::decode`] then says what it is.
    #[inline(always)]
    pub(in crate::log) fn decode(frame: &'a [u8]) -> Option<StoredFrame<'a>> {
        if has_mark(frame) && frame::has_right_checksum(frame) { parse(frame).ok() } else { None }
    }

    /// Like [`StoredFrame::decode`], for a frame whose checksum was verified before.
    #[inline(always)]
    pub(in crate::log) fn decode_verified(frame: &'a [u8]) -> Option<StoredFrame<'a>> {
        if has_mark(frame) { parse(frame).ok() } else { None }
    }

    pub(in crate::log) fn checksum(&self) -> u32 {
        self.bytes.last_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes))
    }

    /// The checksum of `head` and then the producer's records. It is derived from that of the frame, which saves a
    /// second pass over the records.
    pub(crate) fn checksum_after(&self, head: &[u8]) -> u32 {
        if self.compressed.len() < MIN_DERIVED_BYTES {
            return checksum::extend(checksum::of(head), self.compressed);
        }
        let records = self.records_in(self.bytes);
        let tail = &self.bytes[records.end..self.bytes.len() - size_of::<u32>()];
        let up_to_tail = splicing::without_tail(self.checksum(), tail);
        splicing::with_other_head(up_to_tail, &self.bytes[..records.start], head, records.len())
    }

    /// The place of the producer's records in a buffer that has this frame.
    pub(in crate::log) fn records_in(&self, buffer: &[u8]) -> Range<usize> {
        let start = self.compressed.as_ptr().addr() - buffer.as_ptr().addr();
        start..start + self.compressed.len()
    }
}

/// Whether these bytes end like the frame of a stored batch. Nothing is verified.
#[inline(always)]
pub(in crate::log) fn has_mark(frame: &[u8]) -> bool {
    frame.last_chunk::<{ MARK.len() + 4 }>().is_some_and(|tail| tail[..MARK.len()] == MARK)
}

#[inline(never)]
fn parse(frame: &[u8]) -> Result<StoredFrame<'_>, DecodeError> {
    let fields = frame.get(PREFIX_BYTES as usize..frame.len() - CHECKSUM_FIELD_BYTES);
    let stored = MessageReader::new(fields.ok_or(MALFORMED)?).read_all(|message| {
        let compressed = message.bytes(1)?.ok_or(MALFORMED)?;
        let (batch, sections) = read_fields(message, compressed.len())?;
        Ok(StoredFrame { batch, compressed, sections, bytes: frame })
    })?;
    if frame::has_length(frame, frame.len() as u64) { Ok(stored) } else { Err(MALFORMED) }
}

/// Reads and checks the fields that follow the records, which take `compressed_bytes`.
fn read_fields<'a>(
    message: &mut MessageReader<'a>,
    compressed_bytes: usize,
) -> Result<(StoredBatch, Sections<'a>), DecodeError> {
    let offset = Offset(message.number(2)?);
    let term = message.number(3)?;
    if message.number(4)? != TYPE_BATCH {
        return Err(MALFORMED);
    }
    let timestamp_us = message.fixed_64(5)?;
    let unsynced = narrow(message.number(6)?)?;
    let table = message.bytes(7)?;
    let raft_index = message.number(10)?;
    let producer = match message.bytes(11)? {
        Some(id) => Some(ProducerStamp::from_fields(id, message.number(12)?).ok_or(MALFORMED)?),
        None => None,
    };

    let batch = message.message(13, |message| {
        let codec = match message.number(1)? {
            0 => None,
            number => Some(BatchCodec::with_number(number).ok_or(MALFORMED)?),
        };
        let summary = BatchSummary {
            codec,
            n_records: message.number(2)?,
            base_timestamp_ms: message.fixed_64(3)?,
            max_timestamp_ms: message.fixed_64(4)?,
            plain_bytes: narrow(message.number(5)?)?,
            compressed_bytes,
            content_bytes: message.number(6)?,
        };
        let producer_checksum = narrow(message.number(7)?)?;
        let transaction = message.number(8)?;
        message.fixed_64(9)?;
        Ok(StoredBatch {
            offset,
            term,
            timestamp_us,
            unsynced,
            raft_index,
            producer,
            producer_checksum,
            transaction,
            summary,
        })
    })?;
    let batch = batch.ok_or(MALFORMED)?;

    let summary = &batch.summary;
    let sections = Sections { table: table.unwrap_or_default() };
    let has_right_table = match summary.codec {
        Some(_) => table.is_none(),
        None => sections.cover(summary.plain_bytes, summary.n_records),
    };
    let is_valid = has_right_table
        && summary.is_within_limits()
        && batch.offset.0.checked_add(summary.n_records).is_some();
    if is_valid { Ok((batch, sections)) } else { Err(MALFORMED) }
}

fn narrow<T: TryFrom<u64>>(number: u64) -> Result<T, DecodeError> {
    T::try_from(number).map_err(|_| MALFORMED)
}
