//! A target as the source of a backup.

use std::ops::Range;

use crate::backup::{BackupError, Cut, Source, SourceBounds};
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::log::copies::backup::as_of::AsOf;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::{
    CatalogReader, FileLoss, FrameForm, Frames, LogEntry, LogError, LogId, LogName, Offset,
};

impl Source for Target {
    fn check_complete(&self) -> Result<(), BackupError> {
        Ok(self.root().map_or(Ok(()), log_dir::check_complete)?)
    }

    fn as_of(&self, now_us: u64) -> AsOf {
        match self {
            Target::Directory(dir) => dir.as_of(now_us),
            // A node confirms its catalog and its offsets with a quorum.
            #[cfg(feature = "program")]
            Target::Server(_) => AsOf::at(now_us),
        }
    }

    fn list(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, BackupError> {
        let mut logs = match only {
            Some(only) => self.logs_covered_by(only)?,
            None => self.logs(None)?,
        };
        for log in logs.iter_mut().filter(|log| self.undeleted_start(log).is_some()) {
            log.deleted_to = Offset(0);
        }
        Ok(logs)
    }

    #[cfg(feature = "program")]
    fn list_from_memory(&self) -> Option<Vec<LogEntry>> {
        let Target::Server(server) = self else { return None };
        let logs = server.call(server.client.list_logs_from_memory()).ok()?;
        Some(logs.iter().map(crate::cli::target::logs::entry_of).collect())
    }

    fn id_of(&self, name: &LogName) -> Result<LogId, BackupError> {
        Ok(self.logs(Some(name))?.remove(0).id)
    }

    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, BackupError> {
        match self {
            Target::Directory(dir) => {
                dir.catalog().and_then(|catalog| catalog.deleted_among(ids)).map_err(of_directory)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.client.deleted_among(ids))?),
        }
    }

    fn cut(&self, only: Option<&LogName>) -> Result<Cut, BackupError> {
        match self {
            Target::Directory(dir) => dir
                .catalog()
                .and_then(|catalog| Cut::of_directory(catalog, only, |log| dir.refreshed(log)))
                .map(|cut| cut.undeleting(dir.undeleted.keys()))
                .map_err(of_directory),
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.client.catalog(only))?.into()),
        }
    }

    fn bounds_to_copy(&self, log: &LogEntry, seen: Offset) -> Result<SourceBounds, BackupError> {
        let bounds = self.bounds(log, seen)?;
        self.check_has_segments(log)?;
        // The files of a node may still have truncated records, which the catalog's `trimmed_to` leaves out.
        // The catalog is read last, since a server changes it before it evicts.
        // The default log can be read without a catalog, and then has no evicted records.
        let (trimmed_to, entry) = match self {
            Target::Directory(dir) => {
                let trimmed_to = dir.catalog().and_then(|catalog| catalog.trimmed_to(log));
                (trimmed_to.map_err(of_directory)?, dir.entry(&log.name).unwrap_or_default())
            }
            #[cfg(feature = "program")]
            Target::Server(_) => Default::default(),
        };
        let end = bounds.append_offset;
        // Evicted records aren't removed, so a copy must neither skip nor prune them.
        let start = entry.eviction.first_retained(bounds.offsets.start.max(trimmed_to).min(end));

        let unfinished = match self {
            Target::Directory(dir) => dir.check_copied(log, end).err(),
            #[cfg(feature = "program")]
            Target::Server(_) => None,
        };
        let damage = unfinished.or(bounds.damage).map(BackupError::from);

        let start = self.undeleted_start(log).unwrap_or(entry.without_deleted(start..end).start);
        let deleted_to = entry.deleted_to.max(log.deleted_to);
        let removed_to = bounds.first_lost.map_or(start, |lost| lost.max(deleted_to).min(start));
        Ok(SourceBounds {
            offsets: start..end,
            removed_to,
            record_bytes: bounds.record_bytes,
            damage,
        })
    }

    fn check_outcomes(&self, log: &LogEntry) -> Result<(), BackupError> {
        match self {
            Target::Directory(dir) => {
                let damage = dir.reader(log).map_err(of_directory)?.outcomes_damage();
                damage.map(of_directory).map_or(Ok(()), Err)
            }
            // A server checks that by itself.
            #[cfg(feature = "program")]
            Target::Server(_) => Ok(()),
        }
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, BackupError> {
        match self {
            Target::Directory(dir) => dir
                .catalog()
                .and_then(|catalog| SourceOutcomes::read(catalog, log, end))
                .map_err(of_directory),
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).outcomes(log, end))?),
        }
    }

    fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, BackupError> {
        // A directory doesn't say whether its server has a size limit, but its packs show what that server keeps.
        let follows_packs = form == FrameForm::WholeBatches && self.root().is_some();
        let form = if follows_packs { FrameForm::BatchesOfPacks } else { form };
        let mut frames = Target::frames_as(self, log, range, form)?;
        if self.undeleted_start(log).is_some() {
            // The restore has checked that the deleted records need none of the purged markers, or accepts that.
            frames.purged_to = Offset(0);
        }
        Ok(frames)
    }

    fn missing_files(&self, log: &LogEntry) -> Result<FileLoss, BackupError> {
        match self {
            Target::Directory(dir) => {
                if dir.catalog().and_then(CatalogReader::check_standalone).is_err() {
                    return Ok(FileLoss::default());
                }
                Ok(dir.reader(log).map_err(of_directory)?.missing_files())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).missing_files())?),
        }
    }

    #[cfg_attr(
        not(feature = "program"),
        allow(unused_variables, reason = "only a server needs `end`")
    )]
    fn saved_producers(&self, log: &LogEntry, end: Offset) -> Result<Vec<u8>, BackupError> {
        match self {
            Target::Directory(dir) => {
                dir.refreshed(log).and_then(|log| log.saved_producers()).map_err(of_directory)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).saved_producers(end))?),
        }
    }
}

fn of_directory(error: LogError) -> BackupError {
    Failure::from(error).into()
}
