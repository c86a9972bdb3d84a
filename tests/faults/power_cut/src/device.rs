//! A disk with a power cord: it counts operations, and is cut off at a chosen one.
//!
//! Invariant: after the cut nothing is synced. Nothing is changed either, except by writes of the page cache that were
//! in flight, if the round allows them.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use fuser::Errno;

use crate::disk::{Content, Disk, Node};

/// The error of a device without power. Programs see it as an input/output error.
#[derive(Debug)]
pub(crate) struct CutOff;

impl From<CutOff> for Errno {
    fn from(_: CutOff) -> Errno {
        Errno::EIO
    }
}

/// The time after which a round counts as stuck. A round may have several backups, which are slow in a debug build.
const PATIENCE: Duration = Duration::from_secs(300);

/// The moment of the power cut.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CutPlan {
    /// The number of changes and syncs that still succeed; `None` if the power is never cut.
    pub(crate) after_ops: Option<u64>,
    /// Whether pages of mapped memory still reach the disk after the cut, unsynced, as if the kernel had just been
    /// writing them.
    pub(crate) late_writes: bool,
}

impl CutPlan {
    pub(crate) const NEVER: CutPlan = CutPlan { after_ops: None, late_writes: true };
}

/// A state of the disk.
type Condition = Box<dyn Fn(&Disk) -> bool + Send>;

struct State {
    disk: Disk,
    plan: CutPlan,
    /// No operation is counted until this holds.
    awaited: Option<Condition>,
    n_ops: u64,
    is_cut: bool,
    is_over: bool,
}

/// A disk that the file system's thread and the test share.
#[derive(Clone)]
pub(crate) struct Device {
    state: Arc<(Mutex<State>, Condvar)>,
}

/// The end of a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitEnd {
    Cut,
    Over,
    Stuck,
}

impl Device {
    /// The number of operations that the file system may do at once.
    pub(crate) const N_THREADS: usize = 1;

    pub(crate) fn new(disk: Disk) -> Device {
        let state = State {
            disk,
            plan: CutPlan::NEVER,
            awaited: None,
            n_ops: 0,
            is_cut: false,
            is_over: false,
        };
        Device { state: Arc::new((Mutex::new(state), Condvar::new())) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.0.lock().expect("nobody panics on the file system's thread")
    }

    /// Starts to count operations towards a cut.
    pub(crate) fn arm(&self, plan: CutPlan) {
        let mut state = self.state();
        state.plan = plan;
        state.n_ops = 0;
        state.is_over = false;
    }

    /// Like [`Device::arm`], but the count starts only once the disk meets a condition.
    pub(crate) fn arm_when(&self, plan: CutPlan, is_so: impl Fn(&Disk) -> bool + Send + 'static) {
        self.state().awaited = Some(Box::new(is_so));
        self.arm(plan);
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&Disk) -> T) -> T {
        look(&self.state().disk)
    }

    /// Changes the disk. The operation that is cut off may still change the disk, but fails.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, CutOff> {
        let mut state = self.state();
        if state.is_cut {
            return Err(CutOff);
        }
        let is_last = self.count(&mut state);
        let changed = change(&mut state.disk);
        if is_last { Err(CutOff) } else { Ok(changed) }
    }

    /// Changes the disk in a way that needs space on it, which this disk always has.
    pub(crate) fn grow<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, CutOff> {
        self.change(change)
    }

    /// Changes the disk in a way that needs an inode, which this disk always has.
    pub(crate) fn use_inode<T>(&self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, CutOff> {
        self.change(change)
    }

    /// The number of inodes, and of those that are free.
    pub(crate) const fn inodes(&self) -> (u64, u64) {
        (1 << 24, 1 << 23)
    }

    /// The number of blocks of 4 KiB, and of those that are free.
    pub(crate) const fn blocks(&self) -> (u64, u64) {
        (1 << 30, 1 << 29)
    }

    /// Syncs something on the disk. The sync that is cut off doesn't happen.
    pub(crate) fn sync<T>(&self, sync: impl FnOnce(&mut Disk) -> T) -> Result<T, CutOff> {
        let mut state = self.state();
        if state.is_cut || self.count(&mut state) {
            return Err(CutOff);
        }
        Ok(sync(&mut state.disk))
    }

    /// Writes pages that a program has mapped. The kernel chooses the moment, so this isn't counted as an operation.
    pub(crate) fn write_back<T>(&self, write: impl FnOnce(&mut Disk) -> T) -> Result<T, CutOff> {
        let mut state = self.state();
        if state.is_cut && !state.plan.late_writes {
            return Err(CutOff);
        }
        Ok(write(&mut state.disk))
    }

    /// Counts an operation, and returns whether the power is off.
    fn count(&self, state: &mut State) -> bool {
        if state.awaited.as_ref().is_some_and(|is_so| !is_so(&state.disk)) {
            return false;
        }
        state.awaited = None;
        state.n_ops += 1;
        if state.plan.after_ops.is_some_and(|after| state.n_ops > after) {
            state.is_cut = true;
            self.state.1.notify_all();
        }
        state.is_cut
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.state().is_cut
    }

    pub(crate) fn n_ops(&self) -> u64 {
        self.state().n_ops
    }

    /// Ends [`Device::wait_for_cut`], because the program has ended by itself.
    pub(crate) fn is_over(&self) {
        self.state().is_over = true;
        self.state.1.notify_all();
    }

    pub(crate) fn wait_for_cut(&self) -> WaitEnd {
        self.wait(|state| match (state.is_cut, state.is_over) {
            (true, _) => Some(WaitEnd::Cut),
            (false, true) => Some(WaitEnd::Over),
            (false, false) => None,
        })
    }

    pub(crate) fn wait_for_end(&self) -> WaitEnd {
        self.wait(|state| state.is_over.then_some(WaitEnd::Over))
    }

    fn wait(&self, ready: impl Fn(&State) -> Option<WaitEnd>) -> WaitEnd {
        let deadline = Instant::now() + PATIENCE;
        let mut state = self.state();
        loop {
            if let Some(waited) = ready(&state) {
                return waited;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return WaitEnd::Stuck;
            }
            (state, _) = self.state.1.wait_timeout(state, left).expect("nobody panics");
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

    #[test]
    fn the_last_operation_is_done_but_not_answered() {
        let device = Device::new(Disk::empty());
        device.arm(CutPlan { after_ops: Some(1), late_writes: false });
        let create =
            |name: &'static str| move |disk: &mut Disk| disk.create(ROOT, name, empty_file());
        assert!(device.change(create("first")).is_ok());
        assert!(!device.is_cut());
        assert!(device.change(create("second")).is_err());
        assert!(device.change(create("third")).is_err());
        assert_eq!(device.wait_for_cut(), WaitEnd::Cut);
        let names = ["first", "second", "third"];
        let there = names.map(|name| device.read(|disk| disk.child(ROOT, name).is_some()));
        assert_eq!(there, [true, true, false]);
        assert!(device.sync(|_| ()).is_err() && device.write_back(|_| ()).is_err());
    }
}
