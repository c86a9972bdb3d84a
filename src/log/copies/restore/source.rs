//! Reads the logs of a directory as chunks.
//!
//! Aborted records become gaps. So do those of open transactions, which nobody could ever end.

use std::ops::Range;

use super::chunk::{ChunkHead, UNSYNCED};
use super::restored_log::RestoredLog;
use crate::log::catalog::{Baseline, Catalog, Change, Cursor, LogEntry, SettingsChange};
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::gap_rule::Gaps;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::directory::reader::LogReader;
use crate::log::format::frame::{self, MAX_OVERHEAD_BYTES, Stamp};
use crate::log::format::pack::split_frame;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::reading::frames::Frames;
use crate::log::reading::segment_size::share;
use crate::log::reading::view::SegmentInfo;
use crate::log::transactions::RecordOutcome;
use crate::log::types::{CatalogError, LogError, LogName, Offset};

/// A chunk has at most this many bytes of frames, or one record. Every server accepts a message of that size.
pub(super) const MAX_CHUNK_BYTES: u64 = 3 << 20;

/// How a restored topic differs from its source.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alterations {
    pub(crate) new_name: Option<LogName>,
    pub(crate) settings: SettingsChange,
    /// The offsets that stay empty after the end of each log.
    pub(crate) gaps: Gaps,
}

/// A log to restore. It keeps no file open.
#[derive(Clone, Debug)]
pub(crate) struct SourceLog {
    pub(crate) entry: LogEntry,
    pub(crate) restored: RestoredLog,
    /// Where the source ends, before any skipped offsets.
    pub(crate) end: Offset,
    /// About how much disk space the restored records take.
    pub(crate) stored_bytes: u64,
    /// Whether all chunks are stored compressed, even those of plain frames.
    pub(super) compresses: bool,
    baseline: Option<Baseline>,
    /// The segments that count nothing since a change of the source's settings.
    left_over: Vec<Range<Offset>>,
}

/// The open files of a [`SourceLog`].
pub(crate) struct ChunkReader<'a> {
    pub(super) log: &'a SourceLog,
    pub(super) reader: LogReader,
    pub(super) outcomes: SourceOutcomes,
    /// Whether all chunks get a count, even those of plain frames.
    counts_all: bool,
    pub(crate) tally: Tally,
}

/// What the chunks so far have had. A chunk that is read again adds nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) n_records: u64,
    pub(crate) n_lost: u64,
    /// The records of open transactions, which were left out.
    pub(crate) n_undecided: u64,
    oldest_us: Option<u64>,
    /// The timestamp of the last record, or 0.
    pub(crate) newest_us: u64,
    end: Offset,
}

impl SourceLog {
    /// Examines a log, which is to be restored from `start` on.
    pub(crate) fn new(
        dir: &CatalogReader,
        entry: &LogEntry,
        start: Offset,
        alterations: &Alterations,
    ) -> Result<SourceLog, LogError> {
        let catalog = dir.load()?;
        let reader = dir.read(entry)?;
        if reader.has_writer() {
            return Err(LogError::InUse { dir: dir.path_of(entry) });
        }

        // A copy may end among the offsets that its source has deleted.
        let stored_end = reader.append_offset();
        let end = stored_end.max(entry.deleted_to);
        let outcomes = SourceOutcomes::read(dir, entry, stored_end)?;
        let start =
            if start < stored_end { start.max(outcomes.complete_from()).min(end) } else { end };
        let restored = RestoredLog {
            entry: alterations.apply(&catalog, entry, end)?,
            offsets: start..end.plus(alterations.gaps.n_offsets_after(&entry.name)),
            ..RestoredLog::default()
        };

        let baseline = baseline_of(&catalog, entry, &reader);
        let waiting = catalog.waiting(entry.id);
        let left_over = reader.segment_sizes().into_iter().filter(|it| waiting.is_left_over(it));
        let left_over = left_over.map(|segment| segment.offsets).collect();
        let mut log = SourceLog {
            entry: entry.clone(),
            restored,
            end: stored_end,
            stored_bytes: 0,
            compresses: false,
            baseline,
            left_over,
        };

        log.stored_bytes = log.size_in(&reader);
        let sizes = reader.segment_sizes().into_iter().filter(|size| size.offsets.end > start);
        log.restored.count = sizes.map(|size| log.count_of(&size.offsets, size.count)).sum();
        let mut chunks =
            ChunkReader { log: &log, reader, outcomes, counts_all: false, tally: Tally::default() };
        let oldest_us = chunks.first_time_from(start)?;
        log.restored.oldest_us = oldest_us;
        Ok(log)
    }

    /// The offsets whose records are restored.
    pub(crate) const fn offsets(&self) -> Range<Offset> {
        self.restored.offsets.start..self.end
    }

    /// The size that the offsets to restore have in the source. A part of a segment takes its share of the offsets.
    pub(super) fn size_in(&self, reader: &LogReader) -> u64 {
        let start = self.restored.offsets.start;
        let size = |segment: &SegmentInfo| {
            let SegmentInfo { base_offset, next_offset, store_bytes, index_bytes, .. } = *segment;
            let n_restored = next_offset.since(start.max(base_offset).min(next_offset));
            share(store_bytes + index_bytes, n_restored, next_offset.since(base_offset))
        };
        reader.segments().iter().map(size).sum()
    }

    /// Opens the log for a server whose own size limit is `server_limit`.
    pub(crate) fn open(
        &self,
        dir: &CatalogReader,
        server_limit: Option<u64>,
    ) -> Result<ChunkReader<'_>, LogError> {
        // A server adds a few bytes to each plain frame. Near a size limit, that could remove records.
        let limit = self.restored.entry.settings.size_limit(server_limit);
        let counts_all = limit.is_some_and(|limit| self.restored.count > limit / 2);
        let reader = dir.read(&self.entry)?;
        let outcomes = SourceOutcomes::read(dir, &self.entry, self.end)?;
        Ok(ChunkReader { log: self, reader, outcomes, counts_all, tally: Tally::default() })
    }

    /// Lowers a count as the source's catalog does, so that the restored log needs no baseline.
    fn count_of(&self, offsets: &Range<Offset>, count: u64) -> u64 {
        if self.left_over.iter().any(|segment| segment.contains(&offsets.start)) {
            return 0;
        }
        lowered(self.baseline.as_ref(), offsets, count)
    }
}

/// What the records at these offsets count under their log's baseline.
pub(super) fn lowered(baseline: Option<&Baseline>, offsets: &Range<Offset>, count: u64) -> u64 {
    let Some(baseline) = baseline else { return count };
    let limit = baseline.legacy_limit.unwrap_or(u64::MAX);
    baseline.lower(offsets, count, limit - limit / 8)
}

/// The baseline of a log. For a directory from before packs had counts, it is the one that a server would take.
fn baseline_of(catalog: &Catalog, entry: &LogEntry, reader: &LogReader) -> Option<Baseline> {
    if let Some(baselines) = &catalog.baselines {
        return baselines.get(entry.id).cloned();
    }
    if !reader.pack_status().has_uncounted {
        return None;
    }
    let segments = reader.segments();
    let offsets = Baseline::offsets_of(&segments, segments.first()?.base_offset);
    Some(Baseline { offsets, n_bytes: u64::MAX, legacy_limit: entry.settings.size_limit(None) })
}

impl Alterations {
    /// The entries of a live topic's logs, with the altered settings.
    pub(crate) fn apply_to_live(&self, logs: &[&LogEntry]) -> Result<Vec<LogEntry>, CatalogError> {
        let mut catalog = Catalog::default();
        logs.iter().for_each(|log| catalog.put_entry(log.with_cursors([])));
        logs.iter().map(|log| self.apply(&catalog, log, Offset(0))).collect()
    }

    /// The entry that a log of the catalog gets on the server.
    fn apply(
        &self,
        catalog: &Catalog,
        log: &LogEntry,
        end: Offset,
    ) -> Result<LogEntry, CatalogError> {
        let mut catalog = catalog.clone();
        catalog.apply(&Change::Configure {
            name: log.name.clone(),
            id: log.id,
            change: self.settings,
        })?;
        let log = catalog.get(&log.name)?;
        let partition = log.name.partition_number().cast_signed();
        let new_name = self.new_name.as_ref().and_then(|topic| topic.partition(partition));
        let entry =
            LogEntry::new(new_name.unwrap_or_else(|| log.name.clone()), log.id, log.settings);
        // A cursor beyond the new end would skip new records. One at the old end would be out of range once retention
        // has removed the skipped offsets.
        let after_gap = end.plus(self.gaps.n_offsets_after(&log.name));
        let moved = |offset: Offset| if offset < end { offset } else { after_gap };
        let cursors =
            log.cursors().map(|cursor| Cursor { offset: moved(cursor.offset), ..cursor.clone() });
        Ok(entry.with_definition(log.definition.clone()).with_cursors(cursors))
    }
}

impl ChunkReader<'_> {
    /// The head and the frames of the chunk that begins at an offset. `None` at the end of the restored log.
    pub(crate) fn chunk_at(
        &mut self,
        start: Offset,
    ) -> Result<Option<(ChunkHead, Vec<u8>)>, LogError> {
        let offsets = &self.log.restored.offsets;
        let gap_to = |end| Ok(Some((ChunkHead::gap(start..end), Vec::new())));
        if start < offsets.start {
            gap_to(offsets.start)
        } else if start < self.log.end {
            self.read(start..self.log.end).map(Some)
        } else if start < offsets.end {
            gap_to(offsets.end)
        } else {
            Ok(None)
        }
    }

    /// The first chunk of any range. It has a gap for the offsets that aren't restored from this log.
    pub(crate) fn chunk_in(
        &mut self,
        range: Range<Offset>,
    ) -> Result<(ChunkHead, Vec<u8>), LogError> {
        let own = self.log.offsets();
        if own.contains(&range.start) {
            return self.read(range.start..range.end.min(own.end));
        }
        let end = if range.start < own.start { own.start.min(range.end) } else { range.end };
        Ok((ChunkHead::gap(range.start..end), Vec::new()))
    }

    /// The timestamp of the first record from an offset on. The reads begin small, since a topic may have thousands of
    /// logs. This discards the tally.
    pub(super) fn first_time_from(&mut self, first: Offset) -> Result<Option<u64>, LogError> {
        self.tally = Tally::default();
        let mut start = first;
        while start < self.log.end && self.tally.oldest_us.is_none() {
            let end = start.plus(start.since(first) + 1).min(self.log.end);
            start = self.read(start..end)?.0.end;
        }
        Ok(self.tally.oldest_us)
    }

    /// Reads the first chunk of a range.
    pub(crate) fn read(&mut self, range: Range<Offset>) -> Result<(ChunkHead, Vec<u8>), LogError> {
        let frames = self.reader.frames(range.clone())?;
        let (mut head, bytes, count) = chunk_of(&frames, range.start, &mut |it| self.admit(it))?;
        head.is_compressed |= self.log.compresses;
        let lowered = self.log.count_of(&(head.start..head.end), count);
        if self.counts_all || frames.count.is_some() || lowered < count {
            head.count = Some(lowered);
        }
        self.tally.n_lost += head.n_lost.min(head.end.since(self.tally.end));
        self.tally.end = self.tally.end.max(head.end);
        Ok((head, bytes))
    }

    /// Whether a record is restored. Adds it to the tally.
    fn admit(&mut self, record: &RecordRef<'_>) -> bool {
        let record_outcome = self.outcomes.outcome_in_cut(record.transaction());
        let tally = &mut self.tally;
        match record_outcome {
            _ if record.offset < tally.end => {}
            RecordOutcome::Committed => {
                tally.n_records += 1;
                tally.oldest_us = tally.oldest_us.or(record.timestamp_us);
                tally.newest_us = record.timestamp_us.unwrap_or(0);
            }
            RecordOutcome::Undecided => tally.n_undecided += 1,
            RecordOutcome::Aborted => {}
        }
        record_outcome == RecordOutcome::Committed
    }
}

/// Makes a chunk of the first of these frames, which begin at `start`. It has the records that `admit` accepts. Also
/// returns what those count towards a size limit in their source.
pub(super) fn chunk_of(
    frames: &Frames,
    start: Offset,
    admit: &mut dyn FnMut(&RecordRef<'_>) -> bool,
) -> Result<(ChunkHead, Vec<u8>, u64), LogError> {
    let is_compressed = frames.is_compressed || frames.needs_compression;
    let mut head = ChunkHead { is_compressed, ..ChunkHead::gap(start..frames.end()) };
    let mut bytes = Vec::with_capacity(frames.bytes.len() / 4 * 5);
    let kept_bytes = convert(frames, admit, &mut head, &mut bytes)?;
    let count = frames
        .count
        .map_or(kept_bytes, |count| share(count, kept_bytes, frames.bytes.len() as u64));
    Ok((head, bytes, count))
}

/// Encodes the admitted records into `bytes`, and returns the size that they have in the source. Ends the chunk
/// early if it is full, and after a run of lost records.
fn convert(
    frames: &Frames,
    admit: &mut dyn FnMut(&RecordRef<'_>) -> bool,
    head: &mut ChunkHead,
    bytes: &mut Vec<u8>,
) -> Result<u64, LogError> {
    let mut kept_bytes = 0;
    let mut lost: Option<Range<Offset>> = None;
    let mut rest = &frames.bytes[..];
    while !rest.is_empty() {
        // The read has verified the checksums.
        let decoded =
            split_frame(rest).and_then(|(it, after)| Ok((frame::decode_with(it, true)?, after)));
        let (record, after) =
            decoded.map_err(|reason| CatalogError::bad_restore(reason.to_string()))?;
        rest = after;

        let is_full =
            !bytes.is_empty() && bytes.len() as u64 + record.frame_bytes > MAX_CHUNK_BYTES;
        if record.record_type == TYPE_LOST
            && lost.as_ref().is_none_or(|lost| lost.end == record.offset)
        {
            lost = Some(lost.map_or(record.offset, |lost| lost.start)..record.offset.next());
        } else if lost.is_some() || is_full {
            head.end = record.offset;
            break;
        } else if admit(&record) {
            encode_bare(&record, record.offset, record.timestamp_us, bytes);
            kept_bytes += record.frame_bytes;
        }
    }

    let of_block = (head.end > frames.next).then_some(frames.next..frames.next);
    if let Some(lost) = lost.or(of_block) {
        head.end = if lost.end == frames.next { frames.end() } else { lost.end };
        head.n_lost = head.end.since(lost.start);
    }
    Ok(kept_bytes)
}

/// Appends the frame of a record without its transaction, producer and batch.
pub(super) fn encode_bare(
    record: &RecordRef<'_>,
    offset: Offset,
    timestamp_us: Option<u64>,
    bytes: &mut Vec<u8>,
) {
    let stamp = Stamp { offset, timestamp_us, unsynced: UNSYNCED, ..Stamp::default() };
    let start = bytes.len();
    bytes.resize(start + (record.frame_bytes + MAX_OVERHEAD_BYTES) as usize, 0);
    let n_bytes = frame::encode_again(&mut bytes[start..], record, &stamp);
    bytes.truncate(start + n_bytes);
}
