//! Rewrites a damaged segment: intact records are kept byte for byte, and lost ones are marked as such.
//!
//! A few lost records get a tombstone each. More of them share a lost block in a pack, whose size is constant.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::quarantine::Quarantine;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::format::record::{NewRecord, RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::StoredFrame;
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::FrameError;
use crate::log::index::Index;
use crate::log::opening::damage::Damage;
use crate::log::opening::recover::RecoveryPlan;
use crate::log::opening::segment_state::{ExaminedFiles, SegmentReport};
use crate::log::segment::pack::writer::{PackLayout, PackWriter};
use crate::log::segment::pack::{self, Pack};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, StorageFile, write_full};
use crate::log::types::{LogError, Offset, Position};
use crate::log::writing::writer::unix_micros;

/// The most records of one lost range that get tombstones, each of which takes about 45 bytes with its index entry.
const MAX_TOMBSTONES: u64 = 1000;

const WRITE_BLOCK_BYTES: usize = 1 << 20;

/// Rewrites every segment that has damage, holds offsets of an earlier one, or ends before the next
/// one starts. The new stores have no index. Recovery writes it.
///
/// The newest segment is rewritten first. A segment whose first offsets belong to an earlier one
/// gets a new name. A newer segment may have that name until it is rewritten itself.
pub(in crate::log) fn rewrite_damaged(
    dir: &LogDir,
    planned: &RecoveryPlan,
    quarantine: &mut Quarantine,
) -> Result<(), LogError> {
    let rewrites = rewrites(planned);
    for rewrite in rewrites.iter().filter(|rewrite| !rewrite.is_intact()) {
        copy_files(dir, rewrite.segment, quarantine)?;
    }
    for rewrite @ Rewrite { segment, offsets, lost_tail, .. } in rewrites.iter().rev() {
        let mut outdated = segment.files;
        // The tail comes first, because the old files may be all that shows where it ends.
        if !lost_tail.is_empty() {
            write_empty_pack(dir, lost_tail.start, |pack| {
                pack.note_time(rewrite.previous.timestamp_us.max(segment.last.timestamp_us));
                pack.put_lost(lost_tail.clone())
            })?;
            outdated.has_store &= lost_tail.start != segment.base();
        }
        if rewrite.is_intact() {
            continue;
        }
        if !offsets.is_empty() {
            write_store(rewrite, dir)?;
            outdated.has_store &= offsets.start != segment.base();
        }
        // If a crash leaves the old index, that does no harm: the new store holds all offsets for
        // which it has entries.
        dir.remove_segment(outdated)?;
    }
    Ok(())
}

/// Writes a gap after the segments of a closed log. Recovery writes its index.
pub(in crate::log) fn write_gap(dir: &LogDir, offsets: Range<Offset>) -> Result<(), LogError> {
    write_empty_pack(dir, offsets.start, |pack| {
        pack.extend_to(offsets.end);
        Ok(())
    })
}

/// Writes a pack without records, to which `fill` gives its offsets.
fn write_empty_pack(
    dir: &LogDir,
    base: Offset,
    fill: impl Fn(&mut PackWriter) -> io::Result<()>,
) -> Result<(), LogError> {
    let head = PackHead {
        base,
        written_us: unix_micros(),
        compacted_to: ONLY_GAPS,
        ..PackHead::default()
    };
    let written = dir.replace_file(&dir.store_path(base), |file| {
        let mut pack = PackWriter::new(Arc::clone(file), head, PackLayout::GAP);
        fill(&mut pack)?;
        pack.finish().map(drop)
    });
    written.map(drop)
}

/// A segment that has to be rewritten, or that lost offsets follow.
struct Rewrite<'a> {
    segment: &'a SegmentReport,
    /// The offsets that it will hold. Empty if an earlier segment or the tail holds all of them.
    offsets: Range<Offset>,
    /// The lost offsets after those, if they are too many for tombstones. They get a pack of their own, which counts
    /// as a gap, since they may well have been one.
    lost_tail: Range<Offset>,
    previous: PreviousRecord,
    /// Set if a plain segment becomes a pack. That is so if it has many lost records, or begins below the log's
    /// `purged_to`. In that case it was a pack, and as a plain segment it would make every copy of the log stale.
    compacted_to: Option<Offset>,
}

impl Rewrite<'_> {
    /// Whether the segment itself stays as it is.
    fn is_intact(&self) -> bool {
        let segment = self.segment;
        segment.damage().is_none()
            && !self.offsets.is_empty()
            && self.offsets == (segment.base()..segment.next())
    }
}

fn rewrites(planned: &RecoveryPlan) -> Vec<Rewrite<'_>> {
    let mut rewrites = Vec::new();
    let mut last_timestamp_us = 0;
    let heads = planned.kept.iter().filter_map(|segment| segment.pack.as_ref());
    let purged_to = heads.map(|head| head.purged_to).max();
    for (number, segment) in planned.kept.iter().enumerate() {
        let previous = PreviousRecord { timestamp_us: last_timestamp_us, term: 0 };
        last_timestamp_us = last_timestamp_us.max(segment.last.timestamp_us);
        let first_visible = planned.first_visible[number];
        let gap = planned.gap_behind(number);
        if segment.damage().is_none() && first_visible == segment.base() && gap.is_none() {
            continue;
        }

        let end = gap.map_or(segment.next(), |gap| gap.end);
        let tail = end_of_intact(segment).max(first_visible)..end;
        let lost_tail = if is_wide(&tail) { tail } else { end..end };
        let offsets = first_visible..lost_tail.start;
        let has_many_lost =
            segment.damage().is_some_and(|it| has_many_lost_before(it, offsets.end));
        let compacted_to = purged_to
            .filter(|purged_to| first_visible < *purged_to)
            .or(has_many_lost.then_some(ONLY_GAPS));
        rewrites.push(Rewrite { segment, offsets, lost_tail, previous, compacted_to });
    }
    rewrites
}

/// The offset from which the rest of a segment is lost. A pack keeps all of its offsets, which its head describes.
fn end_of_intact(segment: &SegmentReport) -> Offset {
    let last = segment.damage().and_then(|damage| damage.ranges().last());
    match last {
        Some(last) if segment.pack.is_none() && last.offsets.end >= segment.next() => {
            last.offsets.start
        }
        _ => segment.next(),
    }
}

fn is_wide(lost: &Range<Offset>) -> bool {
    lost.end.since(lost.start) > MAX_TOMBSTONES
}

fn has_many_lost_before(damage: &Damage, end: Offset) -> bool {
    damage.ranges().iter().any(|range| range.offsets.start < end && is_wide(&range.offsets))
}

fn copy_files(
    dir: &LogDir,
    segment: &SegmentReport,
    quarantine: &mut Quarantine,
) -> Result<(), LogError> {
    if segment.files.has_store {
        quarantine.keep(&dir.store_path(segment.base()))?;
    }
    if segment.files.has_index {
        quarantine.keep(&dir.index_path(segment.base()))?;
    }
    Ok(())
}

/// Writes the new store, in the place of one that begins at its first offset.
fn write_store(rewrite: &Rewrite<'_>, dir: &LogDir) -> Result<(), LogError> {
    let &Rewrite { segment, previous, compacted_to, .. } = rewrite;
    let offsets = rewrite.offsets.clone();
    let has_store = segment.files.has_store;
    let files =
        has_store.then(|| ExaminedFiles::open(dir, segment.files, Access::Read)).transpose()?;
    let written = dir.replace_file(&dir.store_path(offsets.start), |file| {
        if let Some(files) = &files
            && let Some(pack) = Pack::open(&files.store, segment.base())?
        {
            return pack::writer::rewrite(&pack, offsets, file);
        }
        let file = Arc::clone(file);
        if let Some(compacted_to) = compacted_to {
            let head = PackHead { base: offsets.start, compacted_to, ..PackHead::default() };
            let mut output = PackWriter::new(file, head, PackLayout::default());
            output.note_time(previous.timestamp_us);
            copy_records(segment, files.as_ref(), offsets, &mut output)?;
            return output.finish().map(drop);
        }
        let buffer = Vec::new();
        let mut output = StoreWriter { file, buffer, position: 0, has_checksum: false, previous };
        copy_records(segment, files.as_ref(), offsets, &mut output)?;
        output.flush()
    });
    written.map(drop)
}

/// Copies the intact records among `offsets`, and marks the others as lost.
fn copy_records(
    segment: &SegmentReport,
    files: Option<&ExaminedFiles>,
    offsets: Range<Offset>,
    output: &mut impl NewStore,
) -> io::Result<()> {
    let mut next = offsets.start;
    if let Some(ExaminedFiles { store, index }) = files {
        let start = RecordPosition { offset: segment.base(), position: Position(0) };
        let mut cursor = FrameCursor::new(Arc::clone(store), segment.base(), start);
        let hints = Index::read(index.as_ref());
        let end = segment.extent.end;

        while cursor.expected() < offsets.end {
            if let Some(stored) = whole_batch(&mut cursor, &offsets, end) {
                output.put_tombstones(next..stored.batch.offset)?;
                output.put_batch(&stored)?;
                next = stored.batch.end();
                cursor.advance_in_batch(next);
                continue;
            }

            match cursor.next(end).map(|record| (record.offset, record.frame_bytes)) {
                Ok((offset, _)) if offset < offsets.start => {}
                Ok((offset, n_bytes)) => {
                    output.put_tombstones(next..offset)?;
                    output.put_frame(cursor.last_frame(n_bytes))?;
                    next = offset.next();
                }
                Err(FrameError::Io(error)) => return Err(error),
                Err(FrameError::Corrupt(_)) => {
                    if !cursor.resync(&hints, offsets.end, end)? {
                        break;
                    }
                }
            }
        }
    }

    output.put_tombstones(next..offsets.end)
}

/// The stored batch that begins at the cursor, if it expands, and all of its records are among `offsets`.
fn whole_batch<'a>(
    cursor: &'a mut FrameCursor,
    offsets: &Range<Offset>,
    end: u64,
) -> Option<StoredFrame<'a>> {
    let batch = cursor.stored_batch(end).ok()??;
    let is_whole = batch.offset == cursor.expected()
        && offsets.start <= batch.offset
        && batch.end() <= offsets.end;
    if is_whole && cursor.peek(end).is_ok() { cursor.stored_frame().ok() } else { None }
}

/// A new store: a plain one, or a pack.
trait NewStore {
    fn put_frame(&mut self, bytes: &[u8]) -> io::Result<()>;
    fn put_batch(&mut self, stored: &StoredFrame<'_>) -> io::Result<()>;
    fn put_tombstones(&mut self, lost: Range<Offset>) -> io::Result<()>;
}

impl NewStore for PackWriter {
    fn put_frame(&mut self, bytes: &[u8]) -> io::Result<()> {
        let record = frame::decode_with(bytes, true).map_err(|_| io::ErrorKind::InvalidData)?;
        if record.checksum.is_none() {
            // A record of the Go original needs a checksum in a pack.
            let previous =
                PreviousRecord { timestamp_us: self.head.last_timestamp_us, term: record.term };
            let mut checked = Vec::new();
            previous.encode_with_checksum(&record, &mut checked);
            return self.put_frame(&checked);
        }
        self.inherit(bytes.len() as u64);
        self.put(&record, bytes)
    }

    fn put_batch(&mut self, stored: &StoredFrame<'_>) -> io::Result<()> {
        self.inherit(stored.bytes.len() as u64);
        PackWriter::put_batch(self, stored)
    }

    fn put_tombstones(&mut self, lost: Range<Offset>) -> io::Result<()> {
        self.put_lost(lost)
    }
}

/// Writes the frames of a plain store.
struct StoreWriter {
    file: Arc<dyn StorageFile>,
    buffer: Vec<u8>,
    /// Where the buffer will be written.
    position: u64,
    /// Whether a frame with a checksum was written. Then all frames after it need one.
    has_checksum: bool,
    previous: PreviousRecord,
}

/// Timestamp and term of the last record. A tombstone inherits them, since they may not decrease.
#[derive(Clone, Copy, Debug)]
struct PreviousRecord {
    timestamp_us: u64,
    term: u64,
}

impl PreviousRecord {
    fn stamp(self, offset: Offset) -> Stamp {
        let PreviousRecord { timestamp_us, term } = self;
        Stamp { offset, term, timestamp_us: Some(timestamp_us), ..Stamp::default() }
    }

    fn encode_with_checksum(self, record: &RecordRef<'_>, out: &mut Vec<u8>) {
        let new = NewRecord { record_type: record.record_type, ..NewRecord::new(record.value) };
        frame::encode(out, &new, &self.stamp(record.offset));
    }
}

impl NewStore for StoreWriter {
    /// Copies an intact frame as it is, unless it lacks a checksum and needs one here.
    fn put_frame(&mut self, bytes: &[u8]) -> io::Result<()> {
        let record = frame::decode_with(bytes, true).map_err(|_| io::ErrorKind::InvalidData)?;
        self.previous = PreviousRecord {
            timestamp_us: record.timestamp_us.unwrap_or(self.previous.timestamp_us),
            term: record.term,
        };
        if record.checksum.is_some() || !self.has_checksum {
            self.has_checksum |= record.checksum.is_some();
            self.buffer.extend_from_slice(bytes);
        } else {
            self.previous.encode_with_checksum(&record, &mut self.buffer);
        }
        self.flush_if_full()
    }

    fn put_batch(&mut self, stored: &StoredFrame<'_>) -> io::Result<()> {
        let batch = &stored.batch;
        self.previous =
            PreviousRecord { timestamp_us: batch.last_timestamp_us(), term: batch.term };
        self.has_checksum = true;
        self.buffer.extend_from_slice(stored.bytes);
        self.flush_if_full()
    }

    /// Writes tombstones for lost records.
    fn put_tombstones(&mut self, lost: Range<Offset>) -> io::Result<()> {
        let mut offset = lost.start;
        while offset < lost.end {
            self.has_checksum = true;
            let tombstone = NewRecord { record_type: TYPE_LOST, ..NewRecord::default() };
            let stamp = self.previous.stamp(offset);
            frame::encode(&mut self.buffer, &tombstone, &stamp);
            self.flush_if_full()?;
            offset = offset.next();
        }
        Ok(())
    }
}

impl StoreWriter {
    fn flush_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() >= WRITE_BLOCK_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        write_full(&*self.file, &self.buffer, self.position)?;
        self.position += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }
}
