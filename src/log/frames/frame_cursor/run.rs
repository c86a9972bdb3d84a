//! Reads a run: consecutive records that are in memory and need no special care.
//!
//! A run's records are checked as strictly as those of [`FrameCursor::next`]. It takes about half the time for a short
//! record, because its loop keeps the cursor's state in registers, and leaves every unusual frame to that method.

use std::ops::Range;

use super::{FrameCursor, first_frame};
use crate::log::base::format::frame;
use crate::log::base::format::record::RecordRef;
use crate::log::base::format::stored_batch::uncompressed_records::UncompressedRecords;
use crate::log::base::format::stored_batch::{Place, StoredBatch};
use crate::log::base::types::{Offset, Position};

/// The records of a run, which have been verified.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Run<'a> {
    frames: &'a [u8],
    last_frame: &'a [u8],
    segment: Offset,
    position: Position,
    /// Set if `frames` are records of an uncompressed batch instead, which begin at this place.
    in_batch: Option<(&'a StoredBatch, Place)>,
}

impl<'a> Run<'a> {
    /// `bytes` are the records of an uncompressed batch from `start` on, and `position` is that of its frame.
    pub(super) const fn in_batch(
        batch: &'a StoredBatch,
        bytes: &'a [u8],
        start: Place,
        segment: Offset,
        position: Position,
    ) -> Run<'a> {
        Run { frames: bytes, last_frame: &[], segment, position, in_batch: Some((batch, start)) }
    }

    /// The records as they are stored, back to back. They contain each value unchanged.
    pub(crate) const fn frames(&self) -> &'a [u8] {
        self.frames
    }

    /// Decodes the records again, without computing their checksums, for as long as `visit` returns `true`.
    pub(crate) fn visit(self, mut visit: impl FnMut(&RecordRef<'_>) -> bool) {
        let Run { segment, position, .. } = self;
        if let Some((batch, start)) = self.in_batch {
            let mut records = UncompressedRecords::new(batch, self.frames, start);
            while let Ok(record) = records.next_in_place()
                && visit(&RecordRef { segment, position, ..record })
            {}
            return;
        }
        let mut n_decoded = 0;
        while let Some(frame) = first_frame(&self.frames[n_decoded..])
            && let Some(record) = self.decode(frame, n_decoded)
            && visit(&record)
        {
            n_decoded += frame.len();
        }
    }

    /// `None` if the run has no frames.
    pub(in crate::log) fn last(&self) -> Option<RecordRef<'a>> {
        if self.last_frame.is_empty() {
            return None;
        }
        self.decode(self.last_frame, self.frames.len() - self.last_frame.len())
    }

    #[inline(always)]
    fn decode(&self, frame: &'a [u8], start: usize) -> Option<RecordRef<'a>> {
        let position = Position(self.position.0 + start as u64);
        Some(RecordRef { segment: self.segment, position, ..frame::decode_with(frame, true).ok()? })
    }
}

impl FrameCursor {
    /// Offers `take` the records of the next run, and moves past those for which it returns `true`. The run ends before
    /// the offset `until`, the position `end`, and the first frame that `admits` rejects unchecked.
    ///
    /// Damage only ends the run. So do tombstones and stored batches, which have no value.
    #[inline(always)]
    pub(in crate::log) fn take_run(
        &mut self,
        until: Offset,
        end: u64,
        admits: impl Fn(&[u8]) -> bool,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> Run<'_> {
        // Frames of the Go original have no checksum, and need the further checks of `next`.
        if !self.checksummed || self.current_batch().is_some() {
            return Run::default();
        }

        let FrameCursor { base: segment, position: start, mut expected, .. } = *self;
        let (held, checked) = self.reader.held_and_checked(start);
        let held = &held[..end.saturating_sub(start).min(held.len() as u64) as usize];
        let Range { start: mut checked_from, end: checked_to } = *checked;
        let mut position = start;
        let mut rest = held;
        let mut last_frame: &[u8] = &[];

        while expected < until
            && let Some(bytes) = first_frame(rest)
            && frame::has_value(bytes)
            && admits(bytes)
        {
            let is_checked =
                position == checked_from && position + bytes.len() as u64 <= checked_to;
            let Ok(record) = frame::decode_with(bytes, is_checked) else { break };
            let is_usual = record.offset == expected && record.checksum.is_some();
            if !is_usual || !take(&RecordRef { segment, position: Position(position), ..record }) {
                break;
            }

            position += bytes.len() as u64;
            if is_checked {
                checked_from = position;
            }
            expected = expected.next();
            last_frame = bytes;
            rest = &rest[bytes.len()..];
        }

        checked.start = checked_from;
        let frames = &held[..held.len() - rest.len()];
        let run = Run { frames, last_frame, segment, position: Position(start), in_batch: None };
        self.position = position;
        self.expected = expected;
        self.timestamp_us = run.last().and_then(|it| it.timestamp_us).unwrap_or(self.timestamp_us);
        run
    }
}
