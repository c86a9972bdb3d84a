//! The loop that verifies and selects records, for `read` and for a server's reads and searches.
//!
//! It alternates between [`Scan::next_record`], which reads and deals with all that is unusual, and a run of the
//! records that are then in memory.

use std::sync::{Arc, Weak};

use super::Scan;
use super::isolation_state::IsolationStep;
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_cursor::run::RunRequest;
use crate::log::frames::selection::{RecordPart, Selector, Sieve, Visitor};
use crate::log::reading::fingerprint::Fingerprint;
use crate::log::types::{LogError, Offset, Position};

/// A visit gives other threads a copy of its selector only after this many bytes, since the copy of a pattern starts
/// with an empty cache.
const BYTES_BEFORE_SHARING: u64 = 1 << 20;

/// While runs offer so many records, the scan's own thread has most of the work anyway. Other threads would then add a
/// quarter or more to the CPU time, so none are started.
const MANY_RECORDS: u64 = 64;

/// Why [`Scan::visit`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VisitEnd {
    /// The scan has reached the end of the range. After a gap it may be beyond it.
    Reached,
    /// The visitor has stopped the scan.
    Stopped,
    /// No more records are visible, or the scan has skipped as much as [`Scan::limit_skipping`] allows. All records
    /// that a selector has searched count towards that limit.
    Paused,
}

impl Scan {
    /// Offers `visitor` the records before `to` that `selector` selects, or all of them without one. The records of an
    /// uncompressed batch may come without a checksum, and with an estimate in `frame_bytes`.
    ///
    /// # Errors
    /// Those of [`Scan::next_record`]. Every record is verified, also if it isn't selected, unless the time index
    /// excludes it. In a block in columns, the checksums of the block may stand in for those of its records.
    pub(crate) fn visit<S: Selector + Clone + 'static>(
        &mut self,
        to: Offset,
        selector: Option<&S>,
        visitor: &mut impl Visitor,
    ) -> Result<VisitEnd, LogError> {
        let borrowed = selector.map(|it| it as &dyn Selector);
        let mut shared: Option<Arc<dyn Selector>> = None;
        let mut n_visited = 0;
        let until_us = selector.and_then(|it| it.until_us());
        let mut check_at = self.at;
        // Other threads gain nothing if nearly all records match.
        let to_share = selector.filter(|it| it.only_times().is_none());
        self.reads_batches_ahead = to_share.is_none();
        while self.at < to {
            if let Some(until_us) = until_us
                && self.at >= check_at
            {
                check_at = self.skip_newer(until_us, to);
                continue;
            }

            let from = self.at;
            let Some(block_bytes) = self.take_block(to, borrowed, visitor) else {
                return Ok(VisitEnd::Stopped);
            };
            if self.at > from {
                if !visitor.goes_on(self.at) {
                    return Ok(VisitEnd::Stopped);
                }
                if selector.is_some()
                    && matches!(self.isolation.count_passed(block_bytes), IsolationStep::Pause)
                {
                    return Ok(VisitEnd::Paused);
                }
                continue;
            }

            let Some(record) = self.next_record().transpose()? else {
                return Ok(if self.at < to { VisitEnd::Paused } else { VisitEnd::Reached });
            };
            let RecordRef { offset, position, frame_bytes, .. } = record;
            let is_selected = offset < to && selector.is_none_or(|it| it.matches(&record));
            if offset >= to || (is_selected && !visitor.take(&record)) {
                self.move_to(RecordPosition { offset, position });
                return Ok(if is_selected { VisitEnd::Stopped } else { VisitEnd::Reached });
            }
            if !visitor.goes_on(self.at) {
                return Ok(VisitEnd::Stopped);
            }

            let mut n_bytes = frame_bytes;
            if let Some(selector) = to_share.filter(|_| n_visited >= BYTES_BEFORE_SHARING) {
                let shared = shared.get_or_insert_with(|| Arc::new(selector.clone()));
                let Some(n_passed) = self.take_matches(to, shared, visitor) else {
                    return Ok(VisitEnd::Stopped);
                };
                n_bytes += n_passed;
            }

            let Some(run_bytes) = self.offer_held(to, borrowed, visitor) else {
                return Ok(VisitEnd::Stopped);
            };
            if self.at > offset.next() && !visitor.goes_on(self.at) {
                return Ok(VisitEnd::Stopped);
            }
            n_bytes += run_bytes;
            n_visited += n_bytes;
            if selector.is_some()
                && matches!(self.isolation.count_passed(n_bytes), IsolationStep::Pause)
            {
                return Ok(VisitEnd::Paused);
            }
        }
        Ok(VisitEnd::Reached)
    }

    /// Moves past the next offsets before `to` if the time index excludes them. Returns the offset at which to ask
    /// again, which is after the scan's position.
    fn skip_newer(&mut self, until_us: u64, to: Offset) -> Offset {
        let Some(excluded) = self.view.time_index().first_excluded(self.at, until_us) else {
            return Offset(u64::MAX);
        };
        let end = excluded.end.min(to).min(self.visible_end());
        if excluded.start == self.at && end > self.at {
            self.at = end;
            self.current = None;
        }
        excluded.start.max(self.at.next())
    }

    /// Offers the records that are in memory, in frames of their own or in uncompressed batches. Returns the bytes that
    /// the scan has moved on, or `None` if the visitor has stopped it.
    fn offer_held(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        let mut n_bytes = 0;
        loop {
            n_bytes += self.offer_run(to, selector, visitor)?;
            match self.offer_batches(to, selector, visitor)? {
                0 => return Some(n_bytes),
                batch_bytes => n_bytes += batch_bytes,
            }
        }
    }

    /// Like [`Scan::offer_run`], for uncompressed batches that are whole in memory.
    fn offer_batches(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        let reads_ahead = self.reads_batches_ahead;
        let Scan { view, at, isolation, n_truncations, last, current: Some(current), .. } = self
        else {
            return Some(0);
        };
        if *at != current.cursor.expected() || view.n_truncations() != *n_truncations {
            return Some(0);
        }

        let request = RunRequest { until: current.until.min(to), end: current.end, selector };
        let mut is_stopped = false;
        let mut n_offered: u64 = 0;
        let start = current.cursor.position();
        let last_batch = current.cursor.take_batches(
            request,
            |batch| isolation.is_raw || view.shows(batch.offset, batch.transaction),
            #[inline(always)]
            |record| {
                n_offered += 1;
                is_stopped = !visitor.take(record);
                !is_stopped
            },
        );
        if view.is_reopened
            && let Some(stored) = last_batch
        {
            *last = Fingerprint::of_uncompressed(&stored).or(*last);
        }
        *at = current.cursor.expected();
        let n_bytes = current.cursor.position() - start;
        if n_offered >= MANY_RECORDS || (n_bytes > 0 && !reads_ahead) {
            current.postpone_pieces();
        }
        (!is_stopped).then_some(n_bytes)
    }

    /// [`Scan::take_run`] for a visitor. Returns `None` if that has stopped the scan.
    fn offer_run(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        let mut is_stopped = false;
        let mut n_offered: u64 = 0;
        let copies_frames = visitor.copies_frames() && selector.is_none() && !self.is_in_place();
        let n_bytes = self.take_run(
            to,
            selector,
            #[inline(always)]
            |record| {
                n_offered += 1;
                is_stopped =
                    !if copies_frames { visitor.admit(record) } else { visitor.take(record) };
                !is_stopped
            },
        );
        if copies_frames && n_bytes > 0 {
            visitor.take_frames(self.last_frame(n_bytes));
        }
        if n_offered >= MANY_RECORDS
            && let Some(current) = &mut self.current
        {
            current.postpone_pieces();
        }
        (!is_stopped).then_some(n_bytes)
    }

    /// Moves to another record of the part of the log that the cursor has in memory.
    fn move_to(&mut self, at: RecordPosition) {
        self.at = at.offset;
        if let Some(current) = &mut self.current {
            current.cursor.move_to(at);
        }
    }

    /// If another thread has searched the cursor's piece with `selector`, offers its matches and passes over the other
    /// records. Returns the bytes that the scan has moved on, or `None` if the visitor has stopped it.
    fn take_matches(
        &mut self,
        to: Offset,
        selector: &Arc<dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        let Some(current) = &mut self.current else { return Some(0) };
        let Some(pieces) = &mut current.pieces else { return Some(0) };
        let selector = Arc::downgrade(selector);
        let is_ours =
            pieces.matches.selector.as_ref().is_some_and(|it| Weak::ptr_eq(it, &selector));
        pieces.selector = Some(selector);
        let is_current = self.view.n_truncations() == self.n_truncations;
        let ahead = self.at..to.min(current.until);
        let last = pieces.matches.last.take().filter(|last| ahead.contains(&last.offset));
        let Some(last) = last.filter(|_| is_ours && is_current) else { return Some(0) };

        // The last record is left to the caller, so that the scan remembers it like any other.
        let start = current.cursor.position();
        let mut next = last;
        let mut is_stopped = false;
        for found in &pieces.matches.found {
            if (ahead.start..last.offset).contains(&found.offset) {
                current.cursor.move_to(*found);
                let taken = current.cursor.next(current.end).map(|record| visitor.take(&record));
                if !matches!(taken, Ok(true)) {
                    next = *found;
                    is_stopped = taken.is_ok();
                    break;
                }
            }
        }
        self.move_to(next);
        (!is_stopped).then_some(next.position.0.saturating_sub(start))
    }

    /// Offers `take` the selected ones of the next records before `to`, as far as they are in memory and need no special
    /// care. Stops before the first one for which it returns `false`. Returns the bytes that the scan has moved on.
    ///
    /// This is faster than [`Scan::next_record`], but reads nothing and reports nothing.
    #[inline(always)]
    pub(in crate::log) fn take_run(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> u64 {
        let Some(current) = &mut self.current else { return 0 };
        if self.at != current.cursor.expected() || self.view.n_truncations() != self.n_truncations {
            return 0;
        }
        let request = RunRequest { until: current.until.min(to), end: current.end, selector };

        let n_bytes = if let Some(transaction) = current.cursor.transaction_in_place() {
            let is_shown = self.isolation.is_raw || self.view.shows(self.at, transaction);
            // `self.last` stays an earlier record of the same batch, which identifies the log just as well.
            if is_shown { current.cursor.take_run_in_place(request, take) } else { 0 }
        } else {
            let start = current.cursor.position();
            let admits = |frame: &[u8]| self.isolation.passes_at_a_glance(frame);
            let last = current.cursor.take_run(
                request,
                admits,
                #[inline(always)]
                |record, _| take(record),
            );
            if let Some(last) = last.filter(|_| self.view.is_reopened) {
                self.last = Some(Fingerprint::of(&last));
            }
            current.cursor.position() - start
        };
        self.at = current.cursor.expected();
        n_bytes
    }
}

/// Searches or prints a whole block in columns, without making frames of its records.
///
/// The checksums of the block and of its columns vouch for those records. Damage is only reported by
/// [`Scan::next_record`], so any failure leaves the rest of the block to that method.
impl Scan {
    /// If a block in columns begins at the scan's position, and all of it is wanted, offers its records to `visitor`.
    /// Returns the length of the block's frames, 0 if it leaves the block alone, or `None` if the visitor has stopped
    /// the scan.
    fn take_block(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        if self.current.as_ref().is_some_and(|current| self.at < current.until) {
            return Some(0);
        }
        // A span of time needs no selector for a block that lies wholly within it.
        let only_times = selector.and_then(Selector::only_times);
        let selector = if only_times.is_some() { None } else { selector };
        let part = selector.and_then(Selector::literal_part);
        let max_records = match selector {
            Some(_) if part.is_some() => u64::MAX,
            Some(_) => 0,
            None => visitor.max_lines(self.at),
        };
        let visible_end = self.visible_end();
        if max_records == 0 || !self.open_compressed(visible_end) {
            return Some(0);
        }

        let Some(blocks) = self.current.as_mut().and_then(|it| it.blocks.as_mut()) else {
            return Some(0);
        };
        let segment = blocks.pack().head.base;
        let Some(block) = blocks.block_starting_at(self.at) else { return Some(0) };
        let header = &block.header;
        let is_wanted = header.offsets.end <= to.min(visible_end)
            && header.n_records <= max_records
            && (selector.is_some() || header.is_dense());
        let Some(columns) = block.ordinary_columns().filter(|_| is_wanted) else { return Some(0) };
        if let Some(times) = only_times
            && (header.timestamp_us >= times.end || columns.oldest_own_time() < Some(times.start))
        {
            return Some(0);
        }

        if let Some(selector) = selector
            && part == Some(RecordPart::KeyOrHeader)
        {
            if !columns.fields().is_ok_and(|fields| selector.find_literal(&fields).is_none()) {
                return Some(0);
            }
            self.at = header.offsets.end;
            return Some(header.decoded_bytes);
        }

        let Ok(values) = columns.values() else { return Some(0) };
        let mut is_stopped = false;
        let mut searched = Ok(());
        if let Some(selector) = selector {
            if let Some(first_hit) = selector.find_literal(&values) {
                let mut sieve = Sieve::new(Some(selector));
                let position = Position(header.position);
                searched = columns.visit(
                    &values,
                    |place| place.end > first_hit && sieve.may_match(&values, place),
                    |record| {
                        let record = RecordRef { segment, position, ..*record };
                        is_stopped = selector.matches(&record) && !visitor.take(&record);
                        self.at = if is_stopped { record.offset } else { record.offset.next() };
                        !is_stopped
                    },
                );
            }
        } else {
            is_stopped = !visitor.take_lines(header.offsets.clone(), &values);
        }

        if searched.is_ok() && !is_stopped {
            self.at = header.offsets.end;
        }
        (!is_stopped).then_some(header.decoded_bytes)
    }

    /// Opens the compressed pack that has the scan's position, unless the scan is in it. Returns `false` if there is
    /// none, or if that position needs the care of [`Scan::next_record`].
    fn open_compressed(&mut self, visible_end: Offset) -> bool {
        // Only a record that was read as a frame shows later whether another log has taken this one's place.
        let needs_fingerprint = self.view.is_reopened && self.last.is_none();
        let first = self.view.first_readable().max(self.view.first_local());
        if needs_fingerprint
            || !(first..visible_end).contains(&self.at)
            || self.view.n_truncations() != self.n_truncations
        {
            return false;
        }

        let blocks = self.current.as_ref().and_then(|current| current.blocks.as_ref());
        if let Some(head) = blocks.map(|it| it.pack().head).filter(|head| self.at < head.end) {
            return head.is_compressed;
        }
        !self.is_pinned
            && self.view.segments().holding(self.at).is_some_and(|it| it.is_compressed())
            && matches!(self.open_segment(visible_end), Ok(true))
    }
}
