//! The disk of one node. Its syncs can hang, it can fail, be full, or only pretend to sync.
//!
//! The file system of the power cuts (`tests/faults/power_cut/src/fuse.rs`) works on it as on that crate's own device.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use fuser::Errno;

use crate::disk::{Content, Disk, Node};
use crate::numbers::Numbers;

/// How long a sync takes on a slow disk.
const SLOW_SYNC: Duration = Duration::from_millis(200);

/// What is wrong with a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Fine,
    /// Each sync takes much longer than on a good disk.
    IsSlow,
    /// Syncs wait until the disk is healed.
    Hangs,
    /// Changes and syncs fail.
    Fails,
    /// The little space that is left isn't for records.
    IsNearlyFull,
    /// Changes that need space fail.
    IsFull,
    /// The few inodes that are left aren't for records.
    HasFewInodes,
    /// No file or directory can be created.
    HasNoInodes,
}

/// Why an operation failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskError {
    Failed,
    Full,
}

impl From<DiskError> for Errno {
    fn from(error: DiskError) -> Errno {
        match error {
            DiskError::Failed => Errno::EIO,
            DiskError::Full => Errno::ENOSPC,
        }
    }
}

#[derive(Debug)]
struct State {
    disk: Disk,
    health: Health,
    /// The disk as it was when syncs began to do nothing.
    synced_last: Option<Disk>,
}

/// A disk that the file system's threads and the harness share.
#[derive(Clone, Debug)]
pub(crate) struct Device {
    state: Arc<(Mutex<State>, Condvar)>,
}

impl Device {
    /// The number of operations that the file system may do at once. Those that aren't syncs continue while some hang.
    pub(crate) const N_THREADS: usize = 4;

    pub(crate) fn new(disk: Disk) -> Device {
        let state = State { disk, health: Health::Fine, synced_last: None };
        Device { state: Arc::new((Mutex::new(state), Condvar::new())) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.0.lock().expect("nobody panics on the file system's threads")
    }

    pub(crate) fn set_health(&self, health: Health) {
        self.state().health = health;
        self.state.1.notify_all();
    }

    /// From now on syncs succeed and do nothing, so a power cut takes back everything that comes.
    pub(crate) fn pretend_to_sync(&self) {
        let mut state = self.state();
        state.synced_last = Some(state.disk.clone());
    }

    /// The disk as it is when the power is back.
    pub(crate) fn after_cut(&self, numbers: &mut Numbers) -> Device {
        let state = self.state();
        Device::new(state.synced_last.as_ref().unwrap_or(&state.disk).after_cut(numbers))
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&Disk) -> T) -> T {
        look(&self.state().disk)
    }

    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        let mut state = self.state();
        match state.health {
            Health::Fails => Err(DiskError::Failed),
            _ => Ok(change(&mut state.disk)),
        }
    }

    /// Changes the disk in a way that needs space on it.
    pub(crate) fn grow<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        if self.state().health == Health::IsFull {
            return Err(DiskError::Full);
        }
        self.change(change)
    }

    /// Changes the disk in a way that needs an inode.
    pub(crate) fn use_inode<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        if self.state().health == Health::HasNoInodes {
            return Err(DiskError::Full);
        }
        self.grow(change)
    }

    pub(crate) fn sync<T>(&self, sync: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        if self.state().health == Health::IsSlow {
            thread::sleep(SLOW_SYNC);
        }
        let hangs = |state: &mut State| state.health == Health::Hangs;
        let healed = self.state.1.wait_while(self.state(), hangs);
        drop(healed.expect("nobody panics on the file system's threads"));
        self.change(sync)
    }

    /// Writes pages that a program has mapped, at a moment that the kernel chooses.
    pub(crate) fn write_back<T>(&self, write: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        self.change(write)
    }

    /// The number of blocks of 4 KiB, and of those that are free.
    pub(crate) fn blocks(&self) -> (u64, u64) {
        let n_blocks = 1 << 30;
        match self.state().health {
            Health::IsFull => (n_blocks, 0),
            Health::IsNearlyFull => (n_blocks, n_blocks / 32),
            _ => (n_blocks, n_blocks / 2),
        }
    }

    /// The number of inodes, and of those that are free.
    pub(crate) fn inodes(&self) -> (u64, u64) {
        let n_inodes = 1 << 24;
        match self.state().health {
            Health::HasNoInodes => (n_inodes, 0),
            Health::HasFewInodes => (n_inodes, n_inodes / 32),
            _ => (n_inodes, n_inodes / 2),
        }
    }
}

/// Returns an empty file.
pub(crate) fn empty_file() -> Node {
    Node::File(Content::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::ROOT;

    fn names_after_cut(device: &Device) -> Vec<&'static str> {
        let left = device.after_cut(&mut Numbers::new(4));
        let is_there = |name: &&str| left.read(|disk| disk.child(ROOT, name).is_some());
        ["early", "late"].into_iter().filter(is_there).collect()
    }

    #[test]
    fn a_disk_that_pretends_to_sync_loses_what_came_since() {
        let device = Device::new(Disk::empty());
        let create = |name| {
            device.grow(|disk| disk.create(ROOT, name, empty_file())).expect("space");
            device.sync(|disk| disk.dir(ROOT).expect("a directory").sync()).expect("a sync");
        };
        create("early");
        assert_eq!(names_after_cut(&device), ["early"]);
        device.pretend_to_sync();
        create("late");
        assert_eq!(names_after_cut(&device), ["early"]);
    }

    #[test]
    fn a_full_disk_takes_only_what_needs_no_space() {
        let device = Device::new(Disk::empty());
        device.set_health(Health::IsFull);
        assert!(device.grow(|_| ()).is_err());
        assert!(device.change(|_| ()).is_ok() && device.sync(|_| ()).is_ok());
        device.set_health(Health::HasNoInodes);
        assert!(device.use_inode(|_| ()).is_err() && device.grow(|_| ()).is_ok());
        device.set_health(Health::Fails);
        assert!(device.change(|_| ()).is_err() && device.sync(|_| ()).is_err());
    }
}
