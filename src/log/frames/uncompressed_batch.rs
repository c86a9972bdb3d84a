//! Reads an uncompressed batch section by section, through the buffer of a frame reader.
//!
//! Invariant: the records from `next` up to `verified` have been verified in that buffer. Whoever else moves the buffer
//! has to call [`UncompressedBatch::forget_buffer`].

use super::frame_error::FrameError;
use super::frame_reader::FrameReader;
use super::selection::{Selector, Sieve};
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::outline::{MAX_HEAD_BYTES, Outline};
use crate::log::format::stored_batch::record_check::RecordCheck;
use crate::log::format::stored_batch::uncompressed_records::UncompressedRecords;
use crate::log::format::stored_batch::{MISMATCH, PLAIN_BYTES, RecordBoundary, StoredBatch};
use crate::log::types::Offset;

/// If the records end here or earlier, as in Java's default batches, reading all of them costs less than one more call.
const SHORT_FRAME_BYTES: u64 = 16 << 10;

/// An uncompressed batch whose outline is intact, and a reader's place in it.
#[derive(Debug)]
pub(in crate::log) struct UncompressedBatch {
    outline: Outline,
    /// The position and the length of its frame, and the end of the store's content.
    pub(in crate::log) position: u64,
    pub(in crate::log) n_bytes: u64,
    end: u64,
    next: RecordBoundary,
    verified: RecordBoundary,
    /// The offset of the record that was expanded last, and the bytes that it takes in the batch.
    expanded: Option<(Offset, usize)>,
    /// The frame of that record.
    frame: Vec<u8>,
}

impl UncompressedBatch {
    /// Reads the outline of the frame at `position`. Returns `None` for any other frame, and for a damaged outline. A
    /// caller may ignore an error, since it meets that again when it reads the whole frame.
    #[inline]
    pub(in crate::log) fn read(
        reader: &mut FrameReader,
        position: u64,
        end: u64,
    ) -> Result<Option<UncompressedBatch>, FrameError> {
        let available = end.saturating_sub(position);
        if available < PLAIN_BYTES.start as u64 {
            return Ok(None);
        }
        let mut head = [0; MAX_HEAD_BYTES];
        head.copy_from_slice(reader.view(position, MAX_HEAD_BYTES, end)?);
        let Some(tail) = Outline::tail_of(&head).filter(|tail| tail.end <= available) else {
            return Ok(None);
        };
        // One call reads all of a short frame. It may turn out to be a record, whose check includes the next byte.
        // If that call fails, the outline and the other sections may still be readable.
        if tail.start <= SHORT_FRAME_BYTES {
            let _ = reader.view(position, (tail.end + 1).min(available) as usize, end);
        }
        let bytes = reader.read_apart(position + tail.start, (tail.end - tail.start) as usize)?;
        Ok(Outline::decode(&head, &bytes).map(|outline| UncompressedBatch {
            outline,
            position,
            n_bytes: tail.end,
            end,
            next: RecordBoundary::default(),
            verified: RecordBoundary::default(),
            expanded: None,
            frame: Vec::new(),
        }))
    }

    pub(in crate::log) const fn batch(&self) -> &StoredBatch {
        &self.outline.batch
    }

    pub(in crate::log) const fn forget_buffer(&mut self) {
        self.verified = self.next;
    }

    /// Notes that the whole frame has been verified in the buffer.
    pub(in crate::log) fn trust_buffer(&mut self) {
        let last = self.outline.section_holding(self.batch().summary.n_records - 1);
        self.verified = last.map_or(self.next, |section| section.end);
    }

    /// The offset after the section that has the record at `offset`.
    pub(in crate::log) fn end_of_section(&self, offset: Offset) -> Option<Offset> {
        let first = self.batch().offset;
        Some(first.plus(self.outline.section_holding(offset.since(first))?.end.n_records))
    }

    /// The offset and the frame of the record that was expanded last.
    pub(in crate::log) fn expanded_frame(&self) -> Option<(Offset, &[u8])> {
        self.expanded.map(|(offset, _)| (offset, &self.frame[..]))
    }

    /// The size of that record in the batch, for each byte of its frame.
    pub(in crate::log) fn expanded_ratio(&self) -> Option<f64> {
        self.expanded.map(|(_, n_bytes)| n_bytes as f64 / self.frame.len() as f64)
    }

    /// The bytes from `place` on that are in the buffer.
    fn held_from<'a>(&self, reader: &'a FrameReader, place: RecordBoundary) -> &'a [u8] {
        reader.held(self.position_of(place))
    }

    const fn position_of(&self, place: RecordBoundary) -> u64 {
        self.position + (self.outline.head_bytes + place.position) as u64
    }

    fn verified_bytes<'a>(&self, reader: &'a FrameReader) -> &'a [u8] {
        let n_bytes = self.verified.position - self.next.position;
        self.held_from(reader, self.next).get(..n_bytes).unwrap_or_default()
    }

    /// Reads and verifies the section with the record at `offset`, unless that record is among the verified ones.
    pub(in crate::log) fn load(
        &mut self,
        reader: &mut FrameReader,
        offset: Offset,
    ) -> Result<(), FrameError> {
        let number = offset.since(self.batch().offset);
        if (self.next.n_records..self.verified.n_records).contains(&number) {
            return Ok(());
        }
        self.forget_buffer();
        let section = self.outline.section_holding(number).ok_or(MISMATCH)?;
        let position = self.position_of(section.start);
        section.verify(reader.view(position, section.n_bytes(), self.end)?)?;
        self.next = section.start;
        self.verified = section.end;
        Ok(())
    }

    /// Builds the frame of the record at `offset`.
    pub(in crate::log) fn expand(
        &mut self,
        reader: &mut FrameReader,
        offset: Offset,
    ) -> Result<(), FrameError> {
        if self.expanded.is_some_and(|(expanded, _)| expanded == offset) {
            return Ok(());
        }
        self.load(reader, offset)?;
        let batch = &self.outline.batch;
        let mut records = UncompressedRecords::new(batch, self.verified_bytes(reader), self.next);
        for _ in self.next.n_records..offset.since(batch.offset) {
            records.skip().map_err(|_| MISMATCH)?;
        }
        let start = records.place();
        self.expanded = None;
        self.frame.clear();
        records.expand_next(&mut self.frame).map_err(|_| MISMATCH)?;
        self.next = records.place();
        self.expanded = Some((offset, self.next.position - start.position));
        Ok(())
    }

    /// Verifies all sections, and checks their records. Returns the frames of the first record and the last one.
    pub(in crate::log) fn check(
        mut self,
        reader: &mut FrameReader,
    ) -> Result<[Vec<u8>; 2], FrameError> {
        let batch = *self.batch();
        let mut check = RecordCheck::new(batch.summary);
        let mut first = Vec::new();
        while check.n_records() < batch.summary.n_records {
            self.load(reader, batch.offset.plus(check.n_records()))?;
            if !check.add_section(self.verified_bytes(reader), self.verified) {
                return Err(MISMATCH.into());
            }
            if first.is_empty() {
                self.expand(reader, batch.offset)?;
                first.clone_from(&self.frame);
            }
        }
        self.expand(reader, batch.offset.plus(batch.summary.n_records - 1))?;
        if check.is_as_described() { Ok([first, self.frame]) } else { Err(MISMATCH.into()) }
    }

    /// Where a run can begin that has `offset` first. A record of the batch must have been expanded before, since only
    /// such a record has the checksum by which a scan later recognizes its log.
    pub(in crate::log) fn start_of_run(&self, offset: Offset) -> Option<RecordBoundary> {
        let is_next = self.batch().offset.plus(self.next.n_records) == offset;
        (is_next && self.expanded.is_some()).then_some(self.next)
    }

    /// Offers `take` the selected ones of the next records before `until`, as far as their sections are in the buffer
    /// and intact. Stops before the first one for which it returns `false`, and returns the place where it has stopped.
    #[inline(always)]
    pub(in crate::log) fn take_run(
        &mut self,
        reader: &FrameReader,
        until: Offset,
        selector: Option<&dyn Selector>,
        mut take: impl FnMut(RecordRef<'_>) -> bool,
    ) -> RecordBoundary {
        let n_wanted = until.since(self.batch().offset);
        let first = self.next.position;
        let held = self.held_from(reader, self.next);
        let mut sieve = Sieve::new(selector);
        loop {
            let bytes = self.verified_bytes(reader);
            let mut records = UncompressedRecords::new(&self.outline.batch, bytes, self.next);
            let mut next = self.next;
            let n_available = n_wanted.min(self.verified.n_records);
            while next.n_records < n_available {
                let Ok((record, end)) = records.next_in_place() else { break };
                let place = next.position - first..end - first;
                if sieve.selects(&record, held, place) && !take(record) {
                    break;
                }
                next = records.place();
            }
            self.next = next;
            let wants_more = next.n_records == self.verified.n_records && next.n_records < n_wanted;
            if !wants_more || !self.verify_held_section(reader) {
                return next;
            }
        }
    }

    /// Appends the frames of the next records before `until`, as far as they are verified. Returns the place after
    /// them.
    pub(in crate::log) fn expand_run(
        &mut self,
        reader: &FrameReader,
        until: Offset,
        frames: &mut Vec<u8>,
    ) -> RecordBoundary {
        let batch = &self.outline.batch;
        let n_available = until.since(batch.offset).min(self.verified.n_records);
        let mut records = UncompressedRecords::new(batch, self.verified_bytes(reader), self.next);
        while self.next.n_records < n_available && records.expand_next(frames).is_ok() {
            self.next = records.place();
        }
        self.next
    }

    /// Verifies the section that begins at the next record. Returns `false` unless it is in the buffer and intact.
    fn verify_held_section(&mut self, reader: &FrameReader) -> bool {
        let Some(section) = self.outline.section_holding(self.next.n_records) else { return false };
        let bytes = self.held_from(reader, section.start).get(..section.n_bytes());
        let is_intact = section.start.position == self.next.position
            && bytes.is_some_and(|bytes| section.verify(bytes).is_ok());
        if is_intact {
            self.verified = section.end;
        }
        is_intact
    }
}
