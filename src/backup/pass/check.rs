//! Checks that each log of the backup matches the start of the source's log, and that the backup was made from this
//! source at all.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::Duration;
use std::{iter, thread};

use super::{BackupPass, Checked, Compared, Warning};
use crate::backup::error::BackupError;
use crate::backup::{mismatch, source};
use crate::error::{ErrorClass, StableCode};
use crate::log::copies::backup::LogCopy;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::{Catalog, Frames, LogEntry, LogError, Offset, RecordRef};
use crate::text::words::offset_range;

/// How long a source may take to write down a deletion that its catalog already shows.
const NOTE_DELAY: Duration = Duration::from_millis(500);

impl BackupPass<'_> {
    /// If the backup has a log with this id, fails unless that copy matches the start of the source's log.
    pub(crate) fn check(&self, log: &LogEntry, catalog: &Catalog) -> Result<Checked, BackupError> {
        let entry = log.clone();
        if catalog.find(&log.name, Some(log.id)).is_ok() {
            return self.check_copy(entry);
        }
        if let Some(dir) = self.own(self.backup.find_set_aside(log))? {
            let checked = match self.check_copy(entry) {
                Err(cause) if cause.is_mismatch() => {
                    return Err(BackupError::InSetAside { dir, cause: Box::new(cause) });
                }
                checked => checked?,
            };
            // A copy that was set aside isn't in the backup's catalog, so the copy step has to add it like a new log.
            return Ok(Checked { copied: None, has_prunable: false, ..checked });
        }
        let bounds = self.source.bounds_to_copy(log, Offset(0))?;
        Ok(Checked::new(entry, bounds))
    }

    fn check_copy(&self, entry: LogEntry) -> Result<Checked, BackupError> {
        let log = &entry;
        let copy = self.open_copy(log)?;
        let copied = copy.offsets();
        let (bounds, outcomes) = self.read_source(log, copied.end, copy.has_transactions())?;
        if copied.start < bounds.offsets.start {
            self.warn_of_lost_start(log, &bounds);
        }

        let Range { start: lowest, end: next } = bounds.offsets;
        if next < copied.end {
            let beyond = next..copied.end;
            return Err(bounds.damage.unwrap_or_else(|| mismatch::shorter(&log.name, &beyond)));
        }
        self.check_lost_end(log, &copy, &bounds)?;
        self.check_outcomes(log, &copy, &outcomes)?;

        if self.options.is_restore && lowest < copied.start {
            return Err(mismatch::begun_later(&log.name, &(lowest..copied.start)));
        }
        if lowest < copy.deleted_to() {
            return Err(mismatch::undeleted(&log.name, &(lowest..copy.deleted_to())));
        }
        if !self.is_unbegun(log, &copy) {
            self.check_gap(log, self.end_of_deleted(log, copied.end..lowest)?, &bounds)?;
        }

        let is_compacted = !log.name.is_default() && copy.whole_at() > Offset(0);
        if is_compacted && lowest < copied.end {
            self.check_last_record(log, &copy, Offset(copied.end.0 - 1))?;
        }
        let common = lowest.max(copied.start)..copied.end;
        let compared = self.compare(log, &copy, common, &outcomes)?;
        let has_outcomes = copy.has_outcomes_of(&log.numbers);

        let lacks_start = copy.lost_start().is_some();
        let is_sound = !lacks_start
            && copied.start <= bounds.removed_to
            && copy.lost_end().is_none()
            && !copy.has_unsaved_bounds();
        let may_prune = self.may_prune(&copy, &bounds);
        let has_prunable = may_prune && (lacks_start || copied.start < bounds.removed_to);
        Ok(Checked {
            copied: Some(copied),
            compared,
            has_outcomes,
            is_sound,
            may_prune,
            has_prunable,
            ..Checked::new(entry, bounds)
        })
    }

    /// Opens the copy of a log. A first copy has no segment after a crash in [`LogCopy::begin_at`], and begins again.
    pub(super) fn open_copy(&self, log: &LogEntry) -> Result<LogCopy, BackupError> {
        self.own(match self.backup.open_log(log) {
            Err(error)
                if error.stable_code() == StableCode::LogMissing && self.is_first_copy(log) =>
            {
                self.backup.begin_again(log).and_then(|()| self.backup.open_log(log))
            }
            opened => opened,
        })
    }

    /// Says once for each log that the source has lost its oldest segments.
    fn warn_of_lost_start(&self, log: &LogEntry, bounds: &source::SourceBounds) {
        let lost = bounds.removed_to..bounds.offsets.start;
        if !lost.is_empty() && self.is_new_warning(log, Warning::LossInSource) {
            self.observer.warn(&format!(
                "log {0}: the source has lost {1}. The backup keeps what it has of them, until `proglog truncate \
                 --before {2} --log {3}` accepts the loss in the source",
                log.name,
                offset_range(&lost),
                lost.end,
                log.name.alone()
            ));
        }
    }

    /// Fails if the copy has a tombstone at `last` and the source doesn't. That happens when `repair` has accepted an
    /// unfinished copy of a compacted log. Continuing such a copy would leave some keys missing, and would keep others
    /// that were deleted.
    fn check_last_record(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        last: Offset,
    ) -> Result<(), BackupError> {
        if !copy.has_lost(last) || self.end_of_missing_files(log, last).is_some() {
            return Ok(());
        }
        let frames = self.source.frames(log, last..last.next())?;
        let is_tombstone = frames.records().any(|record| record.is_none());
        if is_tombstone {
            return Ok(());
        }
        Err(BackupError::LostEnd { log: log.name.clone(), backup: self.path.to_owned() })
    }

    /// Whether the backup was made from this source: both have a named log with the same id, or the same record in the
    /// default log, or the source has deleted one of the backup's logs. This also considers the logs that `--log` or
    /// `--exclude` leave out.
    pub(super) fn recognizes_source(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let logs = source::listing(self.source, None)?.logs;
        let (default, named): (Vec<_>, Vec<_>) =
            logs.into_iter().partition(|log| log.name.is_default());
        let has_common_record =
            |log| self.check(log, catalog).is_ok_and(|log| log.compared > Compared::Nothing);
        Ok(named.iter().any(|log| catalog.find(&log.name, Some(log.id)).is_ok())
            || default.iter().any(has_common_record)
            || self.has_deleted_any(catalog)?)
    }

    /// Asks a source that wasn't recognized once more. Otherwise a standby could end in the middle of a deletion.
    pub(super) fn is_deletion_noted_soon(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        thread::sleep(NOTE_DELAY);
        self.has_deleted_any(catalog)
    }

    /// Ids are random, so no other source has one of the backup's on its list of deleted logs.
    fn has_deleted_any(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let named = catalog.logs().filter(|log| !log.name.is_default());
        let ids = Vec::from_iter(named.map(|log| log.id));
        Ok(!self.source.deleted_among(&ids)?.is_empty())
    }

    /// Whether all named logs of the backup have come back under new ids, as `topics restore` gives them. The newest
    /// record that one of them shares with its old copy shows that.
    pub(super) fn has_restored(&self, catalog: &Catalog) -> Result<bool, BackupError> {
        let has_common_record = |log: &LogEntry| -> Result<bool, BackupError> {
            let Ok(own) = catalog.get(&log.name) else { return Ok(false) };
            let copy = self.own(self.backup.open_log(own))?;
            let end =
                copy.offsets().end.min(self.source.bounds_to_copy(log, Offset(0))?.offsets.end);
            self.follows(log, &copy, end, &self.source.frames(log, end..end)?)
        };
        let mut restored = source::listing(self.source, None)?.logs;
        restored.retain(|log| !log.name.is_default() && catalog.get(&log.name).is_ok());
        Ok(restored.len() == catalog.logs().filter(|own| !own.name.is_default()).count()
            && restored.iter().any(|log| has_common_record(log).unwrap_or(false)))
    }

    /// Compares the backup with the source at two of the `common` offsets: the newest one at which both have a record,
    /// and the first one. Fails if they differ.
    fn compare(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        common: Range<Offset>,
        outcomes: &SourceOutcomes,
    ) -> Result<Compared, BackupError> {
        if common.is_empty() {
            return Ok(Compared::Nothing);
        }
        let is_equal_before = |end: Offset| match self.source.frames(log, end..end) {
            Ok(frames) => self.follows(log, copy, end, &frames),
            // The source's retention has just removed the record, so it can't be compared.
            Err(failure) if failure.is_removed_record() => Ok(false),
            Err(failure) => Err(failure),
        };
        let compared = match is_equal_before(common.end)? {
            true => Compared::ToEnd,
            false => self.compare_histories(log, copy, common.clone(), outcomes)?,
        };
        let is_first_equal = is_equal_before(common.start.next())?;
        Ok(if is_first_equal { compared.max(Compared::Beginning) } else { compared })
    }

    /// Fails if the source and the backup have different records just before `offset`, where `frames` begin. Returns
    /// whether both have a record there.
    pub(super) fn follows(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        offset: Offset,
        frames: &Frames,
    ) -> Result<bool, BackupError> {
        match self.own(copy.tag_before(offset))?.zip(frames.previous_tag) {
            Some((own, its)) if own != its => {
                Err(mismatch::other_record(&log.name, &copy.offsets(), Offset(offset.0 - 1)))
            }
            both => Ok(both.is_some()),
        }
    }
}

/// Step 2 reads at most this much of the backup's end, so that the time of a run doesn't grow with the backup.
const MAX_TAIL_BYTES: usize = 64 << 20;

/// The keys at the end of a backup, after the newest record that it has in common with its source.
#[derive(Default)]
struct TailKeys {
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

impl TailKeys {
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

/// Checks that a backup and its source have the same history, if the backup's last record can't be compared.
///
/// A source that was restored from an older backup reuses the offsets of the records that it has lost. Usually,
/// comparing the backup's last record with the source's record at that offset reveals this. In a compacted log the
/// source may have removed that record, so the check takes two more steps:
///
/// 1. Search backwards for the newest offset at which both sides have a record, and compare those two records.
/// 2. After that offset, each record is on one side only. If the histories are the same, the other side has removed the
///    record because it has a newer one with the same key. So check that the other side has such a record, or has
///    purged the key's delete marker. Also, if the backup has a record at the offset of the last marker that the source
///    has purged, that record has to be a delete marker.
///
/// Lost, damaged and truncated records could have had any key, so if step 2 meets one, the run can only warn.
/// Aborted records need no successor to be removed, so step 2 explains only the absence of committed ones.
impl BackupPass<'_> {
    /// Fails if the two histories differ within the `common` offsets.
    fn compare_histories(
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
        mut tail: TailKeys,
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
) -> Result<Option<TailKeys>, LogError> {
    let mut tail = TailKeys { start: range.end, ..TailKeys::default() };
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
