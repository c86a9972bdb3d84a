//! Checks that a backup and its source have the same history, if the backup's last record can't be compared.
//!
//! A source that was restored from an older backup reuses the offsets of the records that it has lost. Usually,
//! comparing the backup's last record with the source's record at that offset reveals this. In a compacted log the
//! source may have removed that record, so the check takes two more steps:
//!
//! 1. Search backwards for the newest offset at which both sides have a record, and compare those two records.
//! 2. After that offset, each record is on one side only. If the histories are the same, the other side has removed the
//!    record because it has a newer one with the same key. So check that the other side has such a record, or has
//!    purged the key's delete marker. Also, if the backup has a record at the offset of the last marker that the source
//!    has purged, that record has to be a delete marker.
//!
//! Lost, damaged and truncated records could have had any key, so if step 2 meets one, the run can only warn.
//! Aborted records need no successor to be removed, so step 2 explains only the absence of committed ones.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::iter;
use std::ops::Range;

use super::{BackupPass, Compared};
use crate::backup::error::BackupError;
use crate::backup::mismatch;
use crate::error::ErrorClass;
use crate::error::StableCode;
use crate::log::copies::backup::LogCopy;
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::{Frames, LogEntry, LogError, Offset, RecordRef};

/// Step 2 reads at most this much of the backup's end, so that the time of a run doesn't grow with the backup.
const MAX_TAIL_BYTES: usize = 64 << 20;

/// The keys at the end of a backup, after the newest record that it has in common with its source.
#[derive(Default)]
struct Tail {
    start: Offset,
    hasher: RandomState,
    /// The newest record of each key, by the key's hash.
    keys: HashMap<u64, Newest>,
    /// The number of entries in `keys` that aren't matched yet.
    n_unmatched: usize,
}

struct Newest {
    offset: Offset,
    is_delete_marker: bool,
    /// Whether the source has this record, or a newer one with its key.
    is_matched: bool,
}

impl Tail {
    /// A record without a key is never removed, so its offset stands in for the key.
    fn hash(&self, record: &RecordRef<'_>) -> u64 {
        self.hasher.hash_one(record.key.ok_or(record.offset.0))
    }

    /// Notes a record of the source. Returns whether the backup's tail has it, or a newer one with its key.
    fn match_with(&mut self, record: &RecordRef<'_>) -> bool {
        let Some(newest) = self.keys.get_mut(&self.hash(record)) else { return false };
        if newest.offset <= record.offset && !newest.is_matched {
            newest.is_matched = true;
            self.n_unmatched -= 1;
        }
        newest.offset >= record.offset
    }

    /// The offset of the oldest record in the tail for which the source has neither the record nor a successor. Delete
    /// markers below `purged_to` don't count, because the source has purged them.
    fn first_unmatched(&self, purged_to: Offset) -> Option<Offset> {
        let is_purged = |it: &Newest| it.is_delete_marker && it.offset < purged_to;
        self.keys.values().filter(|it| !it.is_matched && !is_purged(it)).map(|it| it.offset).min()
    }
}

/// Divides a range into windows that double in size, the newest first.
fn windows(range: Range<Offset>) -> impl Iterator<Item = Range<Offset>> {
    let mut end = range.end;
    let mut width = 1_u64;
    iter::from_fn(move || {
        let window = Offset(end.0.saturating_sub(width)).max(range.start)..end;
        end = window.start;
        width = width.saturating_mul(2);
        (!window.is_empty()).then_some(window)
    })
}

impl BackupPass<'_> {
    /// Fails if the two histories differ within the `common` offsets.
    pub(super) fn compare_histories(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        common: Range<Offset>,
        outcomes: &SourceOutcomes,
    ) -> Result<Compared, BackupError> {
        let mut newest = None;
        // A gap at the end of the copy may span millions of offsets, and each window takes a call.
        let records_end = self.own(end_of_records(copy, common.clone()))?;
        for window in windows(common.start..records_end) {
            newest = self.compare_window(log, copy, window)?;
            if newest.is_some() {
                break;
            }
        }
        let start = newest.map_or(common.start, Offset::next);
        let compared = match self.own(read_tail(copy, start..common.end, outcomes))? {
            Some(tail) => self.match_tail(log, copy, tail, outcomes)?,
            None => Compared::Beginning,
        };
        Ok(match newest {
            Some(_) => compared,
            None if compared == Compared::ToEnd && records_end == copy.offsets().start => {
                Compared::OnlyGaps
            }
            None => Compared::Nothing,
        })
    }

    /// The first frames of a range of the source. `None` if they are damaged, or retention has just removed them.
    fn readable_frames(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
    ) -> Result<Option<Frames>, BackupError> {
        self.stop.check()?;
        let start = range.start;
        match self.source.frames(log, range) {
            Err(failure) if failure.class() == ErrorClass::Damaged => Ok(None),
            Err(failure) if failure.is_removed_record() => Ok(None),
            Err(failure)
                if failure.code() == StableCode::Io
                    && self.end_of_missing_files(log, start).is_some() =>
            {
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// Step 1 for one window. Returns the newest offset in it at which both sides have the same record.
    fn compare_window(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        mut window: Range<Offset>,
    ) -> Result<Option<Offset>, BackupError> {
        let mut newest = None;
        while !window.is_empty() {
            let Some(frames) = self.readable_frames(log, window.clone())? else { break };
            for record in Vec::from_iter(frames.records().flatten()).iter().rev() {
                let Some(own) = self.own(copy.tag_before(record.offset.next()))? else { continue };
                if own != record.tag() {
                    return Err(mismatch::other_record(&log.name, &copy.offsets(), record.offset));
                }
                newest = Some(record.offset);
                break;
            }
            window.start = frames.end();
        }
        Ok(newest)
    }

    /// Step 2. Reads the source from the start of the tail to the end of the backup. If some keys of the tail are still
    /// unmatched then, reads on until it has found them all, or has passed all offsets at which their successors could
    /// be.
    fn match_tail(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        mut tail: Tail,
        outcomes: &SourceOutcomes,
    ) -> Result<Compared, BackupError> {
        let copied = copy.offsets();
        let unmatched = |offset| Err(mismatch::unmatched_record(&log.name, &copied, offset));
        // The backup has to account for the source's records only in this range. An unfinished copy isn't checked,
        // because it may lack a record whose successor lies beyond its end.
        let checked = if copy.is_whole() { copy.purged_to()..copied.end } else { Range::default() };

        let mut purged_to = Offset(0);
        let mut from = tail.start;
        let mut end = copied.end;
        while from < end && (from < copied.end || tail.n_unmatched > 0) {
            let Some(frames) = self.readable_frames(log, from..end)? else {
                return Ok(Compared::Beginning);
            };

            for record in frames.records() {
                let Some(record) = record else { return Ok(Compared::Beginning) };
                let is_checked =
                    checked.contains(&record.offset) && outcomes.is_committed(record.transaction());
                if !tail.match_with(&record) && is_checked {
                    return unmatched(record.offset);
                }
            }
            if let Some(offset) = self.own(contradicts_purge(copy, &frames))? {
                return Err(mismatch::other_record(&log.name, &copied, offset));
            }

            purged_to = purged_to.max(frames.purged_to);
            from = frames.end();
            // Compaction has removed records from these frames, and their successors may lie anywhere below
            // `compacted_to`. So the search has to extend that far.
            if frames.compacted_to > end {
                end = frames.compacted_to;
                // If the source is a directory, this call makes its reader see the records up to the new end.
                self.source.bounds_to_copy(log, end)?;
            }
        }

        // If the source has purged markers that the backup never got, the copy step reports that gap.
        match tail.first_unmatched(purged_to) {
            Some(offset) if purged_to <= copied.end => unmatched(offset),
            _ => Ok(Compared::ToEnd),
        }
    }
}

/// Checks the offset of the last delete marker that the source has purged. Returns that offset if the backup has a
/// record there which isn't a delete marker, since the two histories then differ.
fn contradicts_purge(copy: &LogCopy, frames: &Frames) -> Result<Option<Offset>, LogError> {
    let Some(offset) = frames.purged_to.0.checked_sub(1).map(Offset) else { return Ok(None) };
    let own = intact_frames(copy, offset..frames.purged_to)?.unwrap_or_default();
    let has_value = own.records().flatten().any(|record| !record.is_delete_marker());
    Ok(has_value.then_some(offset))
}

/// The first frames of a range of the backup. `None` if they are damaged, or outside of the backup.
fn intact_frames(copy: &LogCopy, range: Range<Offset>) -> Result<Option<Frames>, LogError> {
    match copy.frames(range) {
        Err(LogError::Corrupt(_) | LogError::OutOfRange { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// The offset after the last record in a range of the backup, or else the range's start. Damage counts as a record.
fn end_of_records(copy: &LogCopy, range: Range<Offset>) -> Result<Offset, LogError> {
    for window in windows(range.clone()) {
        let mut last = None;
        let mut from = window.start;
        while from < window.end {
            let Some(frames) = intact_frames(copy, from..window.end)? else {
                return Ok(window.end);
            };
            last = frames.records().flatten().last().map(|record| record.offset).or(last);
            from = frames.end();
        }
        if let Some(last) = last {
            return Ok(last.next());
        }
    }
    Ok(range.start)
}

/// Reads the keys of the newest committed records in a range of the backup. `None` if a record is lost or damaged.
fn read_tail(
    copy: &LogCopy,
    range: Range<Offset>,
    outcomes: &SourceOutcomes,
) -> Result<Option<Tail>, LogError> {
    let mut tail = Tail { start: range.end, ..Tail::default() };
    let mut n_bytes = 0;
    'windows: for window in windows(range) {
        let mut keys = HashMap::new();
        let mut from = window.start;
        while from < window.end {
            let Some(frames) = intact_frames(copy, from..window.end)? else { return Ok(None) };
            n_bytes += frames.bytes.len();
            if n_bytes > MAX_TAIL_BYTES {
                // Discard the whole window. The part that was read may have a key's value without the delete marker
                // that follows it, and that value would wrongly count as the key's newest record.
                break 'windows;
            }

            for record in frames.records() {
                let Some(record) = record else { return Ok(None) };
                if !outcomes.is_committed(record.transaction()) {
                    continue;
                }
                let is_delete_marker = record.is_delete_marker();
                let newest = Newest { offset: record.offset, is_delete_marker, is_matched: false };
                keys.insert(tail.hash(&record), newest);
            }
            from = frames.end();
        }

        for (hash, newest) in keys {
            tail.keys.entry(hash).or_insert(newest);
        }
        tail.start = window.start;
    }

    tail.n_unmatched = tail.keys.len();
    Ok(Some(tail))
}
