//! The quarantine: a folder with copies of the files that a repair rewrites. Only the log's owner has access to it.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::system::dir::{LogDir, QUARANTINE_DIR, parent_of};
use crate::log::system::fs::{self, Access};
use crate::log::types::LogError;

/// The folder of one repair. Its name is the first number that isn't used.
#[derive(Debug)]
pub(in crate::log) struct Quarantine {
    dir: LogDir,
}

impl Quarantine {
    /// Creates the folder in `chosen`. By default it is in `DIR.quarantine`, or else in `DIR/quarantine`.
    pub(in crate::log) fn create(
        log: &LogDir,
        chosen: Option<&Path>,
    ) -> Result<Quarantine, LogError> {
        if let Some(chosen) = chosen {
            return Quarantine::create_in(chosen, log);
        }
        // A path such as `.` has a last name only once it is resolved.
        let resolved = log.fs.resolve(&log.path);
        let resolved = resolved.map_err(|error| LogError::io("resolve", &log.path, error))?;
        // A directory next to a mounted volume may vanish with its container.
        let is_volume = log.fs.is_mount_point(&resolved);
        if !is_volume.map_err(|error| LogError::io("stat", &resolved, error))? {
            let mut name = resolved.file_name().map_or_else(OsString::new, OsString::from);
            name.push(".quarantine");
            match Quarantine::create_in(&resolved.with_file_name(name), log) {
                Err(error) if is_not_writable(&error) => {}
                created => return created,
            }
        }
        Quarantine::create_in(&resolved.join(QUARANTINE_DIR), log)
    }

    fn create_in(parent: &Path, log: &LogDir) -> Result<Quarantine, LogError> {
        if !matches!(log.fs.is_dir(parent), Ok(true)) {
            LogDir::open_or_create(Arc::clone(&log.fs), parent_of(parent))?;
            create_private(parent, log)?;
        }
        let mut number = 1;
        loop {
            let path = parent.join(number.to_string());
            if create_private(&path, log)? {
                return Ok(Quarantine { dir: log.at(path) });
            }
            number += 1;
        }
    }

    /// Copies a file into the folder under its own name, and syncs the copy.
    pub(in crate::log) fn keep(&mut self, from: &Path) -> Result<(), LogError> {
        let to = self.dir.path.join(from.file_name().unwrap_or_default());
        let source = self.dir.open_file(from, Access::Read)?;
        let target = self.dir.open_file(&to, Access::CreateNew)?;
        let copied = source.len().and_then(|len| fs::copy(&*source, &*target, 0..len));
        copied.map_err(|error| LogError::io("copy to", &to, error))?;
        target.sync_all().map_err(|error| LogError::io("sync", &to, error))?;
        self.dir.sync()
    }

    /// Moves a file or a folder into the quarantine under its own name. The caller syncs the folder that it leaves.
    pub(in crate::log) fn take(&self, from: &Path) -> Result<(), LogError> {
        let to = self.dir.path.join(from.file_name().unwrap_or_default());
        self.dir.rename(from, &to)?;
        self.dir.sync()
    }

    pub(in crate::log) fn into_path(self) -> PathBuf {
        self.dir.path
    }
}

/// Creates a directory for the log's owner, and syncs its name. Returns `false` if the name is taken.
fn create_private(path: &Path, log: &LogDir) -> Result<bool, LogError> {
    match log.fs.create_dir_for(&log.path, path, true) {
        Ok(()) => log.at(path).sync_parent().map(|()| true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(LogError::io("create the directory", path, error)),
    }
}

fn is_not_writable(error: &LogError) -> bool {
    let LogError::Io { source, .. } = error else { return false };
    matches!(source.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
}
