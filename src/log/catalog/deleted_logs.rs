//! The file `logs/deleted-logs`, which has the ids of the last logs that users have deleted or replaced.
//!
//! A catalog also lacks a log after a restore, a snapshot of the file system, or damage. So `backup --prune` deletes a
//! copy only if its id is in this file. An id that is missing merely keeps that copy, so the file isn't synced, and a
//! failure to write it stops nothing.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::change::Change;
use super::folder::LogsFolder;
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId};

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
        let text = lines(ids);
        let path = self.deleted_path();
        self.dir.replace_file(&path, |file| fs::write_full(&**file, text.as_bytes(), 0)).map(drop)
    }

    /// The ids in the file, oldest first. Damaged lines are skipped.
    fn read_deleted(&self) -> Result<Vec<LogId>, LogError> {
        if !self.exists()? {
            return Ok(Vec::new());
        }
        let path = self.deleted_path();
        let file = match self.dir.open_file(&path, Access::Read) {
            Err(error) if error.is_not_found() => return Ok(Vec::new()),
            opened => opened?,
        };
        let mut bytes = vec![0; MAX_IDS * LINE_BYTES];
        let n_read = fs::read_full(&*file, &mut bytes, 0);
        let n_read = n_read.map_err(|error| LogError::io("read", &path, error))?;
        Ok(bytes[..n_read].chunks(LINE_BYTES).filter_map(parse_line).collect())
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
