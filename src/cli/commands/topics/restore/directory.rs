//! A directory from which `topics restore` reads, locked for the whole run.

use std::path::{Path, PathBuf};

use super::hints::explain_source;
use crate::backup::{BackupError, Source};
use crate::cli::commands::restore::source::{self, Choice, Deleted};
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::fs::DirLock;
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Offset};

pub(super) struct SourceDir {
    path: PathBuf,
    target: Target,
    pub(super) deleted: Vec<Deleted>,
    accepts_loss: bool,
    _lock: DirLock,
}

impl SourceDir {
    pub(super) fn open(
        path: &Path,
        choice: &Choice<'_>,
        context: &Context,
    ) -> Result<SourceDir, Failure> {
        let path = home::directory(path);
        let lock = lock(&path).map_err(|failure| explain_source(failure, &path))?;
        let (target, deleted) =
            source::open(&path, choice, context).map_err(|failure| failure.about(&path))?;
        Ok(SourceDir { path, target, deleted, accepts_loss: choice.accepts_loss, _lock: lock })
    }

    /// Reads from the directory, and gives a failure the hints that suit a backup.
    pub(super) fn read<'a, T>(
        &'a self,
        read: impl FnOnce(&'a CatalogReader) -> Result<T, LogError>,
    ) -> Result<T, Failure> {
        let Target::Directory(dir) = &self.target else {
            return Err(Failure::usage("the source isn't a directory"));
        };
        dir.catalog().and_then(read).map_err(|error| self.explain(error.into()))
    }

    pub(super) fn explain(&self, failure: Failure) -> Failure {
        explain_source(failure, &self.path)
    }

    /// Finds all logs of the topics, and fails for any damage that opening them shows.
    pub(super) fn examine(
        &self,
        topics: &[LogName],
        alterations: &Alterations,
    ) -> Result<Vec<SourceLog>, Failure> {
        let source = &self.target;
        let failed = |error: BackupError| self.explain(Failure::from(&error));
        let catalog = self.read(CatalogReader::load)?;
        let mut logs = Vec::new();
        for topic in topics {
            for entry in self.read(|_| Ok(catalog.topic(topic)?))? {
                let bounds = source.bounds_to_copy(entry, Offset(0)).map_err(failed)?;
                let start = bounds.offsets.start;
                bounds.damage.map_or_else(|| source.check_outcomes(entry), Err).map_err(failed)?;
                self.check_keys(entry)?;
                logs.push(self.read(|dir| SourceLog::new(dir, entry, start, alterations))?);
            }
        }
        self.read(|_| Ok(RestoredLog::validate_all(&restored(&logs))?))?;
        Ok(logs)
    }

    fn check_keys(&self, log: &LogEntry) -> Result<(), Failure> {
        let Err(failure) = source::check_keys(&self.target, log) else { return Ok(()) };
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

/// The logs as a server is going to publish them.
pub(super) fn restored(logs: &[SourceLog]) -> Vec<RestoredLog> {
    logs.iter().map(|log| log.restored.clone()).collect()
}
