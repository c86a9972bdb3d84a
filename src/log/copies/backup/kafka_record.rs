//! Turns a record or a batch of Kafka into a frame, so that a Kafka client gets the same records back from the log.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::log::format::frame::{self, Stamp};
use crate::log::format::headers::Header;
use crate::log::format::record::{NewRecord, RecordRef};
use crate::log::format::reserved_headers::{MAX_CREATED_BYTES, Reserved};
use crate::log::format::stored_batch::StorableRecords;
use crate::log::types::{MAX_TIME_AHEAD_US, Offset};

/// A record as a Kafka consumer sees it. `H` iterates over the names and values of its headers.
#[derive(Clone, Debug)]
pub(crate) struct KafkaRecord<'a, H> {
    pub(crate) offset: Offset,
    /// In Unix milliseconds; -1 if the record has none.
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: H,
}

/// Why a log can't hold a record unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unstorable {
    TooLarge { bytes: u64, max: u64 },
    ReservedHeader { name: String },
    HeaderNotUtf8,
}

impl<'a, H: Iterator<Item = (&'a [u8], Option<&'a [u8]>)>> KafkaRecord<'a, H> {
    /// A hash of all that a consumer sees, to compare records within one process.
    pub(crate) fn digest(self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.offset, self.timestamp_ms, self.key, self.value).hash(&mut hasher);
        self.headers.for_each(|header| header.hash(&mut hasher));
        hasher.finish()
    }
}

/// The [`KafkaRecord::digest`] of a stored record.
pub(super) fn digest_of(record: &RecordRef<'_>) -> u64 {
    let mut headers = Vec::from_iter(record.headers.iter());
    let reserved = Reserved::take(record.value, &mut headers);
    let stored_ms = record.timestamp_us.map(|micros| (micros / 1000).cast_signed());
    let headers = headers.into_iter().enumerate().map(|(position, (name, value))| {
        (name.as_bytes(), (!reserved.is_header_null(position)).then_some(value))
    });
    let seen = KafkaRecord {
        offset: record.offset,
        timestamp_ms: reserved.created_ms.or(stored_ms).unwrap_or(-1),
        key: record.key,
        value: (!reserved.is_value_null).then_some(record.value),
        headers,
    };
    seen.digest()
}

/// Encodes the records of one partition, in order.
#[derive(Debug)]
pub(super) struct Encoder {
    /// The log's time: the greatest timestamp so far.
    time_us: u64,
    /// The time of the copy.
    pub(super) now_us: u64,
    max_record_bytes: u64,
    /// The headers of the previous record, whose memory the next one reuses.
    headers: Vec<Header>,
}

impl Encoder {
    pub(super) const fn new(time_us: u64, now_us: u64, max_record_bytes: u64) -> Encoder {
        Encoder { time_us, now_us, max_record_bytes, headers: Vec::new() }
    }

    /// Appends the record's frame to `frames`.
    pub(super) fn encode<'a>(
        &mut self,
        record: KafkaRecord<'a, impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>>,
        frames: &mut Vec<u8>,
    ) -> Result<(), Unstorable> {
        let created_us =
            u64::try_from(record.timestamp_ms).ok().and_then(|ms| ms.checked_mul(1000));
        let plausible_us = created_us.filter(|time| *time <= self.now_us + MAX_TIME_AHEAD_US);
        let time_us = plausible_us.unwrap_or(self.now_us).max(self.time_us);
        let reserved = Reserved {
            null_headers: self.set_headers(record.headers)?,
            is_value_null: record.value.is_none(),
            created_ms: (created_us != Some(time_us)).then_some(record.timestamp_ms),
        };
        reserved.append_to(&mut self.headers);
        let value = record.value.unwrap_or_default();
        let new = NewRecord { key: record.key, headers: &self.headers, ..NewRecord::new(value) };
        let bytes = new.content_bytes();
        if bytes > self.max_record_bytes {
            return Err(Unstorable::TooLarge { bytes, max: self.max_record_bytes });
        }
        self.time_us = time_us;
        let stamp =
            Stamp { offset: record.offset, timestamp_us: Some(time_us), ..Stamp::default() };
        frame::encode(frames, &new, &stamp);
        Ok(())
    }

    /// Whether these records expand to the same times and headers that [`Encoder::encode`] would give each of them.
    pub(super) fn accepts_whole(&self, offset: Offset, records: &StorableRecords) -> bool {
        // The limit has to leave room for the header with a record's own time.
        let max_content_bytes = self.max_record_bytes.saturating_sub(MAX_CREATED_BYTES);
        records.max_timestamp_us() <= self.now_us + MAX_TIME_AHEAD_US
            && records.check_append(offset, max_content_bytes).is_ok()
    }

    /// Appends the frame of a stored batch to `frames`. It has no producer, since Kafka's ids mean nothing to a server.
    pub(super) fn encode_whole(
        &mut self,
        offset: Offset,
        records: &StorableRecords,
        frames: &mut Vec<u8>,
    ) {
        let batch = records.at(offset, self.time_us, None, 0);
        self.time_us = batch.last_timestamp_us();
        for part in batch.encode(records.bytes(), records.sections()) {
            frames.extend_from_slice(&part);
        }
    }

    /// Replaces `self.headers`, and returns the positions of those whose value is null.
    fn set_headers<'a>(
        &mut self,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<Vec<usize>, Unstorable> {
        let mut null_headers = Vec::new();
        let mut n_headers = 0;
        for (name, value) in headers {
            let name = str::from_utf8(name).map_err(|_| Unstorable::HeaderNotUtf8)?;
            if Reserved::is_reserved(name) {
                return Err(Unstorable::ReservedHeader { name: name.to_owned() });
            }
            if n_headers == self.headers.len() {
                self.headers.push(Header::default());
            }
            name.clone_into(&mut self.headers[n_headers].name);
            value.unwrap_or_default().clone_into(&mut self.headers[n_headers].value);
            null_headers.extend(value.is_none().then_some(n_headers));
            n_headers += 1;
        }
        self.headers.truncate(n_headers);
        Ok(null_headers)
    }
}
