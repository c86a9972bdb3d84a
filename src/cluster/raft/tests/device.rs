//! A device whose power can be cut, below the log of one member. What no sync has brought to it is then gone, or a part
//! of that: for each file, everything from some byte on. It can also hang, or be full.
//!
//! Names reach the device at once, and so does what is written through a mapping. `tests/engine` has crashes at every
//! call, and devices that keep any part of what wasn't synced.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::cluster::TIMEOUT;
use crate::locks::{Condvar, Mutex, MutexGuard};
use crate::log::fs::{
    Access, DirEntry, DirLock, FileId, FileSystem, LockKind, Mapping, OsFileSystem, StorageFile,
};

/// A device. Clones are the same one.
#[derive(Clone, Debug, Default)]
pub(super) struct Device {
    state: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Debug, Default)]
struct State {
    is_off: bool,
    full_for: Option<FullFor>,
    /// How many calls have failed since then.
    n_rejected: usize,
    /// Whether syncs of stores hang.
    hangs: bool,
    n_hanging: usize,
    hangs_at_list: bool,
    /// How many changes reached the disk.
    n_changes: u64,
    unsynced: BTreeMap<FileId, Unsynced>,
}

/// The operations that fail on a full device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FullFor {
    /// No file can be created or grow.
    Everything,
    /// No store can grow.
    Records,
    /// Stores take what is written, and their syncs fail.
    Syncs,
}

/// The changes of a file since its last sync, in order.
#[derive(Debug)]
struct Unsynced {
    file: Arc<dyn StorageFile>,
    changes: Vec<Change>,
}

/// A change of a file: what there was before.
#[derive(Debug)]
struct Change {
    number: u64,
    old_len: u64,
    position: u64,
    /// The bytes from `position` on that were replaced or cut off.
    old_bytes: Vec<u8>,
    /// How many bytes were written.
    n_written: usize,
}

impl Device {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.0.lock()
    }

    /// The state for a call that changes something, as long as there is power.
    fn powered(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state();
        if state.is_off { Err(io::Error::other("the power is off")) } else { Ok(state) }
    }

    /// Has no space until [`Device::resume`].
    pub(super) fn fill(&self, full_for: FullFor) {
        let mut state = self.state();
        state.full_for = Some(full_for);
        state.n_rejected = 0;
    }

    /// How many calls have found no space since the device is full.
    pub(super) fn n_rejected(&self) -> usize {
        self.state().n_rejected
    }

    /// Fails if there is no space for one of these.
    fn reserve(&self, needs: &[FullFor]) -> io::Result<()> {
        let mut state = self.state();
        let is_full = state.full_for.is_some_and(|full_for| needs.contains(&full_for));
        state.n_rejected += usize::from(is_full);
        if is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    /// Lets syncs of records hang until [`Device::resume`], or until the power is cut. Syncs of other files work.
    pub(super) fn hang(&self) {
        self.state().hangs = true;
    }

    /// Lets listings of directories hang until [`Device::resume`], and so the opening of a log.
    pub(super) fn hang_at_list(&self) {
        self.state().hangs_at_list = true;
    }

    pub(super) fn resume(&self) {
        let mut state = self.state();
        state.full_for = None;
        state.hangs = false;
        state.hangs_at_list = false;
        self.state.1.notify_all();
    }

    /// How many syncs hang.
    pub(super) fn n_hanging(&self) -> usize {
        self.state().n_hanging
    }

    /// Cuts the power: from now on, each call fails that would change something.
    pub(super) fn cut_power(&self) {
        self.state().is_off = true;
        self.state.1.notify_all();
    }

    /// Turns the power on again, once the member has stopped. `draw` chooses what is left of each file's unsynced
    /// changes: it gets their number of bytes, and returns how many of them had reached the device.
    pub(super) fn turn_on(&self, mut draw: impl FnMut(usize) -> usize) {
        let mut state = self.state();
        for Unsynced { file, changes } in std::mem::take(&mut state.unsynced).into_values() {
            // The length of a file counts as one more byte.
            let n_bytes = changes.iter().map(|change| change.n_written + 1).sum();
            let mut n_lost = n_bytes - draw(n_bytes).min(n_bytes);
            for change in changes.into_iter().rev() {
                if n_lost == 0 {
                    break;
                }
                let n_kept = change.n_written.saturating_sub(n_lost);
                n_lost = n_lost.saturating_sub(change.n_written + 1);
                change.revert(&*file, n_kept).expect("a file as it was");
            }
        }
        state.is_off = false;
        state.hangs = false;
    }
}

impl Change {
    fn revert(self, file: &dyn StorageFile, n_kept: usize) -> io::Result<()> {
        let kept = read(file, self.position, n_kept)?;
        file.set_len(self.old_len)?;
        write(file, self.position, &self.old_bytes)?;
        write(file, self.position, &kept)
    }
}

fn read(file: &dyn StorageFile, position: u64, n_bytes: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; n_bytes];
    let mut n_read = 0;
    while n_read < n_bytes {
        match file.read_at(&mut bytes[n_read..], position + n_read as u64)? {
            0 => break,
            n => n_read += n,
        }
    }
    bytes.truncate(n_read);
    Ok(bytes)
}

fn write(file: &dyn StorageFile, mut position: u64, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        let n_written = file.write_at(bytes, position)?;
        position += n_written as u64;
        bytes = &bytes[n_written..];
    }
    Ok(())
}

impl FileSystem for Device {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let _powered = self.powered()?;
        OsFileSystem.create_dir(dir)
    }

    fn is_dir(&self, path: &Path) -> io::Result<bool> {
        OsFileSystem.is_dir(path)
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        OsFileSystem.resolve(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        drop(self.state.1.wait_timeout_while(self.state(), TIMEOUT, |state| state.hangs_at_list));
        OsFileSystem.list(dir)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn StorageFile>> {
        if access == Access::CreateNew {
            self.reserve(&[FullFor::Everything])?;
        }
        let _powered = self.powered()?;
        let inner = OsFileSystem.open(path, access)?;
        let id = inner.id()?.expect("files of the system have numbers");
        let is_store = path.extension().is_some_and(|extension| extension == "store");
        Ok(Arc::new(DeviceFile { device: self.clone(), inner, id, is_store }))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let _powered = self.powered()?;
        OsFileSystem.remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let _powered = self.powered()?;
        OsFileSystem.remove_dir(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _powered = self.powered()?;
        OsFileSystem.rename(from, to)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        self.powered().map(drop)
    }

    fn lock_dir(&self, dir: &Path, kind: LockKind) -> io::Result<Option<DirLock>> {
        OsFileSystem.lock_dir(dir, kind)
    }
}

#[derive(Debug)]
struct DeviceFile {
    device: Device,
    inner: Arc<dyn StorageFile>,
    id: FileId,
    is_store: bool,
}

impl DeviceFile {
    /// Fails if this file can't grow.
    fn reserve(&self) -> io::Result<()> {
        let everything = FullFor::Everything;
        let needs = if self.is_store { &[everything, FullFor::Records][..] } else { &[everything] };
        self.device.reserve(needs)
    }

    /// Makes a change, and notes what there was before.
    fn change<T>(
        &self,
        position: u64,
        n_replaced: usize,
        make: impl FnOnce(&dyn StorageFile) -> io::Result<(T, usize)>,
    ) -> io::Result<T> {
        let mut state = self.device.powered()?;
        let old_len = self.inner.len()?;
        let old_bytes = read(&*self.inner, position, n_replaced)?;
        let (made, n_written) = make(&*self.inner)?;
        let number = state.n_changes;
        state.n_changes += 1;
        let unsynced = state
            .unsynced
            .entry(self.id)
            .or_insert_with(|| Unsynced { file: Arc::clone(&self.inner), changes: Vec::new() });
        unsynced.changes.push(Change { number, old_len, position, old_bytes, n_written });
        Ok(made)
    }

    /// Brings the changes to the device that were made before the call.
    fn sync(&self) -> io::Result<()> {
        if self.is_store {
            self.device.reserve(&[FullFor::Syncs])?;
        }
        let mut state = self.device.powered()?;
        let n_changes = state.n_changes;
        state.n_hanging += 1;
        let hangs = |state: &mut State| state.hangs && self.is_store && !state.is_off;
        // A test that has failed lets nobody continue.
        state = self.device.state.1.wait_timeout_while(state, 2 * TIMEOUT, hangs);
        state.n_hanging -= 1;
        if state.is_off {
            return Err(io::Error::other("the power is off"));
        }
        if let Some(file) = state.unsynced.get_mut(&self.id) {
            file.changes.retain(|change| change.number >= n_changes);
            if file.changes.is_empty() {
                state.unsynced.remove(&self.id);
            }
        }
        Ok(())
    }
}

impl StorageFile for DeviceFile {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(Some(self.id))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let n_cut = self.inner.len()?.saturating_sub(len) as usize;
        self.change(len, n_cut, |file| Ok((file.set_len(len)?, 0)))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.inner.read_at(buffer, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<usize> {
        if position + bytes.len() as u64 > self.inner.len()? {
            self.reserve()?;
        }
        self.change(position, bytes.len(), |file| {
            let n_written = file.write_at(bytes, position)?;
            Ok((n_written, n_written))
        })
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        if len > self.inner.len()? {
            self.reserve()?;
        }
        self.change(len, 0, |file| Ok((file.reserve(len)?, 0)))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }

    fn is_overwritten_in_place(&self) -> bool {
        self.inner.is_overwritten_in_place()
    }

    fn map(&self, position: u64, n_bytes: usize, access: Access) -> io::Result<Mapping> {
        self.inner.map(position, n_bytes, access)
    }
}
