//! What the passes of a backup have in common, whether the source is proglog or Kafka: the options, the destination,
//! and the loop of `--follow`.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::Mode;

use super::mismatch;
use super::outcome::Outcome;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::place::Place;
use crate::cli::system::stop::Stop;
use crate::log::backup::BackupDir;
use crate::log::fs::OsFileSystem;
use crate::log::{Catalog, LogEntry, LogError, LogName, Offset};

/// The pause between two passes of `--follow`.
const PAUSE: Duration = Duration::from_millis(500);

/// The field of a failure which says that the source's log has lost its outcomes, so that nothing of it was copied.
pub(crate) const LOST_OUTCOMES: &str = "lost_outcomes";

#[derive(Default)]
pub(crate) struct Options {
    pub(crate) only: Option<LogName>,
    pub(crate) excluded: Vec<LogName>,
    pub(crate) prunes: bool,
    pub(crate) accepts_loss: bool,
    pub(crate) compresses: bool,
    /// Whether this is a restore rather than a backup. A restore from a damaged source stays marked as incomplete,
    /// because it is meant to replace a lost directory.
    pub(crate) is_restore: bool,
    /// Whether this is the last run of a move from Kafka.
    #[cfg(feature = "program")]
    pub(crate) is_final: bool,
}

impl Options {
    pub(crate) fn selects(&self, name: &LogName) -> bool {
        self.only.as_ref().is_none_or(|only| only.covers(name))
            && !self.excluded.iter().any(|excluded| excluded.covers(name))
    }
}

/// One run of a backup or a restore.
#[derive(Clone, Copy)]
pub(crate) struct Session<'a> {
    pub(crate) backup: &'a BackupDir,
    pub(crate) path: &'a Path,
    pub(crate) options: &'a Options,
    pub(crate) context: &'a Context,
    pub(crate) stop: &'a Stop,
}

/// Opens the destination, or creates it with a default log that begins at `first_offset`.
pub(crate) fn open_backup(
    path: &Path,
    options: &Options,
    first_offset: Offset,
) -> Result<BackupDir, Failure> {
    make_files_private();
    let mut backup = BackupDir::open_on(Arc::new(OsFileSystem), path, first_offset)
        .map_err(|error| mismatch::in_backup(&error, path))?;
    backup.compresses = options.compresses;
    Ok(backup)
}

/// Lets only their owner read the files that this process creates from now on.
pub(crate) fn make_files_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

pub(crate) fn is_signal(failure: &Failure) -> bool {
    failure.code == "interrupted"
}

impl Session<'_> {
    /// Runs one pass. With `follows`, runs more passes until a signal arrives, a whole pass fails, or every log fails.
    pub(crate) fn repeat(
        &self,
        mut pass: impl FnMut(bool, &mut Outcome) -> Result<(), Failure>,
        follows: bool,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let context = self.context;
        let mut previous = Outcome::default();
        let mut is_first = true;
        let mut warned = BTreeSet::new();
        loop {
            let mut outcome = Outcome::default();
            let paused = if is_first { Ok(()) } else { self.stop.sleep(PAUSE) };
            let mut ended = paused.and_then(|()| pass(is_first, &mut outcome));
            if !follows {
                ended =
                    ended.and_then(|()| self.backup.close().map_err(|error| Failure::from(&error)));
            }
            outcome.warn_of_uncompared(&mut warned);
            outcome.warn_of_missing_ids(&previous);
            if outcome.has_pruned() && !context.is_json() {
                context.note(&format!("the backup was pruned ({})", Place::directory(self.path)));
            }
            let mut changed = outcome.logs.iter().filter(|log| is_first || log.has_changed());
            let printed = match ended {
                Ok(()) => changed.try_for_each(|log| log.print(context, out)),
                Err(_) => Ok(()),
            };
            if follows && ended.is_ok() && printed.is_ok() && outcome.may_continue() {
                outcome.report_failures(&previous.failures, context);
                previous = outcome;
                is_first = false;
                continue;
            }
            // A signal or a closed standard output may lead to exit code 0. If a log has failed, return that failure
            // instead, so that the exit code shows it.
            let failure = match ended {
                Ok(()) => outcome.take_worst(),
                Err(signal) if is_signal(&signal) => {
                    outcome.take_worst().or_else(|| previous.take_worst()).or(Some(signal))
                }
                Err(failure) => Some(failure),
            };
            outcome.report_failures(&previous.failures, context);
            failure.map_or(Ok(()), Err)?;
            return Ok(printed?);
        }
    }

    /// Converts the result of an operation on the backup's own files, as opposed to the source's.
    pub(crate) fn own<T>(&self, result: Result<T, LogError>) -> Result<T, Failure> {
        result.map_err(|error| mismatch::in_backup(&error, self.path))
    }

    /// Makes a failure name the log that it concerns.
    pub(crate) fn of_log(&self, mut failure: Failure, log: &LogName) -> Failure {
        if !failure.fields.contains_key("log") {
            failure.message = format!("{log} wasn't copied completely: {}", failure.message);
        }
        let context = Context { log: log.clone(), ..self.context.clone() };
        failure.hint = failure.hint.map(|hint| context.for_log(&hint));
        failure.field("log", log.as_str())
    }

    /// Takes the log `older` out of the backup's catalog, but keeps its files, and returns their directory. `recreated`
    /// names the log or topic that the source has deleted and created again, for the warning.
    pub(crate) fn set_aside(&self, older: &LogEntry, recreated: &str) -> Result<PathBuf, Failure> {
        let dir = self.own(self.backup.set_aside(older))?;
        tracing::warn!(
            "{recreated} was deleted and created again, so its old copy is set aside. That copy stays until you \
             remove it, and `proglog -d {} read` reads it",
            quoted(dir.as_os_str())
        );
        Ok(dir)
    }

    /// Removes the file `incomplete` from the destination, unless another run could still add something that is
    /// missing.
    ///
    /// No run can copy past damage in the source, so a backup counts as complete in spite of it, and the exit code
    /// reports the damage. A restore stays incomplete, and so does a backup of Kafka, where another leader may have an
    /// intact batch, and one that lacks a whole log because its outcomes are lost. The file also stays if an
    /// interrupted run has begun to copy a log that this run leaves out, because this run can't tell whether that copy
    /// is complete.
    pub(crate) fn finish_first_copy(
        &self,
        catalog: &Catalog,
        outcome: &mut Outcome,
    ) -> Result<(), Failure> {
        let accepts_damage = !self.options.is_restore && !self.backup.is_of_kafka();
        let is_final = |failure: &Failure| {
            accepts_damage
                && failure.exit == Exit::Damaged
                && !failure.fields.contains_key(LOST_OUTCOMES)
        };
        if !outcome.failures.iter().all(is_final) {
            return Ok(());
        }
        if let Some(log) = self.own(self.backup.find_partial())? {
            if outcome.failures.is_empty() {
                outcome.failures.push(mismatch::partial(&log, self.path));
            }
            return Ok(());
        }
        let is_begun = |name: &LogName| !name.is_default() || self.backup.has_default_records();
        let left_out =
            catalog.logs().find(|own| !self.options.selects(&own.name) && is_begun(&own.name));
        let Some(own) = left_out else { return self.own(self.backup.mark_complete()) };
        if self.own(self.backup.is_incomplete())? {
            outcome.failures.push(mismatch::unfinished(&own.name, self.path));
        }
        Ok(())
    }
}
