//! Reads and checks frames of a store through one buffer, in order or a single one.
//!
//! Invariant: for a frame over [`MAX_UNPROVEN_BYTES`] no memory is allocated before the frame was found intact, since a
//! damaged length prefix could ask for any amount.

use std::borrow::Cow;
use std::mem;
use std::sync::Arc;

use super::frame_error::{FrameError, if_intact};
use super::frame_summary::FrameSummary;
use super::long_frame;
use super::window::Window;
use crate::log::format::frame::{self, PREFIX_BYTES};
use crate::log::format::pack::PackHead;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredFrame;
use crate::log::system::fs::{StorageFile, read_full};
use crate::log::types::{CorruptReason, Offset};

/// The longest frame for which memory is allocated just because the length prefix says so.
const MAX_UNPROVEN_BYTES: u64 = 1 << 20;

/// Reads the frames of one store.
#[derive(Debug)]
pub(in crate::log) struct FrameReader {
    pub(super) window: Window,
    /// Bytes that were checksummed since the last [`FrameReader::take_n_hashed`].
    n_hashed: u64,
}

impl FrameReader {
    /// A reader that reads at least `block_bytes` with each call, unless the content ends before.
    pub(in crate::log) fn new(file: Arc<dyn StorageFile>, block_bytes: usize) -> Self {
        FrameReader { window: Window::new(file, block_bytes), n_hashed: 0 }
    }

    pub(in crate::log) fn set_block_bytes(&mut self, block_bytes: usize) {
        self.window.block_bytes = block_bytes;
    }

    /// Reads the frame that starts at `position` into the buffer, and returns its length. The frame has to end at or
    /// before `end`, and should hold the record `expected`.
    #[inline(always)]
    pub(in crate::log) fn read_frame(
        &mut self,
        position: u64,
        end: u64,
        expected: Offset,
    ) -> Result<u64, FrameError> {
        match self.held_frame_len(position, end) {
            Some(n_bytes) => Ok(n_bytes),
            None => self.read_unbuffered_frame(position, end, expected),
        }
    }

    /// [`FrameReader::read_frame`] for a frame that isn't in the buffer, or is empty.
    #[inline(never)]
    fn read_unbuffered_frame(
        &mut self,
        position: u64,
        end: u64,
        expected: Offset,
    ) -> Result<u64, FrameError> {
        let n_bytes = self.load_frame(position, end)?;
        if n_bytes == PREFIX_BYTES {
            if !self.is_empty_first_record(position, end, expected)? {
                return Err(CorruptReason::Zeros.into());
            }
            self.load_frame(position, end)?;
        }
        Ok(n_bytes)
    }

    /// Checks that the frame of `n_bytes` in the buffer is the record `expected`, and returns that.
    #[inline(always)]
    pub(in crate::log) fn record(
        &mut self,
        position: u64,
        n_bytes: u64,
        end: u64,
        expected: Offset,
    ) -> Result<RecordRef<'_>, FrameError> {
        let record = self.decode(position, n_bytes, end)?;
        if record.offset != expected {
            return Err(CorruptReason::WrongOffset { found: record.offset }.into());
        }
        Ok(record)
    }

    /// The frame of `n_bytes` in the buffer, if it is an intact stored batch.
    #[inline(always)]
    pub(in crate::log) fn stored_batch(
        &self,
        position: u64,
        n_bytes: u64,
    ) -> Option<StoredFrame<'_>> {
        StoredFrame::decode(self.window.held(position).get(..n_bytes as usize)?)
    }

    /// Reads and checks the frame at `position`, to which the index entry of the record `offset` has led. In a stored
    /// batch, that needn't be the first record.
    pub(in crate::log) fn frame_holding(
        &mut self,
        position: u64,
        end: u64,
        offset: Offset,
    ) -> Result<FrameSummary, FrameError> {
        let n_bytes = self.read_frame(position, end, offset)?;
        let frame = self.summarize(position, n_bytes, end)?;
        if !frame.offsets.contains(&offset) {
            return Err(CorruptReason::WrongOffset { found: frame.offsets.start }.into());
        }
        Ok(frame)
    }

    /// Reads and checks the frame at `position`, whatever its offsets are. An empty frame is an error.
    pub(in crate::log) fn any_frame(
        &mut self,
        position: u64,
        end: u64,
    ) -> Result<FrameSummary, FrameError> {
        let n_bytes = match self.held_frame_len(position, end) {
            Some(n_bytes) => n_bytes,
            None => self.load_frame(position, end)?,
        };
        if n_bytes == PREFIX_BYTES {
            return Err(CorruptReason::Zeros.into());
        }
        self.summarize(position, n_bytes, end)
    }

    fn summarize(
        &mut self,
        position: u64,
        n_bytes: u64,
        end: u64,
    ) -> Result<FrameSummary, FrameError> {
        if let Some(stored) = self.stored_batch(position, n_bytes) {
            let summary = FrameSummary::of_batch(&stored);
            self.n_hashed += n_bytes;
            return Ok(summary);
        }
        Ok(FrameSummary::of_record(&self.decode(position, n_bytes, end)?))
    }

    /// Decodes a frame in the buffer, and looks at the byte after it if the frame has no checksum.
    ///
    /// A damaged length prefix may let a frame of proglog end before its timestamp. Then it looks
    /// like a frame of the Go original, which wrote no checksums. But the byte after it is a
    /// field's tag, which is never zero, and the byte after a whole frame always is: it belongs to
    /// the next length prefix or to unused space.
    #[inline(always)]
    fn decode(
        &mut self,
        position: u64,
        n_bytes: u64,
        end: u64,
    ) -> Result<RecordRef<'_>, FrameError> {
        let is_checked = self.window.take_checked(position, n_bytes);
        self.n_hashed += if is_checked { 0 } else { n_bytes };
        let (frame, rest) = self.window.held(position).split_at(n_bytes as usize);
        let rest = if position + n_bytes < end { rest } else { &[] };
        let record =
            frame::decode_with(frame, is_checked).map_err(|reason| unless_head(frame, reason))?;
        if record.checksum.is_none() && rest.first().is_some_and(|byte| *byte != 0) {
            return Err(CorruptReason::NoChecksum.into());
        }
        Ok(record)
    }

    /// Length of the frame at `position`, if the buffer holds all of it and the byte after it, and
    /// it isn't empty.
    #[inline(always)]
    pub(in crate::log) fn held_frame_len(&self, position: u64, end: u64) -> Option<u64> {
        let held = self.window.held(position);
        let n_bytes = frame::frame_len(*held.first_chunk()?).ok()?;
        let is_whole = n_bytes < held.len() as u64 && position + n_bytes < end;
        (is_whole && n_bytes > PREFIX_BYTES).then_some(n_bytes)
    }

    /// Reads the frame at `position` into the buffer, with the byte after it if that lies before
    /// `end`. Returns the length of the frame.
    pub(super) fn load_frame(&mut self, position: u64, end: u64) -> Result<u64, FrameError> {
        let n_bytes = self.frame_len(position, end)?;
        let n_viewed = (n_bytes + 1).min(end - position) as usize;
        self.view(position, n_viewed, end)?;
        Ok(n_bytes)
    }

    /// The number of bytes that were checksummed since the last call. A search for frames limits
    /// its work by it.
    pub(in crate::log) fn take_n_hashed(&mut self) -> u64 {
        mem::take(&mut self.n_hashed)
    }

    /// Length of the frame at `position`. Checks a long frame before it returns.
    fn frame_len(&mut self, position: u64, end: u64) -> Result<u64, FrameError> {
        let available = end.saturating_sub(position);
        if available < PREFIX_BYTES {
            return Err(CorruptReason::Truncated { needed: PREFIX_BYTES, available }.into());
        }
        let mut prefix = [0; PREFIX_BYTES as usize];
        prefix.copy_from_slice(self.view(position, PREFIX_BYTES as usize, end)?);
        let n_bytes = frame::frame_len(prefix)?;
        if n_bytes > available {
            return Err(CorruptReason::Truncated { needed: n_bytes, available }.into());
        }
        if n_bytes > MAX_UNPROVEN_BYTES && n_bytes > self.window.capacity_bytes() {
            long_frame::prove(self.window.file(), position, n_bytes, &mut self.n_hashed)?;
        }
        Ok(n_bytes)
    }

    /// Whether the eight zero bytes at `position` are a record: the empty value that the Go
    /// original writes at offset 0. They may as well be unused space, so they count only if the
    /// store ends there or the record of offset 1 follows.
    fn is_empty_first_record(
        &mut self,
        position: u64,
        end: u64,
        expected: Offset,
    ) -> Result<bool, FrameError> {
        if position != 0 || expected != Offset(0) {
            return Ok(false);
        }
        if end == PREFIX_BYTES {
            return Ok(true);
        }
        let next = if_intact(self.any_frame(PREFIX_BYTES, end))?;
        Ok(next.is_some_and(|frame| frame.offsets.start == Offset(1)))
    }

    /// The bytes from `position` on that are in memory.
    #[inline]
    pub(in crate::log) fn held(&self, position: u64) -> &[u8] {
        self.window.held(position)
    }

    /// Returns bytes without moving the buffer.
    pub(in crate::log) fn read_apart(
        &self,
        position: u64,
        n_bytes: usize,
    ) -> Result<Cow<'_, [u8]>, FrameError> {
        if let Some(held) = self.window.held(position).get(..n_bytes) {
            return Ok(Cow::Borrowed(held));
        }
        let mut bytes = vec![0; n_bytes];
        let n_read = read_full(self.window.file(), &mut bytes, position)?;
        if n_read < n_bytes {
            let needed = n_bytes as u64;
            return Err(CorruptReason::Truncated { needed, available: n_read as u64 }.into());
        }
        Ok(Cow::Owned(bytes))
    }

    /// The bytes `position..position + n_bytes`, which have to lie before `end`.
    pub(in crate::log) fn view(
        &mut self,
        position: u64,
        n_bytes: usize,
        end: u64,
    ) -> Result<&[u8], FrameError> {
        self.window.view(position, n_bytes, end)
    }
}

/// The head of a pack looks like a record of a newer version. But this version knows it, and meets it here only if the
/// pack has the name of another segment.
#[cold]
fn unless_head(frame: &[u8], reason: CorruptReason) -> CorruptReason {
    if reason == CorruptReason::Newer && PackHead::decode(frame).is_ok() {
        return CorruptReason::Malformed("the head of a pack that begins at another offset");
    }
    reason
}
