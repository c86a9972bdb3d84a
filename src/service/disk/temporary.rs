//! The size of the packer's temporary file, which doesn't count towards the watermarks.
//!
//! The file is gone when its pass ends. If it counted, it could take the disk above the high watermark for a moment,
//! and appends would then stay rejected until the disk fell below the low one.

use std::sync::Arc;

use crate::locks::{Mutex, MutexGuard};

/// Shared by the packer, which sets it, and the measurement of the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct TemporaryBytes(Arc<Mutex<u64>>);

impl TemporaryBytes {
    pub(crate) fn set(&self, n_bytes: u64) {
        *self.0.lock() = n_bytes;
    }

    /// The size, which stays as it is until the guard is dropped.
    pub(super) fn lock(&self) -> MutexGuard<'_, u64> {
        self.0.lock()
    }
}
