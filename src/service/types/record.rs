//! Records on their way through the process. Cloning one shares the bytes of value and key instead of copying them.

use bytes::Bytes;

use crate::log::{self, Header, Headers, Offset, Position, RecordRef};
pub use crate::records::NewRecord;

/// The memory that a record takes in addition to its bytes. Counting it bounds the number of empty records, too.
pub(in crate::service) const BYTES_PER_RECORD: u64 = 64;

impl NewRecord {
    /// Rejects a record that a log with this limit would reject.
    pub(crate) fn check(&self, max_record_bytes: u64) -> Result<(), log::LogError> {
        self.borrowed().check(max_record_bytes).map(drop)
    }

    /// The record's share in the size of a batch.
    #[must_use]
    pub(crate) fn size(&self) -> BatchSize {
        let content_bytes = self.content_bytes();
        let headers_bytes = (self.headers.len() * size_of::<Header>()) as u64;
        let memory_bytes = content_bytes + BYTES_PER_RECORD + headers_bytes;
        BatchSize { content_bytes, memory_bytes }
    }
}

/// The size of records that are to be appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchSize {
    /// Bytes of values, keys and headers.
    pub content_bytes: u64,
    /// Bytes that the records take in memory, about.
    pub memory_bytes: u64,
}

/// Records that are appended together: readers see all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The records, in order; at least one.
    pub records: Vec<NewRecord>,
    /// The offset that the first record has to get; otherwise nothing is appended.
    pub expected_offset: Option<Offset>,
}

impl Batch {
    /// Creates a batch of one record.
    #[must_use]
    pub fn of(record: NewRecord) -> Batch {
        Batch { records: vec![record], expected_offset: None }
    }

    /// The size of all records together.
    #[must_use]
    pub(crate) fn size(&self) -> BatchSize {
        let mut all = BatchSize::default();
        for BatchSize { content_bytes, memory_bytes } in self.records.iter().map(NewRecord::size) {
            all.content_bytes += content_bytes;
            all.memory_bytes += memory_bytes;
        }
        all
    }
}

/// A record of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The record's number in the log.
    pub offset: Offset,
    /// The content.
    pub value: Bytes,
    /// The key, if there is one.
    pub key: Option<Bytes>,
    /// The headers, in order.
    pub headers: Vec<Header>,
    /// The time of the record in Unix microseconds. Records that the Go original wrote have none.
    pub timestamp_us: Option<u64>,
    /// The Raft term in which the record was appended; 0 in a standalone log.
    pub term: u64,
    /// The type of the record; 0 is data.
    pub record_type: u32,
}

impl Record {
    /// The memory that the record takes, about.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let headers_bytes = self.headers.len() * size_of::<Header>();
        (self.content_bytes() + BYTES_PER_RECORD) as usize + headers_bytes
    }

    /// The size of value, key and headers together.
    #[must_use]
    pub fn content_bytes(&self) -> u64 {
        let headers = self.headers.iter().map(|header| header.name.len() + header.value.len());
        let key = self.key.as_ref().map_or(0, Bytes::len);
        (self.value.len() + key + headers.sum::<usize>()) as u64
    }

    /// Lends the record in the form in which the log lends its own. Its place in a file is left empty.
    #[must_use]
    pub fn borrowed(&self) -> RecordRef<'_> {
        RecordRef {
            value: &self.value,
            offset: self.offset,
            term: self.term,
            record_type: self.record_type,
            timestamp_us: self.timestamp_us,
            key: self.key.as_deref(),
            headers: Headers::listed(&self.headers),
            unsynced: 0,
            checksum: None,
            segment: Offset(0),
            position: Position(0),
            frame_bytes: 0,
        }
    }
}

impl From<log::Record> for Record {
    fn from(record: log::Record) -> Record {
        Record {
            offset: record.offset,
            value: record.value.into(),
            key: record.key.map(Bytes::from),
            headers: record.headers,
            timestamp_us: record.timestamp_us,
            term: record.term,
            record_type: record.record_type,
        }
    }
}
