//! The readers' view of a log: a list of segments, and the range of visible offsets.
//!
//! [`Log`](crate::log::Log), [`LogReader`](crate::log::LogReader) and every `Scan` share a view. Readers never lock
//! it: the list of segments is replaced as a whole, and the offsets are atomic. The log of a cluster node has two
//! views: consensus sees all records, and users see those that are committed ([`View::committed`]).
//!
//! The methods in this file ignore transactions and deletions. Those in `isolation.rs` take them into account.
//!
//! Invariant: `append_offset` is raised only after the list holds the segments of the new records, and `segments_start`
//! before a segment leaves the list. So a reader that loads `append_offset` first and the list second finds every
//! offset in between, or learns that it was truncated. A tail truncation lowers `append_offset` and raises
//! `n_truncations`: a reader that finds something odd checks `n_truncations` before it reports an error.

use std::fmt::Debug;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;

use super::time_index::TimeIndex;
use super::visibility::Visibility;
use crate::log::format::record::{Record, RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::StoredBatch;
use crate::log::segment::Segment;
use crate::log::segment::own_store::FirstFrame;
use crate::log::segment::pack::Pack;
use crate::log::segment::record_search::RecordSummary;
use crate::log::segment::segment_list::SegmentList;
use crate::log::system::dir::LogDir;
use crate::log::system::threading::AtomicU64;
use crate::log::types::{CorruptReason, Corruption, GapList, LogError, Offset, Position};

/// One segment, as shown to callers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentInfo {
    /// Offset of the segment's first record.
    pub base_offset: Offset,
    /// The first offset after the segment.
    pub next_offset: Offset,
    /// Size of the frames in its store. For a pack, the size of that file.
    pub store_bytes: u64,
    /// Size of the entries in its index.
    pub index_bytes: u64,
    /// Whether it is a gap, which has offsets but no records.
    pub(crate) is_gap: bool,
}

impl SegmentInfo {
    /// A segment that isn't a gap.
    pub(crate) const fn new(offsets: Range<Offset>, store_bytes: u64, index_bytes: u64) -> Self {
        let Range { start: base_offset, end: next_offset } = offsets;
        SegmentInfo { base_offset, next_offset, store_bytes, index_bytes, is_gap: false }
    }

    pub(crate) fn gaps_in(segments: &[SegmentInfo]) -> GapList {
        segments.iter().filter(|it| it.is_gap).map(|gap| gap.base_offset..gap.next_offset).collect()
    }

    /// Whether it is a pack of several offsets: only those have fewer index entries than offsets.
    pub(crate) fn is_pack(&self) -> bool {
        let n_entries = self.index_bytes / crate::log::index::ENTRY_BYTES;
        n_entries < self.next_offset.since(self.base_offset)
    }

    /// Whether it stands for records that have no store, or whose store a node withholds.
    pub(crate) fn is_withheld(&self) -> bool {
        self.store_bytes == 0 && self.base_offset < self.next_offset
    }

    /// Whether it may be a pack. One of a single offset can't be told from a plain segment without its head.
    pub(crate) fn may_be_pack(&self) -> bool {
        self.is_pack() || self.next_offset == self.base_offset.next()
    }
}

/// Finds the log start offset of a log whose oldest records may be only in a server's bucket.
pub(in crate::log) trait LogStart: Debug + Send + Sync {
    fn log_start(&self, first_readable: Offset) -> Result<Offset, LogError>;

    /// The offset after the evicted records; 0 if there are none, or if the catalog can't be read.
    fn evicted_end(&self) -> Result<Offset, LogError>;

    /// Fails with `Evicted` if an evicted record may have this time or a later one.
    fn check_time(&self, first_readable: Offset, timestamp_us: u64) -> Result<(), LogError>;

    /// Replaces `OutOfRange` if the record was evicted. A reader must not take it for removed, and skip it.
    fn explain(&self, error: LogError) -> LogError {
        let LogError::OutOfRange { offset, lowest, .. } = error else { return error };
        match (offset < lowest).then(|| self.log_start(lowest)) {
            Some(Ok(start)) if start <= offset => LogError::Evicted { offset, first_local: lowest },
            Some(Err(failure)) => failure,
            Some(Ok(_)) | None => error,
        }
    }
}

/// The segments and the visible offsets of one log.
#[derive(Debug)]
pub(in crate::log) struct View {
    dir: PathBuf,
    shared: Arc<SharedView>,
    append_offset: AtomicU64,
    /// No record below this offset is visible, even if it exists. Only set in the log of a cluster node or a
    /// backup, and for a `LogReader` of a log with evicted records.
    trimmed_to: AtomicU64,
    /// The newest timestamp that was appended; 0 if there is none. Only a writer sets it.
    last_timestamp_us: AtomicU64,
    durable_offset: AtomicU64,
    /// Whether files are opened again at each refresh, as a `LogReader` does. They may then belong to another log.
    pub(in crate::log) is_reopened: bool,
    /// Set for a `LogReader`. A server reads evicted records instead of reporting them.
    pub(in crate::log) start: Option<Box<dyn LogStart>>,
    /// Whether the log certainly ends at `append_offset`. A scan that has read further has then read another log.
    is_end_sure: AtomicBool,
}

/// The state that both views of a node's log share.
#[derive(Debug)]
struct SharedView {
    segments: ArcSwap<SegmentList>,
    segments_start: AtomicU64,
    /// Counts tail truncations. What a reader found before the last one may be gone.
    n_truncations: AtomicU64,
    visibility: Visibility,
    /// A `LogReader` has entries only once it has looked for the end of a search.
    time_index: ArcSwap<TimeIndex>,
    /// Whether the segments remember their first frames, to recognize a foreign store.
    knows_stores: AtomicBool,
}

impl View {
    pub(in crate::log) fn new(
        dir: &Path,
        segments: Vec<Arc<Segment>>,
        segments_start: Offset,
        append_offset: Offset,
    ) -> Self {
        let shared = Arc::new(SharedView {
            segments: ArcSwap::from_pointee(segments.into()),
            segments_start: AtomicU64::new(segments_start.0),
            n_truncations: AtomicU64::new(0),
            visibility: Visibility::new(),
            time_index: ArcSwap::default(),
            knows_stores: AtomicBool::new(false),
        });
        View::of(dir, shared, append_offset)
    }

    fn of(dir: &Path, shared: Arc<SharedView>, append_offset: Offset) -> Self {
        View {
            dir: dir.to_path_buf(),
            shared,
            append_offset: AtomicU64::new(append_offset.0),
            trimmed_to: AtomicU64::new(0),
            last_timestamp_us: AtomicU64::new(0),
            durable_offset: AtomicU64::new(append_offset.0),
            is_reopened: false,
            start: None,
            is_end_sure: AtomicBool::new(false),
        }
    }

    /// A view of the same log that ends at `end`, where the committed records do.
    pub(in crate::log) fn committed(&self, end: Offset) -> View {
        View::of(&self.dir, Arc::clone(&self.shared), end)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(in crate::log) fn visibility(&self) -> &Visibility {
        &self.shared.visibility
    }

    pub(in crate::log) fn time_index(&self) -> Arc<TimeIndex> {
        self.shared.time_index.load_full()
    }

    pub(in crate::log) fn set_time_index(&self, index: TimeIndex) {
        self.shared.time_index.store(Arc::new(index));
    }

    pub(in crate::log) fn knows_stores(&self) -> bool {
        self.shared.knows_stores.load(Ordering::Acquire)
    }

    pub(in crate::log) fn set_knows_stores(&self) {
        self.shared.knows_stores.store(true, Ordering::Release);
    }

    /// The segment for a pack that this log has written.
    pub(in crate::log) fn segment_of(&self, dir: &LogDir, pack: &Pack) -> Arc<Segment> {
        let segment = Segment::packed(Arc::new(dir.clone()), pack);
        if self.knows_stores() {
            segment.first_frame.set(FirstFrame::of(&pack.head.encode()));
        }
        Arc::new(segment)
    }

    /// The first local offset. Records count as removed once the log is trimmed past them or the file `outcomes` has
    /// dropped their aborts, even if a crash has left their segment, or a reader still has it open.
    pub(in crate::log) fn first_local(&self) -> Offset {
        let kept = Offset(self.trimmed_to.load(Ordering::Acquire)).max(self.segments_start());
        let complete_from = self.shared.visibility.complete_from();
        if complete_from > kept { complete_from.min(self.append_offset()).max(kept) } else { kept }
    }

    pub(in crate::log) fn segments_start(&self) -> Offset {
        Offset(self.shared.segments_start.load(Ordering::Acquire))
    }

    /// Fails if a `LogReader` has found a gap in a pack, and the record at `offset` is evicted.
    ///
    /// A cluster may evict up to an offset inside a follower's segment, and packing then drops the records below that
    /// offset. A reader must not skip them like the gaps that compaction leaves.
    pub(super) fn check_gap(&self, offset: Offset) -> Result<(), LogError> {
        let Some(end) = self.evicted_end_after(offset)? else { return Ok(()) };
        self.raise_trimmed_to(end);
        Err(self.out_of_range(offset))
    }

    /// Lets a `LogReader` begin after the evicted records, if a pack may have dropped some. This can lower the first
    /// local offset, since the directory may hold another log by now.
    pub(in crate::log) fn start_after_evicted(&self) -> Result<(), LogError> {
        let segments = self.segments();
        let with_gaps = segments.iter().find(|it| it.pack.as_ref().is_some_and(|it| it.has_gaps()));
        let end = with_gaps.map_or(Ok(None), |pack| self.evicted_end_after(pack.base))?;
        self.trimmed_to.store(end.unwrap_or_default().0, Ordering::Release);
        Ok(())
    }

    /// For a `LogReader`: the end of the evicted records, if `offset` is below it.
    fn evicted_end_after(&self, offset: Offset) -> Result<Option<Offset>, LogError> {
        let Some(start) = &self.start else { return Ok(None) };
        Ok(Some(start.evicted_end()?.min(self.append_offset())).filter(|end| offset < *end))
    }

    /// Hides the records below `offset`, which the cluster has agreed to remove, or which a backup has skipped.
    pub(in crate::log) fn raise_trimmed_to(&self, offset: Offset) {
        self.trimmed_to.fetch_max(offset.0, Ordering::AcqRel);
    }

    pub(in crate::log) fn append_offset(&self) -> Offset {
        Offset(self.append_offset.load(Ordering::Acquire))
    }

    pub(in crate::log) fn segments(&self) -> Arc<SegmentList> {
        self.shared.segments.load_full()
    }

    /// Replaces the list of segments and returns the previous one.
    pub(in crate::log) fn set_segments(&self, segments: SegmentList) -> Arc<SegmentList> {
        self.shared.segments.swap(Arc::new(segments))
    }

    pub(in crate::log) fn set_segments_start(&self, offset: Offset) {
        self.shared.segments_start.store(offset.0, Ordering::Release);
    }

    pub(in crate::log) fn set_append_offset(&self, offset: Offset) {
        self.append_offset.store(offset.0, Ordering::Release);
    }

    pub(in crate::log) fn last_timestamp_us(&self) -> u64 {
        self.last_timestamp_us.load(Ordering::Acquire)
    }

    pub(in crate::log) fn set_last_timestamp_us(&self, timestamp_us: u64) {
        self.last_timestamp_us.store(timestamp_us, Ordering::Release);
    }

    pub(in crate::log) fn durable_offset(&self) -> Offset {
        // The durable offset is raised before the records become visible.
        Offset(self.durable_offset.load(Ordering::Acquire)).min(self.append_offset())
    }

    pub(in crate::log) fn set_durable_offset(&self, offset: Offset) {
        self.durable_offset.store(offset.0, Ordering::Release);
    }

    #[inline]
    pub(in crate::log) fn n_truncations(&self) -> u64 {
        self.shared.n_truncations.load(Ordering::Acquire)
    }

    /// Lowers the append offset, and invalidates what readers have buffered.
    pub(in crate::log) fn truncate(&self, end: Offset) {
        let mut index = TimeIndex::clone(&self.time_index());
        index.keep_valid(|entry| entry.end <= end);
        self.set_time_index(index);
        self.set_append_offset(end);
        self.shared.n_truncations.fetch_add(1, Ordering::AcqRel);
    }

    /// Whether the log ends before `offset` for certain. `n_truncations` was loaded before the call.
    ///
    /// A refresh may lower the end for a moment. It first marks the end as uncertain, and counts a truncation. So there
    /// was no such moment if the end is certain before and after it is loaded, and no truncation was counted.
    pub(in crate::log) fn surely_ends_before(&self, offset: Offset, n_truncations: u64) -> bool {
        let is_sure = || self.is_end_sure.load(Ordering::Acquire);
        let ends_before = is_sure() && self.append_offset() < offset && is_sure();
        ends_before && self.n_truncations() == n_truncations
    }

    pub(in crate::log) fn set_end_sure(&self, is_sure: bool) {
        self.is_end_sure.store(is_sure, Ordering::Release);
    }

    /// The error of a scan that has returned the record at `offset`, and now finds another log.
    pub(in crate::log) fn replaced(&self, offset: Offset) -> LogError {
        LogError::Replaced { dir: self.dir.clone(), offset, next: self.append_offset() }
    }

    pub(in crate::log) fn offsets(&self) -> Range<Offset> {
        self.first_local()..self.append_offset()
    }

    pub(in crate::log) fn read(&self, offset: Offset) -> Result<Record, LogError> {
        let record = self.with_record(offset, |record| record.to_record())?;
        if record.record_type == TYPE_LOST {
            return Err(LogError::Lost { offset });
        }
        Ok(record)
    }

    /// Calls `then` with the record at `offset`, which may be a tombstone.
    pub(in crate::log) fn with_record<T>(
        &self,
        offset: Offset,
        then: impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        loop {
            let n_truncations = self.n_truncations();
            let result = self.with_record_once(offset, &then);
            if n_truncations == self.n_truncations() {
                return result;
            }
        }
    }

    fn with_record_once<T>(
        &self,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        if offset >= self.append_offset() || offset < self.first_local() {
            return Err(self.out_of_range(offset));
        }
        let segments = self.shared.segments.load();
        match segments.holding(offset) {
            Some(segment) => segment.with_record(offset, then).or_else(|error| {
                if matches!(error, LogError::Compacted { .. }) {
                    self.check_gap(offset)?;
                }
                Err(self.unless_removed(offset, error))
            }),
            None => Err(self.missing(&segments, offset)),
        }
    }

    /// When the record at `offset` was appended; `None` if only a scan can find out.
    pub(in crate::log) fn summary(
        &self,
        offset: Offset,
    ) -> Result<Option<RecordSummary>, LogError> {
        if !self.offsets().contains(&offset) {
            return Ok(None);
        }
        let segments = self.shared.segments.load();
        let Some(segment) = segments.holding(offset) else { return Ok(None) };
        segment.summary(offset).map_err(|error| self.unless_removed(offset, error))
    }

    /// The stored batch that holds the record at `offset`, if one does.
    pub(in crate::log) fn stored_batch_at(
        &self,
        offset: Offset,
    ) -> Result<Option<StoredBatch>, LogError> {
        let segments = self.segments();
        match segments.holding(offset) {
            Some(segment) if self.offsets().contains(&offset) => {
                segment.stored_batch_at(offset).map_err(|error| self.unless_removed(offset, error))
            }
            _ => Ok(None),
        }
    }

    /// The newest timestamp of the pack at `base`; 0 if it has none.
    pub(in crate::log) fn pack_timestamp_us(&self, base: Offset) -> Option<u64> {
        Some(self.segments().holding(base)?.pack.as_ref()?.last_timestamp_us)
    }

    pub(in crate::log) fn out_of_range(&self, offset: Offset) -> LogError {
        self.unless_evicted(LogError::OutOfRange {
            offset,
            lowest: self.first_local(),
            next: self.append_offset(),
        })
    }

    pub(super) fn unless_evicted(&self, error: LogError) -> LogError {
        match &self.start {
            Some(start) => start.explain(error),
            None => error,
        }
    }

    /// The error for a file that can't be read. If the file is gone because the log was truncated,
    /// that is `OutOfRange`.
    pub(in crate::log) fn unless_removed(&self, offset: Offset, error: LogError) -> LogError {
        if !error.is_not_found() {
            return error;
        }
        // This process raises `segments_start` before it removes a segment. Another process can't.
        if self.is_reopened && self.offsets().contains(&offset) {
            self.apply_truncation();
        }
        if self.offsets().contains(&offset) { error } else { self.out_of_range(offset) }
    }

    /// Raises `segments_start` if another process has removed the oldest segments.
    fn apply_truncation(&self) {
        let segments = self.shared.segments.load();
        let Some(first) = segments.first().filter(|first| first.is_removed()) else { return };
        // While the directory is renamed or unmounted, every segment seems to be removed.
        let Some(listed) = first.oldest_in_directory() else { return };
        // The oldest segments are removed first. A later one may be missing because it was merged into a pack.
        let (_, oldest) = segments.around(|segment| match listed > first.base {
            true => segment.base < listed,
            false => segment.is_removed(),
        });
        // The directory may have come back meanwhile.
        if !first.is_removed() {
            return;
        }
        let start = oldest.map_or(self.append_offset(), |segment| segment.first_visible);
        self.shared.segments_start.fetch_max(start.0, Ordering::AcqRel);
    }

    /// The error for an offset that no segment holds: damage, unless the log was truncated
    /// meanwhile.
    pub(in crate::log) fn missing(&self, segments: &SegmentList, offset: Offset) -> LogError {
        if !self.offsets().contains(&offset) {
            return self.out_of_range(offset);
        }
        let (before, behind) = segments.around(|segment| segment.first_visible <= offset);
        let next = behind.map_or(self.append_offset(), |behind| behind.first_visible);
        LogError::Corrupt(Corruption {
            segment: before.map_or(self.first_local(), |segment| segment.base),
            offset,
            position: Position(before.map_or(0, |segment| segment.extent().end)),
            reason: CorruptReason::Missing { next },
            path: before.map_or_else(|| self.dir.clone(), |segment| segment.store_path()),
        })
    }

    pub(in crate::log) fn infos(&self) -> Vec<SegmentInfo> {
        let info = |segment: &Arc<Segment>| {
            let extent = segment.extent();
            SegmentInfo {
                base_offset: segment.base,
                next_offset: segment.base.plus(extent.n_records),
                store_bytes: extent.end,
                index_bytes: segment.index_bytes(),
                is_gap: segment.is_gap(),
            }
        };
        self.shared.segments.load().iter().map(info).collect()
    }

    pub(in crate::log) fn size_bytes(&self) -> u64 {
        self.infos().iter().map(|info| info.store_bytes + info.index_bytes).sum()
    }
}

/// Finds an active store that was deleted or replaced while its log is open. Writes to the open file still succeed, but
/// their records are gone once it is closed.
impl View {
    /// The active segment, if `is_lost` holds for it. Takes no lock.
    pub(in crate::log) fn lost_active(
        &self,
        is_lost: fn(&Segment) -> bool,
    ) -> Option<Arc<Segment>> {
        let active = Arc::clone(self.segments().last()?);
        // A roll and a pass, or a tail truncation, may have just removed the store on purpose. So check that the
        // segment is still the active one, and that its store is still lost.
        let is_active = || self.segments().last().is_some_and(|now| Arc::ptr_eq(now, &active));
        (is_lost(&active) && is_active() && is_lost(&active)).then_some(active)
    }
}
