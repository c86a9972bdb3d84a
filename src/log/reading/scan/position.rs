//! Leads a scan to its next offset: from one segment to the next, and in a pack from block to block.

use std::ops::Range;
use std::sync::Arc;

use super::pieces::{LONG_SCAN_BYTES, Pieces};
use super::{Scan, ScanPosition, note_lost};
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::reading::fingerprint::Fingerprint;
use crate::log::segment::Segment;
use crate::log::segment::open_files::OpenFiles;
use crate::log::segment::pack::cursor::Found;
use crate::log::segment::segment_list::SegmentList;
use crate::log::types::{LogError, Offset, Position};

/// The file that a scan is pinned to.
pub(in crate::log::reading) struct Pinned {
    pub(in crate::log::reading) offsets: Range<Offset>,
    pub(in crate::log::reading) compacted_to: Offset,
    pub(in crate::log::reading) purged_to: Offset,
    pub(in crate::log::reading) is_pack: bool,
    pub(in crate::log::reading) is_compressed: bool,
}

impl Scan {
    /// Opens the segment of the next offset, unless the scan is in it, and lets the scan end with it. `None` at the end
    /// of the log.
    pub(in crate::log::reading) fn pin_segment(&mut self) -> Result<Option<Pinned>, LogError> {
        let next = self.view.append_offset();
        if self.at >= next || (self.current.is_none() && !self.open_segment(next)?) {
            return Ok(None);
        }
        self.is_pinned = true;
        Ok(self.current.as_ref().map(|current| {
            let head = current.files.pack.as_ref().map(|pack| pack.head);
            let plain = current.segment.base..current.segment.next();
            Pinned {
                offsets: head.map_or(plain, |head| head.base..head.end),
                compacted_to: head.unwrap_or_default().compacted_to,
                purged_to: head.unwrap_or_default().purged_to,
                is_pack: head.is_some(),
                is_compressed: head.unwrap_or_default().is_compressed,
            }
        }))
    }

    /// Lets the scan open files again.
    pub(in crate::log::reading) const fn unpin(&mut self) {
        self.is_pinned = false;
    }

    /// If the scan is in a lost block that began before `offset` and covers it: the offset after that block.
    pub(in crate::log::reading) fn end_of_lost_block(&self, offset: Offset) -> Option<Offset> {
        let lost = self.current.as_ref()?.blocks.as_ref()?.lost_offsets()?;
        (lost.start < offset && offset < lost.end).then_some(lost.end)
    }

    /// Moves to the first record from `self.at` on. Returns `false` if it isn't visible yet.
    pub(super) fn advance(&mut self) -> Result<bool, LogError> {
        loop {
            let next = self.visible_end();
            if self.at > next && self.view.surely_ends_before(self.at, self.n_truncations) {
                return Err(self.view.replaced(Offset(self.at.0 - 1)));
            }
            if self.at >= next {
                return Ok(false);
            }
            if !self.isolation.is_raw && self.at < self.view.first_readable() {
                self.view.check_start(self.at)?;
            }
            if self.at < self.view.first_local() {
                return Err(self.view.out_of_range(self.at));
            }
            let continues = self.current.as_mut().is_some_and(|it| it.continues_at(self.at, next));
            if !continues && (self.is_pinned || !self.open_segment(next)?) {
                return Ok(false);
            }
            if self.seek_in_pack(next)? {
                return Ok(true);
            }
        }
    }

    /// Opens the segment that holds `self.at`. Returns `false` if it has just been truncated.
    pub(super) fn open_segment(&mut self, next: Offset) -> Result<bool, LogError> {
        self.current = None;
        self.isolation.reset();

        let segments = self.view.segments();
        self.check_log(&segments)?;
        let Some(segment) = segments.holding(self.at) else {
            return Err(self.view.missing(&segments, self.at));
        };
        let files = match segment.own_files(self.at) {
            // A tail truncation removed the segment after the list was loaded.
            Err(_) if self.at >= self.view.append_offset() => return Ok(false),
            files => files.map_err(|error| self.view.unless_removed(self.at, error))?,
        };

        if files.pack.as_ref().is_some_and(|pack| pack.head.end <= self.at) {
            return Err(self.view.replaced(self.at));
        }
        // The segment may have been packed since the last refresh.
        if files.pack.as_ref().is_some_and(|pack| pack.head.has_gaps()) {
            self.view.check_gap(self.at)?;
        }

        let opened = ScanPosition::open(segment, files, self.at..next);
        let mut opened = opened.map_err(|error| self.view.unless_removed(self.at, error))?;
        if !self.uses_cache {
            opened.cursor.cached_as = None;
        }
        if self.returns_tombstones {
            opened.cursor.demand_whole_batches(opened.end);
        }
        self.current = Some(opened);
        Ok(true)
    }

    /// In a pack, loads the run at `self.at`. Returns `false` if it has stepped over offsets without a record instead.
    fn seek_in_pack(&mut self, next: Offset) -> Result<bool, LogError> {
        let Some(current) = &mut self.current else { return Ok(false) };
        let Some(blocks) = &mut current.blocks else { return Ok(true) };
        let found = blocks.seek(&mut current.cursor, self.at);
        let found = match found.map_err(|error| current.segment.io(error))? {
            Found::Lost { .. } if self.returns_tombstones => {
                blocks.tombstones(&mut current.cursor, self.at)
            }
            found => found,
        };
        match found {
            Found::Run { until, end } => {
                current.until = until.min(next);
                current.end = end;
                return Ok(true);
            }
            Found::Removed { until } => self.at = until.min(next),
            Found::Lost { until } => {
                note_lost(&mut self.lost, self.at..until.min(next));
                self.at = until.min(next);
            }
            Found::Damaged(damaged) => {
                return Err(current.segment.explain_blocks(blocks.pack(), damaged, self.at));
            }
        }
        Ok(false)
    }

    /// Checks, before another segment is opened, that the directory still holds the log that was
    /// read so far.
    fn check_log(&self, segments: &SegmentList) -> Result<(), LogError> {
        if !self.view.is_reopened {
            return Ok(());
        }
        let Some(last) = self.last else { return Ok(()) };
        match Fingerprint::find(segments, last.offset)? {
            Some(found) if found != last => Err(self.view.replaced(last.offset)),
            _ => Ok(()),
        }
    }
}

impl ScanPosition {
    /// The position at the start of `visible`. In a pack no run is loaded yet.
    fn open(
        segment: &Arc<Segment>,
        files: Arc<OpenFiles>,
        visible: Range<Offset>,
    ) -> Result<ScanPosition, LogError> {
        let segment = Arc::clone(segment);
        if let Some((blocks, cursor)) = files.pack.as_ref().map(|pack| segment.pack_cursor(pack)) {
            let until = visible.start;
            return Ok(ScanPosition {
                segment,
                files,
                cursor,
                until,
                end: 0,
                blocks: Some(blocks),
                pieces: None,
                pieces_from: u64::MAX,
            });
        }
        let extent = segment.extent();
        let cursor = segment.cursor_at(&files, visible.start)?;
        let until = segment.base.plus(extent.n_records).min(visible.end);
        let pieces_from = cursor.position() + LONG_SCAN_BYTES;
        let end = extent.end;
        Ok(ScanPosition {
            segment,
            files,
            cursor,
            until,
            end,
            blocks: None,
            pieces: None,
            pieces_from,
        })
    }

    /// Starts no threads until the scan has come far enough from here.
    pub(super) fn postpone_pieces(&mut self) {
        self.pieces_from = self.pieces_from.max(self.cursor.position() + LONG_SCAN_BYTES);
    }

    /// Starts threads for the rest of the segment, if the scan has come far enough.
    #[inline]
    pub(super) fn start_pieces_if_due(&mut self) {
        let position = self.cursor.position();
        if position < self.pieces_from || self.pieces.is_some() {
            return;
        }
        // Attempts get rarer, since those in a segment of stored batches all fail.
        self.pieces_from = position.saturating_mul(2);
        let at = RecordPosition { offset: self.cursor.expected(), position: Position(position) };
        let end = RecordPosition { offset: self.until, position: Position(self.end) };
        self.pieces = Pieces::start(&self.files, self.segment.base, at..end).map(Box::new);
        if self.pieces.is_some() {
            self.until = at.offset;
        }
    }

    /// Whether the open file has the offset `at`. Takes the records that have become visible below `next`.
    fn continues_at(&mut self, at: Offset, next: Offset) -> bool {
        if let Some(blocks) = &self.blocks {
            return at < blocks.pack().head.end;
        }
        let extent = self.segment.extent();
        let until = self.segment.base.plus(extent.n_records).min(next);
        let continues = at < until && self.cursor.expected() == at;
        if continues {
            self.until = until;
            self.end = extent.end;
            match self.pieces.as_mut().and_then(|pieces| pieces.hand_over(&mut self.cursor)) {
                Some(end_of_piece) => self.until = until.min(end_of_piece),
                None => self.pieces = None,
            }
        }
        continues
    }

    /// Moves to the next intact record below `until`. Returns `false` if there is none.
    pub(super) fn resync(&mut self) -> Result<bool, LogError> {
        if self.cursor.skip_section() {
            return Ok(true);
        }
        let resynced = self.cursor.resync(&self.files.index, self.until, self.end);
        resynced.map_err(|error| self.segment.io(error))
    }

    /// Whether the segment has records that the scan hasn't looked at, since they are newer.
    pub(super) fn has_grown(&self) -> bool {
        self.cursor.expected() < self.until && self.until < self.segment.next()
    }
}
