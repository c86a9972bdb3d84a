//! Validates the record batches that producers send, and decodes their records. Only format 2 is supported.

use bytes::Bytes;

use super::batch_header::{
    BatchHeader, CODEC_BITS, CONTROL_BIT, HEADER_BYTES, MAGIC_AT, TRANSACTIONAL_BIT,
    declared_bytes, has_valid_checksum,
};
use super::compression::{decompress, too_large, with_decompressed};
use super::error_code::{
    CORRUPT_MESSAGE, Failure, INVALID_RECORD, MESSAGE_TOO_LARGE, UNSUPPORTED_FOR_MESSAGE_FORMAT,
};
use super::framing;
use super::oversized::is_stub;
use crate::log::kafka_fields::{Fields, MALFORMED, Parsed, RecordFields};
use crate::log::{BatchCodec, Header, Reserved, StorableRecords};
use crate::records::NewRecord;

/// The most records in a batch, and the most headers that its records may have together.
const MAX_RECORDS: usize = 100_000;
const MAX_HEADERS: usize = 500_000;

/// The memory that a decoded record or header takes beyond its bytes, at most.
const BYTES_PER_RECORD: usize = 320;
const BYTES_PER_HEADER: usize = 112;

/// A batch whose header and checksum are valid. Its records aren't checked until they are decoded.
#[derive(Clone, Debug)]
pub(crate) struct RecordBatch {
    /// The producer's id and epoch, and the first sequence, if the producer is idempotent.
    pub(crate) producer: Option<(i64, i16, i32)>,
    pub(crate) is_transactional: bool,
    codec: i16,
    base_timestamp: i64,
    n_records: usize,
    records: Bytes,
    /// Set if the batch was prepared, its records are valid, and a log could store them as they are.
    pub(crate) storable: Option<Box<StorableRecords>>,
}

fn invalid(reason: &str) -> Failure {
    INVALID_RECORD.because(reason)
}

impl RecordBatch {
    /// Reads the producer's id, epoch and sequence from an unchecked batch. `None` if the producer isn't idempotent.
    pub(crate) fn producer_in(bytes: &[u8]) -> Option<(i64, i16, i32)> {
        BatchHeader::read(bytes)?.producer()
    }

    /// True if the header of an unchecked batch says that the batch is compressed.
    pub(crate) fn is_compressed_in(bytes: &[u8]) -> bool {
        BatchHeader::read(bytes).is_some_and(|header| header.has(CODEC_BITS))
    }

    /// The codec that the header of an unchecked batch names.
    pub(crate) fn codec_in(bytes: &[u8]) -> Option<BatchCodec> {
        BatchHeader::read(bytes)?.codec()
    }

    pub(crate) fn check(bytes: &Bytes) -> Result<RecordBatch, Failure> {
        if is_stub(bytes) {
            return Err(MESSAGE_TOO_LARGE.because(
                "the batch makes its request longer than the server accepts: send less at once, \
                 or raise the server's --max-record-bytes",
            ));
        }
        if matches!(bytes.get(MAGIC_AT), Some(0 | 1)) {
            let message =
                "records of format 0 and 1 aren't supported: set the client to Kafka 0.11 or later";
            return Err(UNSUPPORTED_FOR_MESSAGE_FORMAT.because(message));
        }
        let (Some(header), Some(2)) = (BatchHeader::read(bytes), bytes.get(MAGIC_AT)) else {
            return Err(invalid("the request has no record batch of format 2 for this partition"));
        };

        if declared_bytes(bytes) != Some(bytes.len()) {
            return Err(invalid("a request must have exactly one record batch for each partition"));
        }
        if !has_valid_checksum(bytes) {
            return Err(CORRUPT_MESSAGE.because("the checksum of the batch is wrong"));
        }

        if header.has(CONTROL_BIT) {
            return Err(invalid("a producer must not send a control batch"));
        }
        if header.count < 1 || header.last_delta != header.count - 1 {
            return Err(invalid(
                "the batch is empty, or its record count doesn't match its last offset delta",
            ));
        }
        if header.count as usize > MAX_RECORDS {
            return Err(MESSAGE_TOO_LARGE.because("the batch has more than 100000 records"));
        }

        Ok(RecordBatch {
            producer: header.producer(),
            is_transactional: header.has(TRANSACTIONAL_BIT),
            codec: header.attributes & CODEC_BITS,
            base_timestamp: header.base_timestamp,
            n_records: header.count as usize,
            records: bytes.slice(HEADER_BYTES..),
            storable: None,
        })
    }

    pub(crate) const fn is_compressed(&self) -> bool {
        self.codec != 0
    }

    pub(crate) const fn n_records(&self) -> usize {
        self.n_records
    }

    /// The bytes of the batch without its header.
    pub(crate) fn record_bytes(&self) -> usize {
        self.records.len()
    }

    /// Rejects an uncompressed batch whose records take more than `max_bytes`.
    pub(crate) fn check_length(&self, max_bytes: usize) -> Result<(), Failure> {
        if !self.is_compressed() && self.records.len() > max_bytes {
            return Err(too_large(max_bytes));
        }
        Ok(())
    }

    /// Returns the batch with its records decompressed. Fails if they take more than `max_bytes`.
    pub(crate) fn decompress(self, max_bytes: usize) -> Result<RecordBatch, Failure> {
        let plain = decompress(self.codec, &self.records, max_bytes)?;
        Ok(RecordBatch { records: plain.into(), codec: 0, ..self })
    }

    /// Decompresses a batch of the usual size. If `may_store` accepts its codec, and it could be a stored batch, it gets
    /// [`RecordBatch::storable`] and stays compressed. Returns `None` if it is larger, or can't be decompressed.
    pub(crate) fn prepare(self, may_store: impl FnOnce(BatchCodec) -> bool) -> Option<RecordBatch> {
        let codec = BatchCodec::with_number(self.codec.cast_unsigned().into())?;
        let compressed = self.records.clone();
        with_decompressed(codec, &compressed, |plain| {
            if may_store(codec)
                && framing::is_usual(codec, &compressed, plain.len())
                && let Ok(base_ms) = u64::try_from(self.base_timestamp)
                && let Some(records) = StorableRecords::check(codec, &compressed, plain, base_ms)
                && records.summary().n_records == self.n_records as u64
            {
                return RecordBatch { storable: Some(Box::new(records)), ..self };
            }
            RecordBatch { records: Bytes::copy_from_slice(plain), codec: 0, ..self }
        })
    }

    /// Gives an uncompressed batch [`RecordBatch::storable`], if it could be a stored batch.
    pub(crate) fn prepare_uncompressed(&mut self) {
        if !self.is_compressed()
            && let Ok(base_ms) = u64::try_from(self.base_timestamp)
            && let Some(records) =
                StorableRecords::check_uncompressed(self.records.clone(), base_ms)
            && records.summary().n_records == self.n_records as u64
        {
            self.storable = Some(Box::new(records));
        }
    }

    /// An upper bound on the memory that it takes to decompress the batch to at most `max_bytes` and to decode it.
    /// Decoding copies the headers. Each header takes at least two bytes of the batch, which bounds their number.
    pub(crate) fn memory_bytes(&self, max_bytes: usize) -> usize {
        let (decompressed, n_bytes) =
            if self.is_compressed() { (max_bytes, max_bytes) } else { (0, self.records.len()) };
        decompressed
            + n_bytes
            + self.n_records * BYTES_PER_RECORD
            + (n_bytes / 2).min(MAX_HEADERS) * BYTES_PER_HEADER
    }

    /// Decodes the records of an uncompressed batch. Keys and values aren't copied, but share the batch's buffer.
    /// The producer's timestamp gets its reserved header only if `timestamp_us` can't hold it.
    pub(crate) fn decode(&self) -> Result<Vec<NewRecord>, Failure> {
        let mut rest = Fields(&self.records);
        let mut n_headers = 0;
        let mut records = Vec::with_capacity(self.n_records.min(self.records.len()));
        for number in 0..self.n_records {
            let record = self.decode_record(&mut rest, number, &mut n_headers);
            records.push(record.map_err(|reason| Failure {
                records: vec![number],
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
        records: &mut Fields<'_>,
        number: usize,
        n_headers: &mut usize,
    ) -> Parsed<NewRecord> {
        let RecordFields { timestamp_delta, key, value, n_headers: count, mut rest, .. } =
            records.record(Some(number as i64))?;
        *n_headers = n_headers.saturating_add(count);
        if *n_headers > MAX_HEADERS || count > rest.0.len() {
            return Err("has too many headers");
        }

        let created_ms = self.base_timestamp.wrapping_add(timestamp_delta);
        let is_exact = u64::try_from(created_ms).is_ok_and(|ms| ms.checked_mul(1000).is_some());
        let headers = if count == 0 && is_exact && value.is_some() {
            Vec::new()
        } else {
            let created_ms = (!is_exact).then_some(created_ms);
            let reserved =
                Reserved { is_value_null: value.is_none(), created_ms, ..Reserved::default() };
            decode_headers(&mut rest, count, reserved)?
        };
        if !rest.0.is_empty() {
            return Err(MALFORMED);
        }

        Ok(NewRecord {
            value: self.records.slice_ref(value.unwrap_or_default()),
            key: key.map(|key| self.records.slice_ref(key)),
            headers,
            timestamp_us: u64::try_from(created_ms).ok().map(|ms| ms.saturating_mul(1000)),
            ..NewRecord::default()
        })
    }
}

/// Decodes the headers of a record, and adds the reserved ones. Most records have none, so this isn't inlined.
#[inline(never)]
fn decode_headers(
    fields: &mut Fields<'_>,
    count: usize,
    mut reserved: Reserved,
) -> Parsed<Vec<Header>> {
    let mut headers = Vec::with_capacity(count);
    for position in 0..count {
        let (name, value) = fields.text_header()?;
        if Reserved::is_reserved(name) {
            return Err("has a header whose name is reserved for proglog");
        }
        reserved.null_headers.extend(value.is_none().then_some(position));
        headers.push(Header { name: name.to_owned(), value: value.unwrap_or_default().to_vec() });
    }
    reserved.append_to(&mut headers);
    Ok(headers)
}
