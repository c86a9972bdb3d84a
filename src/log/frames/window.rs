//! A part of a store in memory: one buffer that moves over the file.
//!
//! Invariant: nothing is read past the end that the caller passes. So the buffer never holds the zeros that are
//! preallocated after the content of a growing store, and doesn't become stale when records take their place.

use std::ops::Range;
use std::sync::Arc;

use super::frame_error::FrameError;
use crate::log::format::frame;
use crate::log::system::fs::{StorageFile, read_full};
use crate::log::types::CorruptReason;

/// Bytes that a scan reads with one call.
pub(in crate::log) const SCAN_BLOCK_BYTES: usize = 64 << 10;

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
    run: Run,
}

/// The consecutive frames in the window whose checksums were last computed together. Positions are those in the file.
#[derive(Debug, Default)]
struct Run {
    start: u64,
    /// Where each frame ends, counted from `start`.
    ends: Vec<u32>,
    /// The end of the last frame; 0 if there is no run.
    end: u64,
    /// Whether all checksums hold. Otherwise the frames are verified one by one, which finds the damaged one.
    is_intact: bool,
    /// The position after the frame that was taken last, and the end of the intact frames that follow it.
    next: Option<u64>,
    checked_to: u64,
}

impl Run {
    const fn forget(&mut self) {
        self.end = 0;
        self.checked_to = 0;
    }
}

/// Consecutive frames in memory whose checksums hold.
pub(in crate::log) struct IntactFrames<'a> {
    /// Begins with earlier frames, and ends with the last one.
    pub(in crate::log) bytes: &'a [u8],
    /// Where the first frame begins in `bytes`.
    pub(in crate::log) start: usize,
    /// Where each frame ends in `bytes`. A loop that has these needn't wait for one frame to find the next.
    pub(in crate::log) ends: &'a [u32],
}

impl Window {
    /// A window that reads at least `block_bytes` with each call, unless the content ends before.
    pub(in crate::log) fn new(file: Arc<dyn StorageFile>, block_bytes: usize) -> Self {
        Window { file, buffer: Vec::new(), start: 0, held: 0..0, block_bytes, run: Run::default() }
    }

    pub(in crate::log) fn file(&self) -> &dyn StorageFile {
        &*self.file
    }

    /// Holds `bytes` from position 0 on, in place of the file's content.
    pub(in crate::log) fn load(&mut self, bytes: Vec<u8>) {
        self.start = 0;
        self.held = 0..bytes.len();
        self.buffer = bytes;
        self.run.forget();
        self.run.next = None;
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

    /// Whether the checksum of the frame at `position` is known to hold. The caller has read `n_bytes` from the frame's
    /// length prefix in the window. Once two frames are taken in a row, all that follow in the window are verified.
    #[inline]
    pub(in crate::log) fn take_checked(&mut self, position: u64, n_bytes: u64) -> bool {
        let end = position + n_bytes;
        let follows = self.run.next.replace(end) == Some(position);
        (follows && end <= self.run.checked_to) || end <= self.find_checked(position, follows)
    }

    #[inline(never)]
    fn find_checked(&mut self, position: u64, follows: bool) -> u64 {
        let is_worth_it = follows || position < self.run.end;
        let n_intact = if is_worth_it { self.intact_from(position).len() } else { 0 };
        self.run.checked_to = position + n_intact as u64;
        self.run.checked_to
    }

    /// The consecutive frames from `position` on that are in memory, if all their checksums hold.
    pub(in crate::log) fn intact_from(&mut self, position: u64) -> &[u8] {
        self.run_from(position).map_or(&[], |run| &run.bytes[run.start..])
    }

    /// Like [`Window::intact_from`], with the end of each frame.
    pub(in crate::log) fn run_from(&mut self, position: u64) -> Option<IntactFrames<'_>> {
        if position >= self.run.end {
            let start = self.held.end - self.held(position).len();
            let run = &mut self.run;
            run.is_intact =
                frame::verify_run(&mut self.buffer[start..self.held.end], &mut run.ends);
            run.start = position;
            run.end = run.ends.last().map_or(0, |end| position + u64::from(*end));
        }
        let Run { start: origin, ends, end, is_intact, .. } = &self.run;
        let start = u32::try_from(position.wrapping_sub(*origin)).ok()?;
        let n_before = if start == 0 { 0 } else { ends.binary_search(&start).ok()? + 1 };
        (*is_intact && position < *end).then(|| IntactFrames {
            bytes: &self.held(*origin)[..(end - origin) as usize],
            start: start as usize,
            ends: &ends[n_before..],
        })
    }

    /// The first frame and the last one, if the `n_bytes` from `position` on are whole, intact frames in memory.
    pub(in crate::log) fn edges_of_run(
        &mut self,
        position: u64,
        n_bytes: u32,
    ) -> Option<[&[u8]; 2]> {
        self.run.forget();
        let IntactFrames { bytes, ends, .. } = self.run_from(position)?;
        let last_start = ends[..ends.binary_search(&n_bytes).ok()?].last().unwrap_or(&0);
        Some([&bytes[..ends[0] as usize], &bytes[*last_start as usize..n_bytes as usize]])
    }

    /// Moves the window to `position`, and reads until it holds `n_bytes`.
    fn fill(&mut self, position: u64, n_bytes: usize, end: u64) -> Result<(), FrameError> {
        self.held.start = self.held.end - self.held(position).len();
        self.start = position;
        self.run.forget();
        self.read(n_bytes, end)?;
        if self.held.len() < n_bytes {
            // The file ends before `end`, so somebody has truncated it.
            let needed = n_bytes as u64;
            let available = self.held.len() as u64;
            return Err(CorruptReason::Truncated { needed, available }.into());
        }
        Ok(())
    }

    /// Reads until the window has the length of a block, or `n_bytes` if that is more.
    fn read(&mut self, n_bytes: usize, end: u64) -> Result<(), FrameError> {
        let n_kept = self.held.len();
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::frame::Stamp;
    use crate::log::format::record::NewRecord;
    use crate::log::system::fs::testing::file_of;
    use crate::log::types::Offset;

    /// Four frames of the same length, and that length.
    fn frames() -> (Vec<u8>, u64) {
        let mut store = Vec::new();
        for offset in (1..5).map(Offset) {
            let stamp = Stamp { offset, timestamp_us: Some(1), ..Stamp::default() };
            frame::encode(&mut store, &NewRecord::new(b"value"), &stamp);
        }
        let n_bytes = store.len() as u64 / 4;
        (store, n_bytes)
    }

    #[test]
    fn frames_are_checked_together_from_the_second_one_on() {
        let (store, n_bytes) = frames();
        let mut window = Window::new(file_of(&store), 1000);
        window.view(0, 8, 4 * n_bytes).expect("bytes");
        let checked = [0, 1, 2, 3].map(|number| window.take_checked(number * n_bytes, n_bytes));
        assert_eq!(checked, [false, true, true, true]);
        assert!(window.take_checked(2 * n_bytes, n_bytes), "a frame is taken again");
        assert!(!window.take_checked(2 * n_bytes + 1, 8), "no frame starts there");
        assert!(!window.take_checked(2 * n_bytes + 9, 8), "nor after those bytes");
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
        let (mut store, n_bytes) = frames();
        let mut window = Window::new(file_of(&store), 1000);
        window.view(n_bytes, 8, 4 * n_bytes).expect("bytes");
        assert!(
            !window.take_checked(n_bytes, n_bytes) && window.take_checked(2 * n_bytes, n_bytes)
        );
        store[3 * n_bytes as usize + 11] ^= 1;
        window.file = file_of(&store);
        window.view(0, 8, 4 * n_bytes).expect("bytes");
        assert!(!window.take_checked(3 * n_bytes, n_bytes));
    }
}
