//! One run of `backup` or `restore`: repeats the engine's passes, shows their progress, and chooses the exit code.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use indicatif::ProgressBar;

use super::age_watch::SharedTime;
use super::report;
use crate::backup::{self, BackupError, Observer, Options, Outcome, Session};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::cli::reporting::progress;
use crate::cli::reporting::retention_notes::note_fast_codecs;
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::stop::Stop;
use crate::error::ErrorClass;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::LogEntry;
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::as_of::AsOf;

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

            report::warn_of_uncompared(&outcome, &mut warned);
            report::warn_of_lost_deletes(&outcome);
            report::warn_of_missing_ids(&outcome, &previous);
            if is_first && ended.is_ok() {
                self.note_new_copy(session);
            }
            if outcome.has_pruned() && !context.is_json() {
                context
                    .note(&format!("the backup was pruned ({})", Place::directory(session.path)));
            }
            let mut changed = outcome.logs.iter().filter(|log| is_first || log.has_changed());
            let printed = match ended {
                Ok(()) => changed.try_for_each(|log| report::print_log(log, context, out)),
                Err(_) => Ok(()),
            };

            let mut failures = Vec::from_iter(outcome.failures.iter().map(Failure::from));
            if follows && ended.is_ok() && printed.is_ok() && outcome.may_continue() {
                report::print_failures(&failures, &previous_failures, context);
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
            report::print_failures(&failures, &previous_failures, context);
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
