//! Brings a log that was checked up to date: copies its new records, prunes it, and finds the time of the copy.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::mpsc;
use std::thread;

use super::workers::Share;
use super::{BackupPass, Checked, Compared, Finished, Warning};
use crate::backup::error::BackupError;
use crate::backup::mismatch;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source::{Cut, SourceBounds};
use crate::error::StableCode;
use crate::log::copies::backup::LogCopy;
use crate::log::copies::backup::as_of::{AsOf, HiddenLogs};
use crate::log::{
    Catalog, Cursor, Frames, GapList, LogEntry, LogError, LogId, LogName, ONLY_GAPS, Offset,
};
use crate::text::time::now_us;
use crate::text::words::quoted;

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
    bounds: SourceBounds,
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
        bounds: &SourceBounds,
        prunes: bool,
        finished: &mut Finished,
    ) -> Result<(), BackupError> {
        if prunes {
            // Prune again. The pruning before the copy couldn't remove the segment that was then the newest, nor the
            // tombstones that have just been written for a gap.
            self.own(copy.prune(bounds.removed_to))?;
        }
        finished.loss = self.judge_start(log, copy, bounds)?;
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
    fn open(&self, log: &LogEntry, checked: Option<&SourceBounds>) -> Result<LogCopy, BackupError> {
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

/// Removes the records and the logs that the source has removed.
///
/// A source also lacks logs after a restore of one topic or of an older copy, and after damage to its catalog. So a log
/// counts as deleted only if the source has written down its id. A log with damage on either side isn't pruned, because
/// the damage may be why its source begins later.
impl BackupPass<'_> {
    /// Whether the run may remove records from this copy. Segments that the copy has lost are no obstacle once the
    /// source has removed them.
    pub(super) fn may_prune(&self, copy: &LogCopy, bounds: &SourceBounds) -> bool {
        let is_source_intact = bounds.damage.is_none() && bounds.removed_to == bounds.offsets.start;
        let is_copy_intact = copy.lost_end().is_none()
            && copy.lost_start().is_none_or(|lost| lost.end <= bounds.removed_to);
        self.options.prunes && is_source_intact && is_copy_intact
    }

    /// Removes the segments that the source has removed from the copies of these logs, and returns their starts.
    pub(super) fn prune_records(
        &self,
        logs: &[Checked],
    ) -> Result<Vec<(LogId, Offset)>, BackupError> {
        let mut starts = Vec::new();
        for log in logs.iter().filter(|log| log.has_prunable) {
            let mut copy = self.own(self.backup.open_log(&log.entry))?;
            let had_hole = copy.has_hole();
            let offsets =
                self.own(copy.prune(log.bounds.removed_to).and_then(|()| copy.finish()))?;
            // The count of pruned records begins after a hole.
            if had_hole {
                self.observer.note(&format!(
                    "log {}: the segments before the lost one are pruned, since the source has removed those records",
                    log.entry.name
                ));
            }
            starts.push((log.entry.id, offsets.start));
        }
        Ok(starts)
    }

    /// With `--prune`, deletes the copies of those `lacking` logs that the source has deleted, and warns of the others.
    /// Otherwise the first pass prints a note about each of them.
    pub(super) fn prune_logs(
        &self,
        lacking: &[LogName],
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        // Don't prune after a mismatch. The source may have been restored from an older backup that never had these
        // logs, and these may be their only copies.
        if !self.options.prunes || outcome.find_mismatch().is_some() {
            if is_first {
                for name in lacking {
                    let note = format!("the source no longer has {name}; the backup keeps it");
                    self.observer.note(&note);
                }
            }
            return Ok(());
        }
        if lacking.is_empty() {
            return Ok(());
        }

        let catalog = self.own(self.backup.catalog())?;
        let lacking = Vec::from_iter(lacking.iter().filter_map(|name| catalog.get(name).ok()));
        let ids = Vec::from_iter(lacking.iter().map(|log| log.id));
        let deleted_ids = BTreeSet::from_iter(self.source.deleted_among(&ids)?);
        let (deleted, kept): (Vec<_>, Vec<_>) =
            lacking.into_iter().partition(|log| deleted_ids.contains(&log.id));
        for log in deleted {
            self.own(self.backup.prune_log(log))?;
            outcome.logs.push(Copied { name: log.name.clone(), ..Copied::default() });
        }
        self.warn_of_kept(&kept, &*self.own(self.backup.catalog())?);
        Ok(())
    }

    /// Says once for each topic or partition that it is kept, and how to delete it.
    fn warn_of_kept(&self, kept: &[&LogEntry], catalog: &Catalog) {
        let kept_ids = BTreeSet::from_iter(kept.iter().map(|log| log.id));
        let mut topics = BTreeSet::new();
        for log in kept.iter().filter(|log| self.is_new_warning(log, Warning::Kept)) {
            let topic = log.name.topic_name();
            if topics.contains(&topic) {
                continue;
            }
            let is_whole = catalog.logs_of_topic(&topic).all(|log| kept_ids.contains(&log.id));
            let (kind, name) = if is_whole { ("topic", &topic) } else { ("log", &log.name) };
            let command = format!("{kind}s delete");
            let words = if name.as_str().starts_with('-') {
                format!("--yes -- {name}")
            } else {
                format!("{name} --yes")
            };
            tracing::warn!(
                "{kind} {name} isn't pruned: the source lacks it, but has no record of deleting it, so this may be \
                 its only copy. If it was deleted, `proglog -d {} {command} {words}` removes it from the backup",
                quoted(self.path.as_os_str())
            );
            if is_whole {
                topics.insert(topic);
            }
        }
    }
}

/// Decides up to which time a copy lacks no record, and which logs hold that time back.
///
/// A log has *stalled* if a pass has failed for it, even only for lack of old records, or if the copy has it and a flag
/// or an ACL leaves it out. So have the logs that an ACL has always hidden, unless they aren't wanted. A log that the
/// source no longer has hasn't stalled.
impl BackupPass<'_> {
    /// Stores the time that the source had before the cut was read, unless a log has stalled. The backup must have that
    /// cut. The pass was to copy the logs `selected`, and has left out the logs `excluded`.
    pub(super) fn store_time(
        &self,
        of_source: AsOf,
        selected: &[LogName],
        excluded: &[LogEntry],
        finished: &[Finished],
        outcome: &Outcome,
    ) -> Result<(), BackupError> {
        // The time would mark the directory as a copy, and so keep its own server from starting.
        if !outcome.has_only_damage() && self.backup.is_in_service() {
            return Ok(());
        }

        let current = finished.iter().filter(|log| log.is_complete).map(|log| &log.entry.name);
        let current = BTreeSet::from_iter(current);
        let failed = outcome.failures.iter().filter_map(BackupError::log);
        let mut stalled = BTreeSet::from_iter(failed.filter(|log| !current.contains(log)).cloned());
        stalled.extend(outcome.hidden.iter().cloned());
        let lacking = finished.iter().filter(|log| log.loss.is_some() || log.has_passed_cursor);
        stalled.extend(lacking.map(|log| log.entry.name.clone()));

        // Each of the copy's other logs is either left out, or gone from the source.
        let mut as_of = of_source;
        let catalog = self.own(self.backup.catalog())?;
        let selected = BTreeSet::from_iter(selected);
        let excluded_ids = BTreeSet::from_iter(excluded.iter().map(|log| log.id));
        let is_begun =
            |own: &&LogEntry| !own.name.is_default() || self.backup.has_default_records();
        let is_other =
            |own: &&LogEntry| !selected.contains(&own.name) && !stalled.contains(&own.name);
        let others = Vec::from_iter(catalog.logs().filter(is_begun).filter(is_other));
        let mut unlisted = Vec::new();
        for own in others {
            if excluded_ids.contains(&own.id) {
                stalled.insert(own.name.clone());
            } else if self.options.selects(&own.name) {
                // The pass has asked the source about this log, and hasn't failed.
                as_of.deleted.insert(own.name.clone());
            } else {
                unlisted.push(own);
            }
        }
        for (own, is_deleted) in self.ask_if_deleted(unlisted)? {
            let logs = if is_deleted { &mut as_of.deleted } else { &mut stalled };
            logs.insert(own.name.clone());
        }
        // A call that a signal has ended says nothing about its log.
        self.stop.check()?;

        if !stalled.is_empty() {
            as_of.time_us = as_of.time_us.min(self.time_of_stalled(&stalled));
        }
        let never_copied = excluded.iter().filter(|log| !stalled.contains(&log.name));
        as_of.excluded.extend(never_copied.map(|log| log.name.clone()));
        as_of.only = self.options.listed().cloned().or(as_of.only);
        as_of.deleted.retain(|log| catalog.get(log).is_ok());
        as_of.stalled.retain(|log| self.options.selects(log));
        as_of.stalled.extend(stalled);
        self.put_time(&as_of)
    }

    /// Adds what the copy doesn't get from a source with this cut. A source that is itself a copy has stated its own.
    pub(super) fn with_omissions(&self, mut as_of: AsOf, cut: &Cut) -> AsOf {
        as_of.has_stored_access |= cut.has_stored_access;
        let has_missing = cut.hides_logs || as_of.hidden == HiddenLogs::Missing;
        if self.options.only.is_some() {
            as_of.hidden = HiddenLogs::None;
        } else if has_missing && self.options.is_visible_only {
            as_of.hidden = HiddenLogs::Unwanted;
        } else if cut.hides_logs {
            as_of.hidden = HiddenLogs::Missing;
            as_of.time_us = as_of.time_us.min(self.time_of_hidden());
        }
        as_of
    }

    /// Notes a log that has kept the whole backup at its previous cut. A directory in service gets no mark for that.
    pub(super) fn store_overtaken(&self, log: &LogName) -> Result<(), BackupError> {
        if self.backup.is_in_service() {
            return Ok(());
        }
        let mut as_of = self.backup.as_of().unwrap_or_default();
        as_of.time_us = self.time_of_stalled(&BTreeSet::from([log.clone()]));
        as_of.stalled.insert(log.clone());
        self.put_time(&as_of)
    }

    fn put_time(&self, as_of: &AsOf) -> Result<(), BackupError> {
        self.own(self.backup.put_as_of(as_of))?;
        self.observer.note_time(as_of);
        Ok(())
    }

    /// The copy's previous time, unless that didn't include the hidden logs.
    fn time_of_hidden(&self) -> Option<u64> {
        let previous = self.backup.as_of()?;
        let were_left_out = previous.hidden == HiddenLogs::Unwanted || previous.only.is_some();
        if were_left_out { None } else { previous.time_us }
    }

    /// The copy's previous time, unless that didn't include one of these logs.
    fn time_of_stalled(&self, stalled: &BTreeSet<LogName>) -> Option<u64> {
        let previous = self.backup.as_of()?;
        let was_left_out = |log: &LogName| {
            previous.excluded.contains(log)
                || previous.only.as_ref().is_some_and(|only| !only.covers(log))
        };
        let were_left_out = stalled.difference(&previous.stalled).any(was_left_out);
        if were_left_out { None } else { previous.time_us }
    }
}
