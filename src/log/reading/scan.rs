//! A scan: records in order, borrowed from a read buffer.

use std::ops::Range;
use std::sync::Arc;

use super::fingerprint::Fingerprint;
use super::view::View;
use crate::log::format::record::RecordRef;
use crate::log::segments::frame_cursor::FrameCursor;
use crate::log::segments::open_files::OpenFiles;
use crate::log::segments::segment::Segment;
use crate::log::segments::segment_list::SegmentList;
use crate::log::types::{LogError, Offset, Position};

/// Reads records in order. A scan keeps the files open that it is reading, so the record it
/// returned last stays valid while the log is truncated. It may outlive the log that it came from,
/// as long as the log's files exist.
///
/// At the end of the visible records it returns `None`, and continues once there are more.
#[derive(Debug)]
pub struct Scan {
    view: Arc<View>,
    /// The offset of the next record.
    at: Offset,
    current: Option<ScanPosition>,
    /// The view's truncation count when `current` was opened.
    n_truncations: u64,
    lost: Vec<Range<Offset>>,
    /// Whether tombstones are returned like other records.
    returns_tombstones: bool,
    /// The last record that was returned, or the one before the start of the scan.
    last: Option<Fingerprint>,
}

/// The position of a scan in its segment.
#[derive(Debug)]
struct ScanPosition {
    segment: Arc<Segment>,
    /// Held, so that a truncation doesn't close them.
    files: Arc<OpenFiles>,
    cursor: FrameCursor,
    /// Records below this offset can be read without loading the visible end again.
    until: Offset,
    end: u64,
}

impl Scan {
    /// Starts at `from`, which may be at most the next offset.
    pub(in crate::log) fn new(view: &Arc<View>, from: Offset) -> Result<Self, LogError> {
        if from > view.next() || from < view.lowest() {
            return Err(view.out_of_range(from));
        }
        let n_truncations = view.n_truncations();
        let view = Arc::clone(view);
        let current = None;
        let lost = Vec::new();
        let returns_tombstones = false;
        Ok(Scan { view, at: from, current, n_truncations, lost, returns_tombstones, last: None })
    }

    /// A scan that returns tombstones like other records, for callers that need every frame.
    pub(in crate::log) fn with_tombstones(
        view: &Arc<View>,
        from: Offset,
    ) -> Result<Self, LogError> {
        Ok(Scan { returns_tombstones: true, ..Scan::new(view, from)? })
    }

    /// Remembers the record before the start as if the scan had returned it. A reader that waits at
    /// the end of a log then notices when another log takes its place.
    pub(in crate::log) fn remember_before(&mut self) -> Result<(), LogError> {
        if let Some(before) = self.at.0.checked_sub(1) {
            let segments = self.view.segments();
            self.last = Fingerprint::find(&segments, Offset(before))?;
        }
        Ok(())
    }

    /// The next record; `None` at the end of the visible ones.
    ///
    /// Skips the tombstones that a repair left for lost records; see [`Scan::take_lost`].
    ///
    /// # Errors
    /// - `Corrupt` at a damaged record, at every call until [`Scan::skip_corrupt`].
    /// - `OutOfRange` if [`Log::truncate_before`](crate::log::Log::truncate_before) has removed the
    ///   next record.
    /// - `Replaced` if a [`LogReader`](crate::log::LogReader) finds that the directory holds
    ///   another log by now.
    /// - `Io` if a read fails.
    // Inlined, so that fields which the caller ignores aren't stored. That speeds up scans of short records.
    #[inline(always)]
    pub fn next_record(&mut self) -> Option<Result<RecordRef<'_>, LogError>> {
        let held = loop {
            self.drop_stale_buffer();
            let ready = match &self.current {
                Some(current) => self.at < current.until,
                None => false,
            };
            if !ready {
                match self.advance() {
                    // `advance` may have read ahead into a tail that has been truncated since.
                    Ok(true) if self.view.n_truncations() != self.n_truncations => continue,
                    Ok(true) => {}
                    Ok(false) => return None,
                    // The tail was truncated meanwhile, and others may have their offsets by now.
                    Err(_) if self.view.n_truncations() != self.n_truncations => continue,
                    Err(error) => return Some(Err(error)),
                }
            }
            let held = self.held_record_len();
            if held.is_some() || (self.reads_before_any_truncation() && !self.skip_tombstone()) {
                break held;
            }
        };
        self.lend(held)
    }

    /// The frame of the record that was returned last, which takes `n_bytes`.
    pub(in crate::log) fn last_frame(&self, n_bytes: u64) -> &[u8] {
        self.current.as_ref().map_or(&[], |current| current.cursor.last_frame(n_bytes))
    }

    /// Reads the next frame into memory, unless it is there. Returns `false` if the tail was truncated before it was
    /// read: it may have been overwritten.
    #[inline]
    fn reads_before_any_truncation(&mut self) -> bool {
        let Some(current) = &mut self.current else { return true };
        current.cursor.holds_or_reads(current.end)
            || self.view.n_truncations() == self.n_truncations
    }

    /// Length of the next frame, unless it has to be read first or may be a tombstone.
    #[inline]
    fn held_record_len(&self) -> Option<u64> {
        self.current.as_ref().and_then(|current| current.cursor.held_record_len(current.end))
    }

    /// Inlined, since returning a record from one function to the next takes about as long as decoding it.
    #[inline(always)]
    fn lend(&mut self, held: Option<u64>) -> Option<Result<RecordRef<'_>, LogError>> {
        let current = self.current.as_mut()?;
        let position = Position(current.cursor.position());
        match current.cursor.next_of_len(held, current.end) {
            Ok(record) => {
                self.at = record.offset.next();
                if self.view.is_reopened {
                    self.last = Some(Fingerprint::of(&record));
                }
                Some(Ok(record))
            }
            Err(error) => {
                let error = current.segment.explain(error, self.at, position);
                Some(Err(self.view.unless_removed(self.at, error)))
            }
        }
    }

    /// Drops the read buffer if the tail was truncated since it was filled: other records may have those offsets by
    /// now.
    fn drop_stale_buffer(&mut self) {
        let n_truncations = self.view.n_truncations();
        if n_truncations != self.n_truncations {
            self.n_truncations = n_truncations;
            self.current = None;
        }
    }

    #[inline]
    fn skip_tombstone(&mut self) -> bool {
        let Some(current) = &mut self.current else { return false };
        if !current.cursor.is_at_tombstone(current.end) || self.returns_tombstones {
            return false;
        }
        match self.lost.last_mut() {
            Some(range) if range.end == self.at => range.end = self.at.next(),
            _ => self.lost.push(self.at..self.at.next()),
        }
        self.at = self.at.next();
        current.cursor.next(current.end).is_ok()
    }

    /// Moves to the record at `self.at`. Returns `false` if it isn't visible yet.
    fn advance(&mut self) -> Result<bool, LogError> {
        let next = self.view.next();
        if self.at > next && self.view.surely_ends_before(self.at, self.n_truncations) {
            return Err(self.view.replaced(Offset(self.at.0 - 1)));
        }
        if self.at >= next {
            return Ok(false);
        }
        if self.at < self.view.lowest() {
            return Err(self.view.out_of_range(self.at));
        }
        if let Some(current) = &mut self.current {
            let extent = current.segment.extent();
            let until = current.segment.base.plus(extent.n_records).min(next);
            if self.at < until && current.cursor.expected() == self.at {
                current.until = until;
                current.end = extent.end;
                return Ok(true);
            }
        }
        self.current = None;
        let segments = self.view.segments();
        self.check_log(&segments)?;
        let Some(segment) = segments.holding(self.at) else {
            return Err(self.view.missing(&segments, self.at));
        };
        let extent = segment.extent();
        let files = match segment.files() {
            // A tail truncation removed the segment after the list was loaded.
            Err(_) if self.at >= self.view.next() => return Ok(false),
            files => files.map_err(|error| self.view.unless_removed(self.at, error))?,
        };
        let cursor = segment.cursor_at(&files, self.at);
        self.current = Some(ScanPosition {
            segment: Arc::clone(segment),
            cursor: cursor.map_err(|error| self.view.unless_removed(self.at, error))?,
            files,
            until: segment.next().min(next),
            end: extent.end,
        });
        Ok(true)
    }

    /// Checks, before another segment is opened, that the directory still holds the log that was
    /// read so far.
    fn check_log(&self, segments: &SegmentList) -> Result<(), LogError> {
        let Some(last) = self.last.filter(|_| self.view.is_reopened) else { return Ok(()) };
        match Fingerprint::find(segments, last.offset)? {
            Some(found) if found != last => Err(self.view.replaced(last.offset)),
            _ => Ok(()),
        }
    }

    /// Moves to the next intact record and returns the offsets that are skipped. Without another intact record these
    /// reach to the end of the visible ones.
    ///
    /// # Errors
    /// A failed read.
    pub fn skip_corrupt(&mut self) -> Result<Range<Offset>, LogError> {
        let from = self.at;
        let mut unseen = None;
        if let Some(mut current) = self.current.take() {
            if current.resync()? {
                self.at = current.cursor.expected();
                self.current = Some(current);
                return Ok(from..self.at);
            }
            unseen = current.has_grown().then_some(current.until);
        }
        let next = self.view.next();
        let segments = self.view.segments();
        let behind = || {
            segments
                .iter()
                .map(|segment| segment.first_visible)
                .find(|first_visible| *first_visible > from)
        };
        self.at = unseen.or_else(behind).unwrap_or(next).min(next).max(from);
        Ok(from..self.at)
    }

    /// The offset of the next record that [`Scan::next_record`] will read.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.at
    }

    /// The offsets of lost records that were skipped since the last call. A repair has discarded them.
    pub fn take_lost(&mut self) -> Vec<Range<Offset>> {
        std::mem::take(&mut self.lost)
    }
}

impl ScanPosition {
    /// Moves to the next intact record below `until`. Returns `false` if there is none.
    fn resync(&mut self) -> Result<bool, LogError> {
        let resynced = self.cursor.resync(&self.files.index, self.until, self.end);
        resynced.map_err(|error| self.segment.io(error))
    }

    /// Whether the segment has records that the scan hasn't looked at, since they are newer.
    fn has_grown(&self) -> bool {
        self.cursor.expected() < self.until && self.until < self.segment.next()
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests {
    use std::path::Path;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    #[test]
    fn an_end_that_is_lower_for_a_moment_is_not_taken_for_another_log() {
        let view = Arc::new(View::new(Path::new("log"), Vec::new(), Offset(0), Offset(10)));
        let mut scan = Scan::new(&view, Offset(10)).expect("a scan");
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            // This thread does what a refresh does if the log seems to be shorter at first.
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    view.set_end_sure(false);
                    view.truncate(Offset(5));
                    view.set_next(Offset(10));
                    view.set_end_sure(true);
                }
            });
            let is_replaced = (0..2_000_000).any(|_| scan.next_record().is_some());
            is_over.store(true, Ordering::Relaxed);
            assert!(!is_replaced);
        });
    }
}
