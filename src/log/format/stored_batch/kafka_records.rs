//! Reads the records of a stored batch, once they are decompressed.
//!
//! Only the usual encoding is accepted: consecutive offsets, no attributes, and each number in its shortest form.
//! Consumers get these bytes as they are, and some of them limit the length of a number.

use crate::log::format::headers::Header;
use crate::log::format::kafka_fields::{Fields, MALFORMED, Parsed};
use crate::log::format::record::NewRecord;
use crate::log::format::reserved_headers::Reserved;

/// The unread records of a batch in Kafka's encoding, and totals of those that were read.
pub(super) struct KafkaRecords<'a> {
    rest: Fields<'a>,
    base_timestamp_ms: u64,
    /// The headers of the last record, with the reserved ones for its nulls.
    headers: Vec<Header>,
    pub(super) n_records: u64,
    /// The bytes of keys, values and headers.
    pub(super) content_bytes: u64,
    pub(super) max_timestamp_ms: u64,
    /// Whether a record has had a header of its own with a reserved name.
    pub(super) has_reserved_name: bool,
}

impl<'a> KafkaRecords<'a> {
    pub(super) const fn new(plain: &'a [u8], base_timestamp_ms: u64) -> KafkaRecords<'a> {
        KafkaRecords {
            rest: Fields(plain),
            base_timestamp_ms,
            headers: Vec::new(),
            n_records: 0,
            content_bytes: 0,
            max_timestamp_ms: 0,
            has_reserved_name: false,
        }
    }

    pub(super) const fn is_at_end(&self) -> bool {
        self.rest.0.is_empty()
    }

    /// Reads a record. It always has a timestamp.
    #[inline]
    pub(super) fn next_record(&mut self) -> Parsed<NewRecord<'_>> {
        let Some([0, fields @ ..]) = bytes(&mut self.rest)? else { return Err(MALFORMED) };
        let fields = &mut Fields(fields);
        let timestamp_ms =
            self.base_timestamp_ms.checked_add_signed(varint(fields)?).ok_or(MALFORMED)?;
        let timestamp_us = Some(timestamp_ms.checked_mul(1000).ok_or(MALFORMED)?);
        if varint(fields)? != self.n_records.cast_signed() {
            return Err(MALFORMED);
        }
        let key = self.content(fields)?;
        let value = self.content(fields)?;
        let n_headers = usize::try_from(varint(fields)?).map_err(|_| MALFORMED)?;
        self.headers.clear();
        if n_headers > 0 || value.is_none() {
            self.read_headers(fields, n_headers, value.is_none())?;
        }
        if !fields.0.is_empty() {
            return Err(MALFORMED);
        }
        self.n_records += 1;
        self.max_timestamp_ms = self.max_timestamp_ms.max(timestamp_ms);
        Ok(NewRecord {
            key,
            headers: &self.headers,
            timestamp_us,
            ..NewRecord::new(value.unwrap_or_default())
        })
    }

    fn read_headers(
        &mut self,
        fields: &mut Fields<'a>,
        n_headers: usize,
        is_value_null: bool,
    ) -> Parsed<()> {
        let mut reserved = Reserved { is_value_null, ..Reserved::default() };
        for position in 0..n_headers {
            let name =
                str::from_utf8(self.content(fields)?.ok_or(MALFORMED)?).map_err(|_| MALFORMED)?;
            let value = self.content(fields)?;
            if value.is_none() {
                reserved.null_headers.push(position);
            }
            self.has_reserved_name |= Reserved::is_reserved(name);
            self.headers
                .push(Header { name: name.to_owned(), value: value.unwrap_or_default().to_vec() });
        }
        reserved.append_to(&mut self.headers);
        Ok(())
    }

    /// Reads a key, a value or a part of a header, and counts its bytes.
    #[inline]
    fn content(&mut self, fields: &mut Fields<'a>) -> Parsed<Option<&'a [u8]>> {
        let bytes = bytes(fields)?;
        self.content_bytes += bytes.map_or(0, <[u8]>::len) as u64;
        Ok(bytes)
    }
}

/// Like [`Fields::bytes`], if the length has its shortest form.
#[inline]
fn bytes<'a>(fields: &mut Fields<'a>) -> Parsed<Option<&'a [u8]>> {
    let length = match varint(fields)? {
        -1 => return Ok(None),
        length => usize::try_from(length).map_err(|_| MALFORMED)?,
    };
    fields.0.split_off(..length).map(Some).ok_or(MALFORMED)
}

/// Like [`Fields::varint`], if the number has its shortest form.
#[inline]
fn varint(fields: &mut Fields<'_>) -> Parsed<i64> {
    let before = fields.0;
    let number = fields.varint()?;
    match before[..before.len() - fields.0.len()] {
        [_, .., 0] | [_, _, _, _, _, _, _, _, _, 2..=0xFF] => Err(MALFORMED),
        _ => Ok(number),
    }
}
