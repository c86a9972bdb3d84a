//! Decodes a frame and checks it strictly. The record borrows the frame's bytes.

use super::encode::BatchFields;
use super::layout::{
    CHECKSUM_BYTES, PREFIX_BYTES, TAG_CRC, TAG_HEADER, TAG_KEY, TAG_MORE, TAG_OFFSET, TAG_PRODUCER,
    TAG_RAFT_INDEX, TAG_SEQUENCE, TAG_TERM, TAG_TIMESTAMP, TAG_TRANSACTION, TAG_TYPE, TAG_UNSYNCED,
    TAG_VALUE,
};
use crate::log::format::checksum;
use crate::log::format::headers::{self, Headers};
use crate::log::format::protobuf::{Fields, UNKNOWN_FIELD, bytes_field_len};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::types::{CorruptReason, Offset, Position};

impl RecordRef<'_> {
    /// The batch that the record belongs to. Most readers needn't know, so it is decoded only here.
    #[inline(always)]
    pub(in crate::log) fn batch(&self) -> BatchFields {
        match self.headers.as_encoded() {
            [] => BatchFields::default(),
            [TAG_MORE, 1] => BatchFields { has_more: true, raft_index: 0 },
            _ => {
                let (_, encoded) = self.headers.split_encoded();
                parse_batch_fields(&mut Fields { rest: encoded }).unwrap_or_default()
            }
        }
    }

    /// The producer of the batch that begins with this record, if it has one.
    #[inline]
    pub(crate) fn producer(&self) -> Option<crate::log::format::producer::ProducerStamp> {
        if let [] | [TAG_MORE, 1] = self.headers.as_encoded() {
            return None;
        }
        let mut fields = Fields { rest: self.headers.split_encoded().1 };
        for tag in [TAG_MORE, TAG_RAFT_INDEX] {
            if fields.take_tag(tag) {
                fields.varint().ok()?;
            }
        }
        let field = fields.take_tag(TAG_PRODUCER).then(|| fields.bytes())?.ok()?;
        let sequence = if fields.take_tag(TAG_SEQUENCE) { fields.varint().ok()? } else { 0 };
        crate::log::format::producer::ProducerStamp::from_fields(field, sequence)
    }

    /// The number that the record's transaction has in its log; 0 if it belongs to none.
    #[inline(always)]
    pub(crate) fn transaction(&self) -> u64 {
        if let [] | [TAG_MORE, 1] = self.headers.as_encoded() {
            return 0;
        }
        let mut fields = Fields { rest: self.headers.split_encoded().1 };
        parse_batch_fields(&mut fields).and_then(|_| parse_transaction(&mut fields)).unwrap_or(0)
    }
}

/// Decodes and checks one whole frame, with its length prefix. Returns the record, or the reason
/// why the bytes aren't one.
///
/// The caller checks the offset, and fills in `segment` and `position`.
#[inline]
pub(in crate::log) fn decode(frame: &[u8]) -> Result<RecordRef<'_>, CorruptReason> {
    decode_with(frame, false)
}

/// Like [`decode`], but doesn't compute the checksum if `is_checked`: the caller has verified it.
///
/// This function and those that it calls are inlined into the caller's loop. Returning a record
/// from one function to the next would take about as long as decoding it.
#[inline(always)]
pub(in crate::log) fn decode_with(
    frame: &[u8],
    is_checked: bool,
) -> Result<RecordRef<'_>, CorruptReason> {
    let payload = frame
        .get(PREFIX_BYTES as usize..)
        .ok_or(CorruptReason::Truncated { needed: PREFIX_BYTES, available: frame.len() as u64 })?;
    let mut record = match parse(payload) {
        Ok(record) => record,
        Err(reason) => return Err(why_not_a_record(frame, reason)),
    };

    match record.checksum {
        Some(_) if is_checked => {}
        Some(_) => {
            if let Some(mismatch) = checksum_mismatch(frame) {
                return Err(mismatch);
            }
        }
        None if record.timestamp_us.is_some() || record.unsynced != 0 || record.key.is_some() => {
            return Err(CorruptReason::NoChecksum);
        }
        None if !record.headers.is_empty() => return Err(CorruptReason::NoChecksum),
        None if record.offset == Offset(0) && hides_a_checksum(frame) => {
            return Err(CorruptReason::NoChecksum);
        }
        None => {}
    }

    record.frame_bytes = frame.len() as u64;
    Ok(record)
}

/// The *rest* of a frame that has a checksum: its fields from the key up to that checksum. `record` is its content.
#[inline(always)]
pub(in crate::log) fn rest_of<'a>(frame: &'a [u8], record: &RecordRef<'_>) -> &'a [u8] {
    let key_bytes = record.key.map_or(0, |key| bytes_field_len(key.len()));
    let end = frame.len() - 1 - CHECKSUM_BYTES;
    &frame[end - key_bytes - record.headers.as_encoded().len()..end]
}

/// [`decode_with`] for a frame of a run, whose checksum is verified. Leaving out the reason for a failure spares two
/// copies of the record.
#[inline(always)]
pub(in crate::log) fn decode_in_run(frame: &[u8]) -> Option<RecordRef<'_>> {
    let mut record = empty_record();
    parse_into(frame.get(PREFIX_BYTES as usize..)?, &mut record).ok()?;
    record.frame_bytes = frame.len() as u64;
    record.checksum?;
    Some(record)
}

/// Why a frame isn't a record, if `reason` stopped the parser.
///
/// If the payload ends like one of proglog, a wrong checksum is reported rather than the field at which the parser
/// stopped: most likely a bit has flipped somewhere. If the checksum is right, an unknown field is one that a newer
/// proglog has written.
#[cold]
fn why_not_a_record(frame: &[u8], reason: CorruptReason) -> CorruptReason {
    match checksum_mismatch(frame) {
        Some(mismatch) => mismatch,
        None if reason == UNKNOWN_FIELD && has_right_checksum(frame) => CorruptReason::Newer,
        None => reason,
    }
}

/// Whether the frame ends in a checksum that matches the bytes before it.
pub(in crate::log) fn has_right_checksum(frame: &[u8]) -> bool {
    split_checksum(frame).is_some() && checksum_mismatch(frame).is_none()
}

/// The error if the frame ends in a checksum that doesn't match the bytes before it.
#[inline]
fn checksum_mismatch(frame: &[u8]) -> Option<CorruptReason> {
    let (covered, stored) = split_checksum(frame)?;
    let computed = checksum::of(covered);
    (computed != stored).then_some(CorruptReason::Checksum { stored, computed })
}

/// Splits a frame that ends in a checksum into the bytes that it covers, and the checksum.
#[inline]
fn split_checksum(frame: &[u8]) -> Option<(&[u8], u32)> {
    let (covered, stored) = frame.split_last_chunk::<4>()?;
    if covered.len() <= PREFIX_BYTES as usize || covered.last() != Some(&TAG_CRC) {
        return None;
    }
    Some((covered, u32::from_le_bytes(*stored)))
}

/// Whether a frame without a checksum is one of proglog with a flipped bit in the length of its
/// value. The value then covers all other fields, and the frame looks like one of the Go original.
///
/// This ambiguity arises only at offset 0, where the offset field is left out. The function flips each bit of the
/// length back, and looks whether a checksum holds.
fn hides_a_checksum(frame: &[u8]) -> bool {
    let Some((covered, stored)) = split_checksum(frame) else { return false };
    let first_length_byte = PREFIX_BYTES as usize + 1;
    let last_length_byte = (first_length_byte + 5).min(covered.len());
    let mut candidate = covered.to_vec();
    (first_length_byte..last_length_byte).any(|at| {
        (0..8).any(|bit| {
            candidate[at] ^= 1 << bit;
            let holds = checksum::of(&candidate) == stored;
            candidate[at] ^= 1 << bit;
            holds
        })
    })
}

/// Decodes the fields of a payload. Each may be there once, in ascending order. Doesn't verify the
/// checksum.
#[inline(always)]
pub(super) fn parse(payload: &[u8]) -> Result<RecordRef<'_>, CorruptReason> {
    let mut record = empty_record();
    parse_into(payload, &mut record)?;
    Ok(record)
}

#[inline(always)]
fn parse_into<'a>(payload: &'a [u8], record: &mut RecordRef<'a>) -> Result<(), CorruptReason> {
    let mut fields = Fields { rest: payload };
    if fields.take_tag(TAG_VALUE) {
        record.value = fields.bytes_not_empty()?;
    }
    parse_numbers(&mut fields, record)?;
    if fields.take_tag(TAG_KEY) {
        record.key = Some(fields.bytes()?);
    }
    if fields.rest.first() != Some(&TAG_CRC) {
        record.headers = parse_headers(&mut fields)?;
    }
    if fields.take_tag(TAG_CRC) {
        record.checksum = Some(u32::from_le_bytes(fields.fixed()?));
    }
    match fields.rest.first() {
        None if record.record_type == TYPE_LOST && !is_bare(record) => {
            Err(CorruptReason::Malformed("a tombstone that has content"))
        }
        None => Ok(()),
        Some(tag) => Err(why_not_a_field(*tag, record.checksum.is_some())),
    }
}

/// Decodes the fields between value and key.
#[inline(always)]
fn parse_numbers(fields: &mut Fields<'_>, record: &mut RecordRef<'_>) -> Result<(), CorruptReason> {
    if fields.take_tag(TAG_OFFSET) {
        record.offset = Offset(fields.number_not_zero()?);
    }
    if fields.take_tag(TAG_TERM) {
        record.term = fields.number_not_zero()?;
    }
    if fields.take_tag(TAG_TYPE) {
        record.record_type = fields.number_32()?;
    }
    if fields.take_tag(TAG_TIMESTAMP) {
        record.timestamp_us = Some(u64::from_le_bytes(fields.fixed()?));
    }
    if fields.take_tag(TAG_UNSYNCED) {
        record.unsynced = fields.number_32()?;
    }
    Ok(())
}

/// Decodes the fields between headers and transaction. A producer's id and sequence are only checked.
fn parse_batch_fields(fields: &mut Fields<'_>) -> Result<BatchFields, CorruptReason> {
    let mut batch = BatchFields::default();
    if fields.take_tag(TAG_MORE) {
        batch.has_more = fields.flag()?;
    }
    if fields.take_tag(TAG_RAFT_INDEX) {
        batch.raft_index = fields.number_not_zero()?;
    }
    if fields.take_tag(TAG_PRODUCER) {
        fields.bytes_not_empty()?;
    }
    if fields.take_tag(TAG_SEQUENCE) {
        fields.number_not_zero()?;
    }
    Ok(batch)
}

fn parse_transaction(fields: &mut Fields<'_>) -> Result<u64, CorruptReason> {
    if fields.take_tag(TAG_TRANSACTION) { fields.number_not_zero() } else { Ok(0) }
}

/// Whether the record has neither value nor key nor headers. A call would force every record out of the registers.
#[inline(always)]
fn is_bare(record: &RecordRef<'_>) -> bool {
    record.value.is_empty() && record.key.is_none() && record.headers.is_empty()
}

/// Checks the header fields and the batch fields, which follow each other, and keeps them encoded.
#[inline(always)]
fn parse_headers<'a>(fields: &mut Fields<'a>) -> Result<Headers<'a>, CorruptReason> {
    let run = fields.rest;
    if let [TAG_MORE, 1, TAG_CRC, ..] = run {
        // Fast path: most records of a batch have only this flag.
        fields.rest = &run[2..];
        return Ok(Headers::encoded(&run[..2]));
    }
    fields.rest = skip_headers(run)?;
    Ok(Headers::encoded(&run[..run.len() - fields.rest.len()]))
}

/// Returns the bytes after the header fields and the batch fields. Taking a slice lets the caller keep its own position
/// in registers.
#[inline(never)]
fn skip_headers(run: &[u8]) -> Result<&[u8], CorruptReason> {
    if let [TAG_MORE, 1, TAG_TRANSACTION, rest @ ..] = run {
        // Fast path: most records of a transaction have only this flag and its number.
        let mut after = Fields { rest };
        if after.number_not_zero().is_ok() && after.rest.first() == Some(&TAG_CRC) {
            return Ok(after.rest);
        }
    }
    let mut fields = Fields { rest: run };
    check_headers(&mut fields).map(|()| fields.rest)
}

/// Checks whichever header fields and batch fields are present.
fn check_headers(fields: &mut Fields<'_>) -> Result<(), CorruptReason> {
    while fields.take_tag(TAG_HEADER) {
        headers::check(fields.bytes()?)?;
    }
    if !matches!(fields.rest, [] | [TAG_CRC, ..]) {
        parse_batch_fields(fields)?;
        parse_transaction(fields)?;
        // Only proglog writes these fields, so a checksum has to follow.
        if fields.rest.is_empty() {
            return Err(CorruptReason::NoChecksum);
        }
    }
    Ok(())
}

/// The reason why a field with this tag isn't allowed where it stands.
#[cold]
fn why_not_a_field(tag: u8, is_after_checksum: bool) -> CorruptReason {
    const KNOWN: [u8; 14] = [
        TAG_VALUE,
        TAG_OFFSET,
        TAG_TERM,
        TAG_TYPE,
        TAG_TIMESTAMP,
        TAG_UNSYNCED,
        TAG_KEY,
        TAG_HEADER,
        TAG_MORE,
        TAG_RAFT_INDEX,
        TAG_PRODUCER,
        TAG_SEQUENCE,
        TAG_TRANSACTION,
        TAG_CRC,
    ];
    match tag {
        _ if is_after_checksum => CorruptReason::Malformed("bytes after the checksum"),
        tag if KNOWN.contains(&tag) => CorruptReason::Malformed("fields out of order"),
        _ => UNKNOWN_FIELD,
    }
}

#[inline(always)]
fn empty_record<'a>() -> RecordRef<'a> {
    RecordRef {
        value: &[],
        offset: Offset(0),
        term: 0,
        record_type: 0,
        timestamp_us: None,
        key: None,
        headers: Headers::encoded(&[]),
        unsynced: 0,
        checksum: None,
        segment: Offset(0),
        position: Position(0),
        frame_bytes: 0,
    }
}

/// The most bytes of the numbers after a value: offset, term, type, timestamp and `unsynced`.
pub(in crate::log) const MAX_NUMBERS_BYTES: usize = 11 + 11 + 6 + 9 + 6;

/// Decodes the numbers that follow the value in a frame. The checksum isn't verified, so they may
/// be damaged.
pub(in crate::log) fn numbers_after_value(bytes: &[u8]) -> Result<RecordRef<'_>, CorruptReason> {
    let mut record = empty_record();
    parse_numbers(&mut Fields { rest: bytes }, &mut record)?;
    Ok(record)
}

/// The most bytes of the fields after the value in a frame of the Go original: offset and term up
/// to 11 bytes each, the type up to 6.
pub(in crate::log) const MAX_UNCHECKSUMMED_TAIL_BYTES: u64 = 11 + 11 + 6;

/// Whether `tail`, the bytes after a value, consists of fields that the Go original writes there.
pub(in crate::log) fn is_unchecksummed_tail(tail: &[u8]) -> bool {
    parse(tail).is_ok_and(|record| {
        let is_ours = record.timestamp_us.is_some() || record.checksum.is_some();
        !is_ours && record.value.is_empty() && record.key.is_none() && record.headers.is_empty()
    })
}

// A conclusion from the last bytes of a frame, without decoding the rest: which transaction it may belong to.
//
// A scan has to know whether it skips a record before it lends it out. The transaction's number is the last field
// before the checksum, so it can be read backwards. The end of a key or a header may look the same.

/// The last eight bytes of the fields, and the checksum with its tag.
const TAIL_BYTES: usize = 8 + 1 + CHECKSUM_BYTES;

/// What the end of a frame says about its transaction. Two frames that belong to transactions and have the same hint,
/// other than [`TransactionHint::UNKNOWN`], belong to the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct TransactionHint(u64);

impl TransactionHint {
    /// The frame belongs to no transaction.
    pub(in crate::log) const NONE: TransactionHint = TransactionHint(0);
    /// Only decoding the frame can tell.
    pub(in crate::log) const UNKNOWN: TransactionHint = TransactionHint(u64::MAX);

    #[inline(always)]
    pub(in crate::log) fn of(frame: &[u8]) -> TransactionHint {
        let tail = frame.last_chunk::<TAIL_BYTES>();
        let Some(bytes) = tail.and_then(|tail| tail.first_chunk::<8>()) else { return Self::NONE };
        // Before a number's last byte there is its tag, or another of its bytes, which is 0x80 or more.
        if bytes[6] < TAG_TRANSACTION {
            return Self::NONE;
        }
        let word = u64::from_be_bytes(*bytes);
        let possible_tags = !word & 0x8080_8080_8080_8000;
        if possible_tags == 0 {
            return Self::UNKNOWN;
        }
        let n_bits = possible_tags.trailing_zeros() - 7;
        match (word >> n_bits) as u8 {
            TAG_TRANSACTION => TransactionHint(word & ((1 << n_bits) - 1)),
            _ => Self::NONE,
        }
    }
}
