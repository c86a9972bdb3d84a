//! What the passes of a backup have in common, whether the source is proglog or Kafka: the options and the destination.

use std::path::Path;
use std::sync::Arc;

use serde_json::json;

use super::error::BackupError;
use super::observer::{Observer, Stop};
use super::outcome::Outcome;
use crate::error::ErrorClass;
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::kept_ids::KeptIds;
use crate::log::copies::backup::promotion_plan::PromotionStage;
use crate::log::fs::OsFileSystem;
use crate::log::{Catalog, Cursor, LogChoice, LogEntry, LogError, LogName, Offset};
use crate::text::time::display_time;
use crate::text::words::{named, quoted};

/// What a run copies, and what it may change in the backup.
#[derive(Default)]
pub(crate) struct Options {
    pub(crate) only: Option<LogChoice>,
    pub(crate) excluded: Vec<LogChoice>,
    /// Whether the logs that the source's ACL hides aren't wanted.
    pub(crate) is_visible_only: bool,
    pub(crate) prunes: bool,
    pub(crate) accepts_loss: bool,
    pub(crate) compresses: bool,
    /// Whether several logs are checked and copied at once. That pays if the source is a server.
    pub(crate) is_concurrent: bool,
    /// Whether this is a restore rather than a backup. A restore from a damaged source stays marked as incomplete,
    /// because it is meant to replace a lost directory.
    pub(crate) is_restore: bool,
    /// Whether the source's catalog is damaged, so that no topic's copy is known to be complete.
    pub(crate) is_rescue: bool,
    /// Whether this is the last run of a move from Kafka.
    #[cfg(feature = "program")]
    pub(crate) is_final: bool,
}

impl Options {
    /// The log or the topic that the source is asked for. For `NAME~0` that is the topic, whose other partitions then
    /// count as excluded.
    pub(super) fn listed(&self) -> Option<&LogName> {
        self.only.as_ref().map(|only| &only.log)
    }

    pub(super) fn selects(&self, name: &LogName) -> bool {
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
    pub(crate) observer: &'a dyn Observer,
    pub(crate) stop: &'a Stop,
}

/// Opens the destination, or creates it with a default log that begins at `first_offset`.
pub(crate) fn open_backup(
    path: &Path,
    options: &Options,
    first_offset: Offset,
) -> Result<BackupDir, BackupError> {
    reject_promoted(path)?;
    let mut backup = BackupDir::open_on(Arc::new(OsFileSystem), path, first_offset)
        .map_err(|error| in_destination(error, path))?;
    // Check again, because a promotion may have held the lock for which this process has waited.
    reject_promoted(path)?;
    backup.compresses = options.compresses;
    backup.keeps_bounds = !options.is_restore;
    Ok(backup)
}

fn reject_promoted(path: &Path) -> Result<(), BackupError> {
    match PromotionStage::of(path) {
        Some(_) => Err(BackupError::Promoted { backup: path.to_owned() }),
        None => Ok(()),
    }
}

fn in_destination(error: LogError, path: &Path) -> BackupError {
    BackupError::Destination { error: Box::new(error), backup: path.to_owned() }
}

impl Session<'_> {
    /// Converts the result of an operation on the backup's own files, as opposed to the source's.
    pub(crate) fn own<T>(&self, result: Result<T, LogError>) -> Result<T, BackupError> {
        result.map_err(|error| in_destination(error, self.path))
    }

    /// Takes logs of one topic out of the backup's catalog, but keeps their files and entries. `reason` says for the
    /// warning what has happened to the first of them.
    pub(super) fn set_aside(&self, logs: &[LogEntry], reason: &str) -> Result<(), BackupError> {
        let Some(first) = logs.iter().min_by_key(|log| log.name.partition_number()) else {
            return Ok(());
        };
        self.own(self.backup.set_aside(logs))?;
        tracing::warn!(
            "{} {reason}, so its old copy is set aside. That copy stays until you remove it. `proglog -d {} read` \
             reads it, and `topics restore` with --id {} brings its topic back",
            first.name,
            quoted(self.backup.path_of(first).as_os_str()),
            first.id
        );
        Ok(())
    }

    /// Gives the backup's catalog these entries. Without `--prune`, the cursors that they lack are set aside first.
    pub(super) fn update(
        &self,
        entries: &[LogEntry],
        ids: Option<&KeptIds>,
    ) -> Result<(), BackupError> {
        let catalog = self.own(self.backup.catalog())?;
        let mut lines = String::new();
        for log in entries {
            let own = catalog.get(&log.name).into_iter().flat_map(LogEntry::cursors);
            let deleted = own.filter(|cursor| log.cursor(&cursor.name).is_none());
            lines.extend(deleted.map(|cursor| cursor_line(log, cursor)));
        }
        if !lines.is_empty() && !self.options.prunes {
            self.own(self.backup.add_deleted_cursors(&lines))?;
        }
        self.own(self.backup.update(entries, ids))
    }

    /// Removes the file `incomplete` from the destination, unless another run could still add something that is
    /// missing.
    ///
    /// No run can copy past damage in the source, so a backup counts as complete in spite of it, and the exit code
    /// reports the damage. A restore stays incomplete, and so does a backup of Kafka, where another leader may have an
    /// intact batch, and one that lacks a whole log because its outcomes are lost. The file also stays if an
    /// interrupted run has begun to copy a log that this run leaves out, because this run can't tell whether that copy
    /// is complete.
    pub(super) fn finish_first_copy(
        &self,
        catalog: &Catalog,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        let accepts_damage = !self.options.is_restore && !self.backup.is_of_kafka();
        let is_final = |failure: &BackupError| {
            // Unlike a named log, the default log has no mark of its own.
            let needs_mark = failure.is_outrun() && failure.log().is_some_and(LogName::is_default);
            accepts_damage
                && failure.class() == ErrorClass::Damaged
                && !failure.has_lost_outcomes()
                && !needs_mark
        };
        if !outcome.failures.iter().all(is_final) {
            return Ok(());
        }

        let backup = self.path.to_owned();
        if let Some(log) = self.own(self.backup.find_partial())? {
            if outcome.failures.is_empty() {
                outcome.failures.push(BackupError::MissingKeys { log, backup });
            }
            return Ok(());
        }

        let is_begun = |name: &LogName| !name.is_default() || self.backup.has_default_records();
        let left_out =
            catalog.logs().find(|own| !self.options.selects(&own.name) && is_begun(&own.name));
        let Some(own) = left_out else { return self.own(self.backup.mark_complete()) };
        if self.own(self.backup.is_incomplete())? {
            let log = own.name.clone();
            outcome.failures.push(BackupError::LeftUnfinished { log, backup });
        }
        Ok(())
    }

    /// After a run's first pass, names the topics that are still marked as unfinished although nothing has failed.
    pub(super) fn warn_of_unfinished(
        &self,
        is_first: bool,
        outcome: &Outcome,
    ) -> Result<(), BackupError> {
        if !is_first || !outcome.failures.is_empty() {
            return Ok(());
        }
        let unfinished = self.own(self.backup.unfinished_topics())?;
        if let Some(topics) = named("topic", &unfinished) {
            let name = if let [only] = &unfinished[..] { only.clone() } else { "NAME".into() };
            let dir = quoted(self.path.as_os_str());
            tracing::warn!(
                "{topics}: the copy is unfinished, so the backup can't be restored whole or served. Drop it with \
                 `proglog -d {dir} topics delete {name} --yes`, or accept it without the partitions, records and \
                 cursors that it lacks, with `proglog -d {dir} repair --yes --accept-loss`"
            );
        }
        Ok(())
    }
}

fn cursor_line(log: &LogEntry, cursor: &Cursor) -> String {
    let document = json!({
        "log": log.name.as_str(),
        "log_id": log.id.to_string(),
        "cursor": cursor.name,
        "offset": cursor.offset.0,
        "note": cursor.note,
        "hold": cursor.hold,
        "group": cursor.is_group,
        "updated": display_time(cursor.updated_us),
    });
    format!("{document}\n")
}
