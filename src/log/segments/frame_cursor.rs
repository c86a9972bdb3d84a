//! Reads a store frame by frame, and finds the next intact frame after damage.

use std::io;
use std::sync::Arc;

use super::frame_error::FrameError;
use super::frame_reader::FrameReader;
use super::index::Index;
use super::window::SCAN_BLOCK_BYTES;
use crate::log::format::frame::{self, MAX_TOMBSTONE_BYTES, PREFIX_BYTES, VALUE_HEAD_BYTES};
use crate::log::format::frame_search::find_head;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::system::fs::StorageFile;
use crate::log::types::{CorruptReason, Offset, Position};

/// How many bytes a search for frames looks at together. Few, since reading a frame that is found
/// may move the buffer.
const SEARCH_BLOCK_BYTES: u64 = 4 << 10;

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
}

/// A record's offset, and the position of its frame in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct RecordPosition {
    pub(in crate::log) offset: Offset,
    pub(in crate::log) position: Position,
}

/// The outcome of a search for a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchOutcome {
    Frame(RecordPosition),
    NoFrame,
    /// So many bytes looked like frames that checking all of them would have taken too long.
    Aborted,
}

/// A search may compute checksums of 64 MiB, and of 16 bytes more for each byte that it searches.
const MIN_HASHED_BYTES: u64 = 64 << 20;
const HASHED_BYTES_PER_BYTE: u64 = 16;

impl FrameCursor {
    pub(in crate::log) fn new(
        file: Arc<dyn StorageFile>,
        base: Offset,
        at: RecordPosition,
    ) -> Self {
        FrameCursor {
            reader: FrameReader::new(file, SCAN_BLOCK_BYTES),
            base,
            position: at.position.0,
            expected: at.offset,
            checksummed: false,
            timestamp_us: 0,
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
        self.reader.load(frames);
        self.position = 0;
        self.expected = first;
        self.checksummed = true;
    }

    /// The bytes from the next frame on that are in memory.
    pub(in crate::log) fn held(&self) -> &[u8] {
        self.reader.held(self.position)
    }

    /// The next frame, unchecked, if it is in memory.
    pub(in crate::log) fn held_frame(&self) -> Option<&[u8]> {
        let held = self.reader.held(self.position);
        held.get(..frame::frame_len(*held.first_chunk()?).ok()? as usize)
    }

    /// Reads the next record, and stays before it.
    pub(in crate::log) fn peek(&mut self, end: u64) -> Result<RecordRef<'_>, FrameError> {
        let record = self.reader.record(self.position, end, self.expected)?;
        Ok(RecordRef { segment: self.base, position: Position(self.position), ..record })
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

    /// [`FrameCursor::next`] for a caller that may know the length of the frame, which the buffer holds then.
    #[inline(always)]
    pub(in crate::log) fn next_of_len(
        &mut self,
        held: Option<u64>,
        end: u64,
    ) -> Result<RecordRef<'_>, FrameError> {
        let held = held.or_else(|| self.reader.held_frame_len(self.position, end));
        let record = self.reader.record_of_len(self.position, held, end, self.expected)?;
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
        &self.reader.held(self.position - n_bytes)[..n_bytes as usize]
    }

    /// Whether the next frame was in the buffer already. If not, reads it now, so that
    /// [`FrameCursor::next`] needn't.
    #[inline(always)]
    pub(in crate::log) fn holds_or_reads(&mut self, end: u64) -> bool {
        self.reader.holds_or_reads(self.position, end)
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
        let n_bytes = end.saturating_sub(self.position).min(PREFIX_BYTES) as usize;
        match self.reader.view(self.position, n_bytes, end) {
            Ok(prefix) if frame::may_be_tombstone(prefix) => self.decodes_as_tombstone(end),
            Ok(_) | Err(_) => false,
        }
    }

    fn decodes_as_tombstone(&mut self, end: u64) -> bool {
        let record = self.reader.record(self.position, end, self.expected);
        record.is_ok_and(|record| record.record_type == TYPE_LOST)
    }

    /// Moves past a bad frame, to the next intact one whose offset is above the expected one and below `limit`. `false`
    /// if there is none before `end`; the cursor hasn't moved then.
    ///
    /// The index is tried first, since it tells frames of the store from bytes of a value that look
    /// like a frame. If it leads nowhere, a frame is looked for at every byte.
    pub(in crate::log) fn resync(
        &mut self,
        index: &Index,
        limit: Offset,
        end: u64,
    ) -> io::Result<bool> {
        let next = match self.next_by_index(index, limit, end)? {
            Some(next) => Some(next),
            None => {
                let from = self.search_start(end)?;
                match self.search(from, end, |record| record.offset < limit)? {
                    SearchOutcome::Frame(next) => Some(next),
                    SearchOutcome::NoFrame | SearchOutcome::Aborted => None,
                }
            }
        };
        if let Some(next) = next {
            self.expected = next.offset;
            self.position = next.position.0;
        }
        Ok(next.is_some())
    }

    /// The next intact record that an index entry leads to. `None` at the first entry that is missing or doesn't lead
    /// forward.
    fn next_by_index(
        &mut self,
        index: &Index,
        limit: Offset,
        end: u64,
    ) -> io::Result<Option<RecordPosition>> {
        let mut offset = self.expected.next();
        while offset < limit {
            let Some(position) = index.exact_by_reading(offset.since(self.base)) else {
                return Ok(None);
            };
            if position.0 <= self.position || position.0 >= end {
                return Ok(None);
            }
            match self.reader.record(position.0, end, offset) {
                Ok(_) => return Ok(Some(RecordPosition { offset, position })),
                Err(FrameError::Corrupt(_)) => offset = offset.next(),
                Err(FrameError::Io(error)) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Whether a frame after the bad one proves that the expected record was once durable: its field `unsynced` doesn't
    /// reach back to that record. Also true if the search was aborted, since such a frame may exist.
    pub(in crate::log) fn was_durable(&mut self, end: u64) -> io::Result<bool> {
        let expected = self.expected;
        let from = self.search_start(end)?;
        let vouching = self.search(from, end, |record| {
            record.offset.0.saturating_sub(u64::from(record.unsynced)) > expected.0
        })?;
        Ok(vouching != SearchOutcome::NoFrame)
    }

    /// Whether proglog wrote the segment, rather than the Go original: a frame before or after the
    /// bad one has a checksum.
    pub(in crate::log) fn is_ours(&mut self, end: u64) -> io::Result<bool> {
        if self.checksummed {
            return Ok(true);
        }
        let from = self.search_start(end)?;
        let ours = self.search(from, end, |record| record.checksum.is_some())?;
        Ok(ours != SearchOutcome::NoFrame)
    }

    /// Where the search for frames after a bad one begins.
    ///
    /// The length prefix and the length of the value may agree on where the value ends. Then at
    /// least one of them is right, and the search begins after the value: it may hold frames of its
    /// own, if somebody keeps a log in a log.
    fn search_start(&mut self, end: u64) -> io::Result<u64> {
        let n_bytes = (VALUE_HEAD_BYTES as u64).min(end.saturating_sub(self.position)) as usize;
        let head = match self.reader.view(self.position, n_bytes, end) {
            Ok(head) => head,
            Err(FrameError::Corrupt(_)) => return Ok(self.position + 1),
            Err(FrameError::Io(error)) => return Err(error),
        };
        Ok(self.position + frame::end_of_value(head).unwrap_or(1))
    }

    /// Looks at every byte from `from` on for an intact frame that can follow the last record and that `accept` takes.
    /// A frame that can follow but isn't accepted is skipped whole, since frames inside of it belong to its value.
    ///
    /// The work is bounded, since somebody can make bytes in which a frame seems to start
    /// everywhere.
    fn search(
        &mut self,
        from: u64,
        end: u64,
        mut accept: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> io::Result<SearchOutcome> {
        let mut budget = MIN_HASHED_BYTES + HASHED_BYTES_PER_BYTE * end.saturating_sub(from);
        let mut position = from;
        while let Some(candidate) = self.next_candidate(position, end)? {
            position = candidate + 1;
            match self.reader.any_record(candidate, end) {
                Ok(record) => {
                    // Each record between the bad frame and this one takes at least the bytes of a
                    // length prefix.
                    let n_between = (candidate - self.position) / PREFIX_BYTES;
                    let reachable =
                        self.expected.next()..=self.expected.plus(n_between.saturating_add(1));
                    let continues = record.checksum.is_some() || !self.checksummed;
                    let is_newer = record.timestamp_us.is_none_or(|time| time >= self.timestamp_us);
                    if continues && is_newer && reachable.contains(&record.offset) {
                        if accept(&record) {
                            let offset = record.offset;
                            let position = Position(candidate);
                            return Ok(SearchOutcome::Frame(RecordPosition { offset, position }));
                        }
                        position = candidate + record.frame_bytes;
                    }
                }
                Err(FrameError::Corrupt(_)) => {}
                Err(FrameError::Io(error)) => return Err(error),
            }
            let Some(left) = budget.checked_sub(self.reader.take_n_hashed()) else {
                return Ok(SearchOutcome::Aborted);
            };
            budget = left;
        }
        Ok(SearchOutcome::NoFrame)
    }

    /// The first position from `from` on where the bytes look like the start of a frame.
    fn next_candidate(&mut self, from: u64, end: u64) -> io::Result<Option<u64>> {
        let mut position = from;
        while position + frame::HEAD_BYTES as u64 <= end {
            let n_bytes = (end - position).min(SEARCH_BLOCK_BYTES) as usize;
            let block = match self.reader.view(position, n_bytes, end) {
                Ok(block) => block,
                // The file was truncated meanwhile, and has nothing here.
                Err(FrameError::Corrupt(_)) => return Ok(None),
                Err(FrameError::Io(error)) => return Err(error),
            };
            if let Some(at) = find_head(block) {
                return Ok(Some(position + at as u64));
            }
            position += (n_bytes - frame::HEAD_BYTES + 1) as u64;
        }
        Ok(None)
    }
}
