//! Compares the records of an uncompressed batch with what its frame says of them, section by section.
//!
//! Invariant: records that pass would also expand, provided that the first one does. The check builds no frames, so it
//! neither copies a value nor computes a checksum.

use super::expansion::max_frame_bytes;
use super::kafka_records::{KafkaRecords, RecordBoundary};
use super::sections::ends_section;
use super::{BatchSummary, MAX_EXPANDED_BYTES};

/// The totals of the sections that have passed.
pub(in crate::log) struct RecordCheck {
    summary: BatchSummary,
    place: RecordBoundary,
    content_bytes: u64,
    max_expanded_bytes: u64,
}

impl RecordCheck {
    pub(in crate::log) fn new(summary: BatchSummary) -> RecordCheck {
        RecordCheck {
            summary,
            place: RecordBoundary::default(),
            content_bytes: 0,
            max_expanded_bytes: 0,
        }
    }

    pub(in crate::log) const fn n_records(&self) -> u64 {
        self.place.n_records
    }

    /// Parses the next section. Returns whether its records are valid, and end where the table says.
    pub(in crate::log) fn add_section(&mut self, bytes: &[u8], end: RecordBoundary) -> bool {
        let mut records = KafkaRecords::at(self.place, bytes, self.summary.base_timestamp_ms);
        while !ends_section(self.place, records.place(), self.summary.plain_bytes) {
            let Ok(record) = records.next_record() else { return false };
            self.max_expanded_bytes += max_frame_bytes(record.content_bytes());
        }
        self.place = records.place();
        self.content_bytes += records.content_bytes;
        self.place == end
    }

    /// Whether all sections together are what the frame describes.
    pub(in crate::log) const fn is_as_described(&self) -> bool {
        self.content_bytes == self.summary.content_bytes
            && self.place.max_timestamp_ms == self.summary.max_timestamp_ms
            && self.max_expanded_bytes <= MAX_EXPANDED_BYTES
    }
}
