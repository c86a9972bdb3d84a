//! Reads the producers of a log's older records: from its saved table and the frames after that, or else from its
//! newest frames alone.

use std::ops::Range;

use super::batch::{BatchFinder, ProducerBatch};
use super::file::{SavedTable, discard};
use super::table::ProducerTable;
use crate::log::log::Log;
use crate::log::reading::frames::tag_before;
use crate::log::reading::scan::ScanItem;
use crate::log::types::{CommitPolicy, LogError, Offset};

/// The producers of the records before some offset.
pub(super) struct Older {
    pub(super) table: ProducerTable,
    /// Whether the saved table has counted.
    pub(super) has_file: bool,
}

/// The saved table, if it fits the log up to `end`, and the bytes of the frames between them. Any other is removed.
pub(super) fn read_saved(log: &Log, end: Offset) -> Result<Option<(SavedTable, u64)>, LogError> {
    let Some(saved) = SavedTable::read(log.dir())? else { return Ok(None) };
    let lowest = log.first_local();
    let reason = if saved.end > end {
        "it is ahead of the log"
    } else if saved.end < lowest {
        "records after it were removed"
    } else if saved.end < log.view().segments().compacted_to() {
        "records after it were compacted"
    } else if saved.end > lowest && !ends_with_own_record(log, &saved)? {
        "it ends with another record than the log has there"
    } else {
        let n_bytes = frame_bytes(log, saved.end..end)?;
        return Ok(Some((saved, n_bytes)));
    };
    discard(log.dir(), reason).map(|()| None)
}

/// Whether a saved table ends with the record that the log has there. A node's log never gets other records at the same
/// offsets, so there a damaged record doesn't speak against the table, neither before its repair nor after it.
fn ends_with_own_record(log: &Log, saved: &SavedTable) -> Result<bool, LogError> {
    let own = tag_before(log.view(), saved.end)?;
    let is_replicated = log.config().commit == CommitPolicy::Explicit;
    Ok(own == saved.tag || is_replicated && (own.is_none() || saved.tag.is_none()))
}

/// Reads the producers of the records before `end`.
pub(super) fn read_older(log: &Log, end: Offset, dedup_bytes: u64) -> Result<Older, LogError> {
    loop {
        let lowest = log.first_local();
        let compacted_to = log.view().segments().compacted_to();
        match read_once(log, end, dedup_bytes) {
            // Retention or compaction has removed some of the frames meanwhile.
            Err(_) if log.first_local() > lowest => {}
            _ if log.view().segments().compacted_to() > compacted_to => {}
            older => return older,
        }
    }
}

fn read_once(log: &Log, end: Offset, dedup_bytes: u64) -> Result<Older, LogError> {
    if let Some((saved, _)) = read_saved(log, end)? {
        let mut table = saved.to_table();
        if scan(log, saved.end..end, &mut table)? {
            return Ok(Older { table, has_file: true });
        }
        discard(log.dir(), "records after it are damaged or lost")?;
    }
    // Compaction leaves parts of batches, which would pass for a producer's last ones.
    let dense_from = log.view().segments().compacted_to().min(end);
    let start = offset_before(log, end, dedup_bytes)?.max(dense_from);
    let mut table = ProducerTable::new(start);
    scan(log, start..end, &mut table)?;
    Ok(Older { table, has_file: false })
}

/// Notes the batches in a range. Returns whether all of its records could be read.
fn scan(log: &Log, range: Range<Offset>, table: &mut ProducerTable) -> Result<bool, LogError> {
    if range.is_empty() {
        return Ok(true);
    }

    let mut scan = log.scan_raw(range.start)?;
    let gaps = log.view().segments().gaps();
    let mut finder = BatchFinder::default();
    let mut expected = range.start;
    let mut lost_to = None;
    while expected < range.end {
        let item = match scan.next_item(|batch| batch.end() <= range.end) {
            Some(Ok(item)) if item.offsets().start < range.end => item,
            Some(Ok(_)) | None => break,
            Some(Err(error @ LogError::Corrupt(_))) => {
                tracing::warn!(%error, "a retry of a damaged record may not be recognized");
                if scan.skip_corrupt()?.is_empty() {
                    break;
                }
                continue;
            }
            Some(Err(error)) => return Err(error),
        };

        let offsets = item.offsets();
        if offsets.start != expected {
            finder = BatchFinder::default();
        }
        if offsets.start > gaps.skip(expected) {
            lost_to = Some(offsets.start);
        }
        expected = offsets.end;

        let ended = match item {
            ScanItem::Record(record) => finder.push(&record),
            ScanItem::Batch(stored) => ProducerBatch::of_stored(&stored.batch),
        };
        if let Some(batch) = ended {
            table.note_stored(batch);
        }
    }

    if gaps.skip(expected) < range.end {
        lost_to = Some(range.end);
    }
    // A repair stores a wide range of lost records as a gap, too.
    let discarded = scan.take_lost().into_iter().rfind(|lost| lost.start < range.end);
    let lost_to = lost_to.max(discarded.map(|lost| lost.end.min(range.end)));
    if let Some(offset) = lost_to {
        table.lose_before(offset);
    }
    Ok(lost_to.is_none())
}

/// The bytes that the frames of a range take.
pub(super) fn frame_bytes(log: &Log, range: Range<Offset>) -> Result<u64, LogError> {
    let mut n_bytes = 0;
    for segment in log.view().segments().iter() {
        let start = range.start.max(segment.base);
        if start < range.end.min(segment.next()) {
            n_bytes += segment.position_of(range.end)?.saturating_sub(segment.position_of(start)?);
        }
    }
    Ok(n_bytes)
}

/// The lowest offset from which the frames up to `end` take at most `n_bytes`.
fn offset_before(log: &Log, end: Offset, mut n_bytes: u64) -> Result<Offset, LogError> {
    let segments = log.view().segments();
    let lowest = log.first_local();
    let older = segments.iter().filter(|segment| (lowest..end).contains(&segment.base));
    let mut start = end;
    for segment in Vec::from_iter(older).into_iter().rev() {
        let end_position = segment.position_of(start)?;
        if end_position <= n_bytes {
            start = segment.base;
            n_bytes -= end_position;
            continue;
        }
        let mut too_far = segment.base;
        while too_far.next() < start {
            let middle = too_far.plus(start.since(too_far) / 2);
            if segment.position_of(middle)? >= end_position - n_bytes {
                start = middle;
            } else {
                too_far = middle;
            }
        }
        break;
    }
    Ok(start)
}
