//! Decides whether a node with peers may create the missing directories of its logs, and then repair those logs.
//!
//! A missing directory is damage like a deleted segment, unless it may be on a volume that isn't mounted. The node
//! would then copy all records to the wrong disk. The directory of another log shows that `logs/` is there.

use std::path::PathBuf;

use crate::log::catalog::{Checkpoint, LogEntry, LogsFolder};
use crate::log::checking::replacement;
use crate::log::system::dir::LogDir;
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, LogId};

/// The named logs of a node whose directories are missing.
#[derive(Debug, Default)]
pub(crate) struct LostDirs {
    pub(super) dirs: Vec<(LogId, LogDir)>,
    pub(crate) missing_volume: Option<MissingVolume>,
    /// Whether one of them had outcomes of transactions, which no repair brings back.
    pub(crate) had_outcomes: bool,
}

/// A place at which a volume may have to be mounted.
#[derive(Debug)]
pub(crate) struct MissingVolume {
    pub(crate) place: PathBuf,
    /// The link that leads there, if any.
    pub(super) link: Option<PathBuf>,
    /// The directory that has to be created if no volume belongs there.
    pub(crate) dir: PathBuf,
}

impl LostDirs {
    /// Looks for the logs of a stopped node.
    pub(super) fn of_checkpoint(
        folder: &LogsFolder,
        checkpoint: &Checkpoint,
    ) -> Result<LostDirs, LogError> {
        let mut logs = Vec::new();
        for log in checkpoint.catalog.stored_logs() {
            let dir = folder.log_dir(&log.name, log.id);
            logs.push((log, replacement::find(&dir, checkpoint)?.unwrap_or(dir)));
        }
        LostDirs::among(folder, logs)
    }

    pub(super) fn among<'a>(
        folder: &LogsFolder,
        logs: impl IntoIterator<Item = (&'a LogEntry, LogDir)>,
    ) -> Result<LostDirs, LogError> {
        let mut lost = LostDirs::default();
        let mut has_other = false;
        for (log, dir) in logs.into_iter().filter(|(log, _)| !log.name.is_default()) {
            match LogDir::open(dir.fs.clone(), &dir.path) {
                Ok(_) => {
                    has_other = true;
                    continue;
                }
                Err(LogError::NoSuchLog { .. }) => {}
                Err(LogError::DanglingLink { link, target }) => {
                    let below = dir.path.components().skip(link.components().count());
                    let dir = target.components().chain(below).collect();
                    lost.missing_volume.get_or_insert(MissingVolume {
                        place: target,
                        link: Some(link),
                        dir,
                    });
                }
                Err(error) => return Err(error),
            }
            lost.had_outcomes |= !Outcomes::default().covers(&log.numbers);
            lost.dirs.push((log.id, dir));
        }

        if !has_other && let Some((_, first)) = lost.dirs.first() {
            let place = folder.dir.path.clone();
            let dir = first.path.clone();
            lost.missing_volume.get_or_insert(MissingVolume { place, link: None, dir });
        }
        Ok(lost)
    }

    pub(crate) const fn may_be_created(&self) -> bool {
        self.missing_volume.is_none() && !self.had_outcomes
    }

    /// Names the first missing directory, if there is any.
    pub(super) fn finding(&self) -> Option<String> {
        let (_, first) = self.dirs.first()?;
        let finding = lost_directory(first);
        Some(match self.dirs.len() {
            1 => finding,
            n_dirs => format!("{finding}, and {n_dirs} directories are missing in all"),
        })
    }

    /// The error of a start that doesn't create the directories, if any is missing.
    pub(super) fn error(&self, root: &LogDir) -> Option<LogError> {
        if let Some(MissingVolume { place, link: Some(link), .. }) = &self.missing_volume {
            return Some(LogError::DanglingLink { link: link.clone(), target: place.clone() });
        }
        Some(LogError::NodeDamaged { dir: root.path.clone(), finding: self.finding()? })
    }

    /// Creates the directories. Opening their logs then finds that all segments are missing.
    pub(super) fn create(&self, folder: &LogsFolder) -> Result<(), LogError> {
        for (_, dir) in &self.dirs {
            folder.create(dir)?;
            tracing::warn!(
                "{}; the node has created it, and its records count as damaged",
                lost_directory(dir)
            );
        }
        Ok(())
    }
}

pub(super) fn lost_directory(dir: &LogDir) -> String {
    let name = dir.name().unwrap_or_default();
    format!("the directory of log {name} is missing: {}", dir.path.display())
}
