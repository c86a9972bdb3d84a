//! Reads consecutive stored batches straight into a caller's buffer, from which they can be sent.
//!
//! A run ends before anything else: another kind of frame, a transaction that isn't committed, damage, or a failed
//! read. It reports no errors. The scan continues there, and deals with all of that.
//!
//! Invariant: a batch is returned only if its checksum holds in the caller's buffer, and the scan would return all of
//! its records.

use std::ops::Range;
use std::sync::Arc;

use super::Scan;
use crate::log::format::frame::{self, PREFIX_BYTES};
use crate::log::format::pack::{BlockHeader, BlockKind};
use crate::log::format::stored_batch::{CHECKSUM_FIELD_BYTES, StoredFrame, has_mark};
use crate::log::reading::view::View;
use crate::log::segment::open_files::OpenFiles;
use crate::log::system::fs::read_full;
use crate::log::types::Offset;

/// Smaller frames are read several at a time. This much is still in the CPU's cache when it is verified.
const READ_BYTES: usize = 128 << 10;

/// Enough of the end of a frame to see whether it is a stored batch, or a block with one.
const TAIL_BYTES: usize = 32;

const PREFIX: usize = PREFIX_BYTES as usize;

/// The frames of one segment, from a stored batch on.
pub(crate) struct BatchRun {
    view: Arc<View>,
    n_truncations: u64,
    files: Arc<OpenFiles>,
    /// The visible offsets that are left in the segment, and the positions of the frames that are left.
    offsets: Range<Offset>,
    positions: Range<u64>,
    /// The length that the first frame claims to have.
    first_bytes: usize,
    /// How many bytes of the frames that haven't been returned yet are in the caller's buffer.
    n_ahead: usize,
}

/// A verified batch, and the place of the producer's records in the caller's buffer.
pub(crate) struct BatchInBuffer<'a> {
    pub(crate) stored: StoredFrame<'a>,
    pub(crate) records: Range<usize>,
    /// Where its frame ends in that buffer.
    pub(crate) end: usize,
}

/// Why a run has no further batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunEnd {
    /// The visible records of the segment end. Another run may follow.
    EndOfSegment,
    /// The next frame needs at least this many bytes, for which the buffer has no room.
    NoRoom(usize),
    /// Only the scan can go on.
    NeedsScan,
}

impl Scan {
    /// Whether the scan will get all that is left of the log with one short read. A run can't save anything then.
    pub(crate) fn has_short_rest(&self) -> bool {
        let segments = self.view.segments();
        segments.last().is_some_and(|last| last.base <= self.at && last.has_short_rest(self.at))
    }

    /// Returns `None` unless a stored batch seems to hold the next record. The run doesn't move the scan.
    pub(crate) fn batch_run(&self) -> Option<BatchRun> {
        let visible_end = self.visible_end();
        // The scan of a `LogReader` has to check that each segment still belongs to its log.
        if self.view.is_reopened || !(self.view.first_readable()..visible_end).contains(&self.at) {
            return None;
        }

        let segments = self.view.segments();
        let segment = segments.holding(self.at)?;
        let files = segment.files().ok()?;
        if !segment.own_store().is_confirmed(&*files.store) {
            return None;
        }

        let (positions, end) = match &files.pack {
            Some(pack) => (pack.position_of(self.at)?..pack.blocks_end(), pack.head.end),
            None => {
                let extent = segment.extent();
                let relative = self.at.since(segment.base);
                let start = files.index.exact_by_reading(relative)?;
                (start.0..extent.end, segment.base.plus(extent.n_records))
            }
        };

        let mut run = BatchRun {
            view: Arc::clone(&self.view),
            n_truncations: self.n_truncations,
            files,
            offsets: self.at..end.min(visible_end),
            positions,
            first_bytes: 0,
            n_ahead: 0,
        };
        run.first_bytes = run.probe()?;
        (!run.offsets.is_empty()).then_some(run)
    }

    /// Continues after the batches that were taken from a run.
    pub(crate) fn skip_to(&mut self, offset: Offset) {
        self.at = offset;
        self.current = None;
    }
}

impl BatchRun {
    pub(crate) const fn first_bytes(&self) -> usize {
        self.first_bytes
    }

    /// The bytes of the frames that are left.
    pub(crate) const fn available_bytes(&self) -> usize {
        self.positions.end.saturating_sub(self.positions.start) as usize
    }

    /// Reads the next frame into `buffer` at `start`, over whatever is there. The buffer grows if it has to, but not
    /// beyond `max_len`.
    ///
    /// Later frames may be read with it. So the next call has to start at this frame's end, and until then the caller
    /// may only overwrite bytes before the end of the batch's records.
    pub(crate) fn read_next<'a>(
        &mut self,
        buffer: &'a mut Vec<u8>,
        start: usize,
        max_len: usize,
    ) -> Result<BatchInBuffer<'a>, RunEnd> {
        if self.offsets.is_empty() {
            return Err(RunEnd::EndOfSegment);
        }
        self.fill(buffer, start, PREFIX, max_len)?;
        let n_bytes = length_in(&buffer[start..]).ok_or(RunEnd::NeedsScan)?;
        self.fill(buffer, start, n_bytes, max_len)?;
        let stored = self.decode(&buffer[start..start + n_bytes]).ok_or(RunEnd::NeedsScan)?;
        self.offsets.start = stored.batch.end();
        self.positions.start += n_bytes as u64;
        self.n_ahead -= n_bytes;
        Ok(BatchInBuffer { stored, records: stored.records_in(buffer), end: start + n_bytes })
    }

    /// The length of the first frame, if it ends like a stored batch. A log of single records thus isn't read twice.
    fn probe(&self) -> Option<usize> {
        let mut bytes = [0; TAIL_BYTES];
        self.read(&mut bytes, self.positions.start)?;
        let n_bytes = length_in(&bytes)?;
        self.read(&mut bytes, self.positions.start + n_bytes.checked_sub(TAIL_BYTES)? as u64)?;
        let n_after = if self.files.pack.is_some() { CHECKSUM_FIELD_BYTES } else { 0 };
        has_mark(&bytes[..TAIL_BYTES - n_after]).then_some(n_bytes)
    }

    /// Reads until the buffer has `n_needed` bytes of the next frame, which begins at `start`.
    fn fill(
        &mut self,
        buffer: &mut Vec<u8>,
        start: usize,
        n_needed: usize,
        max_len: usize,
    ) -> Result<(), RunEnd> {
        if n_needed <= self.n_ahead {
            return Ok(());
        }
        let room = max_len.saturating_sub(start);
        if n_needed > self.available_bytes() {
            return Err(RunEnd::NeedsScan);
        }
        if n_needed > room {
            return Err(RunEnd::NoRoom(n_needed));
        }
        // The length prefix after a large frame tells whether the next one fits.
        let n_wanted = (n_needed + PREFIX).max(READ_BYTES).min(room).min(self.available_bytes());
        buffer.resize(buffer.len().max(start + n_wanted), 0);
        let missing = &mut buffer[start + self.n_ahead..start + n_wanted];
        self.read(missing, self.positions.start + self.n_ahead as u64).ok_or(RunEnd::NeedsScan)?;
        self.n_ahead = n_wanted;
        Ok(())
    }

    fn read(&self, bytes: &mut [u8], position: u64) -> Option<()> {
        if position.checked_add(bytes.len() as u64)? > self.positions.end {
            return None;
        }
        let n_read = read_full(&*self.files.store, bytes, position).ok()?;
        (n_read == bytes.len()).then_some(())
    }

    /// Verifies a frame, and returns its batch if the scan would return all of its records next.
    fn decode<'a>(&self, frame: &'a [u8]) -> Option<StoredFrame<'a>> {
        let stored = match self.files.pack {
            Some(_) => decode_block(frame, self.positions.start)?,
            None => StoredFrame::decode(frame)?,
        };
        let batch = &stored.batch;
        let is_next = batch.offset == self.offsets.start && batch.end() <= self.offsets.end;
        // After a tail truncation, other records may have these offsets.
        let is_current = self.view.n_truncations() == self.n_truncations;
        (is_next && is_current && self.view.shows(batch.offset, batch.transaction))
            .then_some(stored)
    }
}

fn length_in(frame: &[u8]) -> Option<usize> {
    usize::try_from(frame::frame_len(*frame.first_chunk()?).ok()?).ok()
}

/// The batch in the block of a pack that was read at `position`.
fn decode_block(block: &[u8], position: u64) -> Option<StoredFrame<'_>> {
    let (header, data) = BlockHeader::decode(block).ok()?;
    if header.kind != BlockKind::Batch || header.position != position {
        return None;
    }
    header.batch_in(data)
}
