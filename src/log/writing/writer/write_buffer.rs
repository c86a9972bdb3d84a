//! The write buffer: staged batches as encoded frames, with their index entries.

use std::borrow::Cow;
use std::ops::Range;

use crate::log::index::{EntryBytes, IndexEntry};
use crate::log::types::{Offset, Position, RelativeOffset};

/// The most bytes of the buffer that are kept between writes.
const MAX_IDLE_BYTES: usize = 4 << 20;

/// The buffer grows by multiples of this many bytes.
const GROWTH_BYTES: usize = 64 << 10;

/// The batches that the next write takes to the store.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    /// The frames, and spare capacity after them. New capacity is filled with zeros once, not for each frame.
    frames: Vec<u8>,
    /// Bytes of the frames.
    n_bytes: usize,
    /// The index entry of each record.
    entries: Vec<EntryBytes>,
    n_batches: u64,
    /// Whether one of the batches belongs to a transaction.
    pub(super) has_transaction: bool,
}

impl WriteBuffer {
    /// A buffer for one write of about `n_bytes`, which isn't moved again and again while it grows.
    pub(in crate::log) fn with_capacity(n_bytes: usize) -> WriteBuffer {
        let frames = Vec::with_capacity(n_bytes + 2 * GROWTH_BYTES);
        WriteBuffer { frames, ..WriteBuffer::default() }
    }

    /// Reserves capacity for a frame of up to `n_bytes`, before it is added.
    #[inline]
    pub(super) fn reserve(&mut self, n_bytes: u64) {
        let most = self.n_bytes + n_bytes as usize;
        if self.frames.len() < most {
            self.frames.resize(most.next_multiple_of(GROWTH_BYTES), 0);
        }
    }

    /// Adds the frame that `encode` writes for the record at `offset`. The whole buffer will be written at `position`
    /// in the store of segment `base`.
    #[inline(always)]
    pub(super) fn add(
        &mut self,
        base: Offset,
        position: u64,
        offset: Offset,
        encode: impl FnOnce(&mut [u8]) -> usize,
    ) {
        let relative = RelativeOffset(offset.since(base) as u32);
        let position = Position(position + self.n_bytes as u64);
        self.entries.push(IndexEntry { relative, position }.to_bytes());
        self.n_bytes += encode(&mut self.frames[self.n_bytes..]);
    }

    /// Like [`WriteBuffer::add`] for the parts of a stored batch's frame, to which the entries of all these `offsets` lead.
    pub(super) fn add_stored(
        &mut self,
        base: Offset,
        position: u64,
        offsets: Range<Offset>,
        frame: &[Cow<'_, [u8]>],
    ) {
        let position = Position(position + self.n_bytes as u64);
        let entry = |relative| {
            IndexEntry { relative: RelativeOffset(relative as u32), position }.to_bytes()
        };
        self.entries.extend((offsets.start.since(base)..offsets.end.since(base)).map(entry));
        self.reserve(frame.iter().map(|part| part.len() as u64).sum());
        for part in frame {
            self.frames[self.n_bytes..][..part.len()].copy_from_slice(part);
            self.n_bytes += part.len();
        }
    }

    /// Counts a batch, after all its records were added.
    pub(super) fn end_batch(&mut self) {
        self.n_batches += 1;
    }

    /// The frames.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.frames[..self.n_bytes]
    }

    /// The index entries of the frames.
    pub(super) fn entries(&self) -> &[EntryBytes] {
        &self.entries
    }

    pub(super) fn n_batches(&self) -> u64 {
        self.n_batches
    }

    /// Empties the buffer, and frees memory that only a large group needed.
    pub(super) fn clear(&mut self) {
        self.n_bytes = 0;
        self.entries.clear();
        self.n_batches = 0;
        self.has_transaction = false;
        self.frames.truncate(MAX_IDLE_BYTES);
        self.frames.shrink_to(MAX_IDLE_BYTES);
    }
}
