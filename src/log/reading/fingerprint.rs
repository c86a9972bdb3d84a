//! The fingerprint of a record that was read. When a reader opens files again, it shows whether the
//! directory still holds the same log.

use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::uncompressed_records::UncompressedRecords;
use crate::log::format::stored_batch::{RecordBoundary, StoredFrame};
use crate::log::format::{checksum, frame};
use crate::log::segment::segment_list::SegmentList;
use crate::log::types::{LogError, Offset};

/// Distinguishes one record from another with the same offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct Fingerprint {
    pub(in crate::log) offset: Offset,
    timestamp_us: Option<u64>,
    frame_bytes: u64,
    checksum: u32,
}

impl Fingerprint {
    /// The frame's checksum covers all of the record. Frames of the Go original have none, so the
    /// checksum of the value takes its place.
    #[inline]
    pub(in crate::log) fn of(record: &RecordRef<'_>) -> Fingerprint {
        Fingerprint {
            offset: record.offset,
            timestamp_us: record.timestamp_us,
            frame_bytes: record.frame_bytes,
            checksum: record.checksum.unwrap_or_else(|| checksum::of(record.value)),
        }
    }

    /// The fingerprint of the first record in an uncompressed batch. A log has either all of a batch or none of it.
    pub(super) fn of_uncompressed(stored: &StoredFrame<'_>) -> Option<Fingerprint> {
        let mut records =
            UncompressedRecords::new(&stored.batch, stored.compressed, RecordBoundary::default());
        let mut bytes = Vec::new();
        records.expand_next(&mut bytes).ok()?;
        Some(Fingerprint::of(&frame::decode_with(&bytes, true).ok()?))
    }

    /// The fingerprint of the record at `offset`. `None` if the record was removed, is damaged or was discarded: all of
    /// that can happen to one and the same log.
    pub(in crate::log) fn find(
        segments: &SegmentList,
        offset: Offset,
    ) -> Result<Option<Fingerprint>, LogError> {
        let Some(segment) = segments.holding(offset) else { return Ok(None) };
        let of = |it: &RecordRef<'_>| (it.record_type != TYPE_LOST).then(|| Fingerprint::of(it));
        match segment.with_record(offset, &of) {
            Err(LogError::Corrupt(_) | LogError::Compacted { .. }) => Ok(None),
            Err(error) if error.is_not_found() => Ok(None),
            found => found,
        }
    }
}
