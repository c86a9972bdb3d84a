//! Lets other threads read, verify and search the next pieces of a plain segment, once a scan has proved to be long.
//!
//! The index cuts the pieces. A cut within a stored batch moves back to the start of that batch. The scan's cursor gets
//! a piece's buffer in place of reading it, and goes on as always.
//!
//! Invariant: a piece counts only if it is intact, and begins where the cursor has arrived. After any other piece the
//! cursor reads by itself, so only the cursor ever reports an error.

use std::ops::Range;
use std::sync::{Arc, Weak};

use crate::log::format::frame::TransactionHint;
use crate::log::frames::frame_cursor::run::RunRequest;
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::jobs::Jobs;
use crate::log::frames::selection::Selector;
use crate::log::segment::open_files::OpenFiles;
use crate::log::types::{Offset, Position};

/// Threads start once a scan has read this much of a segment, if as much is left. A server reads up to 3 MiB for one
/// response, for which they would be wasted.
pub(super) const LONG_SCAN_BYTES: u64 = 4 << 20;

/// The usual size of a piece. Passing one to another thread costs little compared to reading it, and yet it fits into a
/// CPU's cache.
const PIECE_BYTES: u64 = 256 << 10;

/// A damaged index could ask for any amount of memory.
const MAX_PIECE_BYTES: u64 = 1 << 20;

/// The pieces ahead of a scan.
#[derive(Debug)]
pub(super) struct Pieces {
    jobs: Jobs<Piece>,
    /// The offsets that are in no piece yet.
    uncut: Range<Offset>,
    records_per_piece: u64,
    /// Further pieces are searched with this, for as long as it exists.
    pub(super) selector: Option<Weak<dyn Selector>>,
    /// What was found in the piece that the cursor has.
    pub(super) matches: Matches,
}

/// The result of searching the start of a piece, up to the first record that needs special care.
#[derive(Debug, Default)]
pub(super) struct Matches {
    pub(super) selector: Option<Weak<dyn Selector>>,
    pub(super) found: Vec<RecordPosition>,
    /// The last record that was searched.
    pub(super) last: Option<RecordPosition>,
}

/// A job: some records of a segment, and a cursor whose buffer gets them.
#[derive(Debug)]
struct Piece {
    files: Arc<OpenFiles>,
    base: Offset,
    /// The offsets at which the piece is cut. Once it has been found intact, these are the offsets of its frames.
    offsets: Range<Offset>,
    takes_batches: bool,
    cursor: FrameCursor,
    /// The position of the first record, once the piece has been found intact.
    start: Option<Position>,
    matches: Matches,
}

impl Pieces {
    /// Starts threads for the visible records from a cursor on. Returns `None` if that wouldn't pay.
    pub(super) fn start(
        files: &Arc<OpenFiles>,
        base: Offset,
        unread: Range<RecordPosition>,
        takes_batches: bool,
    ) -> Option<Pieces> {
        let Range { start: at, end: RecordPosition { offset: until, position: end } } = unread;
        let n_bytes = end.0.checked_sub(at.position.0).filter(|it| *it >= LONG_SCAN_BYTES)?;
        let records_per_piece = until.since(at.offset) / (n_bytes / PIECE_BYTES);
        // Long frames take little time apart from reading, which more threads wouldn't speed up.
        if records_per_piece < 4 {
            return None;
        }
        let mut pieces = Pieces {
            jobs: Jobs::start(Piece::read)?,
            uncut: at.offset..until,
            records_per_piece,
            selector: None,
            matches: Matches::default(),
        };
        for _ in 0..pieces.jobs.capacity() {
            pieces.push(Piece {
                files: Arc::clone(files),
                base,
                offsets: base..base,
                takes_batches,
                cursor: FrameCursor::new(Arc::clone(&files.store), base, at),
                start: None,
                matches: Matches::default(),
            });
        }
        Some(pieces)
    }

    /// Gives `cursor` the next piece, and returns the offset after it. Returns `None` if the cursor has to read on by
    /// itself.
    pub(super) fn hand_over(&mut self, cursor: &mut FrameCursor) -> Option<Offset> {
        let mut piece = self.jobs.pop()?;
        let Range { start, end } = piece.offsets;
        if start != cursor.expected() || piece.start != Some(Position(cursor.position())) {
            return None;
        }
        cursor.swap_buffers(&mut piece.cursor);
        std::mem::swap(&mut self.matches, &mut piece.matches);
        self.push(piece);
        Some(end)
    }

    /// Uses `piece` for the next records. The last ones are left to the cursor, since no index entry marks their end.
    fn push(&mut self, piece: Piece) {
        let offsets = self.uncut.start..self.uncut.start.plus(self.records_per_piece);
        if offsets.end < self.uncut.end {
            self.uncut.start = offsets.end;
            let matches = Matches { selector: self.selector.clone(), last: None, ..piece.matches };
            self.jobs.push(Piece { offsets, start: None, matches, ..piece });
        }
    }
}

impl Piece {
    fn read(&mut self) {
        let [Some(from), Some(to)] = [self.offsets.start, self.offsets.end]
            .map(|offset| self.files.index.exact_by_reading(offset.since(self.base)))
        else {
            return;
        };
        let n_bytes = to.0.wrapping_sub(from.0);
        let is_plausible = n_bytes <= MAX_PIECE_BYTES && from.0 < i64::MAX as u64;
        // A damaged index entry must not lead beyond the visible records.
        if is_plausible
            && let Some(offsets) = self.cursor.read_piece(from, n_bytes as u32, self.takes_batches)
            && offsets.end <= self.offsets.end
        {
            self.search(RecordPosition { offset: offsets.end, position: to });
            self.offsets = offsets;
            self.start = Some(from);
        }
    }

    fn search(&mut self, to: RecordPosition) {
        let Matches { selector, found, last } = &mut self.matches;
        let Some(selector) = selector.as_ref().and_then(Weak::upgrade) else { return };
        found.clear();
        let request =
            RunRequest { until: to.offset, end: to.position.0, selector: Some(&*selector) };
        // Only the scan knows which transactions it shows.
        let admits = |frame: &[u8]| TransactionHint::of(frame) == TransactionHint::NONE;
        let searched = self.cursor.take_run(request, admits, |record, _| {
            found.push(RecordPosition { offset: record.offset, position: record.position });
            true
        });
        *last = searched.map(|it| RecordPosition { offset: it.offset, position: it.position });
    }
}
