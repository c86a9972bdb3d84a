//! The result of examining a segment.

use std::io;
use std::sync::Arc;

use super::damage::Damage;
use crate::log::format::pack::PackHead;
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::if_intact;
use crate::log::frames::frame_lengths::FrameLengths;
use crate::log::frames::frame_summary::FrameSummary;
use crate::log::index::{self, ENTRY_BYTES, SparseIndex};
use crate::log::segment::{Lookup, Segment, SegmentExtent, read_frame_at};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::{Access, FileId, StorageFile};
use crate::log::types::{LogError, Offset, Position, TornTail};

/// The open files of a segment that is examined or repaired.
#[derive(Debug)]
pub(in crate::log) struct ExaminedFiles {
    pub(in crate::log) store: Arc<dyn StorageFile>,
    pub(in crate::log) index: Option<Arc<dyn StorageFile>>,
}

impl ExaminedFiles {
    /// Opens the files that exist. The store has to be one of them.
    pub(in crate::log) fn open(
        dir: &LogDir,
        files: SegmentFiles,
        access: Access,
    ) -> Result<ExaminedFiles, LogError> {
        // A pack replaces the store first. In this order, a plain store never meets the pack's index, beside which a
        // reader would take it for empty.
        let index = || dir.open_file(&dir.index_path(files.base), access);
        let index = files.has_index.then(index).transpose()?;
        Ok(ExaminedFiles { store: dir.open_file(&dir.store_path(files.base), access)?, index })
    }

    /// Opens the files in order to change them; see [`LogDir::open_unshared`].
    pub(in crate::log) fn open_unshared(
        dir: &LogDir,
        files: SegmentFiles,
    ) -> Result<ExaminedFiles, LogError> {
        // Another log may be appending to linked files. The index is copied first, so that it isn't ahead of the store.
        let index =
            files.has_index.then(|| dir.open_unshared(&dir.index_path(files.base))).transpose()?;
        Ok(ExaminedFiles { store: dir.open_unshared(&dir.store_path(files.base))?, index })
    }
}

/// The result of examining one segment. It keeps no file open, since a log may have more segments than a process may
/// open files.
#[derive(Debug)]
pub(in crate::log) struct SegmentReport {
    pub(in crate::log) files: SegmentFiles,
    pub(in crate::log) store_id: Option<FileId>,
    pub(in crate::log) store_len: u64,
    pub(in crate::log) index_len: u64,
    pub(in crate::log) extent: SegmentExtent,
    pub(in crate::log) last: LastRecord,
    pub(in crate::log) state: SegmentState,
    /// The head, if the store is a pack.
    pub(in crate::log) pack: Option<Arc<PackHead>>,
    /// The offsets in a pack's lost blocks, if all blocks were read.
    pub(in crate::log) n_in_lost_blocks: u64,
}

/// A reader's cached summary of a clean sealed segment, so that it needn't read the files again.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct CleanSegment {
    base: Offset,
    store_id: FileId,
    store_len: u64,
    index_len: u64,
    extent: SegmentExtent,
    last: LastRecord,
}

impl CleanSegment {
    /// `None` if the segment isn't clean, or if the file system doesn't identify files.
    pub(in crate::log) fn of(report: &SegmentReport) -> Option<CleanSegment> {
        let &SegmentReport { files, store_id, store_len, index_len, extent, last, .. } = report;
        let is_clean =
            matches!(report.state, SegmentState::Clean) && files.has_store && files.has_index;
        // A pack may be replaced by one with the same length and a reused inode, so its head is read again.
        let store_id = store_id.filter(|_| is_clean && report.pack.is_none())?;
        Some(CleanSegment { base: files.base, store_id, store_len, index_len, extent, last })
    }

    /// Looks for the segment in `segments`, which are sorted. Returns its earlier result if the files are still the
    /// same. If the tail was truncated and rewritten, either the length of a file has changed, or the result still
    /// holds.
    pub(in crate::log) fn find(
        segments: &[CleanSegment],
        dir: &LogDir,
        files: SegmentFiles,
    ) -> Option<SegmentReport> {
        let number = segments.binary_search_by_key(&files.base, |segment| segment.base).ok()?;
        let CleanSegment { base, store_id, store_len, index_len, extent, last } = segments[number];
        let store = dir.fs.identify(&dir.store_path(base)).ok()?;
        let (_, current_index_len) = dir.fs.identify(&dir.index_path(base)).ok()?;
        let is_unchanged = store == (Some(store_id), store_len) && current_index_len == index_len;
        let store_id = Some(store_id);
        let blank = SegmentReport::blank(files);
        is_unchanged.then_some(SegmentReport {
            store_id,
            store_len,
            index_len,
            extent,
            last,
            ..blank
        })
    }
}

/// The fields of the last record that opening a log needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct LastRecord {
    pub(in crate::log) timestamp_us: u64,
    pub(in crate::log) checksummed: bool,
    /// Whether its batch continues after it.
    pub(in crate::log) has_more: bool,
}

impl LastRecord {
    #[inline(always)]
    pub(in crate::log) fn of(record: &RecordRef<'_>) -> Self {
        LastRecord {
            timestamp_us: record.timestamp_us.unwrap_or(0),
            checksummed: record.checksum.is_some(),
            has_more: record.batch().has_more,
        }
    }

    pub(in crate::log) fn of_frame(frame: &FrameSummary) -> Self {
        LastRecord {
            timestamp_us: frame.last_timestamp_us.unwrap_or(0),
            checksummed: frame.checksum.is_some(),
            has_more: frame.batch.has_more,
        }
    }
}

/// The state of a segment.
#[derive(Debug)]
pub(in crate::log) enum SegmentState {
    /// The segment was closed cleanly, judging by the ends of its files.
    Clean,
    /// Another process is writing it.
    Live,
    /// All records are intact, but the files have to be truncated or the index rebuilt.
    Unclean {
        /// Positions of some records, since the index can't be relied on.
        sparse: SparseIndex,
        /// The frames whose index entries have to be written again.
        stale: FrameLengths,
        /// The store may not be durable from here on.
        doubtful: Position,
        /// The bytes after the last record, unless they are all zeros.
        torn_tail: Option<TornTail>,
    },
    /// All records of a pack are intact, but it still has its input's index, or a head or the table is damaged.
    StalePack { has_intact_outline: bool },
    /// Records that were durable can't be read.
    Damaged {
        /// Positions of some records, among them the first one after each damaged range that is
        /// kept in full.
        sparse: SparseIndex,
        /// The damaged ranges.
        damage: Damage,
    },
}

impl SegmentReport {
    /// The report of a clean segment without records.
    pub(super) fn blank(files: SegmentFiles) -> SegmentReport {
        SegmentReport {
            files,
            store_id: None,
            store_len: 0,
            index_len: 0,
            extent: SegmentExtent::default(),
            last: LastRecord::default(),
            state: SegmentState::Clean,
            pack: None,
            n_in_lost_blocks: 0,
        }
    }

    pub(in crate::log) fn base(&self) -> Offset {
        self.files.base
    }

    pub(in crate::log) fn next(&self) -> Offset {
        self.base().plus(self.extent.n_records)
    }

    /// Whether the length of the index says that the segment was closed cleanly.
    pub(in crate::log) fn was_closed(&self) -> bool {
        self.index_len.is_multiple_of(ENTRY_BYTES)
    }

    /// How many records were durable, according to the index. If the segment was closed, that is all of them. Otherwise
    /// it's those with an entry, if entries were written only after a sync.
    pub(in crate::log) fn n_claimed(&self, files: &ExaminedFiles) -> io::Result<u64> {
        match &files.index {
            Some(index) if index::says_synced(self.index_len) => {
                self.n_synced(&files.store, &**index)
            }
            Some(_) if !self.was_closed() => Ok(0),
            // Entry 0 is all zeros, but the file's length says that it exists.
            Some(_) if self.index_len == ENTRY_BYTES => Ok(1),
            Some(index) => index::count_entries(&**index, 0),
            None => Ok(0),
        }
    }

    fn n_synced(&self, store: &Arc<dyn StorageFile>, index: &dyn StorageFile) -> io::Result<u64> {
        let n_entries = index::count_entries(index, 0)?;
        let Some(last) = n_entries.checked_sub(1) else { return Ok(0) };
        let is_flipped = self.is_unused_space(store, index, last)?;
        // Another process is writing the segment, so its records are still appearing.
        let grows = store.len().ok() > Some(self.store_len);
        let n_synced = n_entries - u64::from(is_flipped);
        // Entry 0 looks like unused space, so only entry 1 proves that it exists.
        Ok(if grows || n_synced < 2 { 0 } else { n_synced })
    }

    /// Whether the index entry with this number, which isn't the first, is unused space in which a bit has flipped. Such
    /// an entry has no position. Nor have the entries of a stored batch at the start of the segment.
    fn is_unused_space(
        &self,
        store: &Arc<dyn StorageFile>,
        index: &dyn StorageFile,
        number: u64,
    ) -> io::Result<bool> {
        let position_of =
            |number| index::read_entry(index, number).map(|it| it.map(|it| it.position.0));
        if position_of(number)?.is_some_and(|position| position > 0) {
            return Ok(false);
        }
        if position_of(number - 1)? != Some(0) {
            return Ok(true);
        }
        let first = RecordPosition { offset: self.base(), position: Position(0) };
        let frame = if_intact(read_frame_at(store, first, self.store_len))?;
        Ok(frame.map_or(self.store_len == 0, |frame| frame.offsets.end <= self.base().plus(number)))
    }

    /// The damaged ranges of the segment, if there are any.
    pub(in crate::log) fn damage(&self) -> Option<&Damage> {
        match &self.state {
            SegmentState::Damaged { damage, .. } => Some(damage),
            SegmentState::Clean
            | SegmentState::Live
            | SegmentState::Unclean { .. }
            | SegmentState::StalePack { .. } => None,
        }
    }

    /// Limits the damage that is kept in full; see [`Damage::limit`].
    pub(in crate::log) fn limit_damage(&mut self, n_listed: &mut usize) {
        if let SegmentState::Damaged { damage, .. } = &mut self.state {
            damage.limit(n_listed);
        }
    }

    /// Whether all that is wrong lies in the index.
    pub(in crate::log) const fn needs_only_index(&self) -> bool {
        matches!(
            self.state,
            SegmentState::Unclean { torn_tail: None, .. } | SegmentState::StalePack { .. }
        )
    }

    /// The log once reached this offset, as far as a pack can tell.
    pub(in crate::log) fn compacted_to(&self) -> Offset {
        self.pack.as_ref().map_or(Offset(0), |head| head.compacted_to)
    }

    /// Whether this is a pack that has taken the place of a later segment. A damaged one hasn't, since that segment may
    /// hold the only copy of a record.
    pub(in crate::log) fn shadows(&self, later: &SegmentReport) -> bool {
        let is_inside = later.base() < self.next() && later.next() <= self.next();
        self.pack.is_some() && self.damage().is_none() && self.base() <= later.base() && is_inside
    }

    pub(in crate::log) fn is_empty(&self) -> bool {
        self.extent.n_records == 0 && !matches!(self.state, SegmentState::Damaged { .. })
    }

    /// The segment for readers; `None` without a store. `intact` is the lookup method if the index is reliable.
    pub(in crate::log) fn into_segment(self, dir: &Arc<LogDir>, intact: Lookup) -> Option<Segment> {
        let base = self.base();
        let lookup = match self.state {
            SegmentState::Clean => intact,
            SegmentState::Live | SegmentState::StalePack { .. } => Lookup::Read,
            SegmentState::Unclean { sparse, .. } | SegmentState::Damaged { sparse, .. } => {
                Lookup::Sparse(sparse)
            }
        };
        let mut segment = Segment::sealed(base, Arc::clone(dir), lookup, self.extent);
        segment.pack = self.pack;
        self.files.has_store.then_some(segment)
    }
}
