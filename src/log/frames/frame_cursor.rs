//! Reads a store record by record.
//!
//! A stored batch is expanded when the first of its records is asked for. The cursor's position stays at the batch's
//! frame until its last record has been read. A reader's cursor doesn't expand an uncompressed batch, but reads it
//! `in_place`.
//!
//! Invariant: a stored batch has to begin at the expected offset. Only [`FrameCursor::advance_towards`] leads into the
//! middle of one.

mod in_place;
mod resync;
pub(in crate::log) mod run;

use std::ops::Range;
use std::sync::Arc;

use super::expansion_cache::{ExpansionKey, Slices};
use super::frame_error::FrameError;
use super::frame_reader::FrameReader;
use super::slice::Slice;
use super::uncompressed_batch::UncompressedBatch;
use super::window::SCAN_BLOCK_BYTES;
use crate::log::format::frame::{self, MAX_TOMBSTONE_BYTES, PREFIX_BYTES};
use crate::log::format::pack::split_frame;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::StorageFile;
use crate::log::types::{CorruptReason, Offset, Position};

/// The error if a stored batch has left the buffer while the cursor was in it, which would be a bug.
const NOT_IN_MEMORY: CorruptReason =
    CorruptReason::Malformed("a batch that is no longer in memory");

/// A position in a store, and the offset of the record that should start there.
#[derive(Debug)]
pub(in crate::log) struct FrameCursor {
    reader: FrameReader,
    base: Offset,
    position: u64,
    expected: Offset,
    /// Whether a record with a checksum has been read. From then on every record needs one.
    checksummed: bool,
    /// Timestamp of the last record that had one. No later record is older.
    timestamp_us: u64,
    /// The last stored batch that the cursor has entered.
    batch: Option<Box<EnteredBatch>>,
    /// The log under which decompressed frames are cached. `None` for recovery, `verify` and packing, which would only
    /// displace what readers need, and which verify each frame whole. Copies use the cache, because they read in
    /// chunks.
    pub(in crate::log) cached_as: Option<Arc<LogDir>>,
    /// Whether an uncompressed batch is read in place only if all of it is intact.
    demands_whole_batches: bool,
}

/// A stored batch whose frame was found intact, or at least the outline of an uncompressed one.
#[derive(Debug)]
struct EnteredBatch {
    batch: StoredBatch,
    position: u64,
    n_bytes: u64,
    slices: Slices,
    /// The record of the batch that was asked for last.
    record: Option<ExpandedRecord>,
    /// Set if the batch is read in place, which needs neither of the two fields above.
    uncompressed: Option<UncompressedBatch>,
}

impl EnteredBatch {
    fn frame_in<'a>(&self, reader: &'a FrameReader) -> Result<StoredFrame<'a>, CorruptReason> {
        let frame = reader.held(self.position).get(..self.n_bytes as usize);
        frame.and_then(StoredFrame::decode_verified).ok_or(NOT_IN_MEMORY)
    }
}

/// A record in the expansion of a stored batch.
#[derive(Debug)]
struct ExpandedRecord {
    slice: Arc<Slice>,
    offset: Offset,
    /// The place of its frame in the slice.
    bytes: Range<usize>,
}

impl ExpandedRecord {
    fn first_of(slice: Arc<Slice>) -> Result<ExpandedRecord, CorruptReason> {
        let bytes = 0..split_frame(&slice.frames)?.0.len();
        Ok(ExpandedRecord { offset: slice.offsets.start, slice, bytes })
    }

    /// Moves on to a record of the same slice.
    fn advance_to(&mut self, offset: Offset) -> Result<(), CorruptReason> {
        while self.offset < offset {
            let start = self.bytes.end;
            self.bytes = start..start + split_frame(&self.slice.frames[start..])?.0.len();
            self.offset = self.offset.next();
        }
        Ok(())
    }

    fn frame(&self) -> &[u8] {
        &self.slice.frames[self.bytes.clone()]
    }
}

/// What the cursor has found at its position.
#[derive(Clone, Copy)]
enum NextFrame {
    /// A frame of this length, which is in the buffer and should be a record.
    Record(u64),
    /// The cursor has entered a stored batch.
    Batch,
}

/// A record's offset, and the position of its frame in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct RecordPosition {
    pub(in crate::log) offset: Offset,
    pub(in crate::log) position: Position,
}

impl FrameCursor {
    pub(in crate::log) fn new(
        file: Arc<dyn StorageFile>,
        base: Offset,
        at: RecordPosition,
    ) -> Self {
        FrameCursor::with_reader(FrameReader::new(file, 0), base, at)
    }

    /// Doubles the bytes of each read, which saves a few percent for a cursor that goes through a whole store.
    pub(in crate::log) fn with_long_reads(mut self) -> Self {
        self.reader.set_block_bytes(2 * SCAN_BLOCK_BYTES);
        self
    }

    /// Takes over a reader, so that the frame in its buffer isn't read again.
    pub(in crate::log) fn with_reader(
        mut reader: FrameReader,
        base: Offset,
        at: RecordPosition,
    ) -> Self {
        reader.set_block_bytes(SCAN_BLOCK_BYTES);
        FrameCursor {
            reader,
            base,
            position: at.position.0,
            expected: at.offset,
            checksummed: false,
            timestamp_us: 0,
            batch: None,
            cached_as: None,
            demands_whole_batches: false,
        }
    }

    pub(in crate::log) fn position(&self) -> u64 {
        self.position
    }

    pub(in crate::log) fn expected(&self) -> Offset {
        self.expected
    }

    /// Continues in the decoded block of a pack. The `end` of later reads must lie within it.
    pub(in crate::log) fn load(&mut self, frames: Vec<u8>, first: Offset) {
        self.reader.window.load(frames);
        self.position = 0;
        self.expected = first;
        self.checksummed = true;
        self.batch = None;
    }

    /// The bytes from the next frame on that are in memory.
    pub(in crate::log) fn held(&self) -> &[u8] {
        self.reader.held(self.position)
    }

    /// The next frame, unchecked, if it is in memory.
    pub(in crate::log) fn held_frame(&self) -> Option<&[u8]> {
        first_frame(self.held())
    }

    /// Reads the next record, and stays before it.
    pub(in crate::log) fn peek(&mut self, end: u64) -> Result<RecordRef<'_>, FrameError> {
        let segment = self.base;
        let position = Position(self.position);
        let record = match self.read_frame(end)? {
            NextFrame::Record(n_bytes) => {
                self.reader.record(position.0, n_bytes, end, self.expected)?
            }
            NextFrame::Batch => {
                self.expand()?;
                self.decode_expanded()?
            }
        };
        Ok(RecordRef { segment, position, ..record })
    }

    /// Moves on by `n_bytes`, to the record `expected`.
    pub(in crate::log) fn skip(&mut self, n_bytes: u64, expected: Offset) {
        self.position += n_bytes;
        self.expected = expected;
    }

    /// Reads the next record. Its frame has to end at or before `end`. After an error the cursor
    /// hasn't moved.
    #[inline(always)]
    pub(in crate::log) fn next(&mut self, end: u64) -> Result<RecordRef<'_>, FrameError> {
        self.next_of_len(None, end)
    }

    /// The next frame, unchecked, if the buffer holds it and it can't be a tombstone.
    #[inline(always)]
    pub(in crate::log) fn held_record(&self, end: u64) -> Option<&[u8]> {
        let n_bytes = self.reader.held_frame_len(self.position, end)?;
        let held = self.reader.held(self.position).get(..n_bytes as usize)?;
        (n_bytes > MAX_TOMBSTONE_BYTES || frame::has_value(held)).then_some(held)
    }

    /// [`FrameCursor::next`] for a caller that may know the length of the frame. The buffer holds the frame then, and
    /// it isn't a stored batch.
    #[inline(always)]
    pub(in crate::log) fn next_of_len(
        &mut self,
        held: Option<u64>,
        end: u64,
    ) -> Result<RecordRef<'_>, FrameError> {
        let n_bytes = match held {
            Some(n_bytes) => n_bytes,
            None => match self.read_frame(end)? {
                NextFrame::Record(n_bytes) => n_bytes,
                NextFrame::Batch => return self.next_in_batch(),
            },
        };
        let record = self.reader.record(self.position, n_bytes, end, self.expected)?;
        if record.checksum.is_some() {
            self.checksummed = true;
        } else if self.checksummed {
            return Err(CorruptReason::NoChecksum.into());
        }
        self.timestamp_us = record.timestamp_us.unwrap_or(self.timestamp_us);
        let position = Position(self.position);
        self.position += record.frame_bytes;
        self.expected = self.expected.next();
        Ok(RecordRef { segment: self.base, position, ..record })
    }

    /// The frame of the last record, which takes `n_bytes`.
    pub(in crate::log) fn last_frame(&self, n_bytes: u64) -> &[u8] {
        let last = Offset(self.expected.0 - 1);
        match self.expanded_frame() {
            Some((offset, frame)) if offset == last => frame,
            _ => &self.reader.held(self.position - n_bytes)[..n_bytes as usize],
        }
    }

    /// Whether the next frame was in the buffer already. If not, reads it now, so that
    /// [`FrameCursor::next`] needn't.
    #[inline(always)]
    pub(in crate::log) fn holds_or_reads(&mut self, end: u64) -> bool {
        let is_held = self.current_batch().is_none()
            && self.reader.held_frame_len(self.position, end).is_some();
        if !is_held {
            self.read_next_bytes(end);
        }
        is_held
    }

    /// Whether the next record is a tombstone. Only a frame that is short enough for a tombstone is decoded, so this
    /// costs almost nothing.
    #[inline(always)]
    pub(in crate::log) fn is_at_tombstone(&mut self, end: u64) -> bool {
        match self.reader.held(self.position).first_chunk::<{ PREFIX_BYTES as usize }>() {
            Some(prefix) => frame::may_be_tombstone(prefix) && self.decodes_as_tombstone(end),
            None => self.is_at_unbuffered_tombstone(end),
        }
    }

    /// [`FrameCursor::is_at_tombstone`] for a frame that isn't in the buffer.
    fn is_at_unbuffered_tombstone(&mut self, end: u64) -> bool {
        if self.current_batch().is_some() {
            return false;
        }
        let n_bytes = end.saturating_sub(self.position).min(PREFIX_BYTES) as usize;
        match self.reader.view(self.position, n_bytes, end) {
            Ok(prefix) if frame::may_be_tombstone(prefix) => self.decodes_as_tombstone(end),
            Ok(_) | Err(_) => false,
        }
    }

    fn decodes_as_tombstone(&mut self, end: u64) -> bool {
        self.peek(end).is_ok_and(|record| record.record_type == TYPE_LOST)
    }
}

/// The frame with which `bytes` begin, if they have all of it.
#[inline(always)]
fn first_frame(bytes: &[u8]) -> Option<&[u8]> {
    bytes.get(..frame::frame_len(*bytes.first_chunk()?).ok()? as usize)
}

/// The methods for stored batches.
impl FrameCursor {
    /// The stored batch that holds the next record, if one does. Decompresses nothing.
    #[inline]
    pub(in crate::log) fn stored_batch(
        &mut self,
        end: u64,
    ) -> Result<Option<StoredBatch>, FrameError> {
        self.read_frame(end)?;
        Ok(self.current_batch().map(|current| current.batch))
    }

    /// The frame of the stored batch that the cursor has entered last, unless it has read another frame since. A
    /// reader's cursor needs [`FrameCursor::load_whole_batch`] first.
    pub(in crate::log) fn stored_frame(&self) -> Result<StoredFrame<'_>, FrameError> {
        Ok(self.batch.as_ref().ok_or(NOT_IN_MEMORY)?.frame_in(&self.reader)?)
    }

    /// Moves past the next record. In a stored batch, it moves past all records before `offset`, without expanding
    /// them.
    pub(in crate::log) fn advance_towards(
        &mut self,
        offset: Offset,
        end: u64,
    ) -> Result<(), FrameError> {
        match self.read_frame(end)? {
            NextFrame::Record(n_bytes) => drop(self.next_of_len(Some(n_bytes), end)?),
            NextFrame::Batch => self.advance_in_batch(offset),
        }
        Ok(())
    }

    /// Moves on to `offset` in the current stored batch, or at most to the frame after it.
    pub(in crate::log) fn advance_in_batch(&mut self, offset: Offset) {
        let Some(&EnteredBatch { batch, n_bytes, .. }) = self.current_batch() else { return };
        self.expected = offset.clamp(self.expected, batch.end());
        if self.expected == batch.end() {
            self.position += n_bytes;
            self.timestamp_us = batch.last_timestamp_us();
        }
    }

    #[inline(always)]
    fn current_batch(&self) -> Option<&EnteredBatch> {
        self.batch.as_deref().filter(|entered| entered.position == self.position)
    }

    /// Reads the next frame into the buffer, and enters it if it is a stored batch.
    #[inline(always)]
    fn read_frame(&mut self, end: u64) -> Result<NextFrame, FrameError> {
        if self.current_batch().is_some() || self.enter_uncompressed_batch(end) {
            return Ok(NextFrame::Batch);
        }
        let n_bytes = self.reader.read_frame(self.position, end, self.expected)?;
        match self.reader.stored_batch(self.position, n_bytes) {
            Some(StoredFrame { batch, .. }) => self.enter(batch, n_bytes),
            None => Ok(NextFrame::Record(n_bytes)),
        }
    }

    /// Enters the next frame if it is a stored batch, so that its checksum isn't computed again. The caller must have
    /// verified the bytes that are in the buffer.
    pub(in crate::log) fn enter_verified_batch(&mut self) {
        if let Some(stored) = self.held_frame().and_then(StoredFrame::decode_verified) {
            // If the batch has the wrong offset, the next read reports that.
            let _ = self.enter(stored.batch, stored.bytes.len() as u64);
        }
    }

    #[inline(never)]
    fn enter(&mut self, batch: StoredBatch, n_bytes: u64) -> Result<NextFrame, FrameError> {
        if batch.offset != self.expected {
            return Err(CorruptReason::WrongOffset { found: batch.offset }.into());
        }
        self.checksummed = true;
        let position = self.position;
        let slices = Slices::default();
        let entered =
            EnteredBatch { batch, position, n_bytes, slices, record: None, uncompressed: None };
        self.batch = Some(Box::new(entered));
        Ok(NextFrame::Batch)
    }

    /// If the last record came from a stored batch: the size of that batch for each byte of its expansion.
    pub(in crate::log) fn last_batch_ratio(&self) -> Option<f64> {
        let entered = self.batch.as_ref()?;
        let ratio = match &entered.uncompressed {
            Some(uncompressed) => uncompressed.expanded_ratio()?,
            None => entered.n_bytes as f64 / entered.record.as_ref()?.slice.whole_bytes as f64,
        };
        let has_last = entered.batch.offset < self.expected && self.expected <= entered.batch.end();
        has_last.then_some(ratio)
    }

    /// The offset and the frame of the record that was asked for last in a stored batch.
    fn expanded_frame(&self) -> Option<(Offset, &[u8])> {
        let entered = self.batch.as_ref()?;
        match &entered.uncompressed {
            Some(uncompressed) => uncompressed.expanded_frame(),
            None => entered.record.as_ref().map(|record| (record.offset, record.frame())),
        }
    }

    /// Finds the next record in the expansion of the current batch.
    fn expand(&mut self) -> Result<(), FrameError> {
        let offset = self.expected;
        let entered = self.batch.as_deref_mut().ok_or(NOT_IN_MEMORY)?;
        if let Some(uncompressed) = &mut entered.uncompressed {
            return uncompressed.expand(&mut self.reader, offset);
        }
        if let Some(record) = &mut entered.record
            && (record.offset..record.slice.offsets.end).contains(&offset)
        {
            return Ok(record.advance_to(offset)?);
        }
        let stored = entered.frame_in(&self.reader)?;
        let offsets = stored.batch.offset..stored.batch.end();
        let key = ExpansionKey { offsets, n_bytes: entered.n_bytes, checksum: stored.checksum() };
        let decompress = || Ok(stored.expand()?.frames);
        let slice = entered.slices.holding(offset, self.cached_as.as_deref(), &key, decompress)?;
        Ok(entered.record.insert(ExpandedRecord::first_of(slice)?).advance_to(offset)?)
    }

    fn decode_expanded(&self) -> Result<RecordRef<'_>, CorruptReason> {
        let (_, bytes) = self.expanded_frame().ok_or(NOT_IN_MEMORY)?;
        frame::decode_with(bytes, true)
    }

    #[inline(never)]
    fn next_in_batch(&mut self) -> Result<RecordRef<'_>, FrameError> {
        self.expand()?;
        let offset = self.expected;
        let position = Position(self.position);
        self.advance_in_batch(offset.next());
        Ok(RecordRef { segment: self.base, position, ..self.decode_expanded()? })
    }
}
