//! Derives the entries of a [`TimeIndex`] from a log's records, and checks saved ones against them.

use std::ops::Range;
use std::sync::Arc;

use super::scan::{Scan, ScanItem};
use super::time_index::{TimeEntry, TimeIndex};
use super::view::View;
use crate::log::format::checksum;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, Offset};

/// The frames that one call of [`derive_entry`] reads.
const ENTRY_BYTES: u64 = 2 << 20;

/// More than a valid file has.
const MAX_FILE_BYTES: usize = 16 << 10;

/// The mark of the record before `end`, if that can be read. It leaves out the fields of a frame that differ between
/// copies.
pub(in crate::log) fn mark_before(view: &View, end: Offset) -> Option<u64> {
    let mark = |record: &RecordRef<'_>| {
        let stored_us = record.timestamp_us.unwrap_or(0);
        u64::from(checksum::extend(checksum::of(record.value), &stored_us.to_le_bytes()))
    };
    view.with_record(Offset(end.0.checked_sub(1)?), mark).ok()
}

/// Reads the saved index, whose entries still have to be checked. `None` if the file is missing or damaged.
pub(in crate::log) fn read_index(dir: &LogDir) -> Option<TimeIndex> {
    let file = dir.open_file(&dir.time_index_path(), Access::Read).ok()?;
    let mut bytes = vec![0; MAX_FILE_BYTES];
    let n_read = fs::read_full(&*file, &mut bytes, 0).ok()?;
    TimeIndex::decode(&bytes[..n_read])
}

/// Drops the entries of records that the log doesn't have any more, since others may take their offsets.
pub(in crate::log) fn checked(mut index: TimeIndex, view: &View) -> TimeIndex {
    // The offsets of evicted records are never used again.
    index.keep_valid(|entry| {
        entry.end <= view.first_local()
            || (entry.mark.is_some() && entry.mark == mark_before(view, entry.end))
    });
    index
}

/// Reads the first records of a range, also those of open and aborted transactions, and returns their entry.
pub(in crate::log) fn derive_entry(
    view: &Arc<View>,
    offsets: Range<Offset>,
) -> Result<TimeEntry, LogError> {
    let mut entry = TimeEntry::at(offsets.start);
    let mut scan = Scan::uncached(view, offsets.start)?;
    let mut n_bytes = 0;
    while n_bytes < ENTRY_BYTES && scan.position() < offsets.end {
        match scan.next_item(|batch| batch.end() <= offsets.end).transpose()? {
            Some(ScanItem::Record(record)) => {
                entry.add(record.timestamp_us.unwrap_or(0), record.own_time_us().unwrap_or(0));
                n_bytes += record.frame_bytes;
            }
            Some(ScanItem::Batch(stored)) => {
                match TimeBounds::of(&stored) {
                    Some(bounds) => entry.add_batch(bounds),
                    // No search may skip this batch, so that each one reports it.
                    None => entry.add(stored.batch.last_timestamp_us(), 0),
                }
                n_bytes += stored.batch.summary.plain_bytes as u64;
            }
            None => break,
        }
    }
    entry.end = scan.position().min(offsets.end);
    entry.mark = mark_before(view, entry.end);
    Ok(entry)
}
