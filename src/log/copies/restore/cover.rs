//! How far a backup can stand in for offsets that a live log can't read.
//!
//! Invariant: at each covered offset, the backup either has the committed record, or knows that a reader needs none.

use std::ops::Range;

use super::live::records;
use super::source::ChunkReader;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::format::pack::ONLY_GAPS;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::transactions::RecordOutcome;
use crate::log::types::{LogError, LogId, Offset};

/// What is known about the damaged log.
pub(crate) struct DamagedLog<'a> {
    pub(crate) id: LogId,
    pub(crate) outcomes: &'a SourceOutcomes,
    /// Whether it has earlier records that the backup lacks.
    pub(crate) has_own_records: bool,
}

/// The offsets from the start of a range that a backup covers.
#[derive(Debug, Default)]
pub(crate) struct Cover {
    /// The first offset that isn't covered.
    pub(crate) end: Offset,
    /// Whether the gaps are from compaction. A log that is less compacted than its backup has records there.
    pub(crate) is_compacted: bool,
}

impl ChunkReader<'_> {
    /// Finds the cover for the offsets of a chunk that this reader has returned.
    pub(crate) fn cover(
        &self,
        range: Range<Offset>,
        live: &DamagedLog<'_>,
    ) -> Result<Cover, LogError> {
        let mut cover = Cover { end: range.start, is_compacted: false };
        if !self.log.offsets().contains(&range.start) {
            return Ok(cover);
        }
        let frames = self.reader.frames(range.clone())?;
        cover.is_compacted = frames.compacted_to > ONLY_GAPS;
        let covers_gaps = if live.id != self.log.entry.id {
            // Another log may stem from a restore, which leaves gaps for the records of open transactions.
            false
        } else if cover.is_compacted {
            // A gap may have had a delete marker that the live log's own records still need.
            frames.purged_to <= range.start || !live.has_own_records
        } else {
            // A backup also has gaps for the records that were deleted before it could copy them.
            frames.compacted_to == ONLY_GAPS && range.start >= self.log.entry.deleted_to
        };

        let unknown = records(&frames.bytes).find(|(record, _)| !self.is_known(record, live));
        let end = unknown.map_or(frames.next, |(record, _)| record.offset);
        if covers_gaps {
            cover.end = end;
        } else {
            for (record, _) in records(&frames.bytes) {
                if record.offset == cover.end && record.offset < end {
                    cover.end = record.offset.next();
                }
            }
        }
        Ok(cover)
    }

    /// Whether a frame of the backup is certain to be committed, or certain to be aborted.
    fn is_known(&self, record: &RecordRef<'_>, live: &DamagedLog<'_>) -> bool {
        let number = record.transaction();
        if number == 0 {
            return record.record_type != TYPE_LOST;
        }
        match self.outcomes.outcome_in_cut(number) {
            RecordOutcome::Committed => true,
            RecordOutcome::Undecided => false,
            // A restored copy has aborted its open transactions, which the original may have committed. So the live
            // log has to confirm the abort, and only the same log has the same numbers.
            RecordOutcome::Aborted => {
                live.id == self.log.entry.id
                    && live.outcomes.outcome_in_cut(number) == RecordOutcome::Aborted
            }
        }
    }
}
