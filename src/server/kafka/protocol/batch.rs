//! Record batches of format 2. One that is produced is taken apart; a fetch gets a new one, without compression.

use bytes::{Buf, Bytes};

use super::compression::{decompress, too_large};
use super::error_code::{
    CORRUPT_MESSAGE, Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_FOR_MESSAGE_FORMAT,
};
use super::writer::Writer;
use crate::log::{Header, RecordRef, Reserved, extend_checksum};
use crate::text::NewRecord;

const HEADER_BYTES: usize = 61;

/// Where the magic byte is, in every format, and where the bytes begin that the checksum covers.
const MAGIC_AT: usize = 16;
const CHECKSUMMED_AT: usize = 21;

const CODEC_BITS: i16 = 0x07;
const TRANSACTION_BITS: i16 = 0x30;

/// The most records in a batch, and the most headers of all of them.
const MAX_RECORDS: usize = 100_000;
const MAX_HEADERS: usize = 500_000;

/// The memory that a decoded record or header takes beyond its bytes, at most.
const BYTES_PER_RECORD: usize = 320;
const BYTES_PER_HEADER: usize = 112;

/// A batch whose header and checksum hold.
#[derive(Clone, Debug)]
pub(crate) struct RecordBatch {
    /// Its id, its epoch and the first sequence, if the producer is idempotent.
    pub(crate) producer: Option<(i64, i16, i32)>,
    codec: i16,
    base_timestamp: i64,
    n_records: usize,
    records: Bytes,
}

fn invalid(reason: &str) -> Failure {
    INVALID_RECORD.because(reason)
}

impl RecordBatch {
    pub(crate) fn check(bytes: &Bytes) -> Result<RecordBatch, Failure> {
        if matches!(bytes.get(MAGIC_AT), Some(0 | 1)) {
            let message =
                "records of format 0 and 1 aren't supported: set the client to Kafka 0.11 or later";
            return Err(UNSUPPORTED_FOR_MESSAGE_FORMAT.because(message));
        }
        let header = bytes.get(..HEADER_BYTES).filter(|header| header[MAGIC_AT] == 2);
        let mut header = header.ok_or_else(|| invalid("the partition has no record batch"))?;
        let (_base_offset, length) = (header.get_i64(), header.get_i32());
        let (_leader_epoch, _magic, checksum) =
            (header.get_i32(), header.get_i8(), header.get_u32());
        if usize::try_from(length) != Ok(bytes.len() - 12) {
            return Err(invalid("a partition has to have exactly one record batch"));
        }
        if extend_checksum(0, &bytes[CHECKSUMMED_AT..]) != checksum {
            return Err(CORRUPT_MESSAGE.because("the checksum of the batch is wrong"));
        }
        let (attributes, last_offset_delta) = (header.get_i16(), header.get_i32());
        let (base_timestamp, _max_timestamp) = (header.get_i64(), header.get_i64());
        let (producer, count) =
            ((header.get_i64(), header.get_i16(), header.get_i32()), header.get_i32());
        if attributes & TRANSACTION_BITS != 0 {
            return Err(invalid("transactions aren't supported"));
        }
        if count < 1 || last_offset_delta != count - 1 {
            return Err(invalid("the count of the batch doesn't fit its offsets"));
        }
        if count as usize > MAX_RECORDS {
            return Err(MESSAGE_TOO_LARGE.because("the batch has more than 100000 records"));
        }
        Ok(RecordBatch {
            producer: (producer.0 >= 0).then_some(producer),
            codec: attributes & CODEC_BITS,
            base_timestamp,
            n_records: count as usize,
            records: bytes.slice(HEADER_BYTES..),
        })
    }

    pub(crate) const fn is_compressed(&self) -> bool {
        self.codec != 0
    }

    /// Rejects a batch without compression whose records take more than `max_bytes`.
    pub(crate) fn check_length(&self, max_bytes: usize) -> Result<(), Failure> {
        if !self.is_compressed() && self.records.len() > max_bytes {
            return Err(too_large(max_bytes));
        }
        Ok(())
    }

    /// The same batch without compression.
    pub(crate) fn decompress(self, max_bytes: usize) -> Result<RecordBatch, Failure> {
        Ok(RecordBatch {
            records: decompress(self.codec, &self.records, max_bytes)?.into(),
            codec: 0,
            ..self
        })
    }

    /// An upper bound on the memory that decompressing up to `max_bytes` and decoding take. Headers are copied, and
    /// each has at least two bytes.
    pub(crate) fn memory_bytes(&self, max_bytes: usize) -> usize {
        let (decompressed, n_bytes) =
            if self.is_compressed() { (max_bytes, max_bytes) } else { (0, self.records.len()) };
        decompressed
            + n_bytes
            + self.n_records * BYTES_PER_RECORD
            + (n_bytes / 2).min(MAX_HEADERS) * BYTES_PER_HEADER
    }

    /// The records of a batch without compression. Keys and values share its buffer.
    pub(crate) fn decode(&self) -> Result<Vec<NewRecord>, Failure> {
        let (mut rest, mut n_headers) = (Fields(&self.records), 0);
        let mut records = Vec::with_capacity(self.n_records.min(self.records.len()));
        for number in 0..self.n_records {
            let record = self.decode_record(&mut rest, number, &mut n_headers);
            records.push(record.map_err(|reason| Failure {
                record: Some(number),
                ..invalid(&format!("record {} {reason}", number + 1))
            })?);
        }
        if rest.0.is_empty() {
            Ok(records)
        } else {
            Err(invalid("the batch has bytes after its last record"))
        }
    }

    fn decode_record(
        &self,
        rest: &mut Fields<'_>,
        number: usize,
        n_headers: &mut usize,
    ) -> Parsed<NewRecord> {
        let [_attributes, fields @ ..] = rest.bytes()?.unwrap_or_default() else {
            return Err(MALFORMED);
        };
        let mut fields = Fields(fields);
        let created_ms = self.base_timestamp.wrapping_add(fields.varint()?);
        if fields.varint()? != number as i64 {
            return Err("has the wrong offset");
        }
        let (key, value) = (fields.bytes()?, fields.bytes()?);
        let count = usize::try_from(fields.varint()?).map_err(|_| MALFORMED)?;
        *n_headers = n_headers.saturating_add(count);
        if *n_headers > MAX_HEADERS || count > fields.0.len() {
            return Err("has too many headers");
        }
        let (is_value_null, null_headers) = (value.is_none(), Vec::new());
        let mut reserved = Reserved { null_headers, is_value_null, created_ms: Some(created_ms) };
        let mut headers = Vec::with_capacity(count + 1);
        for position in 0..count {
            let name = str::from_utf8(fields.bytes()?.ok_or(MALFORMED)?);
            let (name, value) =
                (name.map_err(|_| "has a header whose name isn't UTF-8")?, fields.bytes()?);
            if Reserved::is_reserved(name) {
                return Err("has a header whose name is reserved for proglog");
            }
            reserved.null_headers.extend(value.is_none().then_some(position));
            headers
                .push(Header { name: name.to_owned(), value: value.unwrap_or_default().to_vec() });
        }
        if !fields.0.is_empty() {
            return Err(MALFORMED);
        }
        reserved.append_to(&mut headers);
        Ok(NewRecord {
            value: self.records.slice_ref(value.unwrap_or_default()),
            key: key.map(|key| self.records.slice_ref(key)),
            headers,
            timestamp_us: u64::try_from(created_ms).ok().map(|ms| ms.saturating_mul(1000)),
            ..NewRecord::default()
        })
    }
}

/// The error says what is wrong with a record.
type Parsed<T> = Result<T, &'static str>;

const MALFORMED: &str = "is malformed";

/// The rest of a batch or of a record.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// A signed number in zigzag encoding.
    fn varint(&mut self) -> Parsed<i64> {
        let mut number = 0_u64;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first().ok_or(MALFORMED)?;
            self.0 = rest;
            number |= u64::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                return Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
            }
        }
        Err(MALFORMED)
    }

    /// `None` for null.
    fn bytes(&mut self) -> Parsed<Option<&'a [u8]>> {
        let length = match self.varint()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| MALFORMED)?,
        };
        self.0.split_off(..length).map(Some).ok_or(MALFORMED)
    }
}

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

    /// Passes the bytes after the record's length to `put`, part by part.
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

/// Writes records as one batch, or nothing if there are none: an empty batch breaks some clients. Offsets may have gaps.
pub(crate) fn write_batch<'a>(out: &mut Writer, records: impl Iterator<Item = RecordRef<'a>>) {
    let mut records = records.map(FetchedRecord::of).peekable();
    let Some(base) = records.peek().map(|first| (first.record.offset.0, first.timestamp())) else {
        return;
    };
    let (start, mut count, mut last_delta, mut max_timestamp) = (out.bytes.len(), 0, 0, base.1);
    out.raw(&[0; HEADER_BYTES]);
    for record in records {
        // The next fetch begins after a gap that a batch can't express.
        let Ok(delta) = i32::try_from(record.record.offset.0 - base.0) else { break };
        let mut length = 0;
        record.encode(base, &mut |part| length += part.len());
        let put = &mut |part: &[u8]| out.bytes.extend_from_slice(part);
        put_varint(length as i64, put);
        record.encode(base, put);
        (count, last_delta, max_timestamp) =
            (count + 1, delta, max_timestamp.max(record.timestamp()));
    }
    let header = BatchHeader {
        base_offset: base.0,
        attributes: 0,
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
    /// The first and the greatest.
    timestamps: [i64; 2],
    /// Both the id and the epoch of the producer; -1 for none.
    producer: i16,
    count: i32,
}

impl BatchHeader {
    /// Fills in the start of a batch whose records are complete.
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
