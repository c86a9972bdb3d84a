//! Slots for threads that read: as many as there are CPUs.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The number of [`ProcessorSlot`]s in use.
static N_TAKEN: AtomicUsize = AtomicUsize::new(0);

/// The right to keep one CPU busy with reading. Each read-ahead thread takes a slot. So do the threads that check
/// several segments at a time, and then nothing is read ahead: it would only take CPUs from them.
pub(in crate::log) struct ProcessorSlot;

impl ProcessorSlot {
    /// Takes a slot; `None` if there is none left, or the machine has only one CPU.
    pub(in crate::log) fn take() -> Option<ProcessorSlot> {
        static N_PROCESSORS: OnceLock<usize> = OnceLock::new();
        let most =
            *N_PROCESSORS.get_or_init(|| thread::available_parallelism().map_or(1, usize::from));
        let taken = N_TAKEN.try_update(Ordering::AcqRel, Ordering::Acquire, |n_taken| {
            (most > 1 && n_taken < most).then_some(n_taken + 1)
        });
        taken.ok().map(|_| ProcessorSlot)
    }

    /// Takes a slot even if there is none left.
    #[cfg(test)]
    pub(in crate::log) fn take_anyway() -> ProcessorSlot {
        N_TAKEN.fetch_add(1, Ordering::AcqRel);
        ProcessorSlot
    }
}

impl Drop for ProcessorSlot {
    fn drop(&mut self) {
        N_TAKEN.fetch_sub(1, Ordering::AcqRel);
    }
}
