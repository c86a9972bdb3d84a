//! The file system of the operating system.

use std::fs::{self, File, Metadata, TryLockError};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustix::fs::{AtFlags, FlockOperation, OFlags, renameat, unlinkat};

use super::interface::{Access, DirEntry, DirLock, FileId, FileSystem, LockKind, StorageFile};
use super::ownership::Ownership;
use super::place::FilePlace;
use super::{reclaim, write_behind};
use crate::log::system::mmap::{MappedFile, Mapping};
use crate::platform;

/// The file system of the operating system.
///
/// A new file gets the owner and the group of the stores beside it, or else of its directory, and no wider mode. Root
/// follows another user's symbolic link only to something that this user owns.
///
/// One thread of the process asks the disk to write each completed MiB of a file, so that no sync has much to write.
/// Another frees the blocks of large removed segments gradually.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsFileSystem;

impl FileSystem for OsFileSystem {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir(dir)
    }

    fn create_dir_for(&self, log: &Path, dir: &Path, is_private: bool) -> io::Result<()> {
        let ownership = Ownership::of(&FilePlace::of(log)?.open(platform::base_dir_flags())?)?;
        let ownership = if is_private { ownership.private() } else { ownership };
        ownership.create_dir(&FilePlace::of(dir)?)
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        Ok(fs::metadata(path)?.is_dir())
    }

    fn is_mount_point(&self, dir: &Path) -> io::Result<bool> {
        Ok(fs::metadata(dir)?.dev() != fs::metadata(dir.join(".."))?.dev())
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        fs::canonicalize(path)
    }

    fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        fs::read_link(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        fs::read_dir(dir)?
            .map(|entry| {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                Ok(DirEntry { name, is_dir: entry.file_type()?.is_dir() })
            })
            .collect()
    }

    fn identify(&self, path: &Path) -> io::Result<(Option<FileId>, u64)> {
        let metadata = fs::metadata(path)?;
        Ok((Some(id_of(&metadata)), metadata.len()))
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        let place = FilePlace::of(path)?;
        let file = match access {
            Access::Read => place.open(OFlags::RDONLY)?,
            Access::ReadWrite => place.open(OFlags::RDWR)?,
            Access::CreateNew => Ownership::of(&place.dir)?.create_file(&place)?,
        };
        if access != Access::Read {
            write_behind::prepare();
        }
        let file = Arc::new(file.into());
        Ok(Arc::new(OsFile { file, id: OnceLock::new(), keeps_unused_blocks: OnceLock::new() }))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let place = FilePlace::of(path)?;
        Ok(unlinkat(&place.dir, place.name, AtFlags::empty())?)
    }

    fn prepare_removal(&self, path: &Path) -> Option<Box<dyn FnOnce()>> {
        let file = File::from(FilePlace::of(path).ok()?.open(OFlags::RDWR).ok()?);
        if !platform::is_local(&file) || !reclaim::is_worthwhile(&file).ok()? {
            return None;
        }
        Some(Box::new(|| reclaim::start(file)))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let place = FilePlace::of(dir)?;
        Ok(unlinkat(&place.dir, place.name, AtFlags::REMOVEDIR)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let from = FilePlace::of(from)?;
        let to = FilePlace::of(to)?;
        Ok(renameat(&from.dir, from.name, &to.dir, to.name)?)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        platform::sync_all(&File::open(dir)?)
    }

    fn lock_dir(&self, dir: &Path, kind: LockKind) -> io::Result<Option<DirLock>> {
        try_lock(File::open(dir)?, kind)
    }

    fn share_lock(&self, lock: &DirLock) -> io::Result<()> {
        let Some(LockedFile(handle)) = lock.held() else { return Ok(()) };
        Ok(rustix::fs::flock(handle, FlockOperation::NonBlockingLockShared)?)
    }

    fn needs_file_lock(&self, dir: &Path) -> io::Result<bool> {
        platform::has_only_file_locks(dir)
    }

    fn lock_file(&self, file: &Path) -> io::Result<Option<DirLock>> {
        // NFS grants an exclusive lock only on a file that is open for writing.
        try_lock(FilePlace::of(file)?.open(OFlags::RDWR)?.into(), LockKind::Exclusive)
    }
}

/// A file that is unlocked when it is dropped. Closing it isn't enough: a process that another thread is just starting
/// shares the handle, and readers would take its lock for that of a writer.
struct LockedFile(File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

fn try_lock(handle: File, kind: LockKind) -> io::Result<Option<DirLock>> {
    let locked = match kind {
        LockKind::Shared => handle.try_lock_shared(),
        LockKind::Exclusive => handle.try_lock(),
    };
    match locked {
        Ok(()) => Ok(Some(DirLock::new(LockedFile(handle)))),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn id_of(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

#[derive(Debug)]
struct OsFile {
    file: Arc<File>,
    id: OnceLock<Option<FileId>>,
    keeps_unused_blocks: OnceLock<bool>,
}

impl StorageFile for OsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(Some(id_of(&self.file.metadata()?)))
    }

    fn is_at(&self, path: &Path) -> bool {
        let own = *self.id.get_or_init(|| self.id().ok().flatten());
        platform::file_id(path).is_ok_and(|named| Some(named) == own)
    }

    fn is_hard_linked(&self) -> io::Result<bool> {
        Ok(self.file.metadata()?.nlink() > 1)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        let n_written = self.file.write_at(bytes, position)?;
        write_behind::note_write(&self.file, position..position + n_written as u64);
        Ok(n_written)
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        platform::allocate(&self.file, len)
    }

    fn reserve_ahead(&self, end: u64) -> io::Result<()> {
        platform::allocate_ahead(&self.file, end)
    }

    fn available_bytes(&self) -> Option<u64> {
        let disk = rustix::fs::fstatvfs(&*self.file).ok()?;
        Some(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    fn evict(&self, range: Range<u64>) -> io::Result<()> {
        platform::evict(&self.file, range)
    }

    fn sync_data(&self) -> io::Result<()> {
        platform::sync_data(&self.file)
    }

    fn sync_all(&self) -> io::Result<()> {
        platform::sync_all(&self.file)
    }

    fn is_overwritten_in_place(&self) -> bool {
        platform::is_overwritten_in_place(&self.file)
    }

    fn keeps_unused_blocks(&self) -> bool {
        *self.keeps_unused_blocks.get_or_init(|| platform::keeps_unused_blocks(&self.file))
    }

    fn map(&self, position: u64, n_bytes: usize, access: Access) -> io::Result<Mapping> {
        let writable = access != Access::Read;
        Ok(Mapping::File(MappedFile::new(&self.file, position, n_bytes, writable)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_lock_is_free_although_a_new_process_shares_its_handle() {
        let dir = tempfile::tempdir().expect("a directory");
        let is_free =
            || OsFileSystem.lock_dir(dir.path(), LockKind::Shared).expect("a try").is_some();
        let handle = File::open(dir.path()).expect("a handle");
        let _inherited = handle.try_clone().expect("a copy of the handle");
        let lock = try_lock(handle, LockKind::Exclusive).expect("a try");
        assert!(!is_free());
        drop(lock);
        assert!(is_free());
    }
}
