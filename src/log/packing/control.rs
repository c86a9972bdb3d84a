//! Lets the caller of a pass follow its progress, stop it, and limit the disk space that it uses.

use std::ops::ControlFlow;

use super::options::PackProgress;

/// The callbacks through which a pass consults its caller. A closure can serve as one: it gets the progress and may
/// stop the pass, but sets no limit on disk space.
pub(crate) trait PassControl {
    /// Called about once per MiB, and right before each pack replaces its inputs. `Break` stops the pass.
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()>;

    /// How many more bytes the pass may write at this moment.
    fn free_bytes(&mut self) -> u64 {
        u64::MAX
    }

    /// Called with the new size of the temporary file before that file grows. Called with 0 once the file has been
    /// deleted, or has replaced its inputs.
    fn set_temporary_bytes(&mut self, _n_bytes: u64) {}
}

impl<F: FnMut(PackProgress) -> ControlFlow<()>> PassControl for F {
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()> {
        self(progress)
    }
}
