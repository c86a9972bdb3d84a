//! Ensures that a log has only one writer.
//!
//! On one machine a lock on the directory does that. A network file system may keep such a lock to
//! the machine, while a lock on a file holds on every machine that has mounted it. On such a file
//! system the writer also locks the store of the oldest segment. Only retention removes that file,
//! and locks the next store first. So a writer that has locked a store, and then still finds it to
//! be the oldest, is the only one.

use std::io::ErrorKind;
use std::path::Path;
use std::thread;
use std::time::Duration;

use super::dir::LogDir;
use super::fs::{Access, DirLock, LockKind};
use crate::log::types::{LogError, Offset};

/// How many times a lock is tried before another writer is assumed to hold it. A reader that checks for a writer holds
/// it for a moment.
const ATTEMPTS: u32 = 20;
const RETRY: Duration = Duration::from_millis(5);

/// Held while a log is open for writing.
#[derive(Debug)]
pub(in crate::log) struct WriterLock {
    /// The locked stores by base offset: the oldest segment's store, and while it's being removed also the next one.
    /// Empty if the directory's lock is enough, or if there's no segment yet.
    stores: Vec<(Offset, DirLock)>,
    needs_store: bool,
    dir: DirLock,
}

impl WriterLock {
    /// Locks a log that may have no segment yet; see [`WriterLock::cover`].
    pub(in crate::log) fn take(dir: &LogDir) -> Result<WriterLock, LogError> {
        let locked = with_retries(dir, || dir.try_lock(LockKind::Exclusive))?;
        let needs_store = dir.fs.needs_file_lock(&dir.path);
        let needs_store = needs_store.map_err(|error| LogError::io("stat", &dir.path, error))?;
        let mut lock = WriterLock { stores: Vec::new(), needs_store, dir: locked };
        lock.cover(dir)?;
        Ok(lock)
    }

    /// Shows readers that nobody writes to the log, since it is damaged. Writers stay locked out.
    pub(in crate::log) fn share(&self, dir: &LogDir) -> Result<(), LogError> {
        let shared = dir.fs.share_lock(&self.dir);
        shared.map_err(|error| LogError::io("lock", &dir.path, error))
    }

    /// Whether a locked store has a hard link. Recovery may replace such a store, and the new one has to be locked.
    pub(in crate::log) fn is_on_linked_store(&self, dir: &LogDir) -> bool {
        self.stores.iter().any(|(base, _)| {
            let store = dir.fs.open(&dir.store_path(*base), Access::Read);
            store.and_then(|store| store.is_hard_linked()).unwrap_or(true)
        })
    }

    /// Locks the store that is the oldest one now. Called again after the first segment was
    /// created, and after a repair has replaced the oldest one.
    pub(in crate::log) fn cover(&mut self, dir: &LogDir) -> Result<(), LogError> {
        if !self.needs_store {
            return Ok(());
        }
        for attempt in 1..=ATTEMPTS {
            let Some(oldest) = oldest_store(dir)? else { return Ok(()) };
            self.stores.clear();
            match self.lock_store(dir, oldest) {
                // Another writer may have removed the file and locked the next one. If the file is
                // still listed after several attempts, it's something else, such as a link whose
                // target is missing.
                Err(error) if error.is_not_found() && attempt < ATTEMPTS => {
                    thread::sleep(RETRY);
                    continue;
                }
                locked => locked?,
            }
            if oldest_store(dir)? == Some(oldest) {
                return Ok(());
            }
        }
        // The oldest segment keeps being removed, which only a writer does.
        Err(LogError::InUse { dir: dir.path.clone() })
    }

    /// Locks the segment at `next`, and then removes the oldest one by calling `remove`.
    pub(in crate::log) fn pass_on(
        &mut self,
        dir: &LogDir,
        next: Offset,
        remove: impl FnOnce() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        if !self.needs_store {
            return remove();
        }
        // An earlier attempt may have locked it and then failed to remove the oldest one.
        if self.stores.iter().all(|(base, _)| *base != next) {
            self.lock_store(dir, next)?;
        }
        remove()?;
        self.stores.retain(|(base, _)| *base == next);
        Ok(())
    }

    /// Calls `rename`, which replaces the store at `base` by the file `new`. If that store is locked, `new` is first.
    pub(in crate::log) fn replace_store(
        &mut self,
        dir: &LogDir,
        (base, new): (Offset, &Path),
        rename: impl FnOnce() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let Some((_, held)) = self.stores.iter_mut().find(|(locked, _)| *locked == base) else {
            return rename();
        };
        let locked = WriterLock::lock_file(dir, new)?;
        rename().map(|()| *held = locked)
    }

    fn lock_store(&mut self, dir: &LogDir, base: Offset) -> Result<(), LogError> {
        self.stores.push((base, WriterLock::lock_file(dir, &dir.store_path(base))?));
        Ok(())
    }

    fn lock_file(dir: &LogDir, path: &Path) -> Result<DirLock, LogError> {
        let lock = || match dir.fs.lock_file(path) {
            // No other machine can lock it either, so the directory's lock has to be enough.
            Err(error) if error.kind() == ErrorKind::Unsupported => Ok(Some(DirLock::new(()))),
            locked => locked.map_err(|error| LogError::io("lock", path, error)),
        };
        with_retries(dir, lock)
    }
}

/// Keeps writers of the log out, but not others who do the same.
pub(in crate::log) fn exclude_writers(dir: &LogDir) -> Result<DirLock, LogError> {
    with_retries(dir, || dir.try_lock(LockKind::Shared))
}

fn oldest_store(dir: &LogDir) -> Result<Option<Offset>, LogError> {
    let segments = dir.list()?.segments;
    Ok(segments.iter().find(|files| files.has_store).map(|files| files.base))
}

/// Retries briefly. Fails with `InUse` if another holder keeps the lock.
fn with_retries(
    dir: &LogDir,
    mut lock: impl FnMut() -> Result<Option<DirLock>, LogError>,
) -> Result<DirLock, LogError> {
    for _ in 1..ATTEMPTS {
        if let Some(locked) = lock()? {
            return Ok(locked);
        }
        thread::sleep(RETRY);
    }
    lock()?.ok_or_else(|| LogError::InUse { dir: dir.path.clone() })
}
