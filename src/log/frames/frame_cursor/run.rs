//! Reads a run: consecutive records that are in memory and need no special care.
//!
//! A run's records are checked as strictly as those of [`FrameCursor::next`]. It takes about half the time for a short
//! record, because its loop keeps the cursor's state in registers, and leaves every unusual frame to that method.

use std::mem;
use std::ops::Range;

use super::{FrameCursor, RecordPosition};
use crate::log::format::frame::{self, Successors};
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredFrame;
use crate::log::frames::selection::{Selector, Sieve};
use crate::log::frames::window::IntactFrames;
use crate::log::types::{Offset, Position};

/// Where a run ends at the latest, and which of its records are offered.
#[derive(Clone, Copy)]
pub(in crate::log) struct RunRequest<'a> {
    pub(in crate::log) until: Offset,
    /// The end of the store's content.
    pub(in crate::log) end: u64,
    pub(in crate::log) selector: Option<&'a dyn Selector>,
}

impl FrameCursor {
    /// Offers `take` the selected records of the next run, until it returns `false`, and moves past all records before
    /// that one. Returns the last of those. The run ends before the first frame that `admits` rejects undecoded.
    ///
    /// `take` also learns whether the record is a [successor](Successors) of the one before it.
    ///
    /// Damage only ends the run. So do tombstones and stored batches, which have no value.
    #[inline(always)]
    pub(in crate::log) fn take_run(
        &mut self,
        RunRequest { until, end, selector }: RunRequest<'_>,
        admits: impl Fn(&[u8]) -> bool,
        mut take: impl FnMut(&RecordRef<'_>, bool) -> bool,
    ) -> Option<RecordRef<'_>> {
        // Frames of the Go original have no checksum, and need the further checks of `next`.
        if !self.checksummed || self.current_batch().is_some() || self.expected >= until {
            return None;
        }

        let FrameCursor { base: segment, position: first, mut expected, .. } = *self;
        let IntactFrames { bytes: frames, start, ends } = self.reader.window.run_from(first)?;
        let origin = first - start as u64;
        // The sieve searches in proportion to its position, so it gets only the frames from the cursor on.
        let searched = &frames[start..];
        let n_visible = ends.partition_point(|it| origin + u64::from(*it) <= end) as u64;
        let mut ends = &ends[..n_visible.min(until.since(expected)) as usize];
        let mut sieve = Sieve::new(selector);
        let mut last = start..start;
        let mut last_time = None;

        'run: while let Some(end) = ends.split_off_first() {
            let place = last.end..*end as usize;
            let bytes = &frames[place.clone()];
            if !frame::has_value(bytes) || !admits(bytes) {
                break;
            }
            let Some(mut record) = frame::decode_in_run(bytes) else { break };
            if record.offset != expected {
                break;
            }
            record.segment = segment;
            record.position = Position(origin + place.start as u64);
            if sieve.selects(&record, searched, place.start - start..place.end - start)
                && !take(&record, false)
            {
                break;
            }
            expected = expected.next();
            last = place;

            // Records with times of their own would only pay for the attempt.
            if mem::replace(&mut last_time, record.timestamp_us) != record.timestamp_us {
                continue;
            }
            let Some(mut successors) = Successors::of(bytes, &record) else { continue };
            while let [end, later @ ..] = ends
                && let place = (last.end..*end as usize)
                && successors.advance(&frames[place.clone()], &mut record)
            {
                record.position = Position(origin + place.start as u64);
                if sieve.selects(&record, searched, place.start - start..place.end - start)
                    && !take(&record, true)
                {
                    break 'run;
                }
                expected = record.offset.next();
                last = place;
                ends = later;
            }
        }

        if last.is_empty() {
            return None;
        }
        self.position = origin + last.end as u64;
        self.expected = expected;
        let position = Position(origin + last.start as u64);
        let record = frame::decode_in_run(&frames[last])?;
        self.timestamp_us = record.timestamp_us.unwrap_or(self.timestamp_us);
        Some(RecordRef { segment, position, ..record })
    }

    /// Moves to a record whose position is known. Stored batches and the buffer are kept.
    pub(in crate::log) const fn move_to(&mut self, at: RecordPosition) {
        self.position = at.position.0;
        self.expected = at.offset;
    }

    /// Reads `n_bytes` of frames with one call, moves to the first, and returns their offsets. Returns `None` if a
    /// checksum fails, or if the first or the last frame is a stored batch. `takes_batches` allows uncompressed ones.
    /// Reading compressed ones ahead gains little, since their decompression takes most of the time.
    pub(in crate::log) fn read_piece(
        &mut self,
        start: Position,
        n_bytes: u32,
        takes_batches: bool,
    ) -> Option<Range<Offset>> {
        // A frame is only taken from the buffer together with the byte after it.
        self.reader.view(start.0, n_bytes as usize + 1, start.0 + u64::from(n_bytes) + 1).ok()?;
        let offsets_in = |frame: &[u8]| match StoredFrame::decode_verified(frame) {
            Some(StoredFrame { batch, .. }) => {
                (takes_batches && batch.summary.codec.is_none()).then(|| batch.offset..batch.end())
            }
            None => frame::decode_with(frame, true).ok().map(|it| it.offset..it.offset.next()),
        };
        let [first, last] = self.reader.window.edges_of_run(start.0, n_bytes)?.map(offsets_in);
        let offsets = first?.start..last?.end;
        self.move_to(RecordPosition { offset: offsets.start, position: start });
        self.checksummed = true;
        (!offsets.is_empty()).then_some(offsets)
    }

    /// Exchanges the buffers of two cursors on the same store.
    pub(in crate::log) fn swap_buffers(&mut self, other: &mut FrameCursor) {
        mem::swap(&mut self.reader.window, &mut other.reader.window);
    }
}
