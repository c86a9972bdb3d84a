//! Examines one segment and reports its state. Changes nothing.
//!
//! Invariant: a cleanly closed segment is checked by reading one frame, or two for the Go
//! original's, whatever its size.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::damage::{Damage, DamagedRange};
use super::recovery_scan::{IntactVisitor, RecoveryScan};
use super::segment_state::{ExaminedFiles, LastRecord, SegmentReport, SegmentState};
use crate::log::format::pack::{BlockKind, Table};
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::{FrameError, if_intact};
use crate::log::frames::frame_summary::FrameSummary;
use crate::log::index::{self, ENTRY_BYTES, SparseIndex};
use crate::log::segment::pack::block::{Block, BlockStart};
use crate::log::segment::pack::{DamagedBlocks, Pack, Span};
use crate::log::segment::{SegmentExtent, corruption, read_frame_at};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::{Access, StorageFile};
use crate::log::types::{CorruptReason, Corruption, LogError, Offset, Position};

/// Whether another process is writing the segment now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum OtherWriter {
    /// No other process writes the segment: every intact record counts.
    None,
    /// Another process writes it: only records with an index entry are committed.
    Live,
}

/// Examines one segment. If its frames have to be read, `on_progress` gets the position of each intact frame and the
/// length of the store.
pub(in crate::log) fn examine(
    dir: &LogDir,
    files: SegmentFiles,
    other_writer: OtherWriter,
    on_progress: &mut dyn FnMut(u64, u64),
) -> Result<SegmentReport, LogError> {
    if !files.has_store {
        return examine_storeless(dir, files);
    }
    let (mut report, files) = open_segment(dir, files)?;
    let store_path = dir.store_path(report.base());
    let failed = |error| LogError::io("read", &store_path, error);

    if let Some(pack) = Pack::open(&files.store, report.base()).map_err(failed)? {
        if !examine_head(&mut report, &pack) {
            examine_blocks(&mut report, &pack, &store_path, &mut |_| {}).map_err(failed)?;
        }
        return Ok(report);
    }

    if examine_clean(&mut report, &files).map_err(failed)? {
        return Ok(report);
    }
    if other_writer == OtherWriter::Live && examine_live(&mut report, &files).map_err(failed)? {
        return Ok(report);
    }

    // The index can't vouch for the end of the segment, so its frames are read.
    let start = walk_start(&report, &files).map_err(failed)?;
    let walk = RecoveryScan::new(dir, &report, &files, start, None).map_err(failed)?;
    let store_len = report.store_len;
    walk.run(&mut report, &mut |at: Position| on_progress(at.0, store_len)).map_err(failed)?;
    Ok(report)
}

/// Like [`examine`], but always reads every frame, and gives `visitor` the intact records.
pub(in crate::log) fn examine_fully(
    dir: &LogDir,
    files: SegmentFiles,
    other_writer: OtherWriter,
    visitor: &mut impl IntactVisitor,
) -> Result<SegmentReport, LogError> {
    if !files.has_store {
        return examine_storeless(dir, files);
    }
    let (mut report, files) = open_segment(dir, files)?;
    let store_path = dir.store_path(report.base());
    let failed = |error| LogError::io("read", &store_path, error);

    if let Some(pack) = Pack::open(&files.store, report.base()).map_err(failed)? {
        examine_head(&mut report, &pack);
        examine_blocks(&mut report, &pack, &store_path, &mut |it| visitor.record(it))
            .map_err(failed)?;
        return Ok(report);
    }

    let is_clean = examine_clean(&mut report, &files).map_err(failed)?;
    let is_live = !is_clean
        && other_writer == OtherWriter::Live
        && examine_live(&mut report, &files).map_err(failed)?;

    let start = RecordPosition { offset: report.base(), position: Position(0) };
    let known = (is_live || is_clean).then_some(report.extent);
    let walk = RecoveryScan::new(dir, &report, &files, start, known).map_err(failed)?;
    walk.run(&mut report, visitor).map_err(failed)?;

    if let SegmentState::Unclean { .. } = report.state {
        match (is_clean, is_live) {
            (true, _) => report.state = SegmentState::Clean,
            (_, true) => report.state = SegmentState::Live,
            _ => {}
        }
    }
    Ok(report)
}

/// How compressed records are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckDepth {
    /// By the checksums of their stored bytes. That finds all damage of the disk, and takes far less CPU time.
    Checksums,
    /// By decompressing them, too. That also finds bytes that were wrong before their checksum was computed.
    Records,
}

/// Like [`examine_fully`], for the process that writes the log. It knows the segment's `extent`, so it needs no index,
/// and nothing within the extent can pass for a torn tail.
pub(in crate::log) fn examine_known(
    dir: &LogDir,
    base: Offset,
    extent: SegmentExtent,
    store: Arc<dyn StorageFile>,
    depth: CheckDepth,
    on_progress: &mut dyn FnMut(),
) -> io::Result<SegmentReport> {
    let next_base = Some(base.plus(extent.n_records));
    let mut report = SegmentReport::blank(SegmentFiles { next_base, ..SegmentFiles::whole(base) });

    if let Some(pack) = Pack::open(&store, base)? {
        examine_head(&mut report, &pack);
        let path = &dir.store_path(base);
        match depth {
            CheckDepth::Checksums => examine_checksums(&mut report, &pack, path, &mut |_| {
                on_progress();
                Ok(None)
            })?,
            CheckDepth::Records => {
                examine_blocks(&mut report, &pack, path, &mut |_| on_progress())?
            }
        }
        return Ok(report);
    }

    let end = extent.end.min(store.len()?);
    let start = RecordPosition { offset: base, position: Position(0) };
    let files = ExaminedFiles { store, index: None };
    let known = Some(SegmentExtent { end, ..extent });
    let mut walk = RecoveryScan::new(dir, &report, &files, start, known)?;
    if depth == CheckDepth::Checksums {
        walk.skip_intact_frames(on_progress);
    }
    walk.run(&mut report, &mut |_: Position| on_progress())?;
    Ok(report)
}

/// Calls `examine` for a segment. If a writer has merged it into a pack since it was listed, calls it for that pack.
pub(in crate::log) fn or_its_pack<T>(
    dir: &LogDir,
    mut files: SegmentFiles,
    examine: impl Fn(SegmentFiles) -> Result<T, LogError>,
) -> Result<T, LogError> {
    loop {
        match examine(files) {
            Err(error) if error.is_not_found() => {
                files =
                    SegmentFiles::whole(Pack::covering(dir, files.base)?.ok_or(error)?.head.base);
            }
            examined => return examined,
        }
    }
}

/// Opens the files of a segment that has a store.
fn open_segment(
    dir: &LogDir,
    files: SegmentFiles,
) -> Result<(SegmentReport, ExaminedFiles), LogError> {
    let store_path = dir.store_path(files.base);
    let index_path = dir.index_path(files.base);
    let mut report = SegmentReport::blank(files);
    let len = |file: &Arc<dyn StorageFile>, path| {
        file.len().map_err(|error| LogError::io("stat", path, error))
    };
    let files = ExaminedFiles::open(dir, files, Access::Read)?;
    report.store_len = len(&files.store, &store_path)?;
    // If the call fails, a reader only examines the segment again at its next refresh.
    report.store_id = files.store.id().ok().flatten();
    if let Some(index) = &files.index {
        report.index_len = len(index, &index_path)?;
    }
    Ok((report, files))
}

/// Checks in constant time whether the segment was closed cleanly: its index is a whole number of
/// entries, and the last entry's frame is valid and ends where the store ends.
fn examine_clean(report: &mut SegmentReport, files: &ExaminedFiles) -> io::Result<bool> {
    let Some(index) = &files.index else { return Ok(false) };
    if !report.was_closed() {
        return Ok(false);
    }
    let n_records = report.index_len / ENTRY_BYTES;
    let Some(last) = n_records.checked_sub(1) else { return Ok(report.store_len == 0) };
    let Some(entry) = index::read_entry(&**index, last)? else { return Ok(false) };
    if u64::from(entry.relative.0) != last {
        return Ok(false);
    }
    let at = RecordPosition { offset: report.base().plus(last), position: entry.position };
    let starts_elsewhere = last == 0 && entry.position.0 != 0;
    let Some(frame) = credible_frame(report, &files.store, at)? else { return Ok(false) };
    // An index that was cut inside a stored batch must not pass, or acknowledged offsets would be used again.
    let is_last_record = frame.offsets.end == at.offset.next();
    if starts_elsewhere || !is_last_record || at.position.0 + frame.n_bytes != report.store_len {
        return Ok(false);
    }
    report.extent = SegmentExtent { n_records, end: report.store_len };
    report.last = LastRecord::of_frame(&frame);
    Ok(true)
}

/// Counts the records that the index calls committed, while another process writes the segment.
fn examine_live(report: &mut SegmentReport, files: &ExaminedFiles) -> io::Result<bool> {
    let index = files.index.as_ref();
    let nothing = SegmentExtent::default();
    let extent = live_extent(&files.store, index, report.base(), nothing)?;
    let Some(extent) = extent else { return Ok(false) };
    report.extent = extent;
    report.state = SegmentState::Live;
    Ok(true)
}

/// How much of a segment is committed while another process writes it. `known` is what was
/// committed before. `None` if the index is wrong.
pub(in crate::log) fn live_extent(
    store: &Arc<dyn StorageFile>,
    index: Option<&Arc<dyn StorageFile>>,
    base: Offset,
    known: SegmentExtent,
) -> io::Result<Option<SegmentExtent>> {
    let Some(index) = index else { return Ok(Some(known)) };
    let mut n_records = index::count_entries(&**index, known.n_records)?;
    let store_len = store.len()?;
    if n_records == 0 {
        // The first entry is all zeros, as is unused space, so the frame decides. If its batch continues, the second
        // entry is missing, so the batch isn't committed.
        let first = RecordPosition { offset: base, position: Position(0) };
        let frame = if_intact(read_frame_at(store, first, store_len))?;
        let is_alone =
            |frame: FrameSummary| !frame.batch.has_more && frame.offsets.end == base.next();
        n_records = u64::from(frame.is_some_and(is_alone));
    }
    if n_records == known.n_records {
        return Ok(Some(known));
    }
    let last = n_records - 1;
    let Some(entry) = index::read_entry(&**index, last)? else { return Ok(None) };
    let at = RecordPosition { offset: base.plus(last), position: entry.position };
    let frame = if_intact(read_frame_at(store, at, store_len))?;
    let frame = frame.filter(|frame| frame.offsets.end == at.offset.next());
    Ok(frame.map(|frame| SegmentExtent { n_records, end: at.position.0 + frame.n_bytes }))
}

/// The intact frame at this position, if it is plausible. A frame without a checksum isn't, if the segment's first
/// frame has one.
fn credible_frame(
    report: &SegmentReport,
    store: &Arc<dyn StorageFile>,
    at: RecordPosition,
) -> io::Result<Option<FrameSummary>> {
    let frame = if_intact(read_frame_at(store, at, report.store_len))?;
    if frame.as_ref().is_none_or(|frame| frame.checksum.is_some()) {
        return Ok(frame);
    }
    let start = RecordPosition { offset: report.base(), position: Position(0) };
    let first = if_intact(read_frame_at(store, start, report.store_len))?;
    Ok(if first.is_some_and(|first| first.checksum.is_some()) { None } else { frame })
}

/// Examines an index without a store. If it's empty, a crash left it there; otherwise the store is
/// lost.
fn examine_storeless(dir: &LogDir, files: SegmentFiles) -> Result<SegmentReport, LogError> {
    let mut report = SegmentReport::blank(files);
    let path = dir.index_path(report.base());
    let index = dir.open_file(&path, Access::Read)?;
    report.index_len = index.len().map_err(|error| LogError::io("stat", &path, error))?;
    if report.index_len > 0 {
        // Entries are written only for existing records. The first entry looks like unused space,
        // so there was at least one.
        let n_entries = index::count_entries(&*index, 0);
        let n_entries = n_entries.map_err(|error| LogError::io("read", &path, error))?;
        let base = report.base();
        let first = Corruption::at_start(base, CorruptReason::NoStore, dir.store_path(base));
        report.extent.n_records = n_entries.max(1);
        let mut damage = Damage::default();
        damage.add(DamagedRange { first, offsets: base..report.next(), n_bytes: 0 });
        report.state = SegmentState::Damaged { sparse: SparseIndex::default(), damage };
    }
    Ok(report)
}

/// Where recovery starts to read: at the last entry with an intact frame, or earlier. Frames written together with that
/// one may not have reached the disk, so it starts before all that the frame calls unsynced. The record before those is
/// read as well: if their batch has no end, the segment is truncated after it.
fn walk_start(report: &SegmentReport, files: &ExaminedFiles) -> io::Result<RecordPosition> {
    let start = RecordPosition { offset: report.base(), position: Position(0) };
    let ExaminedFiles { store, index: Some(index) } = files else { return Ok(start) };
    let n_entries = index::count_entries(&**index, 0)?;
    let Some((last, frame)) = last_intact_entry(report, store, index, n_entries)? else {
        return Ok(start);
    };
    let n_synced = last.offset.since(report.base()).saturating_sub(u64::from(frame.unsynced));
    let synced = last_intact_entry(report, store, index, n_synced)?;
    Ok(synced.map_or(start, |(found, _)| found))
}

/// The start of the last intact frame that one of the first `n_entries` index entries leads to. The search goes back in
/// exponential steps.
fn last_intact_entry(
    report: &SegmentReport,
    store: &Arc<dyn StorageFile>,
    index: &Arc<dyn StorageFile>,
    mut n_entries: u64,
) -> io::Result<Option<(RecordPosition, FrameSummary)>> {
    let mut step = 1;
    while n_entries > 1 {
        if let Some(entry) = index::read_entry(&**index, n_entries - 1)? {
            let offset = report.base().plus(n_entries - 1);
            let at = RecordPosition { offset, position: entry.position };
            if let Some(frame) = credible_frame(report, store, at)? {
                return Ok(Some((RecordPosition { offset: frame.offsets.start, ..at }, frame)));
            }
        }
        n_entries = n_entries.saturating_sub(step);
        step *= 2;
    }
    Ok(None)
}

// Examines a segment whose store is a pack. A pack was durable before it got its name, so it has no torn tail.

/// Fills in what the head says. Returns `false` if the store is too short for its blocks.
fn examine_head(report: &mut SegmentReport, pack: &Pack) -> bool {
    let head = pack.head;
    report.pack = Some(head.into());
    report.extent = SegmentExtent { n_records: head.end.since(head.base), end: pack.len };
    report.last =
        LastRecord { timestamp_us: head.last_timestamp_us, checksummed: true, has_more: false };
    if report.index_len != ENTRY_BYTES {
        report.state = SegmentState::StalePack { has_intact_outline: true };
    }
    pack.len >= head.table_position
}

/// Decodes all blocks, and calls `on_record` for each intact record, with the position of its block.
fn examine_blocks(
    report: &mut SegmentReport,
    pack: &Pack,
    path: &Path,
    on_record: &mut dyn FnMut(&RecordRef<'_>),
) -> io::Result<()> {
    examine_checksums(report, pack, path, &mut |block| check_records(block, on_record))
}

/// Verifies the checksums of all blocks. `check_block` gets each intact one, and may find damage inside it.
fn examine_checksums(
    report: &mut SegmentReport,
    pack: &Pack,
    path: &Path,
    check_block: &mut dyn FnMut(&Block) -> io::Result<Option<DamagedBlocks>>,
) -> io::Result<()> {
    let mut table = Table::default();
    let mut damage = Damage::default();
    pack.walk(|span| {
        let damaged = match span {
            Span::Block(block) => {
                table.push(&block.header);
                let offsets = &block.header.offsets;
                if block.header.kind == BlockKind::Lost {
                    report.n_in_lost_blocks += offsets.end.since(offsets.start);
                }
                check_block(&block)?
            }
            Span::Damaged(damaged) => Some(damaged),
        };

        if let Some(damaged) = damaged {
            let position = Position(damaged.start.position);
            let at = RecordPosition { offset: damaged.start.offset, position };
            damage.add(DamagedRange {
                offsets: damaged.offsets(),
                n_bytes: damaged.end.position - damaged.start.position,
                first: corruption(pack.head.base, at, damaged.reason, path),
            });
        }
        Ok(())
    })?;

    if !damage.is_empty() {
        report.state = SegmentState::Damaged { sparse: SparseIndex::default(), damage };
    } else if !pack.has_intact_outline(&table)? {
        report.state = SegmentState::StalePack { has_intact_outline: false };
    }
    Ok(())
}

/// Returns the part of the block from its first invalid record on.
fn check_records(
    block: &Block,
    on_record: &mut dyn FnMut(&RecordRef<'_>),
) -> io::Result<Option<DamagedBlocks>> {
    let position = block.header.position;
    let mut offset = block.header.offsets.start;
    let checked = block.for_each(|record, _| {
        on_record(&RecordRef { position: Position(position), ..*record });
        offset = record.offset.next();
        Ok(())
    });
    match checked {
        Ok(()) => Ok(None),
        Err(FrameError::Io(error)) => Err(error),
        Err(FrameError::Corrupt(reason)) => {
            let start = BlockStart { offset, position };
            Ok(Some(DamagedBlocks { start, end: block.end(), reason }))
        }
    }
}
