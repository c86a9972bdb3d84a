//! Copies the new records of a log that was checked.

use std::ops::Range;
use std::sync::mpsc;
use std::thread;

use super::lanes::Share;
use super::{BackupPass, Checked, Compared, Finished};
use crate::backup::error::BackupError;
use crate::backup::mismatch;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source::Bounds;
use crate::error::StableCode;
use crate::log::copies::backup::LogCopy;
use crate::log::{Cursor, Frames, GapList, LogEntry, LogError, ONLY_GAPS, Offset};
use crate::text::time::now_us;

/// The copy of a compacted log fails once it has been extended this often without coming closer to being whole.
const MAX_FRUITLESS_EXTENSIONS: usize = 3;

/// How the copy of a compacted log fares in its race with the source's compaction.
#[derive(Default)]
struct Race {
    /// The lowest number of offsets that the copy has lacked to be whole.
    least_missing: Option<u64>,
    n_fruitless: usize,
}

impl Race {
    /// Notes how many offsets the copy lacks now.
    fn note_missing(&mut self, n_missing: u64) {
        if self.least_missing.is_none_or(|least| n_missing < least) {
            self.least_missing = Some(n_missing);
            self.n_fruitless = 0;
        } else {
            self.n_fruitless += 1;
        }
    }

    fn is_lost(&self) -> bool {
        self.n_fruitless == MAX_FRUITLESS_EXTENSIONS
    }
}

/// A copy that has got its source's new records.
struct CaughtUp {
    /// The source's newest bounds, which are no older than the copy's start.
    bounds: Bounds,
    /// Whether the source has lost files with some of those records.
    has_passed_files: bool,
}

impl BackupPass<'_> {
    /// Copies a log's new records, and syncs them. Returns `None` if its copy couldn't be opened or created.
    pub(crate) fn copy(
        &self,
        log: Checked,
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<Option<Finished>, BackupError> {
        if log.is_lost {
            return self.keep_lost_log(log, outcome);
        }

        let is_current = log.is_current() && !(is_first && self.may_be_unfinished(&log)?);
        let Checked { entry, bounds, copied, compared, set_aside, may_prune, .. } = log;
        let had_records = copied.as_ref().is_some_and(|it| !it.is_empty());
        let is_uncompared = had_records
            && matches!(compared, Compared::Nothing | Compared::Beginning)
            && !self.created.lock().contains(&entry.id);
        let first_due = copied.as_ref().map_or(Offset(0), |it| it.end).max(bounds.offsets.start);

        let mut report =
            Copied { name: entry.name.clone(), is_uncompared, set_aside, ..Copied::default() };
        let mut finished = Finished::unchanged(&entry);
        let mut gaps = GapList::default();

        let (offsets, result) = match &copied {
            Some(copied) if is_current => {
                finished.begun_at = Some(copied.start);
                (copied.clone(), Ok(()))
            }
            _ => {
                let opened = self.open(&entry, copied.is_some().then_some(&bounds));
                let Some(mut copy) = self.tolerate(&entry, opened, outcome)? else {
                    return Ok(None);
                };

                let start = copy.offsets().end;
                let compacted_to = copy.whole_at();
                let end = bounds.offsets.end;
                let caught_up = self.catch_up(&entry, &mut copy, end, &mut report);
                finished.has_stopped = caught_up.is_ok() && copy.offsets().end < end;
                if matches!(caught_up, Err(BackupError::Outpaced { .. })) {
                    copy.give_up();
                } else if copy.whole_at() > compacted_to {
                    finished.compacted_to = copy.whole_at();
                }

                finished.entry.numbers = copy.numbers().clone();
                if self.is_first_copy(&entry) {
                    finished.begun_at = Some(copy.offsets().start);
                }
                gaps = copy.gaps();
                let result = caught_up.and_then(|CaughtUp { bounds, has_passed_files }| {
                    let prunes = may_prune && !has_passed_files && self.may_prune(&copy, &bounds);
                    self.settle_start(&entry, &mut copy, &bounds, prunes, &mut finished)?;
                    self.copy_producers(&entry, &mut copy)?;
                    // Only compaction has to wait for the new catalog, which is written after all logs.
                    let waits = copy.has_transactions();
                    self.pack(&entry, &mut copy, prunes && !waits, is_first)?;
                    finished.needs_packing = prunes && waits && entry.settings.compact;
                    self.check_not_outrun(&entry, first_due..bounds.offsets.start)
                });

                let offsets = self.own(copy.finish())?;
                // If the copy of a compacted log ended too early, `finish` has removed its new packs again. Don't count
                // their records as copied.
                report.n_copied = report.n_copied.min(offsets.end.since(start));
                (offsets, result)
            }
        };

        let check_damage = |damage| self.check_damage(&entry, damage);
        let result = result.and_then(|()| bounds.damage.map_or(Ok(()), check_damage));
        finished.is_complete = result.is_ok();
        self.tolerate(&entry, result, outcome)?;
        self.follow_deletions(&mut finished, copied.as_ref(), &offsets)?;

        report.may_lack_deletes &= had_records;
        if had_records {
            report.n_pruned =
                copied.map_or(0, |Range { start, .. }| gaps.n_records(start..offsets.start));
        }

        let cursors = entry.cursors().map(|cursor| self.copy_cursor(cursor, offsets.end));
        finished.entry = finished.entry.with_cursors(cursors);
        let offsets = finished.entry.without_deleted(offsets);
        outcome.logs.push(Copied { offsets: Some(offsets), ..report });
        Ok(Some(finished))
    }

    /// Prunes a copy that has caught up, and finds out what it lacks before its start.
    fn settle_start(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        bounds: &Bounds,
        prunes: bool,
        finished: &mut Finished,
    ) -> Result<(), BackupError> {
        if prunes {
            // Prune again. The pruning before the copy couldn't remove the segment that was then the newest, nor the
            // tombstones that have just been written for a gap.
            self.own(copy.prune(bounds.removed_to))?;
        }
        finished.lack = self.judge_start(log, copy, bounds)?;
        if copy.lost_start().is_none() {
            // An earlier start of the source shows the next run that the records in between were given up.
            finished.begun_at = Some(copy.offsets().start.min(bounds.offsets.start));
        }
        Ok(())
    }

    /// Whether the first pass opens a log even if it has no new records. The copy of a packed log may still have to be
    /// packed. That of a compacted log may lack its producer table, and so may that of a log whose records are all gone.
    fn may_be_unfinished(&self, log: &Checked) -> Result<bool, BackupError> {
        let is_emptied = log.bounds.offsets.is_empty() && log.bounds.offsets.end > Offset(0);
        Ok(is_emptied
            || log.entry.settings.compact
            || self.own(self.backup.is_compressed(&log.entry))?)
    }

    /// Copies the producer table of a log, if it has one. A restored server needs it to recognize retries.
    fn copy_producers(&self, log: &LogEntry, copy: &mut LogCopy) -> Result<(), BackupError> {
        if !self.own(copy.prepare_for_producers())? {
            return Ok(());
        }
        let table = match self.source.saved_producers(log, copy.offsets().end) {
            // The source has just removed all that the copy has. The next pass continues after that, and asks again.
            Err(failure) if failure.code() == StableCode::OffsetOutOfRange => return Ok(()),
            table => table?,
        };
        self.own(copy.save_producers(&table))
    }

    /// Compresses and compacts a copy as its log's settings say. Compaction removes records from the backup, so it only
    /// runs if the caller `prunes`.
    pub(super) fn pack(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        prunes: bool,
        is_first: bool,
    ) -> Result<(), BackupError> {
        let may_compact = prunes && (is_first || copy.is_dirty());
        self.own(copy.pack(log, may_compact, now_us(), &|| self.stop.is_requested()))
    }

    /// Returns the cursor to store in a copy that ends at `end`.
    ///
    /// A restored consumer group has no members, so a restore sets the time of its cursors to now, as if the last
    /// member had just left. Otherwise the offsets of an active group that hasn't committed for a long time, because
    /// its topic is quiet, would expire right after the restore.
    pub(super) fn copy_cursor(&self, cursor: &Cursor, end: Offset) -> Cursor {
        let is_renewed = self.options.is_restore && cursor.is_group;
        let updated_us = if is_renewed { now_us() } else { cursor.updated_us };
        Cursor { offset: cursor.offset.min(end), updated_us, ..cursor.clone() }
    }

    /// Opens the backup's log, and creates it if need be. An existing copy was `checked` against these bounds.
    fn open(&self, log: &LogEntry, checked: Option<&Bounds>) -> Result<LogCopy, BackupError> {
        self.create_copy(log, || Ok(self.read_source(log, Offset(0), false)?.0.offsets.start))?;
        self.own(self.backup.update_codec(log))?;
        let mut copy = self.own(self.backup.open_log(log))?;
        // Even a transfer that fails saves new bounds, after which a lost start would look like a truncation.
        if let Some(bounds) = checked {
            self.note_late_start(log, &mut copy, bounds)?;
        }
        Ok(copy)
    }

    /// Creates the backup's log, unless the backup's catalog lists it.
    pub(super) fn create_copy(
        &self,
        log: &LogEntry,
        first_offset: impl FnOnce() -> Result<Offset, BackupError>,
    ) -> Result<(), BackupError> {
        let catalog = self.own(self.backup.catalog())?;
        if catalog.find(&log.name, Some(log.id)).is_err() {
            let lowest = first_offset()?;
            // A restore marks its whole directory instead.
            if !self.options.is_restore {
                self.own(self.backup.mark_unfinished(log))?;
            }
            self.own(self.backup.create(log, lowest))?;
            self.created.lock().insert(log.id);
        }
        Ok(())
    }

    /// Copies the records before `end`. The loop handles two things that the source may do meanwhile. Its retention may
    /// remove records that aren't copied yet, which leaves a gap. Its compaction may remove records whose successors
    /// lie beyond `end`, and the copy then has to continue until it has those successors.
    fn catch_up(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        mut end: Offset,
        report: &mut Copied,
    ) -> Result<CaughtUp, BackupError> {
        let (mut bounds, mut outcomes) = self.read_source(log, end, copy.has_transactions())?;
        let mut extended_at = None;
        let mut race = Race::default();
        let mut has_passed_files = false;
        self.admit_lost_end(log, copy, &bounds)?;

        loop {
            let next = self.admit_start(log, copy, &bounds)?;
            self.inherit_lost_start(copy, &bounds)?;
            self.own(self.backup.skip_deleted(&log.name, copy, next))?;
            self.merge_outcomes(log, copy, &outcomes)?;
            self.mark_lost(log, copy, bounds.offsets.start)?;
            report.n_lost += copy.offsets().end.since(next);

            let limit = end.min(outcomes.max_end);
            let n_expected_bytes =
                limit.since(copy.offsets().end).saturating_mul(bounds.record_bytes);
            let share = self.transfers.take(n_expected_bytes);
            let failure = match self.transfer(log, copy, limit, outcomes.next_number, share, report)
            {
                Err(failure) if failure.code() == StableCode::OffsetOutOfRange => failure,
                Err(failure) => {
                    report.n_lost += self.pass_missing_files(log, copy, limit, failure)?;
                    has_passed_files = true;
                    continue;
                }
                Ok(()) if copy.whole_at() > copy.offsets().end => {
                    end = copy.whole_at();
                    (bounds, outcomes) = self.read_source(log, end, true)?;
                    let is_stuck =
                        extended_at.replace(copy.offsets().end) == Some(copy.offsets().end);
                    if bounds.offsets.end < end || is_stuck {
                        let backup = self.path.to_owned();
                        return Err(BackupError::MissingKeys { log: log.name.clone(), backup });
                    }
                    race.note_missing(end.since(copy.offsets().end));
                    if race.is_lost() {
                        return Err(BackupError::Outpaced { log: log.name.clone() });
                    }
                    continue;
                }
                Ok(()) => return Ok(CaughtUp { bounds, has_passed_files }),
            };

            (bounds, outcomes) = self.read_source(log, end, copy.has_transactions())?;
            if bounds.offsets.start <= copy.offsets().end {
                return Err(failure);
            }
        }
    }

    /// Copies the frames up to `end`, or up to the first one of the transaction `next_number` or a later one. A second
    /// thread reads them from the source while this thread writes them.
    fn transfer(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        end: Offset,
        next_number: u64,
        mut share: Share<'_>,
        report: &mut Copied,
    ) -> Result<(), BackupError> {
        let source = self.source;
        let form = copy.form();
        let mut from = copy.offsets().end;
        // The share is kept until the last frames are written.
        let share = &mut share;
        thread::scope(|scope| {
            let (sender, received) = mpsc::sync_channel(0);
            scope.spawn(move || {
                while from < end {
                    let mut frames = source.frames_as(log, from..end, form);
                    // The newest records may be larger than expected, or compressed on the source's disk.
                    share.grow_to(frames.as_ref().map_or(0, |it| it.bytes.len() as u64));
                    let stops = frames.as_mut().is_ok_and(|it| it.stop_at_transaction(next_number));
                    let next = frames.as_ref().map_or(end, Frames::end);
                    let is_empty = stops && next == from;
                    if is_empty || sender.send(frames).is_err() || stops {
                        return;
                    }
                    from = next;
                }
            });

            received.into_iter().try_for_each(|frames| {
                self.stop.check()?;
                let frames = frames?;
                let first = copy.offsets().end;
                // Check each response, because the source may have been replaced by a different log since the previous
                // one.
                self.follows(log, copy, first, &frames)?;

                let deleted_to = log.deleted_to.min(first);
                if deleted_to > copy.deleted_to() && copy.is_stale_for(&frames) {
                    // Deleted records need no delete markers, so the copy may be able to continue once it hides them.
                    self.own(self.backup.hide_deleted(&log.name, copy, deleted_to))?;
                }
                if copy.is_stale_for(&frames) {
                    return Err(BackupError::MissedDeletes {
                        log: log.name.clone(),
                        offsets: first..frames.purged_to,
                        backup: self.path.to_owned(),
                    });
                }

                if frames.has_batches {
                    self.own(self.backup.mark_batches())?;
                }
                let n_lost = match copy.append(&frames) {
                    Err(LogError::EntryRefused { reason, .. }) => {
                        return Err(mismatch::rejected(&log.name, &(first..frames.next), &reason));
                    }
                    appended => self.own(appended)?,
                };

                report.may_lack_deletes |=
                    frames.compacted_to > ONLY_GAPS && frames.records().any(|it| it.is_none());
                report.n_lost += n_lost;
                report.n_copied += frames.n_records(first).saturating_sub(n_lost);
                self.observer.add_progress(frames.end().since(first));
                Ok(())
            })
        })
    }
}
