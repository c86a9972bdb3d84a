//! Decodes the batches that a broker has returned for one partition, as a `read_committed` consumer does.
//!
//! Unlike a producer's batch, a stored one may be part of a transaction, and compaction may have removed some or all of
//! its records. The last batch of a response may be cut off.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::iter;
use std::ops::Range;

use bytes::{Buf, Bytes};

use super::batch_header::{
    APPEND_TIME_BIT, BatchHeader, CODEC_BITS, CONTROL_BIT, HEADER_BYTES, MAGIC_AT,
    TRANSACTIONAL_BIT, declared_bytes, has_valid_checksum,
};
use super::compression::{decompress, decompress_as_stored};
use super::error_code::MESSAGE_TOO_LARGE;
use super::framing;
use crate::log::kafka_fields::{Fields, RecordFields};
use crate::log::{BatchCodec, StorableRecords};

/// A transaction whose batches a consumer has to drop, from this offset up to its producer's next abort marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedTransaction {
    pub(crate) producer: i64,
    pub(crate) first_offset: i64,
}

/// A batch that can't be consumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BadBatch {
    pub(crate) offset: u64,
    pub(crate) defect: Defect,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    /// The batch has message format 0 or 1.
    OldFormat,
    /// The batch exceeds the limit when it is decompressed.
    TooLarge,
    /// The text says what is wrong.
    Corrupt(String),
}

fn corrupt(reason: &str) -> Defect {
    Defect::Corrupt(reason.to_owned())
}

/// The batches of one partition in one response. The iteration ends at the first error.
#[derive(Debug)]
pub(crate) struct ConsumedBatches {
    rest: Bytes,
    /// The offsets that are still wanted.
    wanted: Range<u64>,
    /// The offset after the previous batch.
    previous_end: u64,
    /// The aborted transactions that haven't begun yet, the earliest last.
    aborted: Vec<AbortedTransaction>,
    /// The producers whose current transaction is an aborted one.
    aborting: BTreeSet<i64>,
    max_batch_bytes: usize,
}

impl ConsumedBatches {
    pub(crate) fn new(
        bytes: Bytes,
        mut aborted: Vec<AbortedTransaction>,
        wanted: Range<u64>,
        max_batch_bytes: usize,
    ) -> ConsumedBatches {
        aborted.sort_by_key(|transaction| Reverse(transaction.first_offset));
        let aborting = BTreeSet::new();
        ConsumedBatches { rest: bytes, wanted, previous_end: 0, aborted, aborting, max_batch_bytes }
    }

    /// The offset after the batches that were returned so far, within the wanted range.
    pub(crate) const fn position(&self) -> u64 {
        self.wanted.start
    }

    /// Takes the next batch, unless it is cut off or lies after the wanted range.
    fn take(&mut self, base_offset: u64) -> Result<Option<ConsumedBatch>, Defect> {
        if self.rest[MAGIC_AT] < 2 {
            return Err(Defect::OldFormat);
        }
        let length = declared_bytes(&self.rest).unwrap_or(0);
        if self.rest[MAGIC_AT] > 2 || length < HEADER_BYTES || base_offset < self.previous_end {
            return Err(corrupt("its header is malformed"));
        }
        if base_offset >= self.wanted.end {
            self.wanted.start = self.wanted.end;
            return Ok(None);
        }
        if length > self.rest.len() {
            return Ok(None);
        }
        let bytes = self.rest.split_to(length);
        let header = BatchHeader::check(&bytes)?;
        let batch = self.consume(&header, &bytes)?;
        self.previous_end = header.offsets().end;
        self.wanted.start = header.offsets().end.clamp(self.wanted.start, self.wanted.end);
        Ok(Some(batch))
    }

    /// Follows the transactions as Java's consumer does, and leaves only committed records in the batch.
    fn consume(&mut self, header: &BatchHeader, bytes: &Bytes) -> Result<ConsumedBatch, Defect> {
        let last_offset = (header.offsets().end - 1).cast_signed();
        while let Some(begun) = self.aborted.pop_if(|it| it.first_offset <= last_offset) {
            self.aborting.insert(begun.producer);
        }

        let mut batch = ConsumedBatch {
            codec: header.codec(),
            n_present: header.n_present(&self.wanted),
            base_offset: header.base_offset,
            base_timestamp: header.base_timestamp,
            append_time: header.has(APPEND_TIME_BIT).then_some(header.max_timestamp),
            records: Bytes::new(),
            compressed: None,
        };
        let is_aborted =
            header.has(TRANSACTIONAL_BIT) && self.aborting.contains(&header.producer_id);
        if header.count == 0 || (is_aborted && !header.has(CONTROL_BIT)) {
            return Ok(batch);
        }

        let sent = bytes.slice(HEADER_BYTES..);
        if let Some(codec) = batch.codec
            && header.is_taken_whole(&self.wanted)
            && let Ok(plain) = decompress_as_stored(codec, &sent, self.max_batch_bytes)
        {
            batch.compressed = codec.stays_whole(plain.len(), true).then_some(sent);
            batch.records = plain.into();
        } else {
            batch.records = header.decompress(sent, self.max_batch_bytes)?;
        }

        let kept = batch.validate(header, &self.wanted);
        let (kept, n_present) = kept.ok_or_else(|| corrupt("its records are malformed"))?;
        if !header.has(CONTROL_BIT) {
            return Ok(ConsumedBatch { records: batch.records.slice(kept), n_present, ..batch });
        }

        // A marker's key has a version and a type, and type 0 is an abort.
        if matches!(batch.records().next().and_then(|marker| marker.key), Some([_, _, 0, 0, ..])) {
            self.aborting.remove(&header.producer_id);
        }
        Ok(ConsumedBatch { records: Bytes::new(), ..batch })
    }
}

impl Iterator for ConsumedBatches {
    type Item = Result<ConsumedBatch, BadBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.wanted.is_empty() || self.rest.len() <= MAGIC_AT {
            return None;
        }
        let base_offset = u64::try_from((&self.rest[..]).get_i64());
        let taken = base_offset.map_err(|_| corrupt("its offset is negative"));
        let taken = taken.and_then(|base_offset| self.take(base_offset));
        let bad = |defect| {
            self.rest.clear();
            BadBatch { offset: base_offset.unwrap_or(0).max(self.wanted.start), defect }
        };
        taken.map_err(bad).transpose()
    }
}

/// A consumer's rules for a header.
impl BatchHeader {
    /// Verifies the checksum of a whole batch whose base offset isn't negative, and reads its header.
    fn check(batch: &[u8]) -> Result<BatchHeader, Defect> {
        if !has_valid_checksum(batch) {
            return Err(corrupt("its checksum is wrong"));
        }
        let is_valid = |header: &BatchHeader| {
            header.count >= 0
                && header.last_delta >= 0
                && i64::try_from(header.offsets().end).is_ok()
        };
        BatchHeader::read(batch).filter(is_valid).ok_or_else(|| corrupt("its header is malformed"))
    }

    const fn offsets(&self) -> Range<u64> {
        self.base_offset..self.base_offset + self.last_delta as u64 + 1
    }

    /// How many of the wanted offsets have a record, as far as the header tells. It doesn't if any record is missing.
    fn n_present(&self, wanted: &Range<u64>) -> u64 {
        let Range { start, end } = self.offsets();
        let is_whole = self.count as u64 == end - start;
        if is_whole { end.min(wanted.end).saturating_sub(start.max(wanted.start)) } else { 0 }
    }

    /// Whether each of the batch's offsets is wanted and has a record, and the codec is its only attribute. The other
    /// attributes mark transactions, `LogAppendTime` and compaction.
    fn is_taken_whole(&self, wanted: &Range<u64>) -> bool {
        !self.has(!CODEC_BITS) && self.n_present(wanted) == self.last_delta as u64 + 1
    }

    fn decompress(&self, records: Bytes, max_bytes: usize) -> Result<Bytes, Defect> {
        if !self.has(CODEC_BITS) {
            return Ok(records);
        }
        match decompress(self.attributes & CODEC_BITS, &records, max_bytes) {
            Ok(records) => Ok(records.into()),
            Err(failure) if failure.code == MESSAGE_TOO_LARGE => Err(Defect::TooLarge),
            Err(failure) => Err(Defect::Corrupt(failure.message.unwrap_or_default())),
        }
    }
}

/// A batch with only its committed and wanted records. A marker or an aborted batch has none.
#[derive(Debug)]
pub(crate) struct ConsumedBatch {
    pub(crate) codec: Option<BatchCodec>,
    /// How many of the wanted offsets still have a record in the broker, be it committed, aborted or a marker.
    pub(crate) n_present: u64,
    pub(crate) base_offset: u64,
    base_timestamp: i64,
    /// The time of all records, if the topic has `LogAppendTime`.
    append_time: Option<i64>,
    /// Uncompressed and validated. They are decoded again when they are read, which needs no memory.
    records: Bytes,
    /// The producer's bytes of exactly those records, if a pack could keep them as they are.
    compressed: Option<Bytes>,
}

impl ConsumedBatch {
    pub(crate) fn records(&self) -> impl Iterator<Item = ConsumedRecord<'_>> {
        let mut rest = Fields(&self.records);
        iter::from_fn(move || self.decode(&mut rest))
    }

    /// The batch as its producer has compressed it, if a pack may keep such a batch whole, and it passes the checks
    /// that a server makes before it stores one.
    pub(crate) fn to_storable(&self) -> Option<StorableRecords> {
        let codec = self.codec?;
        let compressed = self.compressed.as_ref()?;
        let base_ms = u64::try_from(self.base_timestamp).ok()?;
        if !framing::is_usual(codec, compressed, self.records.len()) {
            return None;
        }
        StorableRecords::check(codec, compressed, &self.records, base_ms)
    }

    /// About how much memory the batch holds.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<ConsumedBatch>()
            + self.records.len()
            + self.compressed.as_ref().map_or(0, Bytes::len)
    }

    /// Checks all records, and returns where the bytes of the wanted ones are, and how many those are.
    fn validate(&self, header: &BatchHeader, wanted: &Range<u64>) -> Option<(Range<usize>, u64)> {
        let mut rest = Fields(&self.records);
        let mut free_offsets = header.offsets();
        let mut kept = 0..0;
        let mut n_kept = 0;
        for _ in 0..header.count {
            let ConsumedRecord { offset, mut headers, .. } = self.decode(&mut rest)?;
            let n_headers = headers.len();
            let has_headers = headers.by_ref().count() == n_headers && headers.rest.0.is_empty();
            if !has_headers || !free_offsets.contains(&offset) {
                return None;
            }
            free_offsets.start = offset + 1;
            let end = self.records.len() - rest.0.len();
            if offset < wanted.start {
                kept = end..end;
            } else if offset < wanted.end {
                kept.end = end;
                n_kept += 1;
            }
        }
        rest.0.is_empty().then_some((kept, n_kept))
    }

    /// Decodes the next record, up to its headers.
    fn decode<'a>(&self, records: &mut Fields<'a>) -> Option<ConsumedRecord<'a>> {
        let RecordFields { timestamp_delta, offset_delta, key, value, n_headers, rest, .. } =
            records.record(None).ok()?;
        let created_ms = self.base_timestamp.wrapping_add(timestamp_delta);
        Some(ConsumedRecord {
            offset: self.base_offset.checked_add_signed(offset_delta)?,
            timestamp_ms: self.append_time.unwrap_or(created_ms),
            key,
            value,
            headers: ConsumedHeaders { n_left: n_headers, rest },
        })
    }
}

/// A record as a consumer sees it.
#[derive(Clone, Debug)]
pub(crate) struct ConsumedRecord<'a> {
    pub(crate) offset: u64,
    /// The producer's time, or the broker's with `LogAppendTime`, in Unix milliseconds. -1 stands for none.
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: ConsumedHeaders<'a>,
}

/// The names and values of a record's headers, in order. A name may be repeated, and need not be UTF-8.
#[derive(Clone, Debug)]
pub(crate) struct ConsumedHeaders<'a> {
    n_left: usize,
    rest: Fields<'a>,
}

impl<'a> Iterator for ConsumedHeaders<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        self.n_left = self.n_left.checked_sub(1)?;
        self.rest.header().ok()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.n_left, Some(self.n_left))
    }
}

impl ExactSizeIterator for ConsumedHeaders<'_> {}
