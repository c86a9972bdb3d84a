//! One log of a backup, which receives the frames of its source, and is pruned and packed like that source.
//!
//! A copy decides itself when to save its [`LogBounds`]. Other writers give up the saved end while they have the log
//! open, and so a run that is killed would erase the proof of a loss. And a pass without new records doesn't touch the
//! file.
//!
//! Invariants, also after a power cut
//! - The saved end is raised only once its records are durable, and lowered only by accepting a loss.
//! - The saved start is raised durably before a segment is removed.

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use super::BackupDir;
#[cfg(feature = "program")]
use super::kept_ids::KeptIds;
use super::shared_mark::{MarkHold, SharedMark};
use crate::locks::Mutex;
#[cfg(feature = "program")]
use crate::log::catalog::BucketState;
use crate::log::catalog::LogEntry;
use crate::log::copies::receiver::Receiver;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::pack::ONLY_GAPS;
use crate::log::format::record::{NewRecord, TYPE_LOST};
use crate::log::log::Log;
use crate::log::opening::inventory;
use crate::log::packing::merge::GapPolicy;
use crate::log::packing::options::{DEFAULT_COMPACT_MEMORY_BYTES, early_seal_bytes};
use crate::log::raft::RaftDir;
use crate::log::reading::frames::{FrameForm, Frames, tag_before};
use crate::log::segment::bounds::{LogBounds, create_empty_segment, lost_start_damage};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::transactions::{AbortedRange, Numbers, OUTCOMES_FILE, Outcomes, RecordOutcome};
use crate::log::types::{GapList, LogError, LogName, Offset};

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
    saved_bounds: Option<LogBounds>,
    /// Whether finishing the copy saves its bounds even if it has a single segment.
    keeps_bounds: bool,
    /// The base offset of the oldest segment, if a later one is missing. The open log begins after the missing one.
    before_hole: Option<Offset>,
}

impl BackupDir {
    /// Opens a log that the catalog lists, or that was set aside. A damaged one is an error, unless it only lacks
    /// whole segments.
    pub(crate) fn open_log(&self, entry: &LogEntry) -> Result<LogCopy, LogError> {
        let is_default = entry.name.is_default();
        // `entry` may be the source's, whose numbers are newer than the copy's.
        let own = self.catalog()?.find(&entry.name, Some(entry.id)).cloned();
        let mut entry = entry.clone();
        let own = own.unwrap_or_default();
        entry.numbers = own.numbers;
        entry.deleted_to = own.deleted_to;

        let log = match is_default {
            true => Arc::clone(&self.default),
            false => Arc::new(self.open_named(&entry)?),
        };
        log.refusal().map_or(Ok(()), Err)?;
        let file = Outcomes::load(log.dir())?.unwrap_or_default();
        let outcomes = file.with_numbers(&entry.numbers, log.append_offset());
        // The default log stays open, so it hasn't read the catalog.
        log.hide_before(entry.deleted_to);

        let mut receiver = Receiver::new(log);
        receiver.is_standalone = true;
        receiver.compresses = self.is_compressed(&entry)?;
        let catalog = self.catalog()?;
        receiver.keeps_fast_codecs = catalog.keeps_fast_codecs(&entry, self.compresses, None);
        receiver.layout = catalog.pack_layout(&entry);

        let log = &receiver.log;
        let listing = log.dir().list()?;
        let saved_bounds = if listing.has_bounds { LogBounds::load(log.dir())? } else { None };
        let oldest = listing.segments.first().map(|oldest| oldest.base);
        let before_hole = oldest.filter(|base| *base < log.first_local());
        Ok(LogCopy {
            receiver,
            mark: Arc::clone(&self.mark),
            compacting: Arc::clone(&self.compacting),
            is_default,
            marked_at: None,
            hold: None,
            packed_from: None,
            has_given_up: false,
            last_tag: None,
            merge_from: None,
            outcomes,
            numbers: entry.numbers,
            saved_bounds,
            keeps_bounds: self.keeps_bounds || saved_bounds.is_some(),
            before_hole,
        })
    }
}

impl LogCopy {
    pub(super) fn log(&self) -> &Log {
        &self.receiver.log
    }

    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.log().first_local()..self.receiver.next()
    }

    /// The offset below which the copy hides its records.
    pub(crate) fn deleted_to(&self) -> Offset {
        self.log().deleted_to()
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

    /// Checks frames that have the next offsets, and appends them. Returns how many of their records are lost.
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
        if !frames.need_a_pack() {
            return self.receiver.append_plain(frames);
        }
        let summary = frames.summary()?;
        self.last_tag = summary.last_tag;
        self.merge_from = frames.count.and(frames.segment).or(self.merge_from);
        self.receiver.append_packed(frames)?;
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
            let lost = Frames { next, lost_to: end, compacted_to: ONLY_GAPS, ..Frames::default() };
            self.append(&lost)?;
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
        self.save_durably(LogBounds::new(first, self.saved_end()))
    }

    /// Durably forgets the lost start of a copy without a hole.
    pub(crate) fn accept_lost_start(&mut self) -> Result<(), LogError> {
        self.save_durably(LogBounds::new(self.offsets().start, self.saved_end()))
    }

    /// Durably forgets a lost end.
    pub(crate) fn accept_lost_end(&mut self) -> Result<(), LogError> {
        self.save_durably(LogBounds::without_end(self.first_expected()))
    }

    /// Fails if the copy [has a hole](LogCopy::has_hole), for a caller that can't go on then.
    pub(super) fn reject_hole(&self) -> Result<(), LogError> {
        let (true, Some(lost)) = (self.has_hole(), self.lost_start()) else { return Ok(()) };
        Err(LogError::Corrupt(lost_start_damage(self.log().dir(), &lost)))
    }

    /// The base offset of the oldest segment, even if that lies before a hole.
    fn first_stored(&self) -> Offset {
        self.before_hole.unwrap_or(self.offsets().start)
    }

    /// Prepares for the removal of the records below `first`, and removes the segments before a hole.
    pub(super) fn raise_start(&mut self, first: Offset) -> Result<(), LogError> {
        // The file may have this start already, from a run that was killed before it had synced it.
        if let Some(saved) = self.saved_bounds
            && self.first_expected() < first
        {
            match self.save_durably(LogBounds { first, ..saved }) {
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
        LogBounds::remove(self.log().dir())?;
        self.log().dir().sync()
    }

    /// Saves the bounds of a copy that is durable up to `end`. That needs no sync, since the old ones claim no more.
    fn save_bounds(&self, end: Offset) {
        if let Some(bounds) = self.bounds_to_save(end)
            && let Err(error) = bounds.save(self.log().dir())
        {
            tracing::warn!(%error, "a loss of this copy's first or last segment would go unnoticed");
        }
    }

    fn bounds_to_save(&self, end: Offset) -> Option<LogBounds> {
        let bounds = LogBounds::new(self.first_expected(), end.max(self.saved_end()));
        let is_kept = self.keeps_bounds || self.log().view().segments().iter().nth(1).is_some();
        let is_due = is_kept && bounds.has_end() && self.saved_bounds != Some(bounds);
        is_due.then_some(bounds)
    }

    fn save_durably(&mut self, bounds: LogBounds) -> Result<(), LogError> {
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
    create_empty_segment(dir, base)
}

/// Records that the source of a backup has deleted with DeleteRecords. The copy hides them as its source does, and only
/// pruning removes their segments. Until then, a restore can bring them back.
impl BackupDir {
    /// Lets a copy that ends below `deleted_to` continue there.
    pub(crate) fn skip_deleted(
        &self,
        name: &LogName,
        copy: &mut LogCopy,
        deleted_to: Offset,
    ) -> Result<(), LogError> {
        if deleted_to <= copy.offsets().end {
            return Ok(());
        }
        // The start is stored first, so that the skipped offsets never look like a gap that compaction has left.
        self.hide_deleted(name, copy, deleted_to)?;
        copy.log().skip_deleted()
    }

    /// Hides the records below `deleted_to` durably, ahead of the cut.
    pub(crate) fn hide_deleted(
        &self,
        name: &LogName,
        copy: &mut LogCopy,
        deleted_to: Offset,
    ) -> Result<(), LogError> {
        copy.receiver.end_pack()?;
        Outcomes::save_deleted_to(copy.log().dir(), deleted_to)?;
        copy.outcomes.deleted_to = deleted_to;
        self.logs.catalog().file.update(|catalog| catalog.put_deleted_to(name, deleted_to))?;
        copy.log().hide_before(deleted_to);
        Ok(())
    }

    /// Copies the deletions of these entries to their logs' files `outcomes`, before the catalog gets them.
    pub(super) fn save_deletions(&self, entries: &[LogEntry]) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        entries.iter().try_for_each(|entry| {
            Outcomes::save_deleted_to(&folder.log_dir(&entry.name, entry.id), entry.deleted_to)
        })
    }
}

/// What the source of a backup knows about the transactions of one log.
#[derive(Debug)]
pub(crate) struct SourceOutcomes {
    /// The source's outcomes, which are at least as new as `cut`.
    outcomes: Outcomes,
    /// The log's numbers in the catalog that defines the backup.
    cut: Numbers,
    /// The copy has to stop at the first frame that has this number or a higher one.
    pub(crate) next_number: u64,
    /// The copy has to stop at this offset, too.
    pub(crate) max_end: Offset,
}

/// Why the transactions of a source don't continue those of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// The copy has this transaction, and the source hasn't begun it or hasn't decided it.
    SourceIsOlder(u64),
    /// One side has committed this transaction, and the other has aborted it.
    OtherOutcome(u64),
}

impl SourceOutcomes {
    /// The outcomes of a log that has never been in a transaction.
    pub(crate) fn unused() -> SourceOutcomes {
        SourceOutcomes::new(Outcomes::default(), &Numbers::default(), Offset(0))
    }

    fn new(outcomes: Outcomes, cut: &Numbers, end: Offset) -> SourceOutcomes {
        // A server's log learns of a change a moment after its catalog has it.
        let outcomes = outcomes.with_numbers(cut, end);
        let next_number = outcomes.numbers().next();
        SourceOutcomes { outcomes, cut: cut.clone(), next_number, max_end: Offset(u64::MAX) }
    }

    /// Decodes what a server has sent after it has reported `end`. `None` if the bytes are invalid.
    pub(crate) fn decode(bytes: &[u8], log: &LogEntry, end: Offset) -> Option<SourceOutcomes> {
        let outcomes =
            if bytes.is_empty() { Outcomes::default() } else { Outcomes::decode(bytes)? };
        Some(SourceOutcomes::new(outcomes, &log.numbers, end))
    }

    /// Reads the outcomes of a log in a directory, after its reader has reported `end`.
    pub(crate) fn read(
        reader: &CatalogReader,
        log: &LogEntry,
        end: Offset,
    ) -> Result<SourceOutcomes, LogError> {
        let folder = &reader.file.folder;
        let raft = RaftDir::of(&folder.root);
        let has_checkpoint = !reader.file.shows_other() && raft.has_checkpoint()?;
        let checkpoint = has_checkpoint.then(|| reader.file.checkpoint()).transpose()?;
        let catalog =
            checkpoint.as_ref().map_or_else(|| reader.load(), |it| Ok(it.catalog.clone()))?;
        let numbers = &catalog.find(&log.name, Some(log.id))?.numbers;

        let dir = folder.log_dir(&log.name, log.id);
        let file = Outcomes::load(&dir)?.unwrap_or_default();
        if !file.covers(numbers) {
            let path = dir.path.join(OUTCOMES_FILE);
            return Err(LogError::OutcomesDamaged { path, reason: "it is missing or outdated" });
        }

        let mut source = SourceOutcomes::new(file.with_numbers(numbers, end), &log.numbers, end);
        // A node has the aborts since its checkpoint only in memory. A copy that went beyond one of them without
        // knowing it would see no gap once another node has dropped it.
        if let Some(checkpoint) = checkpoint {
            source.next_number = numbers.next();
            if numbers.stable_limit().is_some() {
                source.max_end =
                    checkpoint.logs.get(&log.id).map_or(Offset(0), |it| it.extent.append_offset);
            }
        }
        Ok(source)
    }

    /// The offset from which the source knows all aborts. A copy must not take earlier records from it.
    pub(crate) fn complete_from(&self) -> Offset {
        self.outcomes.complete_from()
    }

    /// The outcome of a record with this number according to the catalog, even if the log's file is newer.
    pub(in crate::log) fn outcome_in_cut(&self, number: u64) -> RecordOutcome {
        if number == 0 || is_decided(&self.cut, number) {
            self.outcomes.record_outcome(number)
        } else {
            RecordOutcome::Undecided
        }
    }

    /// Whether a record with this number is certain to be committed.
    pub(crate) fn is_committed(&self, number: u64) -> bool {
        self.outcomes.record_outcome(number) == RecordOutcome::Committed
    }
}

/// The outcomes of transactions in a backup: those of its source, how they are compared with the copy's, and how they
/// are added to them.
///
/// Invariants
/// - A copy's file `outcomes` is saved before the frames that it describes, so its next number is above all of theirs.
/// - A copy has committed what its *catalog* has committed. The file may be newer, but a restore aborts the difference.
/// - The source's end is read before its outcomes. So a copy knows each abort that its source may drop later without
///   causing a gap.
impl BackupDir {
    /// In an incomplete backup, stores a log's first numbers ahead of its frames. Such a backup has no cut to keep. If
    /// a repair accepts it as it is, its committed records would otherwise all count as undecided, and be aborted.
    pub(crate) fn put_first_numbers(
        &self,
        log: &LogName,
        numbers: &Numbers,
    ) -> Result<(), LogError> {
        if !self.mark.is_incomplete_anyway() {
            return Ok(());
        }
        self.logs.catalog().file.update(|catalog| catalog.put_numbers(log, numbers.clone()))
    }
}

impl LogCopy {
    /// Whether the log has been in a transaction.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.outcomes.is_unused()
    }

    /// The numbers that the backup's catalog has to get for this log.
    pub(crate) const fn numbers(&self) -> &Numbers {
        &self.numbers
    }

    /// Whether the copy has all outcomes that these numbers of its source need.
    pub(crate) fn has_outcomes_of(&self, numbers: &Numbers) -> bool {
        (self.outcomes.is_backup() || !self.has_transactions())
            && self.numbers == numbers.without_aborts()
    }

    /// Compares the transactions of the copy with those of its source. Equal frames don't prove equal outcomes, because
    /// a restore aborts transactions that the original may have committed.
    pub(crate) fn find_conflict(
        &self,
        source: &SourceOutcomes,
    ) -> Result<Option<Conflict>, LogError> {
        let SourceOutcomes { outcomes: theirs, cut, .. } = source;
        let next = theirs.numbers().next();
        let unknown = (self.outcomes.numbers().next() > next).then_some(next);
        let mut undecided =
            cut.open().map(|(number, _)| number).chain(cut.next()..self.numbers.next());
        if let Some(number) =
            unknown.or_else(|| undecided.find(|it| is_decided(&self.numbers, *it)))
        {
            return Ok(Some(Conflict::SourceIsOlder(number)));
        }
        let own = &self.outcomes;
        let other = first_committed(own, theirs, cut, theirs.complete_from_number)
            .or_else(|| first_committed(theirs, own, &self.numbers, own.complete_from_number));
        let other =
            other.map_or_else(|| self.find_long_commit(theirs), |number| Ok(Some(number)))?;
        Ok(other.map(Conflict::OtherOutcome))
    }

    /// Finds a transaction that the source has aborted and the copy has committed, among the numbers for which the
    /// copy's list is incomplete. The copy lists each abort of which it still has a record, so its frames tell.
    fn find_long_commit(&self, theirs: &Outcomes) -> Result<Option<u64>, LogError> {
        let own = &self.outcomes;
        let lowest = self.offsets().start;
        let is_doubtful = |range: &&AbortedRange| {
            range.first < own.complete_from_number
                && range.end > lowest
                && unlisted(range, own).next().is_some()
        };
        let Some(end) = theirs.saved.iter().filter(is_doubtful).map(|range| range.end).max() else {
            return Ok(None);
        };
        let mut scan = self.log().scan_raw(lowest)?;
        while let Some(record) = scan.next_record().transpose()?.filter(|it| it.offset < end) {
            let number = record.transaction();
            if theirs.is_aborted(number)
                && !own.is_aborted(number)
                && is_decided(&self.numbers, number)
            {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// Adds the source's outcomes to the copy's file, and marks that as a backup's. The caller has found no conflict.
    ///
    /// If there is a gap, the source may have forgotten how the copy's open transactions have ended, and they may lack
    /// records. They are aborted, and this returns how many they are.
    pub(crate) fn merge_outcomes(&mut self, source: &SourceOutcomes) -> Result<usize, LogError> {
        let theirs = &source.outcomes;
        if theirs.is_unused() {
            return Ok(0);
        }

        let own = &self.outcomes;
        let offsets = self.offsets();
        let has_gap = offsets.end < theirs.complete_from();
        let is_forgotten = |number: &u64| {
            has_gap
                && *number < theirs.complete_from_number
                && theirs.record_outcome(*number) == RecordOutcome::Committed
        };
        let forgotten = own.numbers().open().map(|(number, _)| number).filter(is_forgotten);
        // These aborts get the highest end, and are never dropped, since later runs may copy more of their records.
        let forgotten = Vec::from_iter(forgotten.map(|it| AbortedRange::of(it, Offset(u64::MAX))));

        let mut merged = own.with_aborts(theirs.saved.iter().chain(&forgotten).copied());
        // The copy may have skipped deleted records, and with them aborts that the source has dropped.
        if has_gap || own.is_unused() || own.deleted_to >= theirs.complete_from() {
            merged.complete_from_number = own.complete_from_number.max(theirs.complete_from_number);
        }
        if own.is_unused() {
            merged.complete_from = theirs.complete_from().min(offsets.start);
        }
        let n_aborts = own.numbers().n_aborts().max(theirs.numbers().n_aborts());
        merged.numbers =
            Numbers::new(theirs.numbers().next(), theirs.numbers().open(), [], n_aborts);
        merged.is_backup = true;

        let merged = merged.folded(self.first_stored()..offsets.end);
        if merged != *own {
            merged.save(self.log().dir())?;
        }
        self.outcomes = merged;
        self.numbers = source.cut.without_aborts();
        Ok(forgotten.len())
    }
}

fn is_decided(numbers: &Numbers, number: u64) -> bool {
    number < numbers.next() && numbers.joined_at(number).is_none()
}

/// The lowest number from `from` on that one side has `aborted`, and that the other has decided without aborting it.
fn first_committed(
    aborted: &Outcomes,
    other: &Outcomes,
    numbers: &Numbers,
    from: u64,
) -> Option<u64> {
    let mut parts = aborted.saved.iter().flat_map(|range| unlisted(range, other));
    parts.find_map(|part| {
        let mut candidates =
            from.max(*part.start())..numbers.next().min(part.end().saturating_add(1));
        candidates.find(|number| is_decided(numbers, *number))
    })
}

/// The parts of a range that `outcomes` doesn't list as aborted.
fn unlisted<'a>(
    range: &AbortedRange,
    outcomes: &'a Outcomes,
) -> impl Iterator<Item = RangeInclusive<u64>> + use<'a> {
    let AbortedRange { first, last, .. } = *range;
    let saved = &outcomes.saved[outcomes.saved.partition_point(|it| it.last < first)..];
    let listed = &saved[..saved.partition_point(|it| it.first <= last)];
    let starts = [first].into_iter().chain(listed.iter().map(|it| it.last.saturating_add(1)));
    let ends = listed.iter().map(|it| it.first.saturating_sub(1)).chain([last]);
    starts.zip(ends).map(|(start, end)| start..=end).filter(|part| !part.is_empty())
}

// What a restore from a bucket writes besides records: the outcomes of a manifest, and the state of the bucket.

#[cfg(feature = "program")]
impl BackupDir {
    /// Replaces the catalog's state of a bucket.
    pub(crate) fn put_bucket(&self, state: BucketState) -> Result<(), LogError> {
        self.logs.catalog().file.update(|catalog| catalog.bucket = Some(Arc::new(state)))
    }

    /// Gives the catalog these entries, ids and state in one write. The logs' files have their aborts already.
    pub(crate) fn finish_restore(
        &self,
        logs: &[LogEntry],
        ids: &KeptIds,
        state: Option<BucketState>,
    ) -> Result<(), LogError> {
        self.save_deletions(logs)?;
        self.logs.catalog().file.update(|catalog| {
            for log in logs {
                catalog.put_entry(log.clone());
                catalog.put_numbers(&log.name, log.numbers.without_aborts());
            }
            ids.put_into(catalog);
            catalog.bucket = state.map(Arc::new);
        })
    }
}

#[cfg(feature = "program")]
impl LogCopy {
    /// Saves the outcomes of a manifest as a backup's, for a log with these `numbers` in the cut. No abort is dropped,
    /// because the log's older records may stay in the bucket.
    pub(crate) fn put_outcomes(
        &self,
        outcomes: Option<&Outcomes>,
        numbers: &Numbers,
    ) -> Result<(), LogError> {
        let outcomes =
            outcomes.cloned().unwrap_or_default().with_numbers(numbers, self.offsets().end);
        if outcomes.is_unused() {
            return Ok(());
        }
        Outcomes { is_backup: true, ..outcomes }.save(self.log().dir())
    }
}
