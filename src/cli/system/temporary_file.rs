//! A file that is written and synced under a temporary name, so that it can then appear whole under its own.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::process;

use crate::cli::reporting::failure::Failure;

/// A file with a temporary name, which is removed when this value is dropped.
pub(crate) struct TemporaryFile {
    path: PathBuf,
    file: File,
}

impl TemporaryFile {
    /// Writes the file next to `path`.
    pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<TemporaryFile, Failure> {
        let mut name = std::ffi::OsString::from(".");
        name.push(path.file_name().unwrap_or_default());
        name.push(format!(".{}", process::id()));
        let staged = path.with_file_name(name);
        let failed = |error| Failure::io("write", path, &error);
        // A new file is created. This never opens another one, not even through a link.
        let mut options = OpenOptions::new();
        let file = options.write(true).create_new(true).mode(mode).open(&staged).map_err(failed)?;
        let mut staged = TemporaryFile { path: staged, file };
        let written = staged.file.write_all(text.as_bytes());
        written.and_then(|()| staged.file.sync_all()).map_err(failed)?;
        Ok(staged)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Gives the file the owner, the group and the permissions of another one.
    pub(crate) fn copy_access(&self, other: &Metadata) -> io::Result<()> {
        fchown(&self.file, Some(other.uid()), Some(other.gid()))?;
        self.file.set_permissions(other.permissions())?;
        self.file.sync_all()
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // After a rename there is nothing left to remove.
        let _ = fs::remove_file(&self.path);
    }
}
