//! How the caller of a pass stops it, and shares the disk with it.

use std::ops::ControlFlow;

use super::options::PackProgress;

/// The caller of a pass. A closure is one that only follows the progress.
pub(crate) trait PassControl {
    /// Called about once per MiB, and right before each pack replaces its inputs. `Break` stops the pass.
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()>;

    /// How many more bytes the pass may write at this moment.
    fn free_bytes(&mut self) -> u64 {
        u64::MAX
    }

    /// Reports the size of the temporary file before it grows, and 0 once it or its inputs have been removed.
    fn set_temporary_bytes(&mut self, _n_bytes: u64) {}
}

impl<F: FnMut(PackProgress) -> ControlFlow<()>> PassControl for F {
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()> {
        self(progress)
    }
}
