//! Writes the record batches of a fetch response. The producers' batches aren't kept, so new, uncompressed ones are
//! built from the stored records.

use std::iter::Peekable;

use super::batch::{CHECKSUMMED_AT, HEADER_BYTES, MAGIC_AT, TRANSACTION_BITS};
use super::writer::Writer;
use crate::log::{RecordRef, Reserved, extend_checksum};

/// The attribute of a batch whose records all have its greatest timestamp, as the time of their append.
const APPEND_TIME_BIT: i16 = 0x08;

/// A stored record as Kafka's clients see it.
pub(crate) struct FetchedRecord<'a> {
    record: RecordRef<'a>,
    headers: Vec<(&'a str, &'a [u8])>,
    reserved: Reserved,
}

impl<'a> FetchedRecord<'a> {
    pub(crate) fn of(record: RecordRef<'a>) -> FetchedRecord<'a> {
        let mut headers = Vec::from_iter(record.headers.iter());
        let reserved = Reserved::take(record.value, &mut headers);
        FetchedRecord { record, headers, reserved }
    }

    /// The producer's time in Unix milliseconds; -1 if there is none.
    pub(crate) fn timestamp(&self) -> i64 {
        let stored = self.record.timestamp_us.map(|micros| (micros / 1000).cast_signed());
        self.reserved.created_ms.or(stored).unwrap_or(-1)
    }

    /// The time of the append in a topic with `LogAppendTime`. `None` if the record has a producer's timestamp, because
    /// it is older than that setting.
    fn append_time(&self) -> Option<i64> {
        let stored = self.record.timestamp_us.filter(|_| self.reserved.created_ms.is_none());
        stored.map(|micros| (micros / 1000).cast_signed())
    }

    /// Encodes the record without its length prefix, and passes the bytes to `put` piece by piece.
    fn encode(&self, (base_offset, base_timestamp): (u64, i64), put: &mut impl FnMut(&[u8])) {
        put(&[0]);
        put_varint(self.timestamp().wrapping_sub(base_timestamp), put);
        put_varint((self.record.offset.0 - base_offset).cast_signed(), put);
        put_bytes(self.record.key, put);
        put_bytes((!self.reserved.is_value_null).then_some(self.record.value), put);
        put_varint(self.headers.len() as i64, put);
        for (position, (name, value)) in self.headers.iter().enumerate() {
            put_bytes(Some(name.as_bytes()), put);
            put_bytes((!self.reserved.is_header_null(position)).then_some(value), put);
        }
    }
}

fn put_varint(number: i64, put: &mut impl FnMut(&[u8])) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        put(&[rest as u8 | 0x80]);
        rest >>= 7;
    }
    put(&[rest as u8]);
}

fn put_bytes(bytes: Option<&[u8]>, put: &mut impl FnMut(&[u8])) {
    put_varint(bytes.map_or(-1, |bytes| bytes.len() as i64), put);
    put(bytes.unwrap_or_default());
}

/// Writes records, whose offsets may have gaps. If there are none, nothing is written, because an empty batch breaks
/// some clients.
///
/// The records normally become one batch. `is_append_time` says that their topic has `LogAppendTime`. Clients give all
/// records of such a batch the same time, so each millisecond then gets a batch of its own.
pub(crate) fn write_batches<'a>(
    out: &mut Writer,
    records: impl Iterator<Item = RecordRef<'a>>,
    is_append_time: bool,
) {
    let mut records = records.map(FetchedRecord::of).peekable();
    while records.peek().is_some() {
        write_batch(out, &mut records, is_append_time);
    }
}

/// Writes the next record, and those after it that may share its batch.
fn write_batch<'a>(
    out: &mut Writer,
    records: &mut Peekable<impl Iterator<Item = FetchedRecord<'a>>>,
    is_append_time: bool,
) {
    let Some(first) = records.peek() else { return };
    let base = (first.record.offset.0, first.timestamp());
    let append_time_of =
        |record: &FetchedRecord<'_>| is_append_time.then(|| record.append_time())?;
    let append_time = append_time_of(first);
    let start = out.bytes.len();
    let mut count = 0;
    let mut last_delta = 0;
    let mut max_timestamp = base.1;
    out.raw(&[0; HEADER_BYTES]);
    // An offset delta has only 32 bits, so the batch also ends before a wider gap.
    let belongs = |record: &FetchedRecord<'_>| {
        append_time_of(record) == append_time && record.record.offset.0 - base.0 <= i32::MAX as u64
    };
    while let Some(record) = records.next_if(belongs) {
        let mut length = 0;
        record.encode(base, &mut |part| length += part.len());
        let put = &mut |part: &[u8]| out.bytes.extend_from_slice(part);
        put_varint(length as i64, put);
        record.encode(base, put);
        count += 1;
        last_delta = (record.record.offset.0 - base.0) as i32;
        max_timestamp = max_timestamp.max(record.timestamp());
    }
    let header = BatchHeader {
        base_offset: base.0,
        attributes: if append_time.is_some() { APPEND_TIME_BIT } else { 0 },
        last_delta,
        timestamps: [base.1, max_timestamp],
        producer: -1,
        count,
    };
    header.write_to(&mut out.bytes[start..]);
}

/// Writes the abort marker of an empty transaction. Clients deliver nothing for it, but move past its offset.
pub(crate) fn write_abort_marker(out: &mut Writer, offset: u64) {
    let start = out.bytes.len();
    out.raw(&[0; HEADER_BYTES]);
    let put = &mut |part: &[u8]| out.bytes.extend_from_slice(part);
    put_varint(16, put);
    // The attributes, and the deltas of the timestamp and the offset.
    put(&[0; 3]);
    // The key has a version and the type "abort", the value a version and the coordinator's epoch.
    put_bytes(Some(&[0; 4]), put);
    put_bytes(Some(&[0; 6]), put);
    // No headers.
    put_varint(0, put);
    let header = BatchHeader {
        base_offset: offset,
        attributes: TRANSACTION_BITS,
        last_delta: 0,
        timestamps: [-1, -1],
        producer: 0,
        count: 1,
    };
    header.write_to(&mut out.bytes[start..]);
}

/// The header of a fetched batch.
struct BatchHeader {
    base_offset: u64,
    attributes: i16,
    last_delta: i32,
    /// The timestamp of the first record, and the greatest timestamp.
    timestamps: [i64; 2],
    /// Both the id and the epoch of the producer; -1 for none.
    producer: i16,
    count: i32,
}

impl BatchHeader {
    /// Writes this header and the checksum into the start of a batch whose records are complete.
    fn write_to(&self, batch: &mut [u8]) {
        let mut header = Writer::bare();
        header.i64(self.base_offset.cast_signed()).count(batch.len() - 12).i32(-1).i8(2).i32(0);
        header
            .i16(self.attributes)
            .i32(self.last_delta)
            .i64(self.timestamps[0])
            .i64(self.timestamps[1]);
        header.i64(self.producer.into()).i16(self.producer).i32(-1).i32(self.count);
        batch[..HEADER_BYTES].copy_from_slice(&header.bytes);
        let checksum = extend_checksum(0, &batch[CHECKSUMMED_AT..]);
        batch[MAGIC_AT + 1..CHECKSUMMED_AT].copy_from_slice(&checksum.to_be_bytes());
    }
}
