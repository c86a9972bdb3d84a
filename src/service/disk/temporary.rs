//! The size of the temporary files of a pass and of a repair, which doesn't count towards the watermarks.
//!
//! Such a file is gone when its work ends. If it counted, it could take the disk above the high watermark for a moment,
//! and appends would then stay rejected until the disk fell below the low one.

use std::mem;
use std::sync::Arc;

use crate::locks::{Mutex, MutexGuard};

/// Shared by the writer of a file, which sets its size, and the measurement of the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct TemporaryBytes {
    /// The size of all files. Locked before `own`.
    total: Arc<Mutex<u64>>,
    own: Arc<Mutex<u64>>,
}

impl TemporaryBytes {
    /// A size that is set independently of this one, and adds to the same total.
    pub(crate) fn for_another_file(&self) -> TemporaryBytes {
        TemporaryBytes { total: Arc::clone(&self.total), own: Arc::default() }
    }

    pub(crate) fn set(&self, n_bytes: u64) {
        let mut total = self.total.lock();
        *total -= mem::replace(&mut *self.own.lock(), n_bytes);
        *total += n_bytes;
    }

    /// The size of all files, which stays as it is until the guard is dropped.
    pub(super) fn lock(&self) -> MutexGuard<'_, u64> {
        self.total.lock()
    }
}
