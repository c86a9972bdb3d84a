//! Changes a users file atomically: a server reads either the old file or the new one, and commands that run at the
//! same time take turns.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::temporary_file;
use crate::error::StableCode;
use crate::security::syntax::users_file::UsersFile;
use crate::security::{MAX_FILE_BYTES, read_users_file};

const MODE: u32 = 0o600;

pub(super) fn read(path: &Path) -> Result<UsersFile, Failure> {
    read_users_file(path).map_err(|error| Failure::new(StableCode::Users, error.to_string()))
}

/// Creates a file without users, so that there is one to lock.
pub(super) fn create_if_missing(path: &Path) -> Result<(), Failure> {
    match OpenOptions::new().write(true).create_new(true).mode(MODE).open(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(Failure::io("create", path, &error))
        }
        _ => Ok(()),
    }
}

/// Replaces the file by one with the same owner and permissions, unless `change` fails.
pub(super) fn update<T>(
    path: &Path,
    change: impl FnOnce(&mut UsersFile) -> Result<T, Failure>,
) -> Result<T, Failure> {
    // This rejects a pipe, which `lock` would wait for.
    read(path)?;
    let failed = |error| Failure::io("write", path, &error);
    // If the path is a symbolic link, it stays one.
    let target = fs::canonicalize(path).map_err(failed)?;
    let (_locked, metadata) = lock(&target).map_err(failed)?;
    let mut users = read(path)?;
    let outcome = change(&mut users)?;
    let text = users.to_text();
    if text.len() as u64 > MAX_FILE_BYTES {
        let message =
            format!("{} would exceed 1 MiB, the most that a server reads", path.display());
        return Err(Failure::new(StableCode::Users, message)
            .exit(Exit::Failed)
            .hint("remove other users first"));
    }
    let new = temporary_file::write(&target, &text, MODE)?;
    copy_access(&metadata, new.as_file()).map_err(failed)?;
    new.persist(&target).map_err(|error| failed(error.into()))?;
    let dir = target.parent().unwrap_or(&target);
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)?;
    Ok(outcome)
}

/// Gives a file the owner, the group and the permissions of another one.
fn copy_access(other: &Metadata, file: &File) -> io::Result<()> {
    fchown(file, Some(other.uid()), Some(other.gid()))?;
    file.set_permissions(other.permissions())?;
    file.sync_all()
}

/// Waits for the lock on the file. It is held until the returned file is closed.
fn lock(path: &Path) -> io::Result<(File, Metadata)> {
    loop {
        let file = File::open(path)?;
        file.lock()?;
        let metadata = file.metadata()?;
        // The command that held the lock may have replaced the file.
        if metadata.ino() == fs::metadata(path)?.ino() {
            return Ok((file, metadata));
        }
    }
}
