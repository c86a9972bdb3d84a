//! The folder `logs/`, which has the catalog, a directory `NAME@ID` for each named log, and a few files beside them.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::change::Change;
use crate::log::format::item::FileKind;
use crate::log::raft::RaftDir;
use crate::log::system::dir::{BACKUP_ID_FILE, KAFKA_SOURCE_FILE, LOGS_DIR, LogDir};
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
        LogsFolder { root: root.clone(), dir: root.join(LOGS_DIR) }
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
        self.dir.join(&format!("{}@{id}", prefix_of(name)))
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
        self.dir.write_file(&self.dir.path.join(name), bytes)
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
            match has_had_records(&self.dir.at(path)) {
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
        let dirs = self.list()?.into_iter().map(|(id, path)| (id, self.dir.at(path)));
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

/// The only mark of a copy, in which it also states its time. `backup-id` is none: a backup that was served keeps it.
pub(in crate::log) const AS_OF_FILE: &str = "as-of";

/// An empty file, which tells a backup that has got a writer of its own from one that an older version has made.
/// Neither has a time, but only the first is as new as its records.
const SERVED_FILE: &str = "served";

/// Whether a folder has a file of this name, or may have one that can't be examined.
fn may_have(dir: &LogDir, name: &str) -> bool {
    let is_missing = |kind| matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory);
    !dir.fs.is_dir(&dir.path.join(name)).is_err_and(|error| is_missing(error.kind()))
}

/// The files in `logs/` that tell a copy from a directory with a writer of its own.
impl LogsFolder {
    pub(in crate::log) fn has_copy_time(&self) -> bool {
        may_have(&self.dir, AS_OF_FILE)
    }

    pub(in crate::log) fn is_of_kafka(&self) -> bool {
        may_have(&self.root, KAFKA_SOURCE_FILE)
    }

    fn was_backup(&self) -> bool {
        may_have(&self.root, BACKUP_ID_FILE) || self.is_of_kafka()
    }

    /// Whether `backup` has written the directory, and it hasn't had a writer of its own.
    pub(in crate::log) fn is_unserved_backup(&self) -> bool {
        self.was_backup() && !may_have(&self.dir, SERVED_FILE)
    }

    /// Fails for a copy that has to be promoted before it gets a writer. That writer's retention could remove records
    /// which only a backup has, and its records could get offsets which the source has given out.
    pub(in crate::log) fn check_promoted(&self) -> Result<(), LogError> {
        if !self.has_copy_time()
            || may_have(&self.dir, FileKind::Promoted.name())
            || RaftDir::reject_member(&self.root).is_err()
        {
            return Ok(());
        }
        Err(LogError::UnpromotedCopy { dir: self.root.path.clone(), is_backup: self.was_backup() })
    }

    /// Forgets that a backup has had a writer, once a run continues it.
    pub(in crate::log) fn forget_served(&self) -> Result<(), LogError> {
        self.dir.remove_if_there(&self.dir.path.join(SERVED_FILE))
    }

    /// Removes the mark of a copy durably, if it is there.
    pub(in crate::log) fn remove_copy_time(&self) -> Result<(), LogError> {
        if !self.has_copy_time() {
            return Ok(());
        }
        self.dir.remove_if_there(&self.dir.path.join(AS_OF_FILE))?;
        self.dir.sync()
    }

    /// Notes durably that the directory has a writer of its own, if it was a copy.
    pub(in crate::log) fn end_copy(&self) -> Result<(), LogError> {
        self.remove_copy_time()?;
        if self.is_unserved_backup() {
            // A full disk must not stop a server. Without the file, backups of this directory merely have no time.
            let _ = self.replace_file(SERVED_FILE, &[]);
        }
        Ok(())
    }
}

const FILE: &str = "deleted-logs";

/// How many ids stay when the file is shortened.
const N_KEPT: usize = 20_000;

/// The file is shortened when it has more ids than this.
const MAX_IDS: usize = N_KEPT + 1000;

/// All lines have this length, so a torn one never spoils the next.
const LINE_BYTES: usize = 17;

fn lines(ids: &[LogId]) -> String {
    ids.iter().map(|id| format!("{id}\n")).collect()
}

fn parse_line(line: &[u8]) -> Option<LogId> {
    LogId::parse(str::from_utf8(line).ok()?.strip_suffix('\n')?)
}

/// The file `logs/deleted-logs`, which has the ids of the last logs that users have deleted or replaced.
///
/// A catalog also lacks a log after a restore, a snapshot of the file system, or damage. So `backup --prune` deletes a
/// copy only if its id is in this file. An id that is missing merely keeps that copy, so the file isn't synced, and a
/// failure to write it stops nothing.
impl LogsFolder {
    /// Writes down that a user has deleted these logs. The deletion has to be durable.
    pub(in crate::log) fn note_deleted(&self, ids: &[LogId]) {
        if !ids.is_empty()
            && let Err(error) = self.append_deleted(ids)
        {
            tracing::warn!(%error, "`backup --prune` will keep the copies of the deleted logs");
        }
    }

    /// Like [`LogsFolder::note_deleted`], for the logs that these changes have deleted.
    pub(in crate::log) fn note_deleted_by(&self, changes: &[Change]) {
        let ids = changes.iter().filter_map(|change| match change {
            Change::Delete { id, .. } => Some(*id),
            _ => None,
        });
        self.note_deleted(&Vec::from_iter(ids));
    }

    /// Returns the `ids` that the file lists as deleted.
    pub(in crate::log) fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError> {
        let deleted = BTreeSet::from_iter(self.read_deleted()?);
        Ok(ids.iter().copied().filter(|id| deleted.contains(id)).collect())
    }

    /// Durably drops the ids of logs that are about to return, since their deletion says nothing about a later absence.
    pub(in crate::log) fn forget_deleted(&self, ids: &BTreeSet<LogId>) -> Result<(), LogError> {
        let mut deleted = self.read_deleted()?;
        let n_before = deleted.len();
        deleted.retain(|id| !ids.contains(id));
        if deleted.len() == n_before { Ok(()) } else { self.replace_deleted(&deleted) }
    }

    fn deleted_path(&self) -> PathBuf {
        self.dir.path.join(FILE)
    }

    fn append_deleted(&self, ids: &[LogId]) -> Result<(), LogError> {
        let path = self.deleted_path();
        let file = match self.dir.open_unshared(&path) {
            Err(error) if error.is_not_found() => self.dir.open_file(&path, Access::CreateNew)?,
            opened => opened?,
        };
        let failed = |error| LogError::io("write", &path, error);
        let n_lines = file.len().map_err(failed)? / LINE_BYTES as u64;
        if n_lines + ids.len() as u64 <= MAX_IDS as u64 {
            let position = n_lines * LINE_BYTES as u64;
            return fs::write_full(&*file, lines(ids).as_bytes(), position).map_err(failed);
        }

        let mut all = self.read_deleted()?;
        all.extend(ids);
        self.replace_deleted(&all[all.len().saturating_sub(N_KEPT)..])
    }

    fn replace_deleted(&self, ids: &[LogId]) -> Result<(), LogError> {
        self.dir.write_file(&self.deleted_path(), lines(ids).as_bytes())
    }

    /// The ids in the file, oldest first. Damaged lines are skipped.
    fn read_deleted(&self) -> Result<Vec<LogId>, LogError> {
        if !self.exists()? {
            return Ok(Vec::new());
        }
        let bytes = self.dir.read_if_there(&self.deleted_path(), (MAX_IDS * LINE_BYTES) as u64)?;
        Ok(bytes.unwrap_or_default().chunks(LINE_BYTES).filter_map(parse_line).collect())
    }
}

#[cfg(test)]
#[cfg(not(feature = "shuttle"))]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::log::system::dir::LogDir;
    use crate::log::system::fs::OsFileSystem;
    use crate::log::system::simulated::random::Random;

    fn folder_in(dir: &tempfile::TempDir) -> LogsFolder {
        let folder = LogsFolder::of(&LogDir::open(Arc::new(OsFileSystem), dir.path()).unwrap());
        folder.create(&folder.dir).unwrap();
        folder
    }

    #[test]
    fn the_file_has_a_line_for_each_id() {
        let dir = tempfile::tempdir().unwrap();
        let folder = folder_in(&dir);
        folder.note_deleted(&[LogId(0x5c0d_2e35_bba7_c08a)]);
        folder.note_deleted(&[LogId(0xa1)]);
        let golden = include_bytes!("../../../tests/data/deleted-logs");
        assert_eq!(std::fs::read(folder.deleted_path()).unwrap(), golden);
    }

    #[test]
    fn the_last_ids_stay_and_the_file_does_not_grow() {
        let dir = tempfile::tempdir().unwrap();
        let folder = folder_in(&dir);
        let ids = Vec::from_iter((1..=50_000).map(LogId));
        ids.chunks(700).for_each(|ids| folder.note_deleted(ids));
        let found = folder.deleted_among(&ids).unwrap();
        assert!((N_KEPT..=MAX_IDS).contains(&found.len()) && ids.ends_with(&found));
    }

    #[test]
    fn random_bytes_and_a_torn_line_neither_name_a_log_nor_hide_the_next() {
        let dir = tempfile::tempdir().unwrap();
        let folder = folder_in(&dir);
        let random = &mut Random::new(1);
        for n_bytes in 0..200 {
            let noise = Vec::from_iter((0..n_bytes).map(|_| random.number() as u8));
            let torn = &b"00000000000000a1\n"[..n_bytes % LINE_BYTES];
            for old in [&noise[..], torn] {
                std::fs::write(folder.deleted_path(), old).unwrap();
                folder.note_deleted(&[LogId(7)]);
                assert_eq!(folder.read_deleted().unwrap(), [LogId(7)]);
            }
        }
    }
}
