//! Read-ahead for scans of a whole store: blocks are read, and the checksums of their frames
//! verified, before they are needed.
//!
//! Copying bytes out of the page cache dominates a scan, and scales with the number of CPUs. So a second thread reads
//! blocks. While the next block isn't ready, the scanning thread doesn't just wait, but reads a later one.
//!
//! Invariants
//! - The memory for blocks is bounded.
//! - The process has at most one read-ahead thread per CPU.

use std::io;
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;

use super::processor_slot::ProcessorSlot;
use crate::log::base::format::frame_search::intact_run;
use crate::log::base::system::fs::{StorageFile, read_full};

/// Bytes of a block. Passing a block to the other thread costs little compared to reading it, and yet all blocks
/// together fit into the CPUs' caches.
pub(in crate::log) const BLOCK_BYTES: usize = 128 << 10;

/// Headroom before the content of each block. The window copies what is left of the previous block there, so that a
/// frame across two blocks lies in one piece.
pub(in crate::log) const HEADROOM_BYTES: usize = 64 << 10;

/// Blocks of the read-ahead thread: one that it fills, one that is being scanned, and six in
/// between. With fewer, each short delay of one thread would put the other one to sleep.
const N_BLOCKS: usize = 8;

/// The blocks of a file in order, from a position on.
#[derive(Debug)]
pub(in crate::log) struct ReadAhead {
    queue: Arc<BlockQueue>,
    /// Where the next block starts.
    position: u64,
    /// The blocks of the read-ahead thread, in order.
    blocks: Receiver<io::Result<Block>>,
    /// Returns buffers to the read-ahead thread.
    used: SyncSender<Vec<u8>>,
    /// A later block, which the scanning thread has read while the other one was still reading the
    /// next.
    own: Option<Block>,
    /// The buffer for the next block that the scanning thread reads.
    spare: Vec<u8>,
}

/// A part of a file.
#[derive(Debug)]
pub(in crate::log) struct Block {
    position: u64,
    /// [`HEADROOM_BYTES`] without meaning, then the content.
    pub(in crate::log) buffer: Vec<u8>,
    /// Bytes of the content.
    pub(in crate::log) n_bytes: usize,
    /// The part of the file that consists of whole frames whose checksums were found right.
    pub(in crate::log) checked: Range<u64>,
}

/// The blocks that neither thread has begun to read.
#[derive(Debug)]
struct BlockQueue {
    file: Arc<dyn StorageFile>,
    end: u64,
    /// Where the first of them starts.
    next: AtomicU64,
    /// Whether blocks are searched for frames to verify.
    checks_frames: AtomicBool,
}

impl ReadAhead {
    /// Starts to read `file` from `position` up to `end`. `None` if all CPUs are busy with reading, or there is only
    /// one.
    pub(in crate::log) fn start(
        file: Arc<dyn StorageFile>,
        position: u64,
        end: u64,
    ) -> Option<ReadAhead> {
        ReadAhead::start_at(ProcessorSlot::take()?, file, position, end)
    }

    fn start_at(
        slot: ProcessorSlot,
        file: Arc<dyn StorageFile>,
        position: u64,
        end: u64,
    ) -> Option<ReadAhead> {
        let next = AtomicU64::new(position);
        let queue = Arc::new(BlockQueue { file, end, next, checks_frames: AtomicBool::new(true) });
        let (filled, blocks) = mpsc::sync_channel(N_BLOCKS - 2);
        let (used, to_use) = mpsc::sync_channel(N_BLOCKS);
        let thread = thread::Builder::new().name("proglog-ahead".to_owned());
        let its_queue = Arc::clone(&queue);
        let started = thread.spawn(move || {
            let _slot = slot;
            its_queue.read_all(&filled, &to_use);
        });
        let own = None;
        let spare = Vec::new();
        started.ok().map(|_| ReadAhead { queue, position, blocks, used, own, spare })
    }

    /// Where the next block starts.
    pub(in crate::log) fn position(&self) -> u64 {
        self.position
    }

    /// Sets whether the blocks that are read from now on are searched for frames to verify.
    pub(in crate::log) fn check_frames(&self, checks_frames: bool) {
        self.queue.checks_frames.store(checks_frames, Ordering::Relaxed);
    }

    /// The next block; `None` after the last one.
    pub(in crate::log) fn next(&mut self) -> Option<io::Result<Block>> {
        let block = match self.take_next()? {
            Ok(block) => block,
            Err(error) => return Some(Err(error)),
        };
        // Either the file ended in the block before, or this block couldn't be read. The window
        // finds out by reading on itself.
        if block.position != self.position {
            return None;
        }
        self.position += block.n_bytes as u64;
        Some(Ok(block))
    }

    fn take_next(&mut self) -> Option<io::Result<Block>> {
        if let Some(own) = self.own.take_if(|own| own.position == self.position) {
            return Some(Ok(own));
        }
        if let Ok(block) = self.blocks.try_recv() {
            return Some(block);
        }
        if self.own.is_none()
            && let Some(position) = self.queue.claim()
        {
            let block = self.queue.read(position, mem::take(&mut self.spare));
            if position == self.position {
                return Some(block);
            }
            // After a failed read there is no block, and `next` returns `None` when its turn comes.
            self.own = block.ok();
        }
        self.blocks.recv().ok()
    }

    /// Returns the buffer of a block that has been scanned, to be filled again.
    pub(in crate::log) fn give_back(&mut self, buffer: Vec<u8>) {
        if buffer.len() != HEADROOM_BYTES + BLOCK_BYTES {
            return;
        }
        if self.spare.is_empty() {
            self.spare = buffer;
        } else {
            // The channel has capacity for every buffer. If the thread has ended, it needs no more.
            let _ = self.used.try_send(buffer);
        }
    }
}

impl BlockQueue {
    /// The work of the read-ahead thread: reads blocks until the end of the file, an error, or the
    /// end of the scan.
    fn read_all(&self, filled: &SyncSender<io::Result<Block>>, to_use: &Receiver<Vec<u8>>) {
        let mut n_buffers = 0;
        while let Some(position) = self.claim() {
            let buffer = to_use.try_recv().ok().or_else(|| {
                n_buffers += 1;
                if n_buffers > N_BLOCKS { to_use.recv().ok() } else { None }
            });
            let block = self.read(position, buffer.unwrap_or_default());
            let is_last = !matches!(&block, Ok(block) if block.n_bytes == BLOCK_BYTES);
            if filled.send(block).is_err() || is_last {
                break;
            }
        }
    }

    /// Takes a block out of the queue, for the caller to read. Returns its position; `None` after
    /// the last one.
    fn claim(&self) -> Option<u64> {
        let position = self.next.fetch_add(BLOCK_BYTES as u64, Ordering::Relaxed);
        (position < self.end).then_some(position)
    }

    fn read(&self, position: u64, mut buffer: Vec<u8>) -> io::Result<Block> {
        buffer.resize(HEADROOM_BYTES + BLOCK_BYTES, 0);
        let n_wanted = (self.end - position).min(BLOCK_BYTES as u64) as usize;
        let content = &mut buffer[HEADROOM_BYTES..][..n_wanted];
        let n_bytes = read_full(&*self.file, content, position)?;
        let checks_frames = self.checks_frames.load(Ordering::Relaxed);
        let intact = if checks_frames { intact_run(&content[..n_bytes]) } else { 0..0 };
        let checked = position + intact.start as u64..position + intact.end as u64;
        Ok(Block { position, buffer, n_bytes, checked })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::base::format::frame::{self, Stamp};
    use crate::log::base::format::record::NewRecord;
    use crate::log::base::system::fs::{Access, FileSystem, OsFileSystem, testing::file_of};
    use crate::log::base::types::Offset;

    /// Starts read-ahead even if all CPUs are busy.
    fn start(file: &Arc<dyn StorageFile>, position: u64, end: u64) -> ReadAhead {
        let slot = ProcessorSlot::take_anyway();
        ReadAhead::start_at(slot, Arc::clone(file), position, end).expect("a thread")
    }

    /// Twenty blocks of frames of about 1 KiB.
    fn store() -> Vec<u8> {
        let mut store = Vec::new();
        let value = [7; 1000];
        while store.len() < 20 * BLOCK_BYTES {
            let stamp = Stamp { offset: Offset(1), timestamp_us: Some(1), ..Stamp::default() };
            frame::encode(&mut store, &NewRecord::new(&value), &stamp);
        }
        store
    }

    /// Takes all blocks and compares them with `store` from `position` on. Returns where they end,
    /// and how many of their bytes were checked.
    fn take_all(mut ahead: ReadAhead, store: &[u8], mut position: u64) -> (u64, u64) {
        let mut n_checked = 0;
        while let Some(block) = ahead.next() {
            let block = block.expect("a block");
            let content = &block.buffer[HEADROOM_BYTES..][..block.n_bytes];
            assert_eq!(content, &store[position as usize..][..block.n_bytes]);
            position += block.n_bytes as u64;
            n_checked += block.checked.end - block.checked.start;
            ahead.give_back(block.buffer);
        }
        (position, n_checked)
    }

    #[test]
    fn blocks_come_in_order_with_nearly_all_frames_checked() {
        let store = store();
        let end = store.len() as u64;
        let (reached, n_checked) = take_all(start(&file_of(&store), 5, end), &store, 5);
        assert_eq!(reached, end);
        assert!(end - n_checked < 21 * 2 * 1040, "{n_checked} of {end} bytes were checked");
    }

    #[test]
    fn blocks_are_not_searched_for_a_reader_that_takes_no_frames() {
        let store = store();
        let ahead = start(&file_of(&store), 0, store.len() as u64);
        ahead.check_frames(false);
        // The thread may have filled its buffers by now.
        let (_, n_checked) = take_all(ahead, &store, 0);
        assert!(n_checked <= (N_BLOCKS * BLOCK_BYTES) as u64, "{n_checked} bytes were checked");
    }

    #[test]
    fn blocks_end_where_a_file_was_cut() {
        let store = store();
        let end = 2 * store.len() as u64;
        for _ in 0..20 {
            let (reached, _) = take_all(start(&file_of(&store), 0, end), &store, 0);
            assert_eq!(reached, store.len() as u64);
        }
    }

    #[test]
    fn a_failed_read_is_reported() {
        let dir = tempfile::tempdir().expect("a directory");
        // A directory can be opened, but not read as a file.
        let file = OsFileSystem.open(dir.path(), Access::Read).expect("a directory's descriptor");
        assert!(matches!(start(&file, 0, 1 << 30).next(), Some(Err(_))));
    }
}
