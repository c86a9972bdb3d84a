//! Records: to be appended, as read, and borrowed from a buffer.

use crc_fast::{CrcAlgorithm, Digest};

use super::headers::{Header, Headers, encoded_len};
use super::protobuf::bytes_field_len;
use crate::log::types::{LogError, Offset, Position};

/// The record type of ordinary data. The Go original's Raft log uses others.
pub const TYPE_DATA: u32 = 0;

/// The type of the tombstones that `repair` writes in place of lost records, so that offsets stay dense.
///
/// A tombstone has no value. Reading it by offset returns [`LogError::Lost`], and a scan
/// skips it.
pub const TYPE_LOST: u32 = 0x4C4F_5354;

/// A record to be appended. Its bytes are borrowed: the log copies them once, into its write
/// buffer.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// The content of the record: any bytes, or none.
    pub value: &'a [u8],
    /// An optional key; an empty key is not the same as no key.
    pub key: Option<&'a [u8]>,
    /// Headers. Their order is kept.
    pub headers: &'a [Header],
    /// The timestamp in Unix microseconds; `None` for the time of the append. Timestamps never go back: one below the
    /// previous record's is raised to match.
    pub timestamp_us: Option<u64>,
    /// [`TYPE_DATA`], or a type that a consensus layer has chosen.
    pub record_type: u32,
}

impl<'a> NewRecord<'a> {
    /// A record with a value only.
    #[must_use]
    pub const fn new(value: &'a [u8]) -> Self {
        NewRecord { value, key: None, headers: &[], timestamp_us: None, record_type: TYPE_DATA }
    }

    /// The same record with this key.
    #[must_use]
    pub const fn with_key(self, key: &'a [u8]) -> Self {
        NewRecord { key: Some(key), ..self }
    }

    /// Rejects a record that can't be appended. Returns its [`content_bytes`](NewRecord::content_bytes).
    #[inline]
    pub(crate) fn check(&self, max_record_bytes: u64) -> Result<u64, LogError> {
        let bytes = self.content_bytes();
        if bytes > max_record_bytes {
            return Err(LogError::RecordTooLarge { bytes, max: max_record_bytes });
        }
        if self.record_type == TYPE_LOST {
            return Err(LogError::ReservedType { record_type: self.record_type });
        }
        Ok(bytes)
    }

    /// Bytes of value, key and encoded headers together. The limit on records applies to this
    /// number.
    #[must_use]
    #[inline]
    pub fn content_bytes(&self) -> u64 {
        let headers = self.headers.iter();
        let headers: usize =
            headers.map(|header| bytes_field_len(encoded_len(&header.name, &header.value))).sum();
        (self.value.len() + self.key.map_or(0, <[u8]>::len) + headers) as u64
    }
}

/// A record that was read, and that owns its bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The content of the record.
    pub value: Vec<u8>,
    /// The record's offset.
    pub offset: Offset,
    /// The Raft term under which it was appended; 0 in a standalone log.
    pub term: u64,
    /// [`TYPE_DATA`], or a type that a consensus layer has chosen.
    pub record_type: u32,
    /// Timestamp in Unix microseconds; `None` for records of the Go original, which has no
    /// timestamps.
    pub timestamp_us: Option<u64>,
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The headers, in order.
    pub headers: Vec<Header>,
}

/// A record borrowed from a read buffer, after its frame was checked.
#[derive(Clone, Copy, Debug)]
pub struct RecordRef<'a> {
    /// The content of the record.
    pub value: &'a [u8],
    /// The record's offset.
    pub offset: Offset,
    /// The Raft term under which it was appended; 0 in a standalone log.
    pub term: u64,
    /// [`TYPE_DATA`], [`TYPE_LOST`], or a type that a consensus layer has chosen.
    pub record_type: u32,
    /// Timestamp in Unix microseconds; `None` for records of the Go original, which has no
    /// timestamps.
    pub timestamp_us: Option<u64>,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The headers, still encoded.
    pub headers: Headers<'a>,
    /// The number of records right before this one that weren't known to be durable when this one was written.
    pub unsynced: u32,
    /// The CRC-32C of the frame; `None` for records of the Go original, which has no checksums.
    pub checksum: Option<u32>,
    /// Base offset of the segment.
    pub segment: Offset,
    /// Where the frame starts in the store; in a pack, where it starts in its decoded block.
    pub position: Position,
    /// Length of the frame in bytes, with the length prefix.
    pub frame_bytes: u64,
}

impl RecordRef<'_> {
    /// Copies the record, so that it owns its bytes.
    #[must_use]
    pub fn to_record(&self) -> Record {
        Record {
            value: self.value.to_vec(),
            offset: self.offset,
            term: self.term,
            record_type: self.record_type,
            timestamp_us: self.timestamp_us,
            key: self.key.map(<[u8]>::to_vec),
            headers: self
                .headers
                .iter()
                .map(|(name, value)| Header { name: name.to_owned(), value: value.to_vec() })
                .collect(),
        }
    }
}

// Record tags. A restored log keeps its id, so only the content of a record can show that it is another log.

impl RecordRef<'_> {
    /// The CRC-64 of the timestamp, key, headers and value. Clients keep tags, so it never changes.
    pub(crate) fn tag(&self) -> u64 {
        let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
        digest.update(&self.timestamp_us.unwrap_or(0).to_be_bytes());
        let mut add = |part: Option<&[u8]>| {
            digest.update(&part.map_or(u64::MAX, |part| part.len() as u64).to_be_bytes());
            digest.update(part.unwrap_or_default());
        };
        add(self.key);
        for (name, value) in self.headers.iter() {
            add(Some(name.as_bytes()));
            add(Some(value));
        }
        add(Some(self.value));
        digest.finalize()
    }
}
