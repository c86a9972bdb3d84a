//! One pass of a backup: checks all logs, then copies the new records, then settings and cursors.
//!
//! Invariant: nothing is written before every log of the backup was found to be a prefix of its source.

use std::iter;
use std::ops::Range;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use indicatif::ProgressBar;

use super::mismatch;
use super::source::{Bounds, Source};
use super::stop::Stop;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::progress;
use crate::log::backup::{BackupDir, LogCopy, MAX_GAP_RECORDS};
use crate::log::{Catalog, Cursor, Frames, LogEntry, LogError, LogName, Offset};

pub(super) struct Options {
    pub(super) only: Option<LogName>,
    pub(super) prunes: bool,
    pub(super) accepts_loss: bool,
}

pub(super) struct Pass<'a> {
    pub(super) source: &'a dyn Source,
    pub(super) backup: &'a BackupDir,
    pub(super) path: &'a Path,
    pub(super) options: &'a Options,
    pub(super) context: &'a Context,
    pub(super) stop: &'a Stop,
}

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) logs: Vec<Copied>,
    /// The first damage that was found. The other logs were copied all the same.
    pub(super) damage: Option<Failure>,
}

/// What a pass has done to one log.
#[derive(Default)]
pub(super) struct Copied {
    pub(super) name: LogName,
    /// The durable records in the backup; `None` if the log was deleted.
    pub(super) offsets: Option<Range<Offset>>,
    pub(super) n_copied: u64,
    pub(super) n_lost: u64,
    pub(super) n_pruned: u64,
}

impl Copied {
    pub(super) const fn has_changed(&self) -> bool {
        self.offsets.is_none() || self.n_copied + self.n_lost + self.n_pruned > 0
    }
}

/// A log that may be copied.
struct Checked {
    /// With the cursors from before the bounds were read.
    entry: LogEntry,
    bounds: Bounds,
    /// The offsets in the backup, if that has the log.
    copied: Option<Range<Offset>>,
    /// Whether an id or a record shows that this is the backup's source.
    is_recognized: bool,
}

impl Checked {
    fn n_missing(&self) -> u64 {
        let Range { start, end } = self.bounds.offsets;
        end.since(self.copied.as_ref().map_or(start, |copied| copied.end.max(start)))
    }
}

impl Pass<'_> {
    pub(super) fn run(&self, shows_progress: bool) -> Result<Outcome, Failure> {
        let mut outcome = Outcome::default();
        match self.run_into(shows_progress, &mut outcome) {
            Ok(()) => Ok(outcome),
            // A signal is no failure of `--follow`, and must not hide damage.
            Err(failure) if failure.code == "interrupted" => Err(outcome.damage.unwrap_or(failure)),
            Err(failure) => Err(failure),
        }
    }

    fn run_into(&self, shows_progress: bool, outcome: &mut Outcome) -> Result<(), Failure> {
        let catalog = self.own(self.backup.catalog())?;
        let mut logs = self.source.logs(self.options.only.as_ref())?;
        // The backup's default log exists already, so retention must not get ahead of it.
        logs.sort_by_key(|log| !log.name.is_default());
        let mut checked = Vec::new();
        for log in &logs {
            self.stop.check()?;
            checked.extend(self.tolerate(log, self.check(log, &catalog), outcome)?);
        }
        let deleted = self.deleted(&catalog, &logs, &checked)?;
        let n_missing = checked.iter().map(Checked::n_missing).sum();
        let bar = match shows_progress {
            true => progress::of_records(self.context, "backup", n_missing),
            false => ProgressBar::hidden(),
        };
        let copied = checked.into_iter().map(|log| self.copy(log, &bar, outcome));
        let entries: Result<Vec<_>, _> = copied.filter_map(Result::transpose).collect();
        bar.finish_and_clear();
        self.own(self.backup.update(&entries?))?;
        for name in deleted {
            self.own(self.backup.delete(&name))?;
            outcome.logs.push(Copied { name, ..Copied::default() });
        }
        Ok(())
    }

    fn own<T>(&self, result: Result<T, LogError>) -> Result<T, Failure> {
        result.map_err(|error| mismatch::in_backup(&error, self.path))
    }

    /// Lets the pass continue if a log is damaged, or has been deleted meanwhile.
    fn tolerate<T>(
        &self,
        log: &LogEntry,
        result: Result<T, Failure>,
        outcome: &mut Outcome,
    ) -> Result<Option<T>, Failure> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(_) if self.options.only.is_none() && self.source.has_deleted(log) => Ok(None),
            Err(mut failure) if failure.exit == Exit::Damaged => {
                failure.message =
                    format!("{} isn't backed up whole: {}", log.name, failure.message);
                if outcome.damage.is_some() {
                    self.context.note(&failure.message);
                }
                outcome.damage.get_or_insert(failure.field("log", log.name.as_str()));
                Ok(None)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Fails unless the backup's log is a prefix of the source's.
    fn check(&self, log: &LogEntry, catalog: &Catalog) -> Result<Checked, Failure> {
        let entry = log.with_cursors(self.source.cursors(log)?);
        let Ok(own) = catalog.get(&log.name) else {
            let bounds = self.source.bounds(log, Offset(0))?;
            return Ok(Checked { entry, bounds, copied: None, is_recognized: false });
        };
        let copy = self.own(self.backup.open_log(own))?;
        let copied = copy.offsets();
        if own.id != log.id {
            return Err(mismatch::recreated(&log.name, &copied, self.path));
        }
        let bounds = self.source.bounds(log, copied.end)?;
        let Range { start: lowest, end: next } = bounds.offsets;
        if next < copied.end {
            return Err(mismatch::shorter(&log.name, &(next..copied.end)));
        }
        self.check_gap(log, copied.end..lowest)?;
        let is_equal = self.compare(log, &copy, lowest.max(copied.start)..copied.end)?;
        let is_recognized = is_equal || !log.name.is_default();
        Ok(Checked { entry, bounds, copied: Some(copied), is_recognized })
    }

    fn check_gap(&self, log: &LogEntry, lost: Range<Offset>) -> Result<(), Failure> {
        let is_accepted =
            || self.options.accepts_loss && lost.end.since(lost.start) <= MAX_GAP_RECORDS;
        if lost.is_empty() || is_accepted() { Ok(()) } else { Err(mismatch::gap(&log.name, &lost)) }
    }

    /// Compares the last of the `common` records, and the first. Steps back, ever further, from those that either side
    /// has lost. Returns whether any could be compared.
    fn compare(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        common: Range<Offset>,
    ) -> Result<bool, Failure> {
        let is_equal_before = |end: Offset| match self.source.frames(log, end..end) {
            Ok(frames) => self.follows(log, copy, end, &frames),
            // Retention has removed it meanwhile.
            Err(failure) if failure.code == "offset_out_of_range" => Ok(false),
            Err(failure) => Err(failure),
        };
        let steps = iter::once(0).chain((0..u64::BITS).map(|bit| 1 << bit));
        let ends = steps.map_while(|step| common.end.0.checked_sub(step).map(Offset));
        let mut is_equal = false;
        for end in ends.take_while(|end| *end > common.start) {
            is_equal = is_equal_before(end)?;
            if is_equal {
                break;
            }
        }
        Ok(!common.is_empty() && is_equal_before(common.start.next())? || is_equal)
    }

    /// Fails if the source has another record before `offset` than the backup. Returns whether both have one.
    fn follows(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        offset: Offset,
        frames: &Frames,
    ) -> Result<bool, Failure> {
        match self.own(copy.tag_before(offset))?.zip(frames.previous_tag) {
            Some((own, its)) if own != its => {
                Err(mismatch::other_record(&log.name, &copy.offsets(), Offset(offset.0 - 1)))
            }
            both => Ok(both.is_some()),
        }
    }

    /// The logs that are to be pruned.
    fn deleted(
        &self,
        catalog: &Catalog,
        listed: &[LogEntry],
        checked: &[Checked],
    ) -> Result<Vec<LogName>, Failure> {
        if !self.options.prunes || self.options.only.is_some() {
            return Ok(Vec::new());
        }
        let unlisted = catalog.logs().filter(|own| listed.iter().all(|log| log.id != own.id));
        let deleted = unlisted.filter(|own| self.source.has_deleted(own));
        let deleted = Vec::from_iter(deleted.map(|own| own.name.clone()));
        let is_trusted = checked.iter().any(|log| log.is_recognized);
        match deleted.first() {
            Some(first) if !is_trusted => Err(mismatch::nothing_in_common(first, self.path)),
            _ => Ok(deleted),
        }
    }

    /// Copies a log, and syncs it. Returns its entry for the backup's catalog, unless it has none.
    fn copy(
        &self,
        log: Checked,
        bar: &ProgressBar,
        outcome: &mut Outcome,
    ) -> Result<Option<LogEntry>, Failure> {
        let Checked { entry, bounds: Bounds { offsets: source, damage }, copied, .. } = log;
        let mut report = Copied { name: entry.name.clone(), ..Copied::default() };
        let is_current = |copied: &Range<Offset>| {
            copied.end == source.end && !(self.options.prunes && copied.start < source.start)
        };
        let (offsets, result) = match copied {
            Some(copied) if is_current(&copied) => (copied, Ok(())),
            _ => {
                let opened = self.open(&entry, copied.is_none());
                let Some(mut copy) = self.tolerate(&entry, opened, outcome)? else {
                    return Ok(None);
                };
                let result = self.catch_up(&entry, &mut copy, source.end, &mut report, bar);
                (self.own(copy.finish())?, result)
            }
        };
        self.tolerate(&entry, result.and(damage.map_or(Ok(()), Err)), outcome)?;
        let within =
            |cursor: &Cursor| Cursor { offset: cursor.offset.min(offsets.end), ..cursor.clone() };
        let entry = entry.with_cursors(entry.cursors().map(within));
        outcome.logs.push(Copied { offsets: Some(offsets), ..report });
        Ok(Some(entry))
    }

    fn open(&self, log: &LogEntry, is_new: bool) -> Result<LogCopy, Failure> {
        if is_new {
            let lowest = self.source.bounds(log, Offset(0))?.offsets.start;
            self.own(self.backup.create(log, lowest))?;
        }
        self.own(self.backup.open_log(log))
    }

    /// Copies the records before `end`. Retention may remove some of them meanwhile.
    fn catch_up(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        end: Offset,
        report: &mut Copied,
        bar: &ProgressBar,
    ) -> Result<(), Failure> {
        let mut lowest = self.source.bounds(log, end)?.offsets.start;
        loop {
            let next = copy.offsets().end;
            self.check_gap(log, next..lowest)?;
            self.own(copy.mark_lost(lowest))?;
            report.n_lost += copy.offsets().end.since(next);
            let failure = match self.transfer(log, copy, end, report, bar) {
                Err(failure) if failure.code == "offset_out_of_range" => failure,
                result => break result?,
            };
            lowest = self.source.bounds(log, end)?.offsets.start;
            if lowest <= copy.offsets().end {
                return Err(failure);
            }
        }
        if self.options.prunes {
            let before = copy.offsets().start;
            self.own(copy.prune(lowest))?;
            report.n_pruned = copy.offsets().start.since(before);
        }
        Ok(())
    }

    /// Reads on a second thread, while this one writes.
    fn transfer(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        end: Offset,
        report: &mut Copied,
        bar: &ProgressBar,
    ) -> Result<(), Failure> {
        let (source, mut from) = (self.source, copy.offsets().end);
        thread::scope(|scope| {
            let (sender, received) = mpsc::sync_channel(0);
            scope.spawn(move || {
                while from < end {
                    let frames = source.frames(log, from..end);
                    from = frames.as_ref().map_or(end, |frames| frames.next);
                    if sender.send(frames).is_err() {
                        return;
                    }
                }
            });
            received.into_iter().try_for_each(|frames| {
                self.stop.check()?;
                let (frames, first) = (frames?, copy.offsets().end);
                // The source may have been replaced since the last read.
                self.follows(log, copy, first, &frames)?;
                match copy.append(&frames) {
                    Err(LogError::EntryRefused { reason, .. }) => {
                        return Err(mismatch::rejected(&log.name, &(first..frames.next), &reason));
                    }
                    appended => self.own(appended)?,
                }
                report.n_copied += frames.next.since(first);
                bar.inc(frames.next.since(first));
                Ok(())
            })
        })
    }
}
