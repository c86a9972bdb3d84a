//! Frees the blocks of large removed files a few at a time.
//!
//! A file system frees all blocks of a removed file at once. If it also discards them, the disk is busy for a time that
//! grows with the file, and the syncs of appends wait. So a large file is kept open while it is removed, and one thread
//! of the process then shortens it step by step.
//!
//! Invariant: a file is shortened only if nothing can read it any more. Its removal is durable, it has no other name,
//! and no process has it open. In any doubt the file is only closed, which leaves the work to the file system.
//! Only a local file system knows all readers: behind FUSE, an overlay or a network, there may be others.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use crate::platform;

/// The bytes that are freed at a time.
const STEP_BYTES: u64 = 2 << 20;

/// A smaller file is freed at once.
const MIN_BYTES: u64 = 4 * STEP_BYTES;

/// The most files that wait, each with a descriptor. Further ones are freed at once.
const MAX_WAITING: usize = 32;

/// How long and how often the thread waits for the readers of a file to close it.
const READER_WAIT: Duration = Duration::from_millis(50);
const N_READER_WAITS: usize = 20;

static QUEUE: LazyLock<SyncSender<File>> = LazyLock::new(|| {
    let (queue, waiting) = mpsc::sync_channel::<File>(MAX_WAITING);
    let run = move || waiting.into_iter().for_each(|file| _ = free(&file));
    // Without the thread the queue is closed, and files are freed at once.
    let _ = thread::Builder::new().name("proglog-reclaim".to_owned()).spawn(run);
    queue
});

/// Whether a file is large, and its space isn't needed at once: less than four fifths of the disk are in use.
pub(super) fn is_worthwhile(file: &File) -> io::Result<bool> {
    let disk = rustix::fs::fstatvfs(file)?;
    let n_used_blocks = disk.f_blocks.saturating_sub(disk.f_bfree);
    Ok(file.metadata()?.len() >= MIN_BYTES && disk.f_bavail > n_used_blocks / 4)
}

/// Frees a file in the background. Its removal has to be durable. Never waits for the thread.
pub(super) fn start(file: File) {
    let _ = QUEUE.try_send(file);
}

fn free(file: &File) -> io::Result<()> {
    for _ in 0..N_READER_WAITS {
        // Waiting first also lets a reader finish an `open` that began before the removal.
        thread::sleep(READER_WAIT);
        if shorten_if_unused(file)? {
            break;
        }
    }
    Ok(())
}

/// Shortens a file to nothing, unless it has a name or another handle. Returns whether it did.
fn shorten_if_unused(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 || !platform::is_only_handle(file)? {
        return Ok(false);
    }
    for step in (0..metadata.len().div_ceil(STEP_BYTES)).rev() {
        let began = Instant::now();
        file.set_len(step * STEP_BYTES)?;
        // The disk is left to others for half of the time.
        thread::sleep(began.elapsed());
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_is_shortened_only_once_it_has_no_name_and_no_reader() {
        let dir = tempfile::tempdir().unwrap();
        let [name, link] = ["store", "link"].map(|name| dir.path().join(name));
        let file = File::create_new(&name).unwrap();
        file.set_len(MIN_BYTES + 1).unwrap();
        let len_after_attempt = || {
            let _ = shorten_if_unused(&file);
            file.metadata().unwrap().len()
        };
        fs::hard_link(&name, &link).unwrap();
        fs::remove_file(&name).unwrap();
        assert_eq!(len_after_attempt(), MIN_BYTES + 1, "it has another name");

        let reader = File::open(&link).unwrap();
        fs::remove_file(&link).unwrap();
        assert_eq!(len_after_attempt(), MIN_BYTES + 1, "it has a reader");

        drop(reader);
        // The portable form can't tell. A process that another test is starting may have the reader's handle.
        let deadline = Instant::now() + Duration::from_secs(20);
        while platform::is_only_handle(&file).is_ok() && len_after_attempt() > 0 {
            assert!(Instant::now() < deadline, "it is never shortened");
        }
    }
}
