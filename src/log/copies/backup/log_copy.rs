//! One log of a backup, which receives the frames of its source, and is pruned and packed like that source.
//!
//! A copy decides itself when to save its [`Bounds`]. Other writers give up the saved end while they have the log open,
//! and so a run that is killed would erase the proof of a loss. And a pass without new records doesn't touch the file.
//!
//! Invariants, also after a power cut
//! - The saved end is raised only once its records are durable, and lowered only by accepting a loss.
//! - The saved start is raised durably before a segment is removed.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use super::shared_mark::{MarkHold, SharedMark};
use crate::locks::Mutex;
use crate::log::catalog::LogEntry;
use crate::log::copies::receiver::Receiver;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::ONLY_GAPS;
use crate::log::format::record::{NewRecord, TYPE_LOST};
use crate::log::log::Log;
use crate::log::opening::inventory;
use crate::log::packing::merge::GapPolicy;
use crate::log::packing::options::{DEFAULT_COMPACT_MEMORY_BYTES, early_seal_bytes};
use crate::log::reading::frames::{FrameForm, Frames, tag_before};
use crate::log::segment::bounds::{Bounds, lost_start_damage};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::types::{GapList, LogError, Offset};

/// With `--follow`, a backup compacts a log again once the log has doubled in size and has grown by at least this much.
const MIN_DIRTY_BYTES: u64 = 16 << 20;

const TOMBSTONES_PER_WRITE: u64 = 50_000;

/// A log of a backup, open for writing.
#[derive(Debug)]
pub(crate) struct LogCopy {
    pub(super) receiver: Receiver,
    mark: Arc<SharedMark>,
    /// Held by the one log of the backup that is being compacted.
    compacting: Arc<Mutex<()>>,
    is_default: bool,
    /// Set if this copy has marked a complete backup as incomplete, which it does before it writes its first compacted
    /// pack. Holds the log's end at that moment, to which [`LogCopy::finish`] can truncate the log.
    marked_at: Option<Offset>,
    hold: Option<MarkHold>,
    /// The log's end before the first compacted pack since it was opened, even if the backup was incomplete then.
    packed_from: Option<Offset>,
    /// Whether [`LogCopy::finish`] has to truncate the log to `packed_from`, too, unless it is whole.
    has_given_up: bool,
    /// The tag of the last record that was appended. It can't be read from the log while its pack is being written.
    last_tag: Option<u64>,
    /// The base offset of the source's segment whose frames have last gone into a pack. Each run adds
    /// a pack, so those from here on are merged. Older ones stay apart, so that pruning can follow the source.
    merge_from: Option<Offset>,
    /// The copy's file `outcomes`, with all aborts of its catalog. The open log has those of when it was opened.
    pub(super) outcomes: Outcomes,
    /// The log's numbers for the backup's catalog: its present ones, and those of the new cut after a merge.
    pub(super) numbers: Numbers,
    saved_bounds: Option<Bounds>,
    /// Whether finishing the copy saves its bounds even if it has a single segment.
    keeps_bounds: bool,
    /// The base offset of the oldest segment, if a later one is missing. The open log begins after the missing one.
    before_hole: Option<Offset>,
}

impl LogCopy {
    pub(super) fn load(
        receiver: Receiver,
        mark: Arc<SharedMark>,
        compacting: Arc<Mutex<()>>,
        is_default: bool,
        outcomes: Outcomes,
        numbers: Numbers,
        keeps_bounds: bool,
    ) -> Result<LogCopy, LogError> {
        let log = &receiver.log;
        let listing = log.dir().list()?;
        let saved_bounds = if listing.has_bounds { Bounds::load(log.dir())? } else { None };
        let oldest = listing.segments.first().map(|oldest| oldest.base);
        let before_hole = oldest.filter(|base| *base < log.first_local());
        Ok(LogCopy {
            receiver,
            mark,
            compacting,
            is_default,
            marked_at: None,
            hold: None,
            packed_from: None,
            has_given_up: false,
            last_tag: None,
            merge_from: None,
            outcomes,
            numbers,
            saved_bounds,
            keeps_bounds: keeps_bounds || saved_bounds.is_some(),
            before_hole,
        })
    }

    pub(super) fn log(&self) -> &Log {
        &self.receiver.log
    }

    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.log().first_local()..self.receiver.next()
    }

    pub(crate) fn gaps(&self) -> GapList {
        self.log().view().segments().gaps()
    }

    /// The form in which the copy wants its source's frames.
    pub(crate) const fn form(&self) -> FrameForm {
        FrameForm::of_copy(self.receiver.keeps_fast_codecs)
    }

    /// See [`Frames::previous_tag`].
    pub(crate) fn tag_before(&self, offset: Offset) -> Result<Option<u64>, LogError> {
        if offset == self.receiver.next() && offset > self.log().append_offset() {
            return Ok(self.last_tag);
        }
        tag_before(self.log().view(), offset)
    }

    /// The first frames of a range of the copy.
    pub(crate) fn frames(&self, range: Range<Offset>) -> Result<Frames, LogError> {
        self.log().read_frames(range)
    }

    /// The offset after the last delete marker that is missing from the copy because it was purged.
    pub(crate) fn purged_to(&self) -> Offset {
        self.log().pack_status().purged_to
    }

    /// Returns whether the copy needs the producer table of its source to recognize retries after a restore. To find
    /// that out, it may end the open pack.
    pub(crate) fn prepare_for_producers(&mut self) -> Result<bool, LogError> {
        Ok(self.is_whole() && self.receiver.prepare_for_producers()?)
    }

    /// Saves the producer table of the source, after the last frames.
    pub(crate) fn save_producers(&mut self, table: &[u8]) -> Result<(), LogError> {
        self.receiver.save_producers(table)
    }

    /// Whether a repair has discarded this record.
    pub(crate) fn has_lost(&self, offset: Offset) -> bool {
        matches!(self.log().read_raw(offset), Err(LogError::Lost { .. }))
    }

    /// Whether the source of these frames has purged delete markers that the copy needs. Deleted records need none.
    pub(crate) fn is_stale_for(&self, frames: &Frames) -> bool {
        self.receiver.is_stale_from(self.deleted_to(), frames)
    }

    /// The offset that the copy has to reach to have the newest value of each key.
    pub(crate) fn whole_at(&self) -> Offset {
        self.receiver.whole_at()
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.whole_at() <= self.receiver.next()
    }

    /// Verifies frames that have the next offsets, and appends them. Returns how many of their records are lost.
    pub(crate) fn append(&mut self, frames: &Frames) -> Result<u64, LogError> {
        if frames.compacted_to > Offset(0)
            && self.marked_at.is_none()
            && let Some(hold) = self.mark.hold()?
        {
            self.hold = Some(hold);
            self.marked_at = Some(self.receiver.next());
        }
        if frames.compacted_to > Offset(0) {
            self.packed_from.get_or_insert(self.receiver.next());
        }
        let summary = frames.summary()?;
        self.last_tag = summary.last_tag;
        self.merge_from = frames.count.and(frames.segment).or(self.merge_from);
        self.receiver.append(frames)?;
        Ok(summary.n_lost)
    }

    /// Drops what this run has copied of a compacted log that can't become whole. The log then doesn't keep a first
    /// backup of the others incomplete.
    pub(crate) const fn give_up(&mut self) {
        self.has_given_up = true;
    }

    /// Lets a copy without records begin at a later offset. A crash or a failed write may leave it without a segment.
    /// The next run then begins it again.
    pub(crate) fn begin_at(&mut self, start: Offset) -> Result<(), LogError> {
        assert!(self.offsets().is_empty(), "a copy with records keeps its start");
        self.withdraw_bounds()?;
        self.log().reset_to(start)
    }

    /// Appends tombstones up to `end`, as a repair does for lost records.
    pub(crate) fn mark_lost(&mut self, end: Offset) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        let tombstone = NewRecord { record_type: TYPE_LOST, ..NewRecord::default() };
        let timestamp_us = Some(self.log().last_timestamp_us().unwrap_or(0));
        while self.log().append_offset() < end {
            let first = self.log().append_offset();
            let mut frames = Frames::default();
            for offset in (first.0..end.0).take(TOMBSTONES_PER_WRITE as usize).map(Offset) {
                let stamp = Stamp { offset, timestamp_us, ..Stamp::default() };
                frame::encode(&mut frames.bytes, &tombstone, &stamp);
            }
            self.append(&frames)?;
        }
        Ok(())
    }

    /// Like [`LogCopy::mark_lost`] for a compacted log, with one lost block in a pack of its own. Such a gap may span
    /// billions of offsets, and a plain segment would make the copy look stale to the packs that follow.
    pub(crate) fn mark_compacted_lost(&mut self, end: Offset) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        let next = self.receiver.next();
        if next < end {
            self.append(&Frames {
                next,
                lost_to: end,
                compacted_to: ONLY_GAPS,
                ..Frames::default()
            })?;
        }
        self.receiver.end_pack()
    }

    /// Removes the segments that lie wholly below `offset`. A lost start is forgotten if it lies below `offset`, too.
    pub(crate) fn prune(&mut self, offset: Offset) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        let end = self.log().append_offset();
        let offset = offset.min(end);
        let starts = self.log().segments().into_iter().map(|segment| segment.base_offset);
        let Some(start) = starts.chain([end]).rfind(|start| *start <= offset) else {
            return Ok(());
        };
        self.raise_start(start)?;
        self.log().trim(offset).map(drop)
    }

    /// Whether the copy has grown so much that compacting it again is worth the work.
    pub(crate) fn is_dirty(&self) -> bool {
        let status = self.log().pack_status();
        status.dirty_bytes > status.clean_bytes.max(MIN_DIRTY_BYTES)
    }

    /// Compresses the copy if the log's settings say so. Also compacts it if the settings say so and `may_compact` is
    /// set.
    pub(crate) fn pack(
        &mut self,
        entry: &LogEntry,
        may_compact: bool,
        now_us: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        // Many logs may wait for their turn below.
        self.receiver.free_buffer();
        let log = self.log();

        // `finish` may have to cut the log at `marked_at`, so a segment has to begin there. Deleted offsets stay
        // unmerged, since only an empty pack shows which of them were never copied.
        if let Some(start) = self.merge_from {
            log.merge_small_segments(
                start.max(self.marked_at.unwrap_or_default()).max(self.deleted_to()),
                self.receiver.layout,
                GapPolicy::Keep,
            )?;
        }

        let settings = entry.settings;
        let mut options =
            settings.pack_options(self.receiver.compresses, None, DEFAULT_COMPACT_MEMORY_BYTES);
        options.keeps_fast_codecs = self.receiver.keeps_fast_codecs;
        options.layout = self.receiver.layout;
        options.compact &= may_compact && self.is_whole();

        let status = log.pack_status();
        if options.compact {
            log.seal()?;
            let young = settings.first_within_lag(log, now_us)?;
            options.keep_from = entry.hold().map_or(young, |hold| hold.min(young));
        } else if options.compress && status.active_bytes >= early_seal_bytes(status.packed_bytes) {
            log.seal()?;
        } else if !options.compress || status.uncompressed_bytes == 0 {
            return Ok(());
        }

        let mut progress =
            |_| if is_stopped() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        let _turn = options.compact.then(|| self.compacting.lock());
        log.pack_in_layout(&options, &mut progress).map(drop)
    }

    /// Syncs all records, saves the bounds, and returns the offsets.
    ///
    /// A backup that was complete before this run should stay complete. So if a named log's copy isn't whole, this
    /// removes everything from the first pack that the run has added, and then lets go of the file `incomplete`. The
    /// default log can't be truncated, because it stays open, so in its case the backup stays marked as incomplete.
    pub(crate) fn finish(mut self) -> Result<Range<Offset>, LogError> {
        let offsets = self.close()?;
        self.save_bounds(offsets.end);
        Ok(offsets)
    }

    fn close(&mut self) -> Result<Range<Offset>, LogError> {
        self.receiver.end_pack()?;
        let log = self.log();
        // The default log is only synced and stays open, because it holds the lock on the backup's directory.
        if self.is_default { log.sync().map(drop) } else { log.close() }?;
        let mut offsets = self.offsets();
        let whole_end = if self.has_given_up { self.packed_from } else { self.marked_at };
        let Some(whole_end) = whole_end else { return Ok(offsets) };
        if !self.is_whole() {
            if self.is_default {
                return Ok(offsets);
            }
            remove_segments_from(log.dir(), whole_end)?;
            offsets.end = whole_end;
        }
        self.hold.take().map_or(Ok(()), MarkHold::release)?;
        Ok(offsets)
    }

    /// The offsets before the copy's start that it should have. If it [has a hole](LogCopy::has_hole), it still has
    /// some of them.
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        // A hole keeps the copy from being opened whole, even if it lies among deleted records.
        let deleted_to = if self.has_hole() { Offset(0) } else { self.deleted_to() };
        inventory::lost_start(self.first_expected()..self.offsets().start, deleted_to)
    }

    /// The offsets after the copy's end that it once had.
    pub(crate) fn lost_end(&self) -> Option<Range<Offset>> {
        let lost = self.offsets().end..self.saved_end();
        (!lost.is_empty()).then_some(lost)
    }

    /// Whether a segment is missing between two others. [`LogCopy::offsets`] then begin after it.
    pub(crate) const fn has_hole(&self) -> bool {
        self.before_hole.is_some()
    }

    /// Whether the copy has a file that says where it should begin.
    pub(crate) const fn has_bounds(&self) -> bool {
        self.saved_bounds.is_some()
    }

    /// Whether [`LogCopy::finish`] would write the bounds.
    pub(crate) fn has_unsaved_bounds(&self) -> bool {
        self.bounds_to_save(self.offsets().end).is_some()
    }

    /// Durably notes that the copy should begin at `first`, because its source has had the records from there on.
    pub(crate) fn expect_start(&mut self, first: Offset) -> Result<(), LogError> {
        if first >= self.first_expected() {
            return Ok(());
        }
        self.save_durably(Bounds::new(first, self.saved_end()))
    }

    /// Durably forgets the lost start of a copy without a hole.
    pub(crate) fn accept_lost_start(&mut self) -> Result<(), LogError> {
        self.save_durably(Bounds::new(self.offsets().start, self.saved_end()))
    }

    /// Durably forgets a lost end.
    pub(crate) fn accept_lost_end(&mut self) -> Result<(), LogError> {
        self.save_durably(Bounds::without_end(self.first_expected()))
    }

    /// Fails if the copy [has a hole](LogCopy::has_hole), for a caller that can't go on then.
    pub(super) fn reject_hole(&self) -> Result<(), LogError> {
        let (true, Some(lost)) = (self.has_hole(), self.lost_start()) else { return Ok(()) };
        Err(LogError::Corrupt(lost_start_damage(self.log().dir(), &lost)))
    }

    /// The base offset of the oldest segment, even if that lies before a hole.
    pub(super) fn first_stored(&self) -> Offset {
        self.before_hole.unwrap_or(self.offsets().start)
    }

    /// Prepares for the removal of the records below `first`, and removes the segments before a hole.
    pub(super) fn raise_start(&mut self, first: Offset) -> Result<(), LogError> {
        // The file may have this start already, from a run that was killed before it had synced it.
        if let Some(saved) = self.saved_bounds
            && self.first_expected() < first
        {
            match self.save_durably(Bounds { first, ..saved }) {
                // A full disk needs the removal most.
                Err(error) if error.is_full_disk() => self.withdraw_bounds()?,
                saved => saved?,
            }
        }
        if self.has_hole() {
            self.log().remove_segments_before_hole()?;
            self.before_hole = None;
        }
        Ok(())
    }

    /// Durably removes the file.
    pub(super) fn withdraw_bounds(&mut self) -> Result<(), LogError> {
        if self.saved_bounds.take().is_none() {
            return Ok(());
        }
        Bounds::remove(self.log().dir())?;
        self.log().dir().sync()
    }

    /// Saves the bounds of a copy that is durable up to `end`. That needs no sync, since the old ones claim no more.
    pub(super) fn save_bounds(&self, end: Offset) {
        if let Some(bounds) = self.bounds_to_save(end)
            && let Err(error) = bounds.save(self.log().dir())
        {
            tracing::warn!(%error, "a loss of this copy's first or last segment would go unnoticed");
        }
    }

    fn bounds_to_save(&self, end: Offset) -> Option<Bounds> {
        let bounds = Bounds::new(self.first_expected(), end.max(self.saved_end()));
        let is_kept = self.keeps_bounds || self.log().view().segments().iter().nth(1).is_some();
        let is_due = is_kept && bounds.has_end() && self.saved_bounds != Some(bounds);
        is_due.then_some(bounds)
    }

    fn save_durably(&mut self, bounds: Bounds) -> Result<(), LogError> {
        bounds.save_durably(self.log().dir())?;
        self.saved_bounds = Some(bounds);
        Ok(())
    }

    fn first_expected(&self) -> Offset {
        let stored = self.first_stored();
        self.saved_bounds.map_or(stored, |saved| saved.first.min(stored))
    }

    fn saved_end(&self) -> Offset {
        self.saved_bounds.map_or(Offset(0), |saved| saved.end)
    }
}

/// Removes all records of a closed log from the segment at `base` on, the newest segment first. The segment at `base`
/// is replaced by an empty one, so that the log ends there.
fn remove_segments_from(dir: &LogDir, base: Offset) -> Result<(), LogError> {
    for files in dir.list()?.segments.into_iter().rev().take_while(|files| files.base >= base) {
        dir.remove_segment(SegmentFiles { has_store: files.base > base, ..files })?;
    }
    dir.replace_file(&dir.store_path(base), |_| Ok(()))?;
    dir.replace_file(&dir.index_path(base), |_| Ok(())).map(drop)
}
