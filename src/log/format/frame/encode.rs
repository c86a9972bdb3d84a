//! Encodes a record as a frame.

use super::layout::{
    CHECKSUM_BYTES, MAX_OVERHEAD_BYTES, PREFIX_BYTES, TAG_CRC, TAG_KEY, TAG_MORE, TAG_OFFSET,
    TAG_PRODUCER, TAG_RAFT_INDEX, TAG_SEQUENCE, TAG_TERM, TAG_TIMESTAMP, TAG_TRANSACTION, TAG_TYPE,
    TAG_UNSYNCED, TAG_VALUE,
};
use crate::log::format::message::MessageWriter;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::protobuf::{FieldWriter, put_array, put_number};
use crate::log::format::record::{NewRecord, RecordRef};
use crate::log::format::reserved_headers::{CREATED_MS, MAX_CREATED_BYTES};
use crate::log::format::{checksum, headers};
use crate::log::types::Offset;

/// Space for the numeric fields: tags and values at their longest, plus the bytes after them that [`FieldWriter`] may
/// overwrite.
const NUMBERS_BYTES: usize = 64;

/// The fields that the log adds to a record when it is appended.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::log) struct Stamp {
    pub(in crate::log) offset: Offset,
    pub(in crate::log) term: u64,
    /// `None` only for a record of the Go original that was replicated from another node.
    pub(in crate::log) timestamp_us: Option<u64>,
    /// The number of records right before this one that aren't known to be durable.
    pub(in crate::log) unsynced: u32,
    pub(in crate::log) batch: BatchFields,
    /// The producer, which is stored only in the first frame of a batch.
    pub(in crate::log) producer: Option<ProducerStamp>,
    /// The number that the record's transaction has in this log; 0 if it belongs to none.
    pub(in crate::log) transaction: u64,
    /// The producer's timestamp, if it is to be added as the last header.
    pub(in crate::log) created_ms: Option<u64>,
}

/// The fields that say which batch a record belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct BatchFields {
    /// Whether the next record belongs to the same batch.
    pub(in crate::log) has_more: bool,
    /// The Raft index of the batch; 0 in a standalone log.
    pub(in crate::log) raft_index: u64,
}

/// Appends the frame of `record` to `buffer`.
pub(in crate::log) fn encode(buffer: &mut Vec<u8>, record: &NewRecord<'_>, stamp: &Stamp) {
    let start = buffer.len();
    let created_bytes = stamp.created_ms.map_or(0, |_| MAX_CREATED_BYTES);
    let max_bytes = record.content_bytes() + created_bytes + MAX_OVERHEAD_BYTES;
    buffer.resize(start + max_bytes as usize, 0);
    let n_bytes = encode_into(&mut buffer[start..], record, stamp);
    buffer.truncate(start + n_bytes);
}

/// Writes the frame of `record` to the start of `out`, and returns its length. `out` needs [`MAX_OVERHEAD_BYTES`] more
/// than the content of the record, which includes the header for the stamp's `created_ms`.
#[inline(always)]
pub(in crate::log) fn encode_into(out: &mut [u8], record: &NewRecord<'_>, stamp: &Stamp) -> usize {
    let mut end = put_start(out, record.value, record.record_type, stamp);
    if record.key.is_some() || !record.headers.is_empty() {
        end += put_key_and_headers(&mut out[end..], record);
    }
    if let Some(created_ms) = stamp.created_ms {
        end += put_created(&mut out[end..], created_ms);
    }
    put_end(out, end, stamp)
}

/// Like [`encode_into`], for a record that was decoded from a frame: its headers stay encoded.
#[inline(always)]
pub(in crate::log) fn encode_again(out: &mut [u8], record: &RecordRef<'_>, stamp: &Stamp) -> usize {
    let mut end = put_start(out, record.value, record.record_type, stamp);
    if let Some(key) = record.key {
        let mut fields = FieldWriter::new(&mut out[end..]);
        fields.bytes(TAG_KEY, key);
        end += fields.len();
    }
    if !record.headers.is_empty() {
        let (headers, _) = record.headers.split_encoded();
        out[end..][..headers.len()].copy_from_slice(headers);
        end += headers.len();
    }
    put_end(out, end, stamp)
}

/// Like [`encode_into`], with the [rest](super::rest_of) of another frame. That has the key, the headers and the fields
/// of the batch, so `stamp` must have only numbers.
#[inline(always)]
pub(in crate::log) fn encode_with_rest(
    out: &mut [u8],
    value: &[u8],
    record_type: u32,
    stamp: &Stamp,
    rest: &[u8],
) -> usize {
    let end = put_start(out, value, record_type, stamp);
    match *rest {
        // Most records of a batch have only one flag, which needs no call to copy it.
        [tag, flag] => put_array(&mut out[end..], [tag, flag]),
        _ => out[end..][..rest.len()].copy_from_slice(rest),
    }
    put_end(out, end + rest.len(), stamp)
}

/// Writes the value and the numbers after it. Returns where they end.
#[inline(always)]
fn put_start(out: &mut [u8], value: &[u8], record_type: u32, stamp: &Stamp) -> usize {
    let end = put_value(out, value);
    let mut fields = FieldWriter::new(&mut out[end..][..NUMBERS_BYTES]);
    put_numbers(&mut fields, record_type, stamp.offset, stamp.term);
    if let Some(timestamp_us) = stamp.timestamp_us {
        fields.fixed_64(TAG_TIMESTAMP, timestamp_us);
    }
    fields.number(TAG_UNSYNCED, u64::from(stamp.unsynced));
    end + fields.len()
}

/// Writes what follows the headers, which end at `end`, and the length prefix. Returns the length of
/// the frame.
#[inline(always)]
fn put_end(out: &mut [u8], mut end: usize, stamp: &Stamp) -> usize {
    if stamp.batch != BatchFields::default() {
        let mut fields = FieldWriter::new(&mut out[end..]);
        fields.number(TAG_MORE, u64::from(stamp.batch.has_more));
        fields.number_of_cluster(TAG_RAFT_INDEX, stamp.batch.raft_index);
        end += fields.len();
    }
    if let Some(producer) = &stamp.producer {
        end += put_producer(&mut out[end..], producer);
    }
    if stamp.transaction != 0 {
        end += put_number(&mut out[end..], TAG_TRANSACTION, stamp.transaction);
    }
    out[end] = TAG_CRC;
    end += 1;
    set_prefix(out, end + CHECKSUM_BYTES);
    let checksum = checksum::of(&out[..end]);
    put_array(&mut out[end..], checksum.to_le_bytes());
    end + CHECKSUM_BYTES
}

/// Writes the value after the space for the length prefix. Returns where the value ends.
#[inline(always)]
fn put_value(out: &mut [u8], value: &[u8]) -> usize {
    let start = PREFIX_BYTES as usize;
    let mut fields = FieldWriter::new(&mut out[start..]);
    if !value.is_empty() {
        fields.bytes(TAG_VALUE, value);
    }
    start + fields.len()
}

#[inline(never)]
fn put_key_and_headers(out: &mut [u8], record: &NewRecord<'_>) -> usize {
    let mut fields = FieldWriter::new(out);
    if let Some(key) = record.key {
        fields.bytes(TAG_KEY, key);
    }
    for header in record.headers {
        headers::encode(&mut fields, &header.name, &header.value);
    }
    fields.len()
}

#[inline(never)]
fn put_created(out: &mut [u8], created_ms: u64) -> usize {
    let mut digits = [0; 20];
    let digits = &mut digits[..=created_ms.checked_ilog10().unwrap_or(0) as usize];
    let mut rest = created_ms;
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    let mut fields = FieldWriter::new(out);
    headers::encode(&mut fields, CREATED_MS, digits);
    fields.len()
}

#[inline(never)]
fn put_producer(out: &mut [u8], producer: &ProducerStamp) -> usize {
    let mut fields = FieldWriter::new(out);
    fields.bytes(TAG_PRODUCER, &producer.to_field());
    fields.number(TAG_SEQUENCE, producer.sequence.into());
    fields.len()
}

/// Writes the numbers that the Go original has as well.
#[inline(always)]
fn put_numbers(fields: &mut FieldWriter<'_>, record_type: u32, offset: Offset, term: u64) {
    fields.number(TAG_OFFSET, offset.0);
    fields.number_of_cluster(TAG_TERM, term);
    fields.number(TAG_TYPE, u64::from(record_type));
}

/// Writes the length prefix of a frame of `n_bytes`.
#[inline(always)]
fn set_prefix(out: &mut [u8], n_bytes: usize) {
    let payload_len = n_bytes - PREFIX_BYTES as usize;
    put_array(out, (payload_len as u64).to_be_bytes());
}

// Builds a frame from the fields of a message, for frames that aren't a record: a pack's, and a stored batch.

/// Begins a frame of about `n_bytes`. The message's fields follow the space for its length prefix.
pub(in crate::log) fn begin_message(n_bytes: usize) -> MessageWriter {
    let mut frame = Vec::with_capacity(n_bytes);
    frame.resize(PREFIX_BYTES as usize, 0);
    MessageWriter::after(frame)
}

/// Sets the length prefix, and adds the checksum.
pub(in crate::log) fn end_message(message: MessageWriter) -> Vec<u8> {
    let mut frame = message.into_bytes();
    frame.push(TAG_CRC);
    let n_bytes = frame.len() + CHECKSUM_BYTES;
    set_prefix(&mut frame, n_bytes);
    let checksum = checksum::of(&frame);
    frame.extend_from_slice(&checksum.to_le_bytes());
    frame
}
