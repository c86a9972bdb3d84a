//! Write-behind: the disk starts to write each MiB of a file as soon as it is complete.
//!
//! Linux keeps written pages in memory until a sync, or for half a minute. A sync of a large file then keeps the disk
//! busy for a long time, and the small syncs that appends wait for queue up behind it. With write-behind, no sync has
//! much left to write. All writes of [`OsFileSystem`](super::OsFileSystem) pass through here.
//!
//! Write-behind is only a hint, and makes nothing durable. A failed writeback is reported by the file's next sync.

use std::fs::File;
use std::ops::Range;
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, LazyLock, Weak};
use std::thread;

use crate::platform;

/// A sync of another file may have to wait for this many bytes. Smaller steps would cost more CPU time.
const STEP_BYTES: u64 = 1 << 20;

/// If this many ranges wait, the writers are faster than the disk, and further ranges are left to their sync.
const MAX_WAITING: usize = 1024;

/// The queue of the process's one thread for write-behind. Starting a writeback takes CPU time, and blocks while the
/// disk is busy, so writers don't do it themselves. The queue keeps no file open.
static QUEUE: LazyLock<SyncSender<(Weak<File>, Range<u64>)>> = LazyLock::new(|| {
    let (queue, waiting) = mpsc::sync_channel::<(Weak<File>, Range<u64>)>(MAX_WAITING);
    let run = move || {
        for (file, range) in waiting {
            if let Some(file) = file.upgrade() {
                let _ = platform::start_writeback(&file, range);
            }
        }
    };
    // Without the thread the queue is closed, and the syncs write everything.
    let _ = thread::Builder::new().name("proglog-behind".to_owned()).spawn(run);
    queue
});

/// Starts the thread, unless it runs. A thread inherits the priority of its creator, so this is called when a file is
/// opened for writing. The first large write might come from a background thread with a low priority.
pub(super) fn prepare() {
    LazyLock::force(&QUEUE);
}

/// Starts the writeback of the steps that a write to `written` has completed. Never blocks.
pub(super) fn note_write(file: &Arc<File>, written: Range<u64>) {
    let completed = completed_steps(written);
    if !completed.is_empty() {
        let _ = QUEUE.try_send((Arc::downgrade(file), completed));
    }
}

/// The steps whose last byte lies in `written`.
fn completed_steps(written: Range<u64>) -> Range<u64> {
    written.start - written.start % STEP_BYTES..written.end - written.end % STEP_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_of_any_size_complete_each_step_once() {
        let random = &mut fastrand::Rng::with_seed(5);
        let mut position = 0;
        let mut started_to = 0;
        for _ in 0..1000 {
            let sizes = [0, 1, STEP_BYTES - position % STEP_BYTES, random.u64(..3 * STEP_BYTES)];
            let end = position + sizes[random.usize(..sizes.len())];
            let completed = completed_steps(position..end);
            assert_eq!(completed.start, started_to);
            assert!(completed.end <= end && end - completed.end < STEP_BYTES);
            started_to = completed.end;
            position = end;
        }
    }
}
