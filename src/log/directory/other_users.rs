//! Takes the permissions of other users away from a directory's own files and folders.
//!
//! Invariant: a foreign file keeps its mode, and so does a log's directory that holds one.

use std::path::Path;
use std::sync::Arc;

use crate::log::catalog::LogsFolder;
use crate::log::system::dir::{LOGS_DIR, LogDir, RAFT_DIR, WAL_DIR};
use crate::log::system::fs::{DirEntry, OsFileSystem, close_to_others};
use crate::log::system::system_names::is_systems;
use crate::log::types::LogError;

/// What a server keeps in `logs/` beside the logs. The folder's own mode also protects all else in it.
const BESIDE_LOGS: [&str; 5] = ["ballast", "catalog", "deleted-logs", "scrub.json", "served"];

/// Changes all modes that can be changed, and returns the first failure.
pub(crate) fn keep_others_out(root: &Path) -> Result<(), LogError> {
    let mut walk = Walk { failure: None };
    walk.close_log(&LogDir::open(Arc::new(OsFileSystem), root)?);
    walk.failure.map_or(Ok(()), Err)
}

struct Walk {
    failure: Option<LogError>,
}

impl Walk {
    fn close_log(&mut self, dir: &LogDir) {
        let entries = self.list(dir);
        let Some(listing) = self.check(dir.list()) else { return };
        let mut has_foreign_files = false;
        for DirEntry { name, .. } in entries {
            let inner = dir.join(&name);
            // Unlike the listing, this follows a link to another volume.
            let is_folder = || dir.fs.is_dir(&inner.path).unwrap_or(false);
            match name.as_str() {
                LOGS_DIR if is_folder() => self.close_logs(&LogsFolder::of(dir)),
                RAFT_DIR if is_folder() => self.close_tree(&inner),
                WAL_DIR if is_folder() => self.close_log(&inner),
                _ if listing.strays.binary_search(&name).is_ok() => has_foreign_files = true,
                _ if is_systems(&name) => {}
                _ => self.close(&inner.path),
            }
        }
        if !has_foreign_files {
            self.close(&dir.path);
        }
    }

    fn close_logs(&mut self, folder: &LogsFolder) {
        self.close(&folder.dir.path);
        for name in BESIDE_LOGS {
            self.close_tree(&folder.dir.join(name));
        }
        for (_, path) in self.check(folder.list()).unwrap_or_default() {
            if folder.dir.fs.is_dir(&path).unwrap_or(false) {
                self.close_log(&folder.dir.at(path));
            }
        }
    }

    /// Closes a file, or a folder with all in it but links.
    fn close_tree(&mut self, tree: &LogDir) {
        self.close(&tree.path);
        if !tree.fs.is_dir(&tree.path).unwrap_or(false) {
            return;
        }
        for entry in self.list(tree) {
            let inner = tree.join(&entry.name);
            if !is_systems(&entry.name) && tree.fs.read_link(&inner.path).is_err() {
                self.close_tree(&inner);
            }
        }
    }

    fn close(&mut self, path: &Path) {
        self.check(
            close_to_others(path).map_err(|error| LogError::io("change the mode of", path, error)),
        );
    }

    fn list(&mut self, dir: &LogDir) -> Vec<DirEntry> {
        let entries =
            dir.fs.list(&dir.path).map_err(|error| LogError::io("list", &dir.path, error));
        self.check(entries).unwrap_or_default()
    }

    /// Remembers a failure, unless the server has merely removed something meanwhile.
    fn check<T>(&mut self, result: Result<T, LogError>) -> Option<T> {
        match result {
            Ok(value) => return Some(value),
            Err(LogError::NoSuchLog { .. }) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) => _ = self.failure.get_or_insert(error),
        }
        None
    }
}
