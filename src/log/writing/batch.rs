//! Batches: borrowed from the caller that appends, and copied for the queue of `group_commit`.

use std::borrow::Borrow;
use std::ops::Range;

use crate::log::format::frame;
use crate::log::format::headers::Header;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::NewRecord;
use crate::log::format::reserved_headers::MAX_CREATED_BYTES;
use crate::log::format::stored_batch::BatchSummary;
use crate::log::types::{LogError, Offset};

/// A batch of records. They get consecutive offsets, and readers see all of them or none, also after
/// a crash. Only with [`CommitPolicy::Explicit`](crate::log::CommitPolicy::Explicit) can a crash
/// before the append is acknowledged leave the first ones without the rest.
#[derive(Clone, Copy, Debug, Default)]
pub struct Append<'a> {
    /// The records, at least one.
    pub records: &'a [NewRecord<'a>],
    /// Append only if the first record would get this offset.
    pub expected_offset: Option<Offset>,
    /// Raft term; 0 in a standalone log.
    pub term: u64,
}

impl<'a> Append<'a> {
    /// A batch without conditions.
    #[must_use]
    pub const fn new(records: &'a [NewRecord<'a>]) -> Self {
        Append { records, expected_offset: None, term: 0 }
    }

    /// Copies the batch, so that another thread can write it.
    pub(in crate::log) fn to_waiting(self) -> WaitingBatch {
        let mut batch = WaitingBatch {
            bytes: Vec::with_capacity(self.records.iter().map(value_and_key_bytes).sum()),
            records: Vec::with_capacity(self.records.len()),
            expected_offset: self.expected_offset,
            term: self.term,
        };
        for record in self.records {
            let value = batch.keep(record.value);
            let key = record.key.map(|key| batch.keep(key));
            batch.records.push(WaitingRecord {
                value,
                key,
                headers: record.headers.to_vec(),
                timestamp_us: record.timestamp_us,
                record_type: record.record_type,
            });
        }
        batch
    }
}

/// Who appends a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    pub(crate) producer: Option<ProducerStamp>,
    /// The number that the batch's transaction has in this log; 0 if it belongs to none.
    pub(crate) transaction: u64,
    /// Whether readers have to get the records' own timestamps back. If the log raises such a timestamp, the frame keeps
    /// the original in a reserved header, if that fits into the record.
    pub(crate) keeps_times: bool,
    /// Whether a record without a timestamp keeps its arrival in that header, if the log is ahead of the clock.
    pub(crate) keeps_arrivals: bool,
}

impl Origin {
    /// The time that a record has to keep in a header, if it arrives at `now_us` and is stored under `stored_us`.
    #[inline(always)]
    pub(in crate::log) fn created_ms(
        &self,
        record: &NewRecord<'_>,
        stored_us: u64,
        now_us: u64,
        max_record_bytes: u64,
    ) -> Option<u64> {
        let own_us = match record.timestamp_us {
            Some(own_us) if self.keeps_times => own_us,
            None if self.keeps_arrivals && is_displaced(now_us, stored_us) => now_us,
            _ => return None,
        };
        let timed = NewRecord { timestamp_us: Some(own_us), ..*record };
        timed.displaced_ms_within(stored_us, max_record_bytes)
    }
}

/// Whether a stored time is too late to stand for a record's arrival. Clocks differ a little, and up to a second isn't
/// worth a header.
#[inline(always)]
pub(in crate::log) const fn is_displaced(arrival_us: u64, stored_us: u64) -> bool {
    stored_us.saturating_sub(arrival_us) > 1_000_000
}

/// The size of a batch, which determines the space that it needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchSize {
    pub(in crate::log) n_records: u64,
    /// How many of the records are in stored batches, and so have no frame of their own.
    pub(in crate::log) n_stored: u64,
    /// Bytes of values, keys and encoded headers of all records. A stored batch counts with about its frame's size.
    pub(in crate::log) content_bytes: u64,
    /// Bytes of value, key and encoded headers of the largest record.
    pub(in crate::log) max_content_bytes: u64,
}

impl BatchSize {
    /// The size of a stored batch, without the fields that its frame adds.
    pub(in crate::log) const fn of_stored_batch(summary: &BatchSummary) -> BatchSize {
        let n_bytes = summary.compressed_bytes as u64;
        let n_records = summary.n_records;
        BatchSize {
            n_records,
            n_stored: n_records,
            content_bytes: n_bytes,
            max_content_bytes: n_bytes,
        }
    }

    /// The size with the headers that the log may add to a batch of this origin.
    pub(crate) const fn for_origin(mut self, origin: Origin) -> BatchSize {
        if origin.keeps_times || origin.keeps_arrivals {
            self.content_bytes += self.n_records * MAX_CREATED_BYTES;
            self.max_content_bytes += MAX_CREATED_BYTES;
        }
        self
    }

    /// The least number of bytes that the batch takes in a store. It takes few more.
    pub(in crate::log) fn store_bytes(self) -> u64 {
        self.content_bytes + (self.n_records - self.n_stored) * frame::MIN_FRAME_BYTES
    }

    /// An upper bound of the bytes that the batch takes in a store. For a stored batch, it is only an estimate.
    pub(crate) fn max_store_bytes(self) -> u64 {
        self.content_bytes + (self.n_records - self.n_stored) * frame::MAX_OVERHEAD_BYTES
    }

    /// An upper bound of the bytes that any of its frames takes.
    pub(in crate::log) fn max_frame_bytes(self) -> u64 {
        self.max_content_bytes + frame::MAX_OVERHEAD_BYTES
    }
}

/// Checks a batch's expected offset and limits, for a log that continues at `next`. Returns the batch's size.
#[inline]
pub(crate) fn check_batch<'a>(
    records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>>,
    expected: Option<Offset>,
    next: Offset,
    max_record_bytes: u64,
) -> Result<BatchSize, LogError> {
    if let Some(expected) = expected.filter(|expected| *expected != next) {
        return Err(LogError::OffsetMismatch { expected, next });
    }
    let n_records = records.len() as u64;
    let mut size = BatchSize { n_records, n_stored: 0, content_bytes: 0, max_content_bytes: 0 };
    for record in records {
        let bytes = record.borrow().check(max_record_bytes)?;
        size.content_bytes += bytes;
        size.max_content_bytes = size.max_content_bytes.max(bytes);
    }
    if n_records == 0 {
        return Err(LogError::EmptyBatch);
    }
    if n_records > u64::MAX - next.0 {
        return Err(LogError::NoOffsetsLeft { next });
    }
    Ok(size)
}

/// Bytes of value and key, which a [`WaitingBatch`] keeps in one buffer.
fn value_and_key_bytes(record: &NewRecord<'_>) -> usize {
    record.value.len() + record.key.map_or(0, <[u8]>::len)
}

/// A copy of a waiter's batch, queued until a combiner writes it.
#[derive(Debug)]
pub(in crate::log) struct WaitingBatch {
    /// The values and keys of all records.
    bytes: Vec<u8>,
    records: Vec<WaitingRecord>,
    pub(in crate::log) expected_offset: Option<Offset>,
    pub(in crate::log) term: u64,
}

/// A record of a [`WaitingBatch`]. Value and key are parts of its buffer.
#[derive(Debug)]
struct WaitingRecord {
    value: Range<usize>,
    key: Option<Range<usize>>,
    headers: Vec<Header>,
    timestamp_us: Option<u64>,
    record_type: u32,
}

impl WaitingBatch {
    /// Copies bytes into the buffer, and returns where they are.
    fn keep(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    /// The memory that the batch takes, without what the allocator adds.
    pub(in crate::log) fn memory_bytes(&self) -> u64 {
        let headers = self.records.iter().flat_map(|record| &record.headers);
        let headers: usize = headers
            .map(|header| size_of::<Header>() + header.name.len() + header.value.len())
            .sum();
        let records = self.records.len() * size_of::<WaitingRecord>();
        (size_of::<WaitingBatch>() + self.bytes.len() + records + headers) as u64
    }

    pub(in crate::log) fn records(&self) -> impl ExactSizeIterator<Item = NewRecord<'_>> + Clone {
        self.records.iter().map(|record| NewRecord {
            value: &self.bytes[record.value.clone()],
            key: record.key.clone().map(|key| &self.bytes[key]),
            headers: &record.headers,
            timestamp_us: record.timestamp_us,
            record_type: record.record_type,
        })
    }
}
