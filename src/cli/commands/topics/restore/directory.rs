//! A directory from which `topics restore` reads, locked for the whole run.

use std::path::{Path, PathBuf};

use super::hints::explain_source;
use crate::backup::restore::{SourceDir, restored};
use crate::backup::{BackupError, Source};
use crate::cli::commands::restore::source::{self, Choice, Deleted};
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::fs::DirLock;
use crate::log::{CatalogReader, LogEntry, LogName, Offset};
use crate::text::words::offset_range;

pub(super) struct LockedDir {
    path: PathBuf,
    target: Target,
    pub(super) deleted: Vec<Deleted>,
    accepts_loss: bool,
    _lock: DirLock,
}

impl LockedDir {
    pub(super) fn open(
        path: &Path,
        choice: &Choice<'_>,
        context: &Context,
    ) -> Result<LockedDir, Failure> {
        let path = home::directory(path);
        let lock = lock(&path).map_err(|failure| explain_source(failure, &path))?;
        let (target, deleted) =
            source::open(&path, choice, context).map_err(|failure| failure.about(&path))?;
        Ok(LockedDir { path, target, deleted, accepts_loss: choice.accepts_loss, _lock: lock })
    }

    /// The directory as the engine reads it.
    pub(super) fn source(&self) -> Result<SourceDir<'_>, Failure> {
        let Target::Directory(dir) = &self.target else {
            return Err(Failure::usage("the source isn't a directory"));
        };
        let reader = dir.catalog().map_err(|error| explain_source(error.into(), &self.path))?;
        Ok(SourceDir { path: &self.path, reader })
    }

    /// Finds all logs of the topics, and fails for any damage that opening them shows.
    pub(super) fn examine(
        &self,
        topics: &[LogName],
        alterations: &Alterations,
    ) -> Result<Vec<SourceLog>, Failure> {
        let source = &self.target;
        let failed = |error: BackupError| explain_source(Failure::from(&error), &self.path);
        let backup = self.source()?;
        let catalog = backup.read(CatalogReader::load)?;
        let mut logs = Vec::new();
        for topic in topics {
            for entry in backup.read(|_| Ok(catalog.topic(topic)?))? {
                let bounds = source.bounds_to_copy(entry, Offset(0)).map_err(failed)?;
                let start = bounds.offsets.start;
                bounds.damage.map_or_else(|| source.check_outcomes(entry), Err).map_err(failed)?;
                self.check_start(entry)?;
                logs.push(backup.read(|dir| SourceLog::new(dir, entry, start, alterations))?);
            }
        }
        backup.read(|_| Ok(RestoredLog::validate_all(&restored(&logs))?))?;
        Ok(logs)
    }

    /// Fails if a log has lost its oldest segments, since the restored topic wouldn't show that.
    fn check_start(&self, log: &LogEntry) -> Result<(), Failure> {
        let bounds = self.target.bounds(log, Offset(0))?;
        let Some(first_lost) = bounds.first_lost else { return Ok(()) };
        let failure = source::check_keys(&self.target, log).err().unwrap_or_else(|| {
            let lost = offset_range(&(first_lost..bounds.offsets.start));
            let message = format!("the backup of {} lacks {lost}, which were lost", log.name);
            Failure::new(StableCode::BackupLacksRecords, message)
                .hint("use another backup, or add --accept-loss to restore the other records")
        });
        if !self.accepts_loss {
            return Err(failure.about(&self.path));
        }
        tracing::warn!("{}", failure.message);
        Ok(())
    }
}

fn lock(path: &Path) -> Result<DirLock, Failure> {
    let lock = CatalogReader::open(path)?.lock()?;
    log_dir::check_complete(path)?;
    Ok(lock)
}
