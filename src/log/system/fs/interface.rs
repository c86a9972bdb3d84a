//! The file system operations that the log needs, as traits. Each method is one step that can fail.

use std::any::Any;
use std::fmt;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::system::mmap::Mapping;

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// An existing file, for reading.
    Read,
    /// An existing file, for reading and writing.
    ReadWrite,
    /// A new file, for reading and writing. It must not exist yet.
    CreateNew,
}

/// Which other locks are allowed at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// Other shared locks.
    Shared,
    /// No other lock.
    Exclusive,
}

/// Keeps a directory or a file locked until it's dropped.
pub struct DirLock {
    held: Box<dyn Any + Send + Sync>,
}

impl DirLock {
    /// Wraps a lock of the caller's own file system, which releases it when `held` is dropped.
    pub fn new(held: impl Send + Sync + 'static) -> DirLock {
        DirLock { held: Box::new(held) }
    }

    /// The value that was passed to [`DirLock::new`], if it's a `T`.
    #[must_use]
    pub fn held<T: 'static>(&self) -> Option<&T> {
        self.held.downcast_ref()
    }
}

impl fmt::Debug for DirLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DirLock")
    }
}

/// A name in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    /// The name, with replacement characters if it isn't UTF-8. The log's own names always are.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// A file system.
pub trait FileSystem: fmt::Debug + Send + Sync {
    /// Creates one directory. Its parent has to exist.
    ///
    /// # Errors
    /// The errors of `mkdir`; `AlreadyExists` also if a file has the name.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;
    /// Creates one directory that belongs to the owner of the log in `log`. If it `is_private`, nobody else has access;
    /// otherwise at most those who have access to the log. By default it is like any other directory.
    ///
    /// # Errors
    /// The errors of [`FileSystem::create_dir`]; `PermissionDenied` if it can't be given to the owner.
    fn create_dir_for(&self, _log: &Path, dir: &Path, _is_private: bool) -> io::Result<()> {
        self.create_dir(dir)
    }
    /// Whether `path` is a directory.
    ///
    /// # Errors
    /// The errors of `stat`; `NotFound` if nothing has this name.
    fn is_dir(&self, path: &Path) -> io::Result<bool>;
    /// Whether a directory is on another device than its parent.
    ///
    /// # Errors
    /// The errors of `stat`.
    fn is_mount_point(&self, _dir: &Path) -> io::Result<bool> {
        Ok(false)
    }
    /// The absolute path of an existing file or directory, with all links resolved.
    ///
    /// # Errors
    /// The errors of `realpath`.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf>;
    /// The target of a symbolic link, as the link has it.
    ///
    /// # Errors
    /// The errors of `readlink`; `InvalidInput` if `path` isn't a link.
    fn read_link(&self, _path: &Path) -> io::Result<PathBuf> {
        Err(ErrorKind::InvalidInput.into())
    }
    /// The names in a directory, in any order.
    ///
    /// # Errors
    /// The errors of `readdir`.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;
    /// The identity of the file with this name, if the file system provides one, and its length.
    ///
    /// # Errors
    /// The errors of `stat`.
    fn identify(&self, path: &Path) -> io::Result<(Option<FileId>, u64)> {
        let file = self.open(path, Access::Read)?;
        Ok((file.id()?, file.len()?))
    }
    /// Opens a file.
    ///
    /// # Errors
    /// The errors of `open`.
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>>;
    /// Removes a file.
    ///
    /// # Errors
    /// The errors of `unlink`.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Announces that a file which may be large is about to be removed or replaced. Once that is durable, the log calls
    /// the result, which may then free the file's blocks gradually. By default the removal frees them.
    fn prepare_removal(&self, _path: &Path) -> Option<Box<dyn FnOnce()>> {
        None
    }
    /// Removes an empty directory. Only named logs and cluster nodes need it.
    ///
    /// # Errors
    /// The errors of `rmdir`.
    fn remove_dir(&self, _dir: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
    /// Renames a file. A file with the new name is replaced.
    ///
    /// # Errors
    /// The errors of `rename`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// The errors of `fsync`.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Whether other machines may write to this directory, and respect locks on files, but not
    /// locks on directories.
    ///
    /// # Errors
    /// The errors of `statfs`.
    fn needs_file_lock(&self, _dir: &Path) -> io::Result<bool> {
        Ok(false)
    }
    /// Locks a file for writing, without waiting. `None` if another holder is in the way. Only
    /// called if [`FileSystem::needs_file_lock`] returns `true`.
    ///
    /// # Errors
    /// The errors of `open` and `flock`.
    fn lock_file(&self, _file: &Path) -> io::Result<Option<DirLock>> {
        Err(ErrorKind::Unsupported.into())
    }

    /// Locks a directory, without waiting. `None` if another holder is in the way.
    ///
    /// # Errors
    /// The errors of `flock`.
    fn lock_dir(&self, dir: &Path, kind: LockKind) -> io::Result<Option<DirLock>>;

    /// Makes the exclusive lock of a directory a shared one, without releasing it in between.
    /// Readers then know that nobody writes. By default it stays exclusive.
    ///
    /// # Errors
    /// The errors of `flock`.
    fn share_lock(&self, _lock: &DirLock) -> io::Result<()> {
        Ok(())
    }
}

/// Identifies a file among all that exist at the same time: its device and inode numbers.
pub type FileId = (u64, u64);

/// An open file.
#[allow(clippy::len_without_is_empty, reason = "a file's length, not a collection's")]
pub trait StorageFile: fmt::Debug + Send + Sync {
    /// The length in bytes.
    ///
    /// # Errors
    /// The errors of `fstat`.
    fn len(&self) -> io::Result<u64>;
    /// The identity of the file; `None` if the file system doesn't provide one.
    ///
    /// # Errors
    /// The errors of `fstat`.
    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(None)
    }
    /// Whether `path` is known to lead to this file, or the file system provides no identities. A log asks after each
    /// sync, so this has to be cheap.
    fn is_at(&self, _path: &Path) -> bool {
        true
    }
    /// Whether the file has more than one name, as after `cp -al`. The log then continues in a file of its own.
    ///
    /// # Errors
    /// The errors of `fstat`.
    fn is_hard_linked(&self) -> io::Result<bool> {
        Ok(false)
    }
    /// Truncates the file, or extends it by a hole.
    ///
    /// # Errors
    /// The errors of `ftruncate`.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Reads once. May read less than the buffer holds; returns 0 at the end of the file.
    ///
    /// # Errors
    /// The errors of `pread`.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
    /// Writes once. May write only some of the bytes.
    ///
    /// # Errors
    /// The errors of `pwrite`.
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize>;
    /// Extends the file to `len` with allocated blocks that read as zeros.
    ///
    /// # Errors
    /// The errors of `fallocate`; `Unsupported` if the file system can't do it.
    fn reserve(&self, len: u64) -> io::Result<()>;
    /// Allocates blocks up to `end` without changing the file's length. This only makes later
    /// writes faster, so a file system needn't support it.
    ///
    /// # Errors
    /// The errors of `fallocate`.
    fn reserve_ahead(&self, _end: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
    /// The free space of the file's disk, if that is known. A log reserves only a small part of it ahead.
    fn available_bytes(&self) -> Option<u64> {
        None
    }
    /// Lets the operating system drop a range from its page cache. This changes no content, so a file system needn't
    /// support it.
    ///
    /// # Errors
    /// The errors of `posix_fadvise`.
    fn evict(&self, _range: Range<u64>) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
    /// Makes the content durable.
    ///
    /// # Errors
    /// The errors of `fdatasync`.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes the content and the length durable.
    ///
    /// # Errors
    /// The errors of `fsync`.
    fn sync_all(&self) -> io::Result<()>;
    /// Whether the file system overwrites blocks in place. Others may need a new block even for
    /// bytes that exist. On a full disk a write then fails, but a store into a mapping ends the
    /// process.
    fn is_overwritten_in_place(&self) -> bool {
        false
    }
    /// Whether preallocated blocks stay taken after the file is truncated, as on Btrfs. A log
    /// preallocates nothing in such a file.
    fn keeps_unused_blocks(&self) -> bool {
        false
    }
    /// Maps `n_bytes` of the file, starting at `position`. The mapping may reach past the end of
    /// the file, but only reserved parts may be accessed.
    ///
    /// # Errors
    /// The errors of `mmap`.
    fn map(&self, position: u64, n_bytes: usize, access: Access) -> io::Result<Mapping>;
}
