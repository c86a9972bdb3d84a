//! The folder `logs/`, which has the catalog and a directory `NAME@ID` for each named log.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::log::system::dir::{LOGS_DIR, LogDir};
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId, LogName, Offset};

/// How much of a log's name its directory has, so that suffixes fit into the 255 bytes of a file name.
const MAX_PREFIX_BYTES: usize = 200;

/// The folder `logs/` of a directory. It need not exist, and it may exist without a catalog: for a copy's time, or for
/// the state of the scrub.
#[derive(Clone, Debug)]
pub(in crate::log) struct LogsFolder {
    /// The directory of the default log.
    pub(in crate::log) root: LogDir,
    pub(in crate::log) dir: LogDir,
}

impl LogsFolder {
    pub(in crate::log) fn of(root: &LogDir) -> LogsFolder {
        let dir = LogDir { path: root.path.join(LOGS_DIR), ..root.clone() };
        LogsFolder { root: root.clone(), dir }
    }

    pub(in crate::log) fn exists(&self) -> Result<bool, LogError> {
        match LogDir::open(self.dir.fs.clone(), &self.dir.path) {
            // A file of this name is a stray, as it was before there were named logs.
            Err(LogError::NoSuchLog { .. } | LogError::NotADirectory { .. }) => Ok(false),
            opened => opened.map(|_| true),
        }
    }

    /// The directory with the segments of a log.
    pub(in crate::log) fn log_dir(&self, name: &LogName, id: LogId) -> LogDir {
        if name.is_default() {
            return self.root.clone();
        }
        let prefix = prefix_of(name);
        LogDir { path: self.dir.path.join(format!("{prefix}@{id}")), ..self.dir.clone() }
    }

    /// Creates this folder or a directory in it, for the owner of the default log, and syncs its name.
    pub(in crate::log) fn create(&self, dir: &LogDir) -> Result<(), LogError> {
        self.create_unsynced(dir)?;
        dir.sync_parent()
    }

    /// Like [`LogsFolder::create`], without the sync.
    pub(in crate::log) fn create_unsynced(&self, dir: &LogDir) -> Result<(), LogError> {
        match dir.fs.create_dir_for(&self.root.path, &dir.path, false) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                Err(LogError::io("create the directory", &dir.path, error))
            }
            _ => Ok(()),
        }
    }

    /// Replaces a file in this folder, atomically and durably. Creates the folder if it is missing.
    pub(in crate::log) fn replace_file(&self, name: &str, bytes: &[u8]) -> Result<(), LogError> {
        if !self.exists()? {
            self.create(&self.dir)?;
        }
        let path = self.dir.path.join(name);
        self.dir.replace_file(&path, |file| fs::write_full(&**file, bytes, 0)).map(drop)
    }

    /// Everything that has the name of a log's directory, with the id in that name.
    pub(in crate::log) fn list(&self) -> Result<Vec<(LogId, PathBuf)>, LogError> {
        if !self.exists()? {
            return Ok(Vec::new());
        }
        let LogDir { fs, path } = &self.dir;
        let entries = fs.list(path).map_err(|error| LogError::io("list", path, error))?;
        let with_id = |name: &str| Some((LogId::parse(name.rsplit_once('@')?.1)?, path.join(name)));
        let mut found: Vec<_> = entries.iter().filter_map(|entry| with_id(&entry.name)).collect();
        found.sort_by(|(_, one), (_, other)| one.cmp(other));
        Ok(found)
    }

    /// Whether any of these logs, which were created at offset 0, has ever got a record.
    pub(super) fn has_records(&self, ids: &BTreeSet<LogId>) -> Result<bool, LogError> {
        for (_, path) in self.list()?.into_iter().filter(|(id, _)| ids.contains(id)) {
            match has_had_records(&LogDir { path, ..self.dir.clone() }) {
                Ok(false) | Err(LogError::NoSuchLog { .. }) => {}
                Err(error) if error.is_not_found() => {}
                found => return found,
            }
        }
        Ok(false)
    }

    /// The directories that may belong to a topic. Topics with very long names may share their beginning.
    pub(in crate::log) fn dirs_of_topic(
        &self,
        topic: &LogName,
    ) -> Result<Vec<(LogId, LogDir)>, LogError> {
        let dirs =
            self.list()?.into_iter().map(|(id, path)| (id, LogDir { path, ..self.dir.clone() }));
        let is_own = |name: &str| name.split('~').next() == Some(prefix_of(topic));
        Ok(dirs.filter(|(_, dir)| dir.name().is_some_and(is_own)).collect())
    }

    /// Removes the directory of a log with all in it, durably. A link is removed, but not its target.
    pub(in crate::log) fn remove(&self, path: &Path) -> Result<(), LogError> {
        self.remove_unsynced(path)?;
        self.dir.sync()
    }

    /// Like [`LogsFolder::remove`], without the sync of this folder.
    pub(in crate::log) fn remove_unsynced(&self, path: &Path) -> Result<(), LogError> {
        match self.dir.fs.read_link(path) {
            Ok(_) => self.dir.remove_if_there(path),
            Err(_) => self.remove_tree(path),
        }
    }

    /// Removes any directory with all in it, without a sync.
    pub(in crate::log) fn remove_tree(&self, path: &Path) -> Result<(), LogError> {
        let fs = &self.dir.fs;
        let entries = match fs.list(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            listed => listed.map_err(|error| LogError::io("list", path, error))?,
        };
        for entry in entries {
            let path = path.join(&entry.name);
            if entry.is_dir { self.remove_tree(&path) } else { self.dir.remove_if_there(&path) }?;
        }
        match fs.remove_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(|error| LogError::io("remove", path, error)),
        }
    }
}

fn has_had_records(dir: &LogDir) -> Result<bool, LogError> {
    if dir.list()?.segments.iter().any(|segment| segment.base > Offset(0)) {
        return Ok(true);
    }
    // A store without records may have a length, since space is reserved ahead with zeros.
    let path = dir.store_path(Offset(0));
    let store = dir.open_file(&path, Access::Read)?;
    let mut start = [0; 64];
    fs::read_full(&*store, &mut start, 0).map_err(|error| LogError::io("read", &path, error))?;
    Ok(start.iter().any(|byte| *byte != 0))
}

fn prefix_of(name: &LogName) -> &str {
    &name.as_str()[..name.as_str().len().min(MAX_PREFIX_BYTES)]
}
