//! Reads the records of a stored batch, once they are decompressed.
//!
//! Only the usual encoding is accepted: consecutive offsets, no attributes, and each number in its shortest form.
//! Consumers get these bytes as they are, and some of them limit the length of a number.

use std::io::Write;

use crate::log::format::headers::Header;
use crate::log::format::kafka_fields::{Fields, MALFORMED, Parsed, RecordFields};
use crate::log::format::record::NewRecord;
use crate::log::format::reserved_headers::{CREATED_MS, Reserved};

/// A place between two records of a batch, with all that is needed to go on from there. The default is the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct RecordBoundary {
    /// The bytes of the records before it.
    pub(in crate::log) position: usize,
    pub(in crate::log) n_records: u64,
    /// The greatest timestamp of those records.
    pub(super) max_timestamp_ms: u64,
}

/// The unread records of a batch in Kafka's encoding, and totals of those that were read.
pub(super) struct KafkaRecords<'a> {
    rest: Fields<'a, true>,
    /// The position in the batch's records at which `rest` ends.
    end: usize,
    base_timestamp_ms: u64,
    /// The first `n_headers` are those of the last record, with the reserved ones for its nulls. The others are kept for
    /// their memory.
    headers: Vec<Header>,
    n_headers: usize,
    pub(super) n_records: u64,
    /// The bytes of keys, values and headers.
    pub(super) content_bytes: u64,
    pub(super) max_timestamp_ms: u64,
    /// Whether a record has had a header of its own with a reserved name.
    pub(super) has_reserved_name: bool,
}

impl<'a> KafkaRecords<'a> {
    pub(super) const fn new(plain: &'a [u8], base_timestamp_ms: u64) -> KafkaRecords<'a> {
        let start = RecordBoundary { position: 0, n_records: 0, max_timestamp_ms: 0 };
        KafkaRecords::at(start, plain, base_timestamp_ms)
    }

    /// Reads `bytes`, which begin at `place` in the records of a batch.
    pub(super) const fn at(place: RecordBoundary, bytes: &'a [u8], base_timestamp_ms: u64) -> Self {
        KafkaRecords {
            rest: Fields(bytes),
            end: place.position + bytes.len(),
            base_timestamp_ms,
            headers: Vec::new(),
            n_headers: 0,
            n_records: place.n_records,
            content_bytes: 0,
            max_timestamp_ms: place.max_timestamp_ms,
            has_reserved_name: false,
        }
    }

    #[inline]
    pub(super) const fn place(&self) -> RecordBoundary {
        RecordBoundary {
            position: self.end - self.rest.0.len(),
            n_records: self.n_records,
            max_timestamp_ms: self.max_timestamp_ms,
        }
    }

    pub(super) const fn is_at_end(&self) -> bool {
        self.rest.0.is_empty()
    }

    /// Reads a record. It always has a timestamp.
    #[inline]
    pub(super) fn next_record(&mut self) -> Parsed<NewRecord<'_>> {
        let record = self.next_without_headers()?;
        Ok(NewRecord { headers: &self.headers[..self.n_headers], ..record })
    }

    /// Reads a record with the timestamp and the headers that it has in the expansion of a batch whose first record has
    /// the time `first_us`. Also returns the position at which it ends.
    #[inline(always)]
    pub(super) fn next_as_stored(&mut self, first_us: u64) -> Parsed<(NewRecord<'_>, usize)> {
        let record = self.next_without_headers()?;
        let timestamp_us = first_us.max(self.max_timestamp_ms.saturating_mul(1000));
        let headers = &self.headers[..self.n_headers];
        if let Some(created_ms) = (NewRecord { headers, ..record }).displaced_ms(timestamp_us) {
            self.push_created(created_ms);
        }
        let headers = &self.headers[..self.n_headers];
        Ok((
            NewRecord { headers, timestamp_us: Some(timestamp_us), ..record },
            self.place().position,
        ))
    }

    #[inline(always)]
    fn next_without_headers(&mut self) -> Parsed<NewRecord<'a>> {
        let number = self.n_records.cast_signed();
        let Ok(record @ RecordFields { attributes: 0, .. }) = self.rest.record(Some(number)) else {
            return Err(MALFORMED);
        };
        let RecordFields { timestamp_delta, key, value, n_headers, mut rest, .. } = record;
        let timestamp_ms =
            self.base_timestamp_ms.checked_add_signed(timestamp_delta).ok_or(MALFORMED)?;
        let timestamp_us = Some(timestamp_ms.checked_mul(1000).ok_or(MALFORMED)?);

        self.n_headers = 0;
        if n_headers > 0 || value.is_none() {
            self.read_headers(&mut rest, n_headers, value.is_none())?;
        }
        if !rest.0.is_empty() {
            return Err(MALFORMED);
        }

        self.content_bytes += length_of(key) + length_of(value);
        self.n_records += 1;
        self.max_timestamp_ms = self.max_timestamp_ms.max(timestamp_ms);
        Ok(NewRecord { key, timestamp_us, ..NewRecord::new(value.unwrap_or_default()) })
    }

    fn read_headers(
        &mut self,
        fields: &mut Fields<'a, true>,
        n_headers: usize,
        is_value_null: bool,
    ) -> Parsed<()> {
        let mut reserved = Reserved { is_value_null, ..Reserved::default() };
        for position in 0..n_headers {
            let (name, value) = fields.text_header().map_err(|_| MALFORMED)?;
            self.content_bytes += name.len() as u64 + length_of(value);
            if value.is_none() {
                reserved.null_headers.push(position);
            }
            self.has_reserved_name |= Reserved::is_reserved(name);
            self.push_header(name, value.unwrap_or_default());
        }
        let mut for_nulls = Vec::new();
        reserved.append_to(&mut for_nulls);
        for header in &for_nulls {
            self.push_header(&header.name, &header.value);
        }
        Ok(())
    }

    #[inline(never)]
    fn push_created(&mut self, created_ms: u64) {
        self.push_header(CREATED_MS, &[]);
        // Writing to a vector can't fail.
        let _ = write!(self.headers[self.n_headers - 1].value, "{created_ms}");
    }

    fn push_header(&mut self, name: &str, value: &[u8]) {
        if self.n_headers == self.headers.len() {
            self.headers.push(Header::default());
        }
        let header = &mut self.headers[self.n_headers];
        name.clone_into(&mut header.name);
        value.clone_into(&mut header.value);
        self.n_headers += 1;
    }
}

#[inline(always)]
fn length_of(bytes: Option<&[u8]>) -> u64 {
    bytes.map_or(0, <[u8]>::len) as u64
}
