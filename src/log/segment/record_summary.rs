//! A record's time, read without its value.

use std::ops::Range;

use crate::log::format::frame::{self, MAX_NUMBERS_BYTES, VALUE_HEAD_BYTES};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::segment::Segment;
use crate::log::system::fs::read_full;
use crate::log::types::{LogError, Offset};

/// A longer frame isn't read whole for its summary, only the fields after the value.
const MAX_WHOLE_FRAME_BYTES: u64 = 16 << 10;

/// A record's metadata, without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct RecordSummary {
    /// When it was appended; `None` for records of the Go original.
    pub(in crate::log) timestamp_us: Option<u64>,
    pub(in crate::log) has_checksum: bool,
}

impl RecordSummary {
    /// The summary of a record that its index entry led to. Such a record has a checksum. `None` for a tombstone.
    fn of(record: &RecordRef<'_>) -> Option<RecordSummary> {
        let summary = RecordSummary { timestamp_us: record.timestamp_us, has_checksum: true };
        (record.record_type != TYPE_LOST).then_some(summary)
    }

    /// The summary of a frame of which only the numbers were read. If there is a timestamp, proglog
    /// wrote the frame, and it has a checksum.
    fn of_numbers(numbers: &RecordRef<'_>) -> Option<RecordSummary> {
        let timestamp_us = Some(numbers.timestamp_us?);
        Some(RecordSummary { timestamp_us, has_checksum: true })
    }
}

impl Segment {
    /// Summarizes a record in at most two short reads, however long it is. The checksum of a long
    /// record isn't verified. `None` if the index doesn't lead to the record, or it has no
    /// checksum: the caller has to scan.
    pub(in crate::log) fn summary(
        &self,
        offset: Offset,
    ) -> Result<Option<RecordSummary>, LogError> {
        let files = self.own_files(offset)?;
        let Some(Range { start, end }) = self.frame_range(&files, offset) else { return Ok(None) };
        if end - start <= MAX_WHOLE_FRAME_BYTES {
            let summary = self.read_indexed_in(&files, offset, &RecordSummary::of);
            return Ok(summary?.flatten());
        }
        let read = |buffer: &mut [u8], position| {
            read_full(&*files.store, buffer, position).map_err(|error| self.io(error))
        };
        let mut head = [0; VALUE_HEAD_BYTES];
        read(&mut head, start)?;
        let Some(value_end) = frame::end_of_value(&head) else { return Ok(None) };
        let mut numbers = [0; MAX_NUMBERS_BYTES];
        let n_read = read(&mut numbers, start + value_end)?;
        let record = frame::numbers_after_value(&numbers[..n_read]);
        let record = record.ok().filter(|record| record.offset == offset);
        Ok(record.and_then(|record| RecordSummary::of_numbers(&record)))
    }
}
