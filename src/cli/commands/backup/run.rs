//! One run of `backup` or `restore`: repeats the engine's passes, shows their progress, and chooses the exit code.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use indicatif::ProgressBar;
use serde_json::json;

use super::age_watch::SharedTime;
use crate::backup::{self, BackupError, Copied, Observer, Options, Outcome, Session};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::cli::reporting::place::Place;
use crate::cli::reporting::progress;
use crate::cli::reporting::retention_notes::note_fast_codecs;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::stop::Stop;
use crate::error::{ErrorClass, StableCode};
use crate::locks::Mutex;
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::as_of::AsOf;
use crate::log::{LogEntry, LogName};

/// The pause between two passes of `--follow`.
const PAUSE: Duration = Duration::from_millis(500);

/// Connects the engine to the terminal and to signals.
pub(super) struct Run<'a> {
    pub(super) context: &'a Context,
    pub(super) signals: Stop,
    /// The same signals, as the engine asks for them.
    pub(super) stop: backup::Stop,
    pub(super) time: SharedTime,
    bar: Mutex<ProgressBar>,
}

pub(super) fn is_signal(failure: &Failure) -> bool {
    failure.code == StableCode::Interrupted
}

impl<'a> Run<'a> {
    pub(super) fn new(context: &'a Context, signals: Stop) -> Run<'a> {
        let watched = signals.clone();
        let stop = backup::Stop::when(move || watched.check().is_err());
        Run {
            context,
            signals,
            stop,
            time: SharedTime::default(),
            bar: Mutex::new(ProgressBar::hidden()),
        }
    }

    pub(super) fn session<'s>(
        &'s self,
        backup: &'s BackupDir,
        path: &'s Path,
        options: &'s Options,
    ) -> Session<'s> {
        Session { backup, path, options, observer: self, stop: &self.stop }
    }

    /// Converts an error that ends a pass. The engine doesn't know which signal has stopped it, but the exit code has
    /// to say that.
    pub(super) fn failure(&self, error: &BackupError) -> Failure {
        match self.signals.check() {
            Err(signal) if error.class() == ErrorClass::Interrupted => signal,
            _ => Failure::from(error),
        }
    }

    /// Runs one pass. With `follows`, runs more passes until a signal arrives, a whole pass fails, or every log fails.
    pub(super) fn repeat(
        &self,
        session: Session<'_>,
        mut pass: impl FnMut(bool, &mut Outcome) -> Result<(), BackupError>,
        follows: bool,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let context = self.context;
        let mut previous = Outcome::default();
        let mut previous_failures = Vec::new();
        let mut is_first = true;
        let mut warned = BTreeSet::new();

        loop {
            let mut outcome = Outcome::default();
            let paused = if is_first { Ok(()) } else { self.signals.sleep(PAUSE) };
            let mut ended = paused
                .and_then(|()| pass(is_first, &mut outcome).map_err(|error| self.failure(&error)));
            if !follows {
                ended = ended.and_then(|()| {
                    session.backup.close().map_err(|error| Failure::from(error).about(session.path))
                });
            }

            warn_of_uncompared(&outcome, &mut warned);
            warn_of_lost_deletes(&outcome);
            warn_of_missing_ids(&outcome, &previous);
            if is_first && ended.is_ok() {
                self.note_new_copy(session);
            }
            if outcome.has_pruned() && !context.is_json() {
                context
                    .note(&format!("the backup was pruned ({})", Place::directory(session.path)));
            }
            let mut changed = outcome.logs.iter().filter(|log| is_first || log.has_changed());
            let printed = match ended {
                Ok(()) => changed.try_for_each(|log| print_log(log, context, out)),
                Err(_) => Ok(()),
            };

            let mut failures = Vec::from_iter(outcome.failures.iter().map(Failure::from));
            if follows && ended.is_ok() && printed.is_ok() && outcome.may_continue() {
                print_failures(&failures, &previous_failures, context);
                previous = outcome;
                previous_failures = failures;
                is_first = false;
                continue;
            }

            // A signal or a closed standard output may lead to exit code 0. If a log has failed, return that failure
            // instead, so that the exit code shows it.
            let failure = match ended {
                Ok(()) => take_worst(&mut failures),
                Err(signal) if is_signal(&signal) => take_worst(&mut failures)
                    .or_else(|| take_worst(&mut previous_failures))
                    .or(Some(signal)),
                Err(failure) => Some(failure),
            };
            print_failures(&failures, &previous_failures, context);
            failure.map_or(Ok(()), Err)?;
            return Ok(printed?);
        }
    }

    /// Says what a server needs to know about a copy. The later runs of a backup don't repeat that.
    fn note_new_copy(&self, session: Session<'_>) {
        if (session.backup.is_new || session.options.is_restore)
            && let Ok(catalog) = session.backup.catalog()
        {
            note_fast_codecs(&catalog, catalog.logs(), session.options.compresses, self.context);
        }
    }
}

/// Takes the failure with the highest exit code.
fn take_worst(failures: &mut Vec<Failure>) -> Option<Failure> {
    let worst = (0..failures.len()).max_by_key(|number| failures[*number].exit.code());
    worst.map(|number| failures.remove(number))
}

impl Observer for Run<'_> {
    fn note(&self, text: &str) {
        self.context.note(text);
    }

    fn warn(&self, text: &str) {
        tracing::warn!("{}", self.context.complete(text));
    }

    fn note_topics(&self, logs: &[LogEntry]) {
        note_holes(logs.iter().map(|log| &log.name), self.context);
    }

    fn note_time(&self, as_of: &AsOf) {
        self.time.set(Some(as_of.clone()));
    }

    fn begin_progress(&self, n_offsets: u64) {
        *self.bar.lock() = progress::of_records(self.context, "copying", n_offsets);
    }

    fn add_progress(&self, n_offsets: u64) {
        self.bar.lock().inc(n_offsets);
    }

    fn end_progress(&self) {
        std::mem::replace(&mut *self.bar.lock(), ProgressBar::hidden()).finish_and_clear();
    }
}

// Prints what a pass has done: a line for each log, its warnings, and its failures.

fn print_log(log: &Copied, context: &Context, out: &mut impl Write) -> io::Result<()> {
    let Copied { name, offsets, n_copied, n_lost, n_pruned, set_aside, .. } = log;
    if context.is_json() {
        let mut document = json!({
            "log": name.as_str(),
            "lowest_offset": offsets.as_ref().map(|offsets| offsets.start.0),
            "next_offset": offsets.as_ref().map(|offsets| offsets.end.0),
            "copied": n_copied,
            "lost": n_lost,
            "pruned": n_pruned,
            "deleted": offsets.is_none(),
            "set_aside": set_aside.as_ref().map(|dir| dir.display().to_string()),
        });
        if log.is_uncompared {
            document["uncompared"] = true.into();
        }
        if log.may_lack_deletes {
            document["may_lack_deletes"] = true.into();
        }
        if log.may_lack_ids {
            document["may_lack_transactional_ids"] = true.into();
        }
        return print_json(out, &document);
    }

    let Some(offsets) = offsets else {
        let outcome = if set_aside.is_some() {
            "set aside, because the source has replaced its topic"
        } else {
            "deleted, because the source has deleted it"
        };
        return writeln!(out, "{name}: {outcome}").and_then(|()| out.flush());
    };

    write!(out, "{name}: {} copied", counted(*n_copied, "record"))?;
    for (n_records, what) in [(n_lost, "marked as lost"), (n_pruned, "pruned")] {
        if *n_records > 0 {
            write!(out, ", {n_records} {what}")?;
        }
    }
    if set_aside.is_some() {
        write!(out, ", an older log of this name set aside")?;
    }
    writeln!(out, "; lowest offset {}, next offset {}", offsets.start, offsets.end)?;
    out.flush()
}

/// Warns of the copies that couldn't be compared with the source, unless this run has `warned` of them already.
fn warn_of_uncompared(outcome: &Outcome, warned: &mut BTreeSet<LogName>) {
    let mut name_new = |mut logs: Vec<&LogName>| {
        logs.retain(|name| warned.insert(LogName::clone(name)));
        named("log", &Vec::from_iter(logs.into_iter().map(LogName::as_str)))
    };
    let uncompared = outcome.logs.iter().filter(|log| log.is_uncompared).map(|log| &log.name);
    if let Some(logs) = name_new(uncompared.collect()) {
        tracing::warn!(
            "{logs}: the backup can't be compared with the source, because the records for that are removed or \
             lost. If the source was replaced or restored, start another backup in a new directory"
        );
    }
    if let Some(logs) = name_new(outcome.hidden.iter().collect()) {
        tracing::warn!(
            "{logs}: not listed by the source, so the backup may be out of date. Check the permission `consume`"
        );
    }
}

/// Warns of the copies that may have keys which the source has deleted.
fn warn_of_lost_deletes(outcome: &Outcome) {
    let logs = outcome.logs.iter().filter(|log| log.may_lack_deletes);
    if let Some(logs) = named("log", &Vec::from_iter(logs.map(|log| log.name.as_str()))) {
        tracing::warn!(
            "{logs}: a repair of the source has discarded records that the backup lacks, so a restore may bring back \
             deleted keys and outdated values. To avoid that, start another backup in a new directory"
        );
    }
}

/// Warns of missing transactional ids, unless the `previous` pass has lacked them, too.
fn warn_of_missing_ids(outcome: &Outcome, previous: &Outcome) {
    let may_lack_ids = |outcome: &Outcome| outcome.logs.iter().any(|log| log.may_lack_ids);
    if may_lack_ids(outcome) && !may_lack_ids(previous) {
        tracing::warn!(
            "the backup may lack transactional ids, which Flink needs after a restore: the ACL hides them, so ask for \
             `consume` on `transaction:ID` or on `*`"
        );
    }
}

/// Prints the failures of a pass, except those that the `previous` pass had, too.
fn print_failures(failures: &[Failure], previous: &[Failure], context: &Context) {
    for failure in failures {
        let log = failure.fields.get("log");
        if !previous.iter().any(|old| old.code == failure.code && old.fields.get("log") == log) {
            context.report(failure.clone());
        }
    }
}
