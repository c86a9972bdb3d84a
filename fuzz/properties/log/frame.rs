//! Frames: bytes that decode are those that encoding gives. And frames made to measure, for the other files here.
//!
//! The library compiles this file as a module of its log, since the functions for frames are private to that.

use crate::log::format::frame::{self, PREFIX_BYTES, Stamp, TransactionHint};
use crate::log::format::headers::Header;
use crate::log::format::protobuf::Fields;
use crate::log::format::record::{NewRecord, Record, RecordRef, TYPE_LOST};
use crate::log::types::Offset;

/// Takes `bytes` as a whole frame, as the payload of a frame of the Go original, and as the fields of
/// one of ours: each that decodes has to be what a writer would have written.
///
/// # Panics
/// A property doesn't hold.
pub fn frame(bytes: &[u8]) {
    check(bytes);
    check(&with_prefix(bytes));
    let sealed = sealed(bytes);
    check(&sealed);
    let is_ours = |record: RecordRef<'_>| record.checksum.is_some() && is_written(&record);
    if frame::decode(&sealed).is_ok_and(is_ours) {
        no_flipped_bit_passes(&sealed);
    }
}

fn with_prefix(payload: &[u8]) -> Vec<u8> {
    let mut frame = (payload.len() as u64).to_be_bytes().to_vec();
    frame.extend_from_slice(payload);
    frame
}

/// Makes a frame of ours with these fields and its checksum, which the fuzzer would hardly guess.
pub(super) fn sealed(fields: &[u8]) -> Vec<u8> {
    let mut frame = with_prefix(&[fields, &[0x7D, 0, 0, 0, 0]].concat());
    let covered = frame.len() - 4;
    let checksum = crate::log::format::checksum::of(&frame[..covered]);
    frame[covered..].copy_from_slice(&checksum.to_le_bytes());
    frame
}

fn check(bytes: &[u8]) {
    let Ok(record) = frame::decode(bytes) else { return };
    assert_eq!(record.frame_bytes, bytes.len() as u64, "a frame's length");
    let is_overlooked =
        record.transaction() != 0 && TransactionHint::of(bytes) == TransactionHint::NONE;
    assert!(!is_overlooked, "a scan takes a record of a transaction for a plain one");
    // Decoding leaves the length prefix to the reader of the store.
    if !frame::has_length(bytes, bytes.len() as u64) {
        return;
    }
    let again = match record.checksum {
        Some(_) => encoded(&record),
        None => encoded_unchecksummed(&record),
    };
    if has_producer(bytes) || !is_written(&record) {
        return;
    }
    assert_eq!(again, bytes, "what decodes is what encodes");
    a_search_finds(bytes, &record);
}

/// Whether a writer produces frames with these fields. One with a checksum has a timestamp, unless another node of a
/// cluster has sent the record; then it has a term.
fn is_written(record: &RecordRef<'_>) -> bool {
    let is_received = record.batch().raft_index != 0 && record.term != 0;
    record.checksum.is_none() || record.timestamp_us.is_some() || is_received
}

/// Whether the frame has a producer's number or sequence: they are read, but no version writes them yet.
fn has_producer(frame: &[u8]) -> bool {
    let mut fields = Fields { rest: &frame[PREFIX_BYTES as usize..] };
    while let Some((tag, rest)) = fields.rest.split_first() {
        fields.rest = rest;
        let is_skipped = match tag {
            0x5A | 0x60 => return true,
            0x29 => fields.fixed::<8>().is_ok(),
            0x0A | 0x3A | 0x42 => fields.bytes().is_ok(),
            0x10 | 0x18 | 0x20 | 0x30 | 0x48 | 0x50 | 0x70 => fields.varint().is_ok(),
            _ => false,
        };
        if !is_skipped {
            break;
        }
    }
    false
}

fn encoded(record: &RecordRef<'_>) -> Vec<u8> {
    let owned = record.to_record();
    let mut buffer = Vec::new();
    let &RecordRef { offset, term, timestamp_us, unsynced, .. } = record;
    let stamp = Stamp {
        offset,
        term,
        timestamp_us,
        unsynced,
        batch: record.batch(),
        producer: record.producer(),
        transaction: record.transaction(),
        created_ms: None,
    };
    let new = as_new(&owned);
    frame::encode(&mut buffer, &new, &stamp);
    let limit = new.content_bytes() + frame::MAX_OVERHEAD_BYTES;
    assert!((buffer.len() as u64 - PREFIX_BYTES) <= limit, "more overhead than allowed for");
    let is_shorter = (buffer.len() as u64) < frame::MIN_FRAME_BYTES;
    assert!(timestamp_us.is_none() || !is_shorter, "shorter than the shortest");
    buffer
}

fn encoded_unchecksummed(record: &RecordRef<'_>) -> Vec<u8> {
    let owned = record.to_record();
    let mut buffer = Vec::new();
    encode_unchecksummed(&mut buffer, &as_new(&owned), record.offset, record.term);
    buffer
}

/// Appends the frame that the Go original would have written, without timestamp and checksum.
fn encode_unchecksummed(buffer: &mut Vec<u8>, record: &NewRecord<'_>, offset: Offset, term: u64) {
    const CHECKSUM_FIELD_BYTES: usize = 5;
    let start = buffer.len();
    frame::encode(buffer, record, &Stamp { offset, term, ..Stamp::default() });
    buffer.truncate(buffer.len() - CHECKSUM_FIELD_BYTES);
    let payload_len = buffer.len() - start - PREFIX_BYTES as usize;
    buffer[start..][..PREFIX_BYTES as usize].copy_from_slice(&(payload_len as u64).to_be_bytes());
}

fn as_new(record: &Record) -> NewRecord<'_> {
    NewRecord {
        value: &record.value,
        key: record.key.as_deref(),
        headers: &record.headers,
        timestamp_us: record.timestamp_us,
        record_type: record.record_type,
    }
}

/// Checks that the quick tests by which a search skips bytes never skip an intact frame.
fn a_search_finds(bytes: &[u8], record: &RecordRef<'_>) {
    if let Some(head) = bytes.get(..frame::HEAD_BYTES) {
        assert!(frame::may_start_with(head), "a search would miss it");
    }
    let end_of_value = frame::end_of_value(bytes);
    if record.value.is_empty() {
        assert_eq!(end_of_value, None, "there is no value");
    } else {
        let end = end_of_value.and_then(|end| usize::try_from(end).ok()).unwrap_or(0);
        assert!(bytes[..end].ends_with(record.value), "a value's end");
        if record.checksum.is_none() {
            assert!(frame::is_unchecksummed_tail(&bytes[end..]), "a tail of the Go original");
        }
    }
    if record.record_type == TYPE_LOST
        && let Some(prefix) = bytes.get(..PREFIX_BYTES as usize)
    {
        assert!(frame::may_be_tombstone(prefix), "a tombstone would be missed");
    }
}

/// Flips some 64 of the frame's bits, spread evenly: none of the results may decode.
fn no_flipped_bit_passes(sealed: &[u8]) {
    let n_bits = sealed.len() * 8;
    let mut flipped = sealed.to_vec();
    for bit in (0..n_bits).step_by((n_bits / 64).max(1)) {
        flipped[bit / 8] ^= 1 << (bit % 8);
        let decoded = frame::decode(&flipped);
        assert!(decoded.is_err(), "flipped bit {bit} of {n_bits} is missed");
        flipped[bit / 8] ^= 1 << (bit % 8);
    }
}

/// Calls `take` with `record` as if it had been read from a log, at `offset`.
pub(crate) fn lend<T>(
    record: &NewRecord<'_>,
    offset: Offset,
    take: impl FnOnce(RecordRef<'_>) -> T,
) -> Option<T> {
    let timestamp_us = Some(record.timestamp_us.unwrap_or(0));
    let stamp = Stamp { offset, timestamp_us, ..Stamp::default() };
    let mut buffer = Vec::new();
    frame::encode(&mut buffer, record, &stamp);
    let lent = frame::decode(&buffer).ok()?;
    Some(take(RecordRef { timestamp_us: record.timestamp_us, ..lent }))
}

/// Appends a frame to the bytes of a store: one of ours, or without `unsynced` one of the Go original.
pub(crate) fn put_frame(
    store: &mut Vec<u8>,
    record: &NewRecord<'_>,
    offset: Offset,
    unsynced: Option<u32>,
) {
    let timestamp_us = Some(record.timestamp_us.unwrap_or(0));
    match unsynced {
        Some(unsynced) => {
            frame::encode(
                store,
                record,
                &Stamp { offset, timestamp_us, unsynced, ..Stamp::default() },
            );
        }
        None => encode_unchecksummed(store, record, offset, 0),
    }
}

/// The records with a checksum that follow each other from the start of a store on. The first one
/// has the offset `base`.
pub(crate) fn checksummed_beginning(store: &[u8], base: Offset) -> Vec<Record> {
    let mut records: Vec<Record> = vec![];
    let mut position: usize = 0;
    let mut expected = base;
    while let Some(record) = checksummed_at(&store[position..]) {
        if record.offset != expected {
            break;
        }
        position += record.frame_bytes as usize;
        expected = expected.next();
        records.push(record.to_record());
    }
    records
}

/// The offset below which records were durable, as the frame at the start of `bytes` says; `None` if that is no intact
/// frame of ours.
pub(crate) fn vouched_by(bytes: &[u8]) -> Option<Offset> {
    let record = checksummed_at(bytes)?;
    Some(Offset(record.offset.0.saturating_sub(u64::from(record.unsynced))))
}

/// Whether a writer may have written the intact frames of a store, wherever they start, in this order. Each has the
/// next offset or, after damage, one that is possible for the number of bytes in between. None has an earlier time than
/// the frame before it, and none of the Go original follows one of ours.
pub(crate) fn is_in_order(store: &[u8], base: Offset) -> bool {
    let mut at = 0;
    let mut end = 0;
    let mut next = base;
    let mut ours = false;
    let mut newest_us = 0;
    while let Some(head) = frame::find_head(&store[at..]) {
        at += head;
        let Some(record) = intact_at(&store[at..]) else {
            // Frames in the value of a damaged record aren't frames of this log. Readers skip them, too.
            let value_end = frame::end_of_value(&store[at..]).filter(|_| at == end);
            at = store.len().min(at + value_end.map_or(1, |value_end| value_end as usize));
            continue;
        };
        let n_between = (at - end) as u64 / PREFIX_BYTES;
        let is_ours = record.checksum.is_some();
        let is_reachable = (next..=next.plus(n_between)).contains(&record.offset);
        let timestamp_us = record.timestamp_us.unwrap_or(newest_us);
        if !is_reachable || (ours && !is_ours) || timestamp_us < newest_us {
            return false;
        }
        at += record.frame_bytes as usize;
        end = at;
        next = record.offset.next();
        ours = is_ours;
        newest_us = timestamp_us;
    }
    true
}

fn checksummed_at(bytes: &[u8]) -> Option<RecordRef<'_>> {
    intact_at(bytes).filter(|record| record.checksum.is_some())
}

fn intact_at(bytes: &[u8]) -> Option<RecordRef<'_>> {
    let n_bytes = frame::frame_len(*bytes.first_chunk()?).ok()?;
    let frame = bytes.get(..usize::try_from(n_bytes).ok()?)?;
    frame::decode(frame).ok()
}

/// Headers for a frame made to measure.
pub(crate) fn headers(name: &str, value: &[u8]) -> Vec<Header> {
    vec![Header { name: name.to_owned(), value: value.to_vec() }]
}
