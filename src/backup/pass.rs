//! One pass of a backup. It reads the source's catalog, checks all logs, prunes what the source has removed, copies the
//! new records, and finally writes the settings, cursors and transactions of that catalog.
//!
//! Invariants
//! - The backup of a log is changed only after a check has shown that it matches the start of the source's log. A log
//!   that fails doesn't stop the others.
//! - If the source differs from the backup, has no log or record in common with it, and has deleted none of its logs,
//!   it may be the wrong source, and the pass changes nothing.
//! - Several logs may be checked or copied at once, but each step ends for all logs before the next one begins.

mod check;
mod copy;
mod losses;
mod workers;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::path::{Path, PathBuf};

use self::workers::Budget;
use super::error::BackupError;
use super::observer::{Observer, Stop};
use super::outcome::{Copied, Outcome};
use super::session::{Options, Session, open_backup};
use super::source::{self, Cut, Source, SourceBounds, SourceListing};
use crate::backup::mismatch;
use crate::error::ErrorClass;
use crate::locks::Mutex;
use crate::log::copies::backup::as_of::HiddenLogs;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::backup::{BackupDir, LogCopy};
use crate::log::{Catalog, LogEntry, LogError, LogId, LogName, Offset};
use crate::text::time::now_us;
use crate::text::words::counted;

/// How often a pass begins again because the source's compaction has overtaken it. Each attempt copies only what is new.
const MAX_ATTEMPTS: usize = 20;

/// The same for retention. Here each attempt may copy a whole log again.
const MAX_OUTRUN_ATTEMPTS: usize = 5;

/// Why a copy is set aside. Nothing tells the two causes apart, since each gives the log a new id.
const REPLACED: &str = "was replaced in the source, by an undo or by a new topic of that name";

/// The passes of one run, from a directory or a server.
pub(crate) struct BackupPass<'a> {
    pub(crate) source: &'a dyn Source,
    pub(crate) backup: &'a BackupDir,
    path: &'a Path,
    options: &'a Options,
    observer: &'a dyn Observer,
    stop: &'a Stop,
    /// The logs whose copies the present pass has created. While one is empty, it may begin later without a gap.
    created: Mutex<BTreeSet<LogId>>,
    /// The warnings that this run has given.
    warned: Mutex<BTreeSet<(LogId, Warning)>>,
    transfers: Budget,
}

/// The warnings that a run gives only once for each log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Warning {
    LossInSource,
    LateStart,
    LostEnd,
    Kept,
}

/// A log whose new records are copied and synced, as far as that has succeeded.
#[derive(Default)]
pub(crate) struct Finished {
    /// The log's entry for the backup's catalog.
    entry: LogEntry,
    /// The offset up to which the source had compacted the new frames.
    compacted_to: Offset,
    /// Whether the copy has stopped before a transaction that began after the source's outcomes were read.
    has_stopped: bool,
    /// Whether the copy has to be packed once the backup's catalog has its transactions.
    needs_packing: bool,
    /// Whether the copy lacks records that a cursor of the cut has yet to read, since they were deleted after the cut.
    has_passed_cursor: bool,
    /// Whether the copy has got all of the source's records.
    is_complete: bool,
    /// The failure to report if the copy has got the new records, but lacks older ones.
    loss: Option<BackupError>,
    /// The copy's start, if it lacks no older record that it should have. Later passes compare their start with it.
    begun_at: Option<Offset>,
}

impl Finished {
    fn unchanged(log: &LogEntry) -> Finished {
        let mut entry = log.clone();
        entry.numbers = log.numbers.without_aborts();
        Finished { entry, ..Finished::default() }
    }
}

/// A log that has passed the check against its source, and may be copied.
pub(crate) struct Checked {
    /// The log's catalog entry in the source. Its cursors were read before `bounds`, so they don't point at records
    /// that were appended later.
    entry: LogEntry,
    bounds: SourceBounds,
    /// The log's offsets in the backup before this pass. `None` if the backup doesn't have the log yet.
    copied: Option<Range<Offset>>,
    compared: Compared,
    /// The folder of an older log of this name, if this pass has set that aside.
    set_aside: Option<PathBuf>,
    /// Whether the backup has the outcomes of all transactions that `entry` has decided.
    has_outcomes: bool,
    /// Whether the source has lost all segments of the log, and `--accept-loss` accepts that.
    is_lost: bool,
    /// Whether the copy lacks nothing at its start or its end, and has saved its bounds.
    is_sound: bool,
    /// Whether the check allows the run to remove records from the copy.
    may_prune: bool,
    /// Whether there is also something to remove.
    has_prunable: bool,
}

/// How far a copy could be compared with its source.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Compared {
    /// The copy has only gaps, and so does its source at those offsets.
    OnlyGaps,
    /// The copy and its source have no record in common.
    Nothing,
    /// The copy and its source have a record in common, but records after it are lost or damaged.
    Beginning,
    ToEnd,
}

impl Checked {
    /// A log of which the backup has no copy to continue.
    const fn new(entry: LogEntry, bounds: SourceBounds) -> Checked {
        Checked {
            entry,
            bounds,
            copied: None,
            compared: Compared::Nothing,
            set_aside: None,
            has_outcomes: false,
            is_lost: false,
            is_sound: false,
            may_prune: true,
            has_prunable: false,
        }
    }

    fn n_missing(&self) -> u64 {
        let Range { start, end } = self.bounds.offsets;
        end.since(self.copied.as_ref().map_or(start, |copied| copied.end.max(start)))
    }

    fn is_current(&self) -> bool {
        self.has_outcomes
            && self.is_sound
            && !self.has_prunable
            && self.copied.as_ref().is_some_and(|copied| copied.end == self.bounds.offsets.end)
    }
}

/// Opens the destination for a directory or a server. It is created only if the source has something to copy.
pub(crate) fn open_destination(
    path: &Path,
    source: &dyn Source,
    options: &Options,
    observer: &dyn Observer,
) -> Result<BackupDir, BackupError> {
    let logs = source::listing(source, options.listed())?.logs;
    if !logs.iter().any(|log| options.selects(&log.name)) {
        return Err(BackupError::AllExcluded);
    }

    for name in
        options.excluded.iter().filter(|name| !logs.iter().any(|log| name.covers(&log.name)))
    {
        observer.note(&format!("--exclude {name} matches no log"));
    }
    if options.only.as_ref().is_none_or(|only| !only.is_partition()) {
        observer.note_topics(&logs);
    }

    let default = logs.iter().find(|log| log.name.is_default());
    let first_offset = match default.map(|log| source.bounds_to_copy(log, Offset(0))) {
        Some(Ok(bounds)) => bounds.offsets.start,
        Some(Err(failure)) if logs.len() == 1 || !failure.is_of_one_log() => return Err(failure),
        // If only the default log can't be read, continue: the pass reports that failure and copies the other logs.
        _ => Offset(0),
    };

    let backup = open_backup(path, options, first_offset)?;
    if backup.is_of_kafka() {
        return Err(BackupError::BackupOfKafka { backup: path.to_owned() });
    }
    // A server's producers could end transactions that the source's outcomes have decided otherwise.
    if backup.catalog().is_ok_and(|catalog| catalog.has_own_transactional_ids()) {
        return Err(BackupError::DirectoryOfServer { backup: path.to_owned() });
    }

    if !options.is_restore {
        backup.omit_cluster_id();
    }
    Ok(backup)
}

impl<'a> BackupPass<'a> {
    pub(crate) fn new(session: Session<'a>, source: &'a dyn Source) -> BackupPass<'a> {
        let Session { backup, path, options, observer, stop } = session;
        let created = Mutex::new(BTreeSet::from_iter(backup.is_new.then(LogId::default)));
        BackupPass {
            source,
            backup,
            path,
            options,
            observer,
            stop,
            created,
            warned: Mutex::default(),
            transfers: Budget::default(),
        }
    }

    /// Runs the pass. Returns an error only for a failure that concerns all logs. The failures of single logs are added
    /// to `outcome`.
    pub(crate) fn run(&self, is_first: bool, outcome: &mut Outcome) -> Result<(), BackupError> {
        for n_attempts in 1.. {
            let earlier = mem::take(outcome).logs;
            let overtaken = self.attempt(is_first, n_attempts, outcome)?;
            outcome.add_earlier(earlier);
            match overtaken {
                Some(_) if n_attempts < MAX_ATTEMPTS => continue,
                Some(log) => {
                    self.store_overtaken(&log)?;
                    outcome.failures.push(BackupError::Overtaken { log });
                }
                None => {}
            }
            break;
        }
        self.created.lock().clear();
        self.session().warn_of_unfinished(is_first, outcome)
    }

    /// Runs the pass of a restore, and then aborts the transactions that the backup hasn't decided. If the process is
    /// killed in between, the copy is complete, and its next writer aborts them.
    pub(crate) fn restore(&self, outcome: &mut Outcome) -> Result<(), BackupError> {
        self.run(true, outcome)?;
        if outcome.failures.is_empty() { self.own(self.backup.settle()) } else { Ok(()) }
    }

    /// Copies one cut. If compaction, retention or a deletion has overtaken a log, leaves the backup at its previous
    /// cut, and returns that log.
    fn attempt(
        &self,
        is_first: bool,
        n_attempts: usize,
        outcome: &mut Outcome,
    ) -> Result<Option<LogName>, BackupError> {
        let is_first_attempt = n_attempts == 1;
        let catalog = self.own(self.backup.catalog())?;
        // The pass ends by removing stored rules and users, which must not happen to an unrelated server's.
        if !catalog.access().is_empty()
            && !self.recognizes_source(&catalog)?
            && !self.has_restored(&catalog)?
        {
            return Err(BackupError::OtherServersAccess { backup: self.path.to_owned() });
        }

        let only = self.options.listed();
        // The time comes before the cut, so that the copy gets all that the source had acknowledged by then.
        let as_of = self.source.as_of(now_us());
        // The logs are listed after the cut, so that none of its transactions is in a log that the list lacks.
        let cut = &self.source.cut(only)?;
        let SourceListing { logs: listed, lost_catalog } = source::listing(self.source, only)?;
        let (logs, excluded): (Vec<_>, Vec<_>) =
            listed.into_iter().partition(|log| self.options.selects(&log.name));

        let shows_notes = is_first && is_first_attempt;
        if shows_notes {
            self.note_omissions(cut, &excluded);
        }

        let names = Vec::from_iter(logs.iter().map(|log| log.name.clone()));
        let checked = self.prepare(logs, cut, &catalog, shows_notes, outcome)?;
        if lost_catalog.is_some() {
            // Such a server can't say which of the backup's other logs it has deleted.
            outcome.failures.retain(|failure| !matches!(failure, BackupError::Unlisted { .. }));
        }
        if let Some(baselines) = &cut.baselines {
            self.own(self.backup.add_baselines(baselines))?;
        }
        if cut.allows_columns && (cut.has_columns || self.backup.compresses) {
            self.own(self.backup.mark_columns())?;
        }
        let mut finished = self.copy_all(checked, is_first, outcome)?;
        self.note_beginnings(&finished)?;

        if is_first && is_first_attempt {
            self.note_stopped(&finished);
        }

        if let Some(log) = self.find_overtaken(cut, &finished)? {
            return Ok(Some(log.clone()));
        }
        if let Some(log) = find_worth_another_attempt(&finished, n_attempts, outcome) {
            return Ok(Some(log.clone()));
        }

        self.write_cut(cut, &finished)?;
        self.mark_finished(&names, &excluded, &finished)?;
        let as_of = self.with_omissions(as_of, cut);
        let lacks_hidden = cut.hides_logs && as_of.hidden == HiddenLogs::Missing;
        let stored_time = match lost_catalog {
            None => self.store_time(as_of, &names, &excluded, &finished, outcome),
            Some(_) => Ok(()),
        };
        if cut.has_transactions() {
            note_failed(outcome);
            note_missing_ids(cut, &finished, outcome);
        }

        self.pack_decided(&finished, is_first, outcome)?;
        report_passed_cursors(&finished, outcome);
        losses::report_lacking(&mut finished, outcome);
        // A full disk may have refused the time, and needs the packing above most.
        stored_time?;
        self.ensure_id(outcome)?;
        self.clear_access(&catalog, outcome)?;
        self.session().finish_first_copy(&catalog, outcome)?;
        // These concern no log that the backup has, so they leave no copy unfinished.
        outcome.may_recover |= lacks_hidden || lost_catalog.is_some();
        outcome.failures.extend(lacks_hidden.then_some(BackupError::HiddenLogs));
        outcome.failures.extend(lost_catalog);
        Ok(None)
    }

    /// Removes the rules and users of a server that has run on the backup. Nothing updates them here, so the next
    /// takeover would revive those that the source has deleted since. They stay after any failure but damage, since that
    /// server may then have records of its own, and may still be needed.
    fn clear_access(&self, catalog: &Catalog, outcome: &Outcome) -> Result<(), BackupError> {
        if outcome.has_only_damage() && !catalog.access().is_empty() {
            self.own(self.backup.clear_access())?;
            self.observer.warn(
                "the ACL rules and users that a server had stored in the backup's directory are removed, because a \
                 backup has none",
            );
        }
        Ok(())
    }

    /// Gives a backup its id, unless another run has to finish the default log. No run can copy past damage.
    fn ensure_id(&self, outcome: &Outcome) -> Result<(), BackupError> {
        let leaves_default_unfinished = |failure: &BackupError| {
            failure.log().is_some_and(LogName::is_default)
                && (failure.class() != ErrorClass::Damaged || failure.is_outrun())
        };
        if self.options.is_restore || outcome.failures.iter().any(leaves_default_unfinished) {
            return Ok(());
        }
        self.own(self.backup.ensure_id())
    }

    /// Checks the listed logs and the source, and prunes the backup. Returns the logs that may be copied.
    fn prepare(
        &self,
        mut logs: Vec<LogEntry>,
        cut: &Cut,
        catalog: &Catalog,
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<Vec<Checked>, BackupError> {
        // Copy the default log first, because its copy was created when the backup was opened.
        logs.sort_by_key(|log| !log.name.is_default());
        outcome.n_logs = logs.len();

        let results = self.with_workers(Vec::from_iter(&logs), outcome, |log, outcome| {
            let entry = cut.entry(log);
            let result =
                self.check(&entry, catalog).or_else(|failure| self.admit_lost_log(entry, failure));
            let start = source_start(&result).map(|start| (log.id, start));
            Ok((start, self.tolerate(log, result, outcome)?))
        })?;
        let starts = Vec::from_iter(results.iter().filter_map(|(start, _)| *start));
        let mut checked = Vec::from_iter(results.into_iter().filter_map(|(_, log)| log));

        let deleted = self.check_source(catalog, &logs, outcome)?;
        let (replaced, deleted) = find_replaced(catalog, &logs, &checked, deleted);
        // Pruning comes first, since it may have to free a full disk.
        let pruned_to = self.prune_records(&checked)?;
        self.prune_logs(&deleted, is_first, outcome)?;
        self.own(self.backup.note_beginnings(&pruned_to))?;
        self.set_aside(replaced, &mut checked, outcome)?;

        if !self.options.is_restore {
            self.own(self.backup.note_source_starts(&starts))?;
            let new = checked.iter().filter(|log| log.copied.is_none()).map(|log| log.entry.id);
            self.own(self.backup.forget_pruned(&new.collect()))?;
        }
        Ok(checked)
    }

    fn copy_all(
        &self,
        checked: Vec<Checked>,
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<Vec<Finished>, BackupError> {
        if is_first {
            self.observer.begin_progress(checked.iter().map(Checked::n_missing).sum());
        }
        // The other partitions of a topic are stored with the codec that its first one has put into the catalog.
        let checked_names = checked.iter().map(|log| log.entry.name.clone());
        let positions = BTreeMap::from_iter(checked_names.zip(0_usize..));
        let (firsts, others): (Vec<_>, Vec<_>) =
            checked.into_iter().partition(|log| log.entry.name.partition_number() == 0);
        let copy = |log: Checked, outcome: &mut Outcome| self.copy(log, is_first, outcome);
        let finished =
            [firsts, others].into_iter().map(|logs| self.with_workers(logs, outcome, copy));
        let finished: Result<Vec<_>, _> = finished.collect();
        self.observer.end_progress();

        outcome.logs.sort_by_key(|log| positions.get(&log.name));
        Ok(finished?.into_iter().flatten().flatten().collect())
    }

    /// Converts the result of an operation on the backup's own files, as opposed to the source's.
    fn own<T>(&self, result: Result<T, LogError>) -> Result<T, BackupError> {
        self.session().own(result)
    }

    const fn session(&self) -> Session<'_> {
        let &BackupPass { backup, path, options, observer, stop, .. } = self;
        Session { backup, path, options, observer, stop }
    }

    /// Lets the pass continue after a failure that concerns only this log: adds the failure to `outcome`, and returns
    /// `None`. If the source has deleted the log meanwhile, the failure isn't reported.
    fn tolerate<T>(
        &self,
        log: &LogEntry,
        result: Result<T, BackupError>,
        outcome: &mut Outcome,
    ) -> Result<Option<T>, BackupError> {
        let failure = match result {
            Ok(value) => return Ok(Some(value)),
            Err(failure) if !failure.is_of_one_log() => return Err(failure),
            Err(_) if self.options.only.is_none() && source::has_deleted(self.source, log) => {
                return Ok(None);
            }
            Err(failure) => failure,
        };
        outcome.failures.push(failure.in_log(&log.name));
        Ok(None)
    }

    /// Fails if this may not be the source from which the backup was made. Otherwise returns the logs of the backup
    /// that the source lacks.
    fn check_source(
        &self,
        catalog: &Catalog,
        listed: &[LogEntry],
        outcome: &mut Outcome,
    ) -> Result<Vec<LogName>, BackupError> {
        let selected = catalog.logs().filter(|own| self.options.selects(&own.name));
        let listed_ids = BTreeSet::from_iter(listed.iter().map(|log| log.id));
        let unlisted = selected.filter(|own| !listed_ids.contains(&own.id));
        let mut lacking = Vec::new();
        for (own, is_deleted) in self.ask_if_deleted(unlisted.collect())? {
            if is_deleted {
                lacking.push(own.name.clone());
            } else if !own.name.is_default() || self.backup.has_default_records() {
                if self.options.accepts_loss {
                    outcome.hidden.push(own.name.clone());
                } else {
                    outcome.failures.push(BackupError::Unlisted { log: own.name.clone() });
                    outcome.may_recover = true;
                }
            }
        }

        let mismatch = outcome.find_mismatch();
        let is_doubtful = mismatch.is_some() || !lacking.is_empty();
        if is_doubtful
            && !self.recognizes_source(catalog)?
            && (mismatch.is_some() || !self.has_restored(catalog)?)
            && !self.is_deletion_noted_soon(catalog)?
        {
            return Err(match mismatch {
                Some(number) => outcome.failures.remove(number),
                None => BackupError::NothingInCommon {
                    log: lacking[0].clone(),
                    backup: self.path.to_owned(),
                },
            });
        }

        // A log that was deleted and created again doesn't count as deleted. Its old copy is set aside later, not
        // pruned.
        let listed_names = BTreeSet::from_iter(listed.iter().map(|log| &log.name));
        lacking.retain(|name| !listed_names.contains(name));
        Ok(lacking)
    }

    /// Pairs each of these logs of the backup with whether the source certainly lacks it.
    fn ask_if_deleted<'l>(
        &self,
        logs: Vec<&'l LogEntry>,
    ) -> Result<Vec<(&'l LogEntry, bool)>, BackupError> {
        self.with_workers(logs, &mut Outcome::default(), |log, _| {
            Ok((log, source::has_deleted(self.source, log)))
        })
    }

    /// Calls `work` for each item, for several at once if the source is a server.
    fn with_workers<I: Send, T: Send>(
        &self,
        items: Vec<I>,
        outcome: &mut Outcome,
        work: impl Fn(I, &mut Outcome) -> Result<T, BackupError> + Sync,
    ) -> Result<Vec<T>, BackupError> {
        workers::run(self.options.is_concurrent, self.stop, items, outcome, work)
    }

    /// Whether this run has yet to give this warning about a log. The caller then gives it.
    fn is_new_warning(&self, log: &LogEntry, warning: Warning) -> bool {
        self.warned.lock().insert((log.id, warning))
    }

    /// Sets logs of the backup aside, those of each topic in one step.
    fn set_aside(
        &self,
        mut logs: Vec<LogEntry>,
        checked: &mut [Checked],
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        logs.sort_by_cached_key(|log| log.name.topic_name());
        for of_topic in logs.chunk_by(|one, next| one.name.topic() == next.name.topic()) {
            self.session().set_aside(of_topic, REPLACED)?;
        }
        let mut by_name =
            BTreeMap::from_iter(checked.iter_mut().map(|new| (new.entry.name.clone(), new)));
        for old in logs {
            let set_aside = Some(self.backup.path_of(&old));
            match by_name.get_mut(&old.name) {
                Some(new) => new.set_aside = set_aside,
                None => {
                    outcome.logs.push(Copied { name: old.name, set_aside, ..Copied::default() })
                }
            }
        }
        Ok(())
    }
}

/// Finds a log that has lost a race with its source's retention or deletions, and may win it with a newer cut. After
/// the last attempt, such a log fails alone.
fn find_worth_another_attempt<'a>(
    finished: &'a [Finished],
    n_attempts: usize,
    outcome: &'a mut Outcome,
) -> Option<&'a LogName> {
    outcome.may_recover |= outcome.failures.iter().any(BackupError::is_outrun);
    if let Some(failure) = outcome.failures.iter().find(|failure| failure.is_outrun())
        && n_attempts < MAX_OUTRUN_ATTEMPTS
    {
        return failure.log();
    }
    if n_attempts >= MAX_ATTEMPTS {
        return None;
    }
    finished.iter().find(|log| log.has_passed_cursor).map(|log| &log.entry.name)
}

/// Finds the logs of the backup that the source has created again, and the `deleted` partitions of the topics that it
/// has created again. Also returns the other deleted logs.
///
/// Once one new partition has passed its check, all old ones go, so that no copy mixes two topics.
fn find_replaced(
    own: &Catalog,
    listed: &[LogEntry],
    checked: &[Checked],
    deleted: Vec<LogName>,
) -> (Vec<LogEntry>, Vec<LogName>) {
    let is_new = |log: &&LogEntry| own.get(&log.name).is_ok_and(|old| old.id != log.id);
    let passed = checked.iter().map(|log| &log.entry).filter(is_new);
    let topics = BTreeSet::from_iter(passed.map(|log| log.name.topic()));
    let new = listed.iter().filter(is_new).filter(|log| topics.contains(log.name.topic()));
    let names = BTreeSet::from_iter(new.map(|log| log.name.clone()));
    let (surplus, others): (Vec<_>, Vec<_>) =
        deleted.into_iter().partition(|name| names.contains(&name.topic_name()));
    let replaced = names.iter().chain(&surplus).filter_map(|name| own.get(name).ok());
    (replaced.cloned().collect(), others)
}

/// The most logs that a note names.
const MAX_NAMED_LOGS: usize = 10;

/// Makes a backup a cut, by the rule of `src/log/copies/backup/cut.rs`.
///
/// The source's catalog, as the pass has first read it, defines the cut. The copy's catalog gets its cursors and its
/// numbers in one write, after all frames. Until then, the frames of newer transactions count as undecided in the copy,
/// so a backup that is killed still reads and restores as the previous cut.
impl BackupPass<'_> {
    /// Reads the offsets of a source's log, and then its outcomes. A log that has never been in a transaction as of the
    /// cut has none to read, unless the caller `needs_outcomes`. A copy without outcomes stops at the first frame of a
    /// transaction.
    fn read_source(
        &self,
        log: &LogEntry,
        seen: Offset,
        needs_outcomes: bool,
    ) -> Result<(SourceBounds, SourceOutcomes), BackupError> {
        let mut bounds = self.source.bounds_to_copy(log, seen)?;
        let of_outcomes = |cause: BackupError| match cause.class() {
            ErrorClass::Damaged => BackupError::LostOutcomes { cause: Box::new(cause) },
            _ => cause,
        };
        self.source.check_outcomes(log).map_err(of_outcomes)?;
        // A restore takes all frames, or backups of the restored log couldn't continue into the same directory.
        if log.numbers.is_unused() && !needs_outcomes && !self.options.is_restore {
            return Ok((bounds, SourceOutcomes::unused()));
        }
        let outcomes = self.source.outcomes(log, bounds.offsets.end).map_err(of_outcomes)?;
        // Records whose aborts the source has dropped count as removed, even if it still has some of them.
        let start = bounds.offsets.start.max(outcomes.complete_from());
        if bounds.removed_to == bounds.offsets.start {
            bounds.removed_to = start;
        }
        bounds.offsets.start = start;
        Ok((bounds, outcomes))
    }

    /// Fails if the source and the copy disagree about a transaction.
    fn check_outcomes(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        outcomes: &SourceOutcomes,
    ) -> Result<(), BackupError> {
        let Some(conflict) = self.own(copy.find_conflict(outcomes))? else { return Ok(()) };
        Err(mismatch::other_transactions(&log.name, &copy.offsets(), conflict))
    }

    /// Adds the source's outcomes to those of the copy, after the check for a gap.
    fn merge_outcomes(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        outcomes: &SourceOutcomes,
    ) -> Result<(), BackupError> {
        self.check_outcomes(log, copy, outcomes)?;
        let was_unused = copy.numbers().is_unused();
        let n_forgotten = self.own(copy.merge_outcomes(outcomes))?;
        if was_unused && !copy.numbers().is_unused() {
            self.own(self.backup.put_first_numbers(&log.name, copy.numbers()))?;
        }
        if n_forgotten > 0 {
            tracing::warn!(
                "the backup of {} has aborted {} that began before the gap, because the source no longer knows the \
                 outcome",
                log.name,
                counted(n_forgotten as u64, "transaction")
            );
        }
        Ok(())
    }

    /// Finds a log whose new frames the source may have compacted in favor of records that the cut hasn't decided.
    fn find_overtaken<'a>(
        &self,
        cut: &Cut,
        logs: &'a [Finished],
    ) -> Result<Option<&'a LogName>, BackupError> {
        let is_beyond = |log: &&Finished| cut.decided(&log.entry).is_overtaken(log.compacted_to);
        if !logs.iter().any(|log| is_beyond(&log)) {
            return Ok(None);
        }
        // If a log's numbers are still those of the cut, no transaction has ended since, so compaction has relied
        // only on commits that the cut has, too.
        let now = self.source.cut(self.options.listed())?;
        let numbers_in = |cut: &Cut, log: &Finished| cut.entry(&log.entry).numbers.without_aborts();
        let has_changed = |log: &&Finished| numbers_in(&now, log) != numbers_in(cut, log);
        Ok(logs.iter().filter(is_beyond).find(has_changed).map(|log| &log.entry.name))
    }

    /// Gives the copy's catalog the entries of these logs and the cut's transactional ids, in one write.
    fn write_cut(&self, cut: &Cut, logs: &[Finished]) -> Result<(), BackupError> {
        let entries = Vec::from_iter(logs.iter().map(|log| log.entry.clone()));
        if self.options.is_restore {
            let ids = cut.ids.clone().renewed(now_us());
            return self.own(self.backup.update(&entries, Some(&ids)));
        }
        self.session().update(&entries, Some(&cut.ids))
    }

    /// Compacts the logs with transactions. That has to wait for the copy's new catalog, which says which
    /// of their records are committed.
    fn pack_decided(
        &self,
        logs: &[Finished],
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        for Finished { entry, .. } in logs.iter().filter(|log| log.needs_packing) {
            let packed = self.own(self.backup.open_log(entry)).and_then(|mut copy| {
                let packed = self.pack(entry, &mut copy, true, is_first);
                self.own(copy.finish()).and(packed)
            });
            self.tolerate(entry, packed, outcome)?;
        }
        Ok(())
    }

    /// Names the logs whose newest records were left for the next run. A node's directory may lag by a minute.
    fn note_stopped(&self, logs: &[Finished]) {
        for log in logs.iter().filter(|log| log.has_stopped).take(MAX_NAMED_LOGS) {
            self.observer.note(&format!(
                "the copy of {} ends before a transaction that is newer than the source's catalog; the next run \
                 continues there",
                log.entry.name
            ));
        }
    }

    /// Says what the source has that the copy doesn't get.
    fn note_omissions(&self, cut: &Cut, excluded: &[LogEntry]) {
        if cut.has_transactions() {
            self.note_left_out(excluded);
        }
        if cut.has_stored_access {
            self.observer.note(
                "the source's stored ACL rules and users aren't copied: `proglog acl export` saves the rules, and \
                 passwords have to be set again after a restore",
            );
        }
    }

    /// Says that the logs which `--log` or `--exclude` leave out aren't part of the cut.
    fn note_left_out(&self, excluded: &[LogEntry]) {
        let names = excluded.iter().take(MAX_NAMED_LOGS).map(|log| log.name.to_string());
        let mut names = Vec::from_iter(names);
        if excluded.len() > MAX_NAMED_LOGS {
            names.push(format!("{} more", excluded.len() - MAX_NAMED_LOGS));
        }
        names.extend(self.options.only.as_ref().map(|only| format!("all logs outside of {only}")));
        if !names.is_empty() {
            self.observer.note(&format!(
                "the source has transactions, and the backup may lack their records and cursors in the logs that it \
                 leaves out: {}",
                names.join(", ")
            ));
        }
    }
}

/// Adds to the failure of each log that the log isn't part of the cut.
fn note_failed(outcome: &mut Outcome) {
    let failures = outcome.failures.drain(..);
    outcome.failures =
        failures.map(|cause| BackupError::OutsideOfCut { cause: Box::new(cause) }).collect();
}

/// Marks the logs with transactions if a server hasn't sent all its transactional ids. That is no failure, since
/// nothing tells whether those ids have written to these logs.
fn note_missing_ids(cut: &Cut, logs: &[Finished], outcome: &mut Outcome) {
    if cut.ids.n_hidden == 0 {
        return;
    }
    let with_transactions = logs.iter().filter(|log| !log.entry.numbers.is_unused());
    let names = BTreeSet::from_iter(with_transactions.map(|log| &log.entry.name));
    for log in outcome.logs.iter_mut().filter(|log| names.contains(&log.name)) {
        log.may_lack_ids = true;
    }
}

/// Follows Kafka's DeleteRecords. What a client has deleted is no gap, and must not return with a restore.
impl BackupPass<'_> {
    /// The first of the `missing` offsets, which neither the copy nor the source has, that wasn't deleted.
    fn end_of_deleted(
        &self,
        log: &LogEntry,
        missing: Range<Offset>,
    ) -> Result<Offset, BackupError> {
        let mut deleted_to = log.deleted_to;
        if deleted_to.max(missing.start) < missing.end {
            // The deletion may be newer than the cut.
            deleted_to = self.source.cut(Some(&log.name))?.entry(log).deleted_to;
        }
        Ok(deleted_to.min(missing.end).max(missing.start))
    }

    /// Fits the deletions of the cut to a copy that had the offsets `before`, and now has the offsets `after`.
    fn follow_deletions(
        &self,
        finished: &mut Finished,
        before: Option<&Range<Offset>>,
        after: &Range<Offset>,
    ) -> Result<(), BackupError> {
        let entry = &mut finished.entry;
        let of_cut = entry.deleted_to;
        let of_copy = self.own(self.backup.catalog())?.deleted_to(&entry.name);
        entry.deleted_to = of_cut.min(after.end).max(of_copy);
        let start = after.start.max(of_copy);
        let has_moved =
            before.is_none_or(|before| before.start < after.start || before.end < start);
        finished.has_passed_cursor = has_moved
            && entry.deleted_to > Offset(0)
            && entry.cursors().any(|cursor| (of_cut..start).contains(&cursor.offset));
        Ok(())
    }
}

/// Fails the logs in which a consumer would skip records after a restore. Their cut is stored even so, because the
/// cursors of the previous one are further behind.
fn report_passed_cursors(logs: &[Finished], outcome: &mut Outcome) {
    for log in logs.iter().filter(|log| log.has_passed_cursor) {
        outcome.failures.push(BackupError::PassedCursor { log: log.entry.name.clone() });
        outcome.may_recover = true;
    }
}

/// What a pass leaves for a later restore: which topics are copied completely, and where the source's logs begin.
impl BackupPass<'_> {
    /// Removes the marks of the topics whose `listed` logs are all complete. The backup must have the pass's cut.
    fn mark_finished(
        &self,
        listed: &[LogName],
        excluded: &[LogEntry],
        finished: &[Finished],
    ) -> Result<(), BackupError> {
        if self.options.is_rescue {
            return Ok(());
        }
        let complete = finished.iter().filter(|log| log.is_complete).map(|log| &log.entry.name);
        let complete = BTreeSet::from_iter(complete);
        // A run that leaves out partitions can't vouch for a copy that an earlier run has left marked.
        let partition = self.options.listed().filter(|only| only.partition_number() > 0);
        let narrowed = excluded.iter().map(|log| &log.name).chain(partition);
        let narrowed = BTreeSet::from_iter(narrowed.map(|name| name.topic()));
        let created = self.created.lock().clone();
        let doubtful = finished.iter().map(|log| &log.entry).filter(|log| {
            narrowed.contains(log.name.topic())
                && !created.contains(&log.id)
                && self.backup.is_unfinished(log)
        });
        let doubtful = doubtful.map(|log| &log.name);
        let lacking = listed.iter().filter(|name| !complete.contains(name)).chain(doubtful);
        let unfinished = BTreeSet::from_iter(lacking.map(|name| name.topic()));
        for log in finished.iter().filter(|log| !unfinished.contains(log.entry.name.topic())) {
            self.own(self.backup.mark_finished(&log.entry))?;
        }
        Ok(())
    }
}

/// The start offset to note for a log after its check, or 0 if the copy has no older records. `None` if the check has
/// failed without telling it.
fn source_start(checked: &Result<Checked, BackupError>) -> Option<Offset> {
    match checked {
        Ok(Checked { bounds, copied: Some(copied), .. }) => {
            let start = bounds.offsets.start;
            Some(if copied.start < start { start } else { Offset(0) })
        }
        Err(BackupError::Gap { lost, .. }) => Some(lost.end),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorClass;

    #[test]
    fn a_cursor_at_deleted_records_fails_a_run_but_does_not_end_one_that_follows() {
        let mut logs = [Finished::unchanged(&LogEntry::default())];
        let mut outcome = Outcome { n_logs: 1, ..Outcome::default() };
        report_passed_cursors(&logs, &mut outcome);
        assert!(outcome.failures.is_empty());
        logs[0].has_passed_cursor = true;
        report_passed_cursors(&logs, &mut outcome);
        assert!(outcome.may_continue());
        assert_eq!(outcome.failures[0].class(), ErrorClass::Damaged);
    }
}
