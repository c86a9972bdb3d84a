//! A part of a store in memory: one buffer that moves over the file.
//!
//! Invariant: nothing is read past the end that the caller passes. So the buffer never holds the zeros that are
//! preallocated after the content of a growing store, and doesn't become stale when records take their place.

use std::mem;
use std::ops::Range;
use std::sync::Arc;

use super::frame_error::FrameError;
use super::read_ahead::{HEADROOM_BYTES, ReadAhead};
use crate::log::base::system::fs::{StorageFile, read_full};
use crate::log::base::types::CorruptReason;

/// Bytes that a scan reads with one call.
pub(in crate::log) const SCAN_BLOCK_BYTES: usize = 64 << 10;

/// After 64 consecutive blocks (4 MiB) the whole store is probably being read. If another 4 MiB are
/// left, read-ahead is worth a thread. A server reads up to 3 MiB for one response, for which
/// read-ahead would be wasted.
const BLOCKS_BEFORE_AHEAD: u32 = 64;
const MIN_AHEAD_BYTES: u64 = 4 << 20;

/// A buffered part of a file.
#[derive(Debug)]
pub(in crate::log) struct Window {
    file: Arc<dyn StorageFile>,
    buffer: Vec<u8>,
    /// The position in the file at which the window starts.
    start: u64,
    /// The part of the buffer that holds the window.
    held: Range<usize>,
    pub(in crate::log) block_bytes: usize,
    /// Whether the reader takes whole frames, which read-ahead can verify for it. Within an uncompressed batch, the
    /// search for them would be in vain, and take longer than reading the block.
    pub(in crate::log) takes_frames: bool,
    /// Consecutive blocks that were read.
    n_in_a_row: u32,
    ahead: Option<ReadAhead>,
    /// The part of the file, from the next frame on, whose checksums read-ahead has verified.
    checked: Range<u64>,
}

impl Window {
    /// A window that reads at least `block_bytes` with each call, unless the content ends before.
    pub(in crate::log) fn new(file: Arc<dyn StorageFile>, block_bytes: usize) -> Self {
        Window {
            file,
            buffer: Vec::new(),
            start: 0,
            held: 0..0,
            block_bytes,
            takes_frames: true,
            n_in_a_row: 0,
            ahead: None,
            checked: 0..0,
        }
    }

    pub(in crate::log) fn file(&self) -> &dyn StorageFile {
        &*self.file
    }

    /// Holds `bytes` from position 0 on, in place of the file's content.
    pub(in crate::log) fn load(&mut self, bytes: Vec<u8>) {
        self.start = 0;
        self.held = 0..bytes.len();
        self.buffer = bytes;
    }

    /// Bytes of memory that the buffer has already.
    pub(in crate::log) fn capacity_bytes(&self) -> u64 {
        self.buffer.len() as u64
    }

    /// The bytes from `position` on that are in memory.
    #[inline]
    pub(in crate::log) fn held(&self, position: u64) -> &[u8] {
        let held = &self.buffer[self.held.clone()];
        let from = position.wrapping_sub(self.start);
        if from < held.len() as u64 { &held[from as usize..] } else { &[] }
    }

    /// The bytes `position..position + n_bytes`, read from the file if they aren't in memory. They
    /// have to lie before `end`.
    #[inline]
    pub(in crate::log) fn view(
        &mut self,
        position: u64,
        n_bytes: usize,
        end: u64,
    ) -> Result<&[u8], FrameError> {
        if self.held(position).len() < n_bytes {
            self.fill(position, n_bytes, end)?;
        }
        Ok(&self.held(position)[..n_bytes])
    }

    /// Whether read-ahead has verified the checksum of the frame at `position`. True only for frames that are taken in
    /// order: then `n_bytes`, which the caller has read from the same bytes, is the length that was verified.
    #[inline]
    pub(in crate::log) fn take_checked(&mut self, position: u64, n_bytes: u64) -> bool {
        let end = position + n_bytes;
        let is_checked = position == self.checked.start && end <= self.checked.end;
        if is_checked {
            self.checked.start = end;
        }
        is_checked
    }

    /// Like [`Window::held`], and also returns the part of the file whose checksums read-ahead has verified. The caller
    /// has to follow the rule of [`Window::take_checked`].
    #[inline]
    pub(in crate::log) fn held_and_checked(&mut self, position: u64) -> (&[u8], &mut Range<u64>) {
        let held = &self.buffer[self.held.clone()];
        let from = usize::try_from(position.wrapping_sub(self.start)).unwrap_or(usize::MAX);
        (held.get(from..).unwrap_or_default(), &mut self.checked)
    }

    /// Moves the window to `position`, and reads until it holds `n_bytes`.
    fn fill(&mut self, position: u64, n_bytes: usize, end: u64) -> Result<(), FrameError> {
        let filled_to = self.start + self.held.len() as u64;
        let n_kept = self.held(position).len();
        let is_next = position + n_kept as u64 == filled_to;
        self.held.start = self.held.end - n_kept;
        self.start = position;
        // Frames that are longer than a block take little time apart from reading, which a second
        // thread wouldn't speed up.
        let is_usual = is_next && n_bytes <= self.block_bytes;
        self.n_in_a_row = if is_usual { self.n_in_a_row + 1 } else { 0 };
        if self.ahead.is_some() {
            self.take_from_ahead()?;
        }
        if self.held.len() < n_bytes {
            self.ahead = None;
            self.read(n_bytes, end)?;
            self.maybe_start_ahead(end);
        }
        if self.held.len() < n_bytes {
            // The file ends before `end`, so somebody has truncated it.
            let needed = n_bytes as u64;
            let available = self.held.len() as u64;
            return Err(CorruptReason::Truncated { needed, available }.into());
        }
        Ok(())
    }

    /// Appends the next block of the read-ahead, if it starts where the window ends.
    fn take_from_ahead(&mut self) -> Result<(), FrameError> {
        let n_kept = self.held.len();
        let follows = self.start + n_kept as u64;
        let Some(ahead) = self.ahead.as_mut().filter(|ahead| ahead.position() == follows) else {
            return Ok(());
        };
        if n_kept > HEADROOM_BYTES {
            return Ok(());
        }
        ahead.check_frames(self.takes_frames);
        let Some(block) = ahead.next() else { return Ok(()) };
        let mut block = block?;
        let start = HEADROOM_BYTES - n_kept;
        block.buffer[start..HEADROOM_BYTES].copy_from_slice(&self.buffer[self.held.clone()]);
        self.held = start..HEADROOM_BYTES + block.n_bytes;
        self.checked = block.checked;
        ahead.give_back(mem::replace(&mut self.buffer, block.buffer));
        Ok(())
    }

    /// Reads until the window has the length of a block, or `n_bytes` if that is more.
    fn read(&mut self, n_bytes: usize, end: u64) -> Result<(), FrameError> {
        let n_kept = self.held.len();
        self.checked = 0..0;
        self.buffer.copy_within(self.held.clone(), 0);
        self.held = 0..n_kept;
        let available = usize::try_from(end.saturating_sub(self.start)).unwrap_or(usize::MAX);
        let n_wanted = self.block_bytes.max(n_bytes).min(available);
        self.grow(n_wanted)?;
        let to_fill = &mut self.buffer[n_kept..n_wanted.max(n_kept)];
        self.held.end += read_full(&*self.file, to_fill, self.start + n_kept as u64)?;
        Ok(())
    }

    fn grow(&mut self, n_bytes: usize) -> Result<(), FrameError> {
        if let Some(n_more) = n_bytes.checked_sub(self.buffer.len()) {
            self.buffer
                .try_reserve_exact(n_more)
                .map_err(|_| CorruptReason::NoMemory { bytes: n_bytes as u64 })?;
            self.buffer.resize(n_bytes, 0);
        }
        Ok(())
    }

    /// Starts read-ahead if the whole store seems to be read.
    fn maybe_start_ahead(&mut self, end: u64) {
        let position = self.start + self.held.len() as u64;
        if self.n_in_a_row >= BLOCKS_BEFORE_AHEAD && end.saturating_sub(position) >= MIN_AHEAD_BYTES
        {
            self.n_in_a_row = 0;
            self.ahead = ReadAhead::start(Arc::clone(&self.file), position, end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::base::system::fs::testing::file_of;

    #[test]
    fn a_checked_frame_is_known_by_its_position_and_length() {
        let mut window = Window::new(file_of(&[1; 100]), 10);
        window.checked = 20..60;
        assert!(!window.take_checked(30, 10), "no frame starts there");
        assert!(!window.take_checked(20, 41), "the frame reaches too far");
        assert!(window.take_checked(20, 10) && window.take_checked(30, 30));
        assert!(!window.take_checked(60, 10));
    }

    #[test]
    fn a_lack_of_memory_is_not_taken_for_damage() {
        let mut window = Window::new(file_of(&[1; 100]), 10);
        let read = window.view(0, usize::MAX, u64::MAX).map(<[u8]>::len);
        let Err(FrameError::Io(error)) = read else { panic!("{read:?}") };
        assert_eq!(error.kind(), std::io::ErrorKind::OutOfMemory);
    }

    #[test]
    fn bytes_that_are_read_again_have_not_been_checked() {
        let mut window = Window::new(file_of(&[1; 100]), 10);
        window.view(0, 10, 100).expect("bytes");
        window.checked = 20..60;
        window.view(20, 10, 100).expect("bytes");
        assert!(!window.take_checked(20, 10));
    }
}
