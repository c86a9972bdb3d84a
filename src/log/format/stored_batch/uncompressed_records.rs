//! Reads the records of an uncompressed batch where they are, from any place between two of them.

use super::expansion::expand_next;
use super::kafka_records::{KafkaRecords, RecordBoundary};
use super::{EXPECTED_GROWTH_BYTES, StoredBatch};
use crate::log::format::headers::Headers;
use crate::log::format::kafka_fields::Parsed;
use crate::log::format::record::{RecordRef, TYPE_DATA};
use crate::log::types::{Offset, Position};

/// Consecutive records of an uncompressed batch.
pub(in crate::log) struct UncompressedRecords<'a> {
    batch: &'a StoredBatch,
    records: KafkaRecords<'a>,
}

impl<'a> UncompressedRecords<'a> {
    /// `bytes` begin at `place` in the batch's records, and have been verified.
    #[inline]
    pub(in crate::log) const fn new(
        batch: &'a StoredBatch,
        bytes: &'a [u8],
        place: RecordBoundary,
    ) -> Self {
        let records = KafkaRecords::at(place, bytes, batch.summary.base_timestamp_ms);
        UncompressedRecords { batch, records }
    }

    /// The place of the next record.
    #[inline]
    pub(in crate::log) const fn place(&self) -> RecordBoundary {
        self.records.place()
    }

    pub(in crate::log) fn skip(&mut self) -> Parsed<()> {
        self.records.next_record().map(drop)
    }

    /// Appends the frame to which the next record expands.
    pub(in crate::log) fn expand_next(&mut self, frames: &mut Vec<u8>) -> Parsed<()> {
        expand_next(self.batch, &mut self.records, frames)
    }

    /// Returns the next record as its expansion has it, but without building a frame. So it has no checksum, no
    /// producer and no transaction, and `frame_bytes` is an estimate. The caller fills in `segment` and `position`.
    /// Also returns the position in the batch's records at which the record ends.
    #[inline(always)]
    pub(in crate::log) fn next_in_place(&mut self) -> Parsed<(RecordRef<'_>, usize)> {
        let batch = self.batch;
        let number = self.records.n_records;
        let (record, end) = self.records.next_as_stored(batch.timestamp_us)?;
        let record = RecordRef {
            value: record.value,
            offset: batch.offset.plus(number),
            term: batch.term,
            record_type: TYPE_DATA,
            timestamp_us: record.timestamp_us,
            key: record.key,
            headers: Headers::listed(record.headers),
            unsynced: batch.unsynced.saturating_add(number as u32),
            checksum: None,
            segment: Offset(0),
            position: Position(0),
            frame_bytes: record.content_bytes() + EXPECTED_GROWTH_BYTES as u64,
        };
        Ok((record, end))
    }
}
