//! The record that is to be appended, in the form that all callers of the service share.

use bytes::Bytes;

use crate::log::{self, Header, Reserved};

/// The most bytes that a short record and a short header take in addition to their own, in a segment or a message.
pub(crate) const AROUND_RECORD: u64 = 40;
const AROUND_HEADER: u64 = 6;

/// A record to be appended. Cloning it shares the bytes of value and key instead of copying them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// The content: any bytes, or none.
    pub value: Bytes,
    /// The key, if there is one. An empty key is not the same as no key.
    pub key: Option<Bytes>,
    /// The headers. Their order is kept.
    pub headers: Vec<Header>,
    /// The time of the record in Unix microseconds. `None` stands for the time of the append.
    pub timestamp_us: Option<u64>,
    /// The type of the record; 0 is data.
    pub record_type: u32,
}

impl NewRecord {
    /// Creates a record with a value and nothing else.
    #[must_use]
    #[inline]
    pub fn new(value: impl Into<Bytes>) -> NewRecord {
        NewRecord { value: value.into(), ..NewRecord::default() }
    }

    /// The records of a batch that can't be stored as it came after all.
    pub(crate) fn all_of(storable: &log::StorableRecords) -> Vec<NewRecord> {
        storable.map_records(|record| NewRecord {
            value: Bytes::copy_from_slice(record.value),
            key: record.key.map(Bytes::copy_from_slice),
            headers: record.headers.to_vec(),
            timestamp_us: record.timestamp_us,
            record_type: record.record_type,
        })
    }

    /// Lends the record in the form that the log takes.
    pub(crate) fn borrowed(&self) -> log::NewRecord<'_> {
        log::NewRecord {
            key: self.key.as_deref(),
            headers: &self.headers,
            timestamp_us: self.timestamp_us,
            record_type: self.record_type,
            value: &self.value,
        }
    }

    /// The size of value, key and headers together, which a log limits.
    #[must_use]
    pub fn content_bytes(&self) -> u64 {
        self.borrowed().content_bytes()
    }

    /// Removes the record's times, so that it gets the time of its append.
    pub(crate) fn forget_times(&mut self) {
        self.timestamp_us = None;
        Reserved::remove_created(&mut self.headers);
    }

    /// Adds the reserved header with the record's timestamp, unless it has that header or no timestamp. Kafka's
    /// consumers then get this time back, whichever timestamp the log gives the record.
    pub(crate) fn keep_time_in_header(&mut self) {
        if let Some(timestamp_us) = self.timestamp_us
            && !Reserved::has_created_ms(&self.headers)
        {
            let created_ms = Some((timestamp_us / 1000).cast_signed());
            Reserved { created_ms, ..Reserved::default() }.append_to(&mut self.headers);
        }
    }

    /// Whether one of the records names its own time.
    pub(crate) fn any_has_time(records: &[NewRecord]) -> bool {
        records.iter().any(|record| record.timestamp_us.is_some())
    }

    /// Counts the records at the start of a batch whose own times are before `time_us`. The log may give later ones a
    /// newer time, since times never go back.
    pub(crate) fn count_before(records: &[NewRecord], time_us: u64) -> u64 {
        let is_before = |record: &&NewRecord| record.timestamp_us.is_some_and(|own| own < time_us);
        records.iter().take_while(is_before).count() as u64
    }

    /// The size of the record in a segment or a message, or a bit more.
    pub(crate) fn encoded_bytes(&self) -> u64 {
        AROUND_RECORD + self.content_bytes() + AROUND_HEADER * self.headers.len() as u64
    }
}

/// A record to be appended to a topic. Unless it names a partition, its key chooses one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicRecord {
    /// The record.
    pub record: NewRecord,
    /// The partition that it has to go to.
    pub partition: Option<u32>,
}

impl TopicRecord {
    /// Whether a partitioner chooses its partition.
    pub(crate) const fn is_placed_by_key(&self) -> bool {
        self.partition.is_none() && self.record.key.is_some()
    }
}

impl From<NewRecord> for TopicRecord {
    fn from(record: NewRecord) -> TopicRecord {
        TopicRecord { record, partition: None }
    }
}
