//! Reading the files of keys, certificates and policies: regular files of at most 1 MiB, read whole.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use thiserror::Error;

/// The longest file that is read. A key has some hundred bytes, and a bundle of all public CAs some hundred thousand.
pub(crate) const MAX_BYTES: u64 = 1 << 20;

/// A file that can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FileError {
    /// The operating system can't read the file.
    #[error("can't read {}: {cause}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The path names a directory, a pipe or a device.
    #[error("{} is not a regular file", path.display())]
    NotAFile {
        /// The path.
        path: PathBuf,
    },
    /// The file is too long to be a key, a certificate or a policy.
    #[error("{} has more than 1 MiB: is it the right file?", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// The file has to hold a secret, but others than its owner can read or change it.
    #[error(
        "{path} holds a secret, but others can read or change it (mode {mode:04o}): run `chmod 600 {path}`",
        path = path.display()
    )]
    Exposed {
        /// The file.
        path: PathBuf,
        /// The file's permissions.
        mode: u32,
    },
    /// The file has to hold a secret, but others than root and one group can read or change it. Only root can change
    /// that.
    #[error(
        "{path} holds a secret, but others can read or change it (mode {mode:04o}): it is root's, so as root give it \
         the group of this program and run `chmod 640 {path}`; in Kubernetes set `defaultMode: 0440` for the volume \
         and `fsGroup` for the pod",
        path = path.display()
    )]
    ExposedByRoot {
        /// The file.
        path: PathBuf,
        /// The file's permissions.
        mode: u32,
    },
    /// The file has to be text, but isn't.
    #[error("{}: {reason}", path.display())]
    NotText {
        /// The file.
        path: PathBuf,
        /// The line that isn't text, and what to do.
        reason: String,
    },
}

/// Reads a file that others may read, too.
pub(super) fn read_public(path: &Path) -> Result<Vec<u8>, FileError> {
    read(path).map(|(bytes, _)| bytes)
}

/// The owner and the permissions of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FilePermissions {
    /// The owner's UID.
    pub(super) owner: u32,
    pub(super) mode: u32,
}

/// Reads a file, and who has access to it. Both are read from the open file, so that it can't be replaced in between.
pub(super) fn read(path: &Path) -> Result<(Vec<u8>, FilePermissions), FileError> {
    let unreadable = |cause| FileError::Unreadable { path: path.to_owned(), cause };
    // Without `NONBLOCK`, opening a pipe would wait for a writer.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let opened = rustix::fs::open(path, flags, Mode::empty());
    let file = File::from(opened.map_err(|errno| unreadable(errno.into()))?);
    let metadata = file.metadata().map_err(unreadable)?;
    if !metadata.is_file() {
        return Err(FileError::NotAFile { path: path.to_owned() });
    }
    // The capacity is larger than the file, since a `Vec` that grows leaves copies of a secret in memory.
    let expected_bytes = metadata.len().min(MAX_BYTES) as usize;
    let mut bytes = Vec::with_capacity(expected_bytes + 64);
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(FileError::TooLarge { path: path.to_owned() });
    }
    Ok((bytes, FilePermissions { owner: metadata.uid(), mode: metadata.mode() & 0o7777 }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_small_regular_files_are_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        fs::write(&path, vec![b'x'; MAX_BYTES as usize]).expect("a file");
        assert_eq!(read_public(&path).expect("just small enough").len() as u64, MAX_BYTES);
        fs::write(&path, vec![b'x'; MAX_BYTES as usize + 1]).expect("a file");
        assert!(matches!(read_public(&path), Err(FileError::TooLarge { .. })));
        assert!(matches!(read_public(dir.path()), Err(FileError::NotAFile { .. })));
        let missing = read_public(&dir.path().join("missing")).expect_err("missing");
        assert!(missing.to_string().contains("missing: No such file"), "{missing}");
    }

    #[test]
    fn a_pipe_is_rejected_without_waiting_for_its_writer() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("pipe");
        let made = std::process::Command::new("mkfifo").arg(&path).status();
        assert!(made.expect("mkfifo runs").success());
        assert!(matches!(read_public(&path), Err(FileError::NotAFile { .. })));
    }
}
