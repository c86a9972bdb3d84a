//! Reads the frames of a segment in order, to tell intact records, a torn tail and damage apart.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use super::damage::{Damage, DamagedRange};
use super::segment_state::{ExaminedFiles, LastRecord, SegmentReport, SegmentState};
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::run::RunRequest;
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::{FrameError, if_intact};
use crate::log::frames::frame_lengths::FrameLengths;
use crate::log::index::{Index, IndexEntry, SparseIndex};
use crate::log::segment::{SegmentExtent, corruption};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{StorageFile, read_full};
use crate::log::types::{CorruptReason, Offset, Position, RelativeOffset, TornTail};

/// Gets the records that a scan has found intact.
pub(in crate::log) trait IntactVisitor {
    fn record(&mut self, record: &RecordRef<'_>);

    /// The records between the first and the last one of an uncompressed batch, whose frame is at `position`. The scan
    /// doesn't build them, because only their index entries are left to check: they have the Raft entry and the
    /// transaction of the first record, and their timestamps never decrease.
    fn records_between(&mut self, _offsets: Range<Offset>, _position: Position) {}

    /// The [successors](crate::log::format::frame::Successors) of the last record, which begin at `first`. Their
    /// frames are at `positions`, and end at `end`. Only their index entries are left to check.
    fn successors(&mut self, _first: Offset, _positions: &[Position], _end: Position) {}
}

/// A function gets only the position of each record, to report progress.
impl<F: FnMut(Position)> IntactVisitor for F {
    #[inline(always)]
    fn record(&mut self, record: &RecordRef<'_>) {
        self(record.position);
    }
}

/// The start of a batch, to which a segment is truncated if the batch has no end.
#[derive(Clone, Copy)]
struct BatchStart {
    at: RecordPosition,
    /// The record before the batch.
    before: LastRecord,
}

/// A scan over the frames of a segment, which starts at an index entry that was found right.
pub(in crate::log) struct RecoveryScan {
    base: Offset,
    store_path: PathBuf,
    store: Arc<dyn StorageFile>,
    cursor: FrameCursor,
    /// The index, used to find the next frame after a damaged one.
    hints: Index,
    end: u64,
    /// Records below this offset were durable: one of them that can't be read is damage, and no torn tail.
    claimed: Offset,
    /// Whether the segment was closed at `claimed`, so that nothing may follow.
    claims_all: bool,
    /// The base offset of the next segment. Proglog starts it only when all records before it are durable.
    next_base: Option<Offset>,
    intact: IntactRecords,
    damage: Damage,
}

/// What a scan remembers of the intact records that it has read.
struct IntactRecords {
    /// The lengths of the frames that were read, if they are kept for the index.
    lengths: FrameLengths,
    sparse: SparseIndex,
    last: LastRecord,
    /// The start of the last batch that has more than one record.
    batch: BatchStart,
    /// How many records before the last one weren't synced when it was written.
    unsynced: u32,
    /// The positions of the successors of `last` that a run has found, and that are yet to be noted.
    successors: Vec<Position>,
}

impl IntactRecords {
    #[inline(always)]
    fn note(&mut self, record: &RecordRef<'_>) {
        let RecordRef { offset, position, .. } = *record;
        if let Some(relative) = offset.relative_to(record.segment) {
            self.sparse.note(IndexEntry { relative, position });
        }
        let last = LastRecord::of(record);
        if last.has_more && !self.last.has_more {
            self.batch = BatchStart { at: RecordPosition { offset, position }, before: self.last };
        }
        self.last = last;
        self.unsynced = record.unsynced;
    }

    /// Notes the successors of the last record, passes them to `visitor`, and clears the list. `next` follows them.
    #[inline(never)]
    fn note_successors(
        &mut self,
        base: Offset,
        next: RecordPosition,
        visitor: &mut impl IntactVisitor,
    ) {
        let positions = &mut self.successors;
        let first = Offset(next.offset.0 - positions.len() as u64);
        visitor.successors(first, positions, next.position);
        for (offset, &position) in (first.0..).map(Offset).zip(&*positions) {
            if self.sparse.wants(position)
                && let Some(relative) = offset.relative_to(base)
            {
                self.sparse.keep(IndexEntry { relative, position });
            }
        }
        self.lengths.note_all(positions, next.position);
        self.unsynced += positions.len() as u32;
        positions.clear();
    }
}

impl RecoveryScan {
    /// If the segment's extent is `known` to have been durable, nothing after it is read. Otherwise the index tells.
    pub(in crate::log) fn new(
        dir: &LogDir,
        report: &SegmentReport,
        files: &ExaminedFiles,
        start: RecordPosition,
        known: Option<SegmentExtent>,
    ) -> io::Result<RecoveryScan> {
        let base = report.base();
        let hints = Index::read(files.index.as_ref());
        // The frames' lengths only serve to write a new index, which a segment with a known extent doesn't get. Only
        // the newest segment may be both large and unclean, so only its lengths are kept in memory.
        let lengths = match (known, report.files.next_base) {
            (None, None) => FrameLengths::new(start),
            _ => FrameLengths::unknown(start),
        };
        let (n_claimed, claims_all, end) = match known {
            Some(extent) => (extent.n_records, true, extent.end),
            None => (report.n_claimed(files)?, report.was_closed(), report.store_len),
        };
        let mut sparse = SparseIndex::default();
        if start.position.0 > 0 {
            sparse.keep(IndexEntry { relative: RelativeOffset(0), position: Position(0) });
        }

        Ok(RecoveryScan {
            base,
            store_path: dir.store_path(base),
            store: Arc::clone(&files.store),
            cursor: FrameCursor::new(Arc::clone(&files.store), base, start).with_long_reads(),
            hints,
            end,
            claimed: base.plus(n_claimed),
            claims_all,
            next_base: report.files.next_base,
            intact: IntactRecords {
                lengths,
                sparse,
                last: LastRecord::default(),
                batch: BatchStart { at: start, before: LastRecord::default() },
                unsynced: 0,
                successors: Vec::new(),
            },
            damage: Damage::default(),
        })
    }

    /// Checks the expected frames up to the first one that can't be read, without decompressing stored batches.
    pub(in crate::log) fn skip_intact_frames(&mut self, on_frame: &mut dyn FnMut()) {
        while self.cursor.expected() < self.claimed
            && self.cursor.advance_towards(self.claimed, self.end).is_ok()
        {
            on_frame();
        }
    }

    /// Reads to the end, gives `visitor` the intact records, and stores the result in `report`.
    pub(in crate::log) fn run(
        mut self,
        report: &mut SegmentReport,
        visitor: &mut impl IntactVisitor,
    ) -> io::Result<()> {
        loop {
            if self.take_uncompressed_batch(visitor)? {
                continue;
            }

            let here = self.here();
            match self.cursor.next(self.end) {
                Ok(record) => {
                    visitor.record(&record);
                    self.intact.note(&record);
                    self.intact.lengths.note(self.cursor.position() - here.position.0);
                    self.take_run(visitor);
                }
                Err(FrameError::Io(error)) => return Err(error),
                Err(FrameError::Corrupt(reason)) => {
                    self.claim_up_to_next_segment(here)?;
                    if !self.is_damage(here)? {
                        break;
                    }

                    let reason = match self.next_base {
                        Some(next) if here.offset < next && here.position.0 >= self.end => {
                            CorruptReason::Missing { next }
                        }
                        _ => reason,
                    };
                    let first = corruption(self.base, here, reason, &self.store_path);
                    let resynced = self.resync()?;
                    let end = if resynced { self.here() } else { self.end_of_all() };
                    self.damage.add(DamagedRange {
                        first,
                        offsets: here.offset..end.offset,
                        n_bytes: end.position.0 - here.position.0,
                    });
                    if !resynced {
                        break;
                    }
                }
            }
        }
        self.conclude(report)
    }

    /// Returns `false` unless the next frame is an intact uncompressed batch.
    fn take_uncompressed_batch(&mut self, visitor: &mut impl IntactVisitor) -> io::Result<bool> {
        let take = |first: &RecordRef<'_>, last: &RecordRef<'_>| {
            if first.offset < last.offset {
                visitor.record(first);
                let offsets = first.offset.next()..last.offset;
                visitor.records_between(offsets, first.position);
                self.intact.note(first);
                for _ in first.offset.0..last.offset.0 {
                    self.intact.lengths.note(0);
                }
            }
            visitor.record(last);
            self.intact.note(last);
            self.intact.lengths.note(last.frame_bytes);
        };
        // Damage is reported in one way for all frames, when the whole frame is read.
        Ok(if_intact(self.cursor.skip_uncompressed_batch(self.end, take))?.unwrap_or(false))
    }

    #[inline(never)]
    fn take_run(&mut self, visitor: &mut impl IntactVisitor) {
        let request = RunRequest { until: Offset(u64::MAX), end: self.end, selector: None };
        self.cursor.take_run(
            request,
            |_| true,
            #[inline(always)]
            |record, is_successor| {
                let RecordRef { offset, position, .. } = *record;
                if is_successor {
                    self.intact.successors.push(position);
                    return true;
                }
                if !self.intact.successors.is_empty() {
                    self.intact.note_successors(
                        self.base,
                        RecordPosition { offset, position },
                        visitor,
                    );
                }
                visitor.record(record);
                self.intact.note(record);
                self.intact.lengths.note(record.frame_bytes);
                true
            },
        );
        if !self.intact.successors.is_empty() {
            self.intact.note_successors(self.base, self.here(), visitor);
        }
    }

    fn here(&self) -> RecordPosition {
        RecordPosition {
            offset: self.cursor.expected(),
            position: Position(self.cursor.position()),
        }
    }

    /// The end of the segment if no intact record follows: after all records that were durable.
    fn end_of_all(&self) -> RecordPosition {
        let offset = self.cursor.expected().max(self.claimed);
        RecordPosition { offset, position: Position(self.end.max(self.cursor.position())) }
    }

    /// If proglog has started a segment after the unreadable record at `here`, all records before that were durable.
    fn claim_up_to_next_segment(&mut self, here: RecordPosition) -> io::Result<()> {
        if let Some(next_base) = self.next_base.filter(|next_base| here.offset < *next_base)
            && self.cursor.is_ours(self.end)?
        {
            self.claimed = self.claimed.max(next_base);
        }
        Ok(())
    }

    /// Whether the unreadable record at `here` was durable, so that it's damage.
    fn is_damage(&mut self, here: RecordPosition) -> io::Result<bool> {
        if here.offset < self.claimed {
            return Ok(true);
        }
        Ok(here.position.0 < self.end && self.cursor.was_durable(self.end)?)
    }

    fn resync(&mut self) -> io::Result<bool> {
        let is_claimed = self.claims_all && self.here().offset < self.claimed;
        let limit = if is_claimed { self.claimed } else { Offset(u64::MAX) };
        let resynced = self.cursor.resync(&self.hints, limit, self.end)?;
        if resynced && !self.damage.is_full() {
            let here = self.here();
            if let Some(relative) = here.offset.relative_to(self.base) {
                self.intact.sparse.keep(IndexEntry { relative, position: here.position });
            }
        }
        Ok(resynced)
    }

    /// Whether the last batch lacks its end because of a crash. Not if its records were durable for certain: then the
    /// whole batch was, and the rest of it was truncated.
    fn ends_in_part_of_a_batch(&self) -> bool {
        self.intact.last.has_more
            && self.next_base.is_none()
            && self.intact.batch.at.offset >= self.claimed
    }

    fn conclude(mut self, report: &mut SegmentReport) -> io::Result<()> {
        let mut end = self.here();
        if self.damage.is_empty() && self.ends_in_part_of_a_batch() {
            end = self.intact.batch.at;
            self.intact.last = self.intact.batch.before;
        }
        let RecordPosition { offset, position } = end;
        report.last = self.intact.last;

        if !self.damage.is_empty() {
            let n_records = self.end_of_all().offset.since(self.base);
            report.extent = SegmentExtent { n_records, end: self.end };
            report.state =
                SegmentState::Damaged { sparse: self.intact.sparse, damage: self.damage };
            return Ok(());
        }

        report.extent = SegmentExtent { n_records: offset.since(self.base), end: position.0 };
        let has_tail = position.0 < self.end && !is_zeros(&*self.store, position.0, self.end)?;
        let torn_tail = has_tail.then(|| TornTail {
            segment: self.base,
            offset,
            position,
            bytes: self.end - position.0,
        });
        let doubtful = self.doubtful().min(position);
        report.state = SegmentState::Unclean {
            sparse: self.intact.sparse,
            stale: self.intact.lengths,
            doubtful,
            torn_tail,
        };
        Ok(())
    }

    /// Where the unsynced records start, or a position shortly before.
    fn doubtful(&self) -> Position {
        if self.next_base.is_some() && self.intact.last.checksummed {
            // The next segment was started only after this one was synced.
            return self.here().position;
        }
        let n_synced =
            self.here().offset.since(self.base).saturating_sub(1 + u64::from(self.intact.unsynced));
        let start = self.intact.lengths.start().position;
        self.intact.sparse.floor(n_synced).map_or(start, |entry| entry.position.max(start))
    }
}

fn is_zeros(file: &dyn StorageFile, from: u64, to: u64) -> io::Result<bool> {
    let mut block = vec![0; 64 << 10];
    let zeros = vec![0; 64 << 10];
    let mut position = from;
    while position < to {
        let n_wanted = (to - position).min(block.len() as u64) as usize;
        let n_read = read_full(file, &mut block[..n_wanted], position)?;
        if block[..n_read] != zeros[..n_read] {
            return Ok(false);
        }
        if n_read == 0 {
            break;
        }
        position += n_read as u64;
    }
    Ok(true)
}
