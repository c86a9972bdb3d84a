//! Changes a log's sealed segments: removes them, or puts packs and repaired segments in their place.
//!
//! Invariant: readers no longer see a segment when its files are removed.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::log::catalog::{CatalogFile, EvictionWatch, LogsFolder, StoredFeature};
use crate::log::format::compression::CAN_COMPRESS;
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::log::Log;
use crate::log::log::producers::unserved;
use crate::log::packing::control::PassControl;
use crate::log::packing::merge::{self, GapPolicy};
use crate::log::packing::new_pack::NewPack;
use crate::log::packing::options::{MAX_ACTIVE_BYTES, PackOptions, PackProgress, Packed};
use crate::log::packing::pass::PackPass;
use crate::log::packing::repair::RepairedSegment;
use crate::log::packing::repair_error::RepairError;
use crate::log::packing::replacement;
use crate::log::reading::frames::Frames;
use crate::log::reading::own_times::derive_entry;
use crate::log::reading::pack_status::PackStatus;
use crate::log::reading::time_index::{LastCandidates, MIN_TIME_INDEXED_BYTES};
use crate::log::segment::Segment;
use crate::log::segment::own_store::FirstFrame;
use crate::log::segment::pack::Pack;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::system::dir::SegmentFiles;
use crate::log::system::fs::StorageFile;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CommitPolicy, CorruptReason, LogError, Offset};
use crate::log::writing::writer::unix_micros;

/// How many segments leave the list at once. Each change copies a part of the list, which may be
/// long.
const MAX_REMOVED_TOGETHER: usize = 64;

/// A segment that readers no longer see.
struct Hidden {
    base: Offset,
    /// The file with the log's bounds, which has to be synced before the segment is removed.
    raised_start: Option<Arc<dyn StorageFile>>,
}

impl Log {
    /// Removes the segments that lie wholly below `offset`, but never the active one, and returns the new lowest
    /// offset. A scan that is reading a removed segment continues to the end of that segment. Appends continue
    /// meanwhile. Works also while appends are rejected because the disk is full. It stops at the stable offset.
    ///
    /// # Errors
    /// `OutOfRange` if `offset` is past the end, `Damaged`, `Closed`, or an I/O error. Segments that were removed
    /// before the failure stay removed.
    pub fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let mut lock = self.removing.lock();
        if offset > self.view.append_offset() {
            return Err(self.view.out_of_range(offset));
        }
        self.forget_lost_start(offset)?;
        // A node that lags may have trimmed beyond a transaction that is still open in its own catalog.
        let limit = self.view.stable_offset().max(self.committed.first_local());
        self.save_unserved_producers(offset.min(limit));
        self.remove_below(offset.min(limit), &mut lock)?;
        if !self.recovery.damage.is_empty() && self.permanent_rejection().is_none() {
            // The list lacks an index without a store, and a segment whose offsets are all in another one.
            self.remove_files_before_start(&mut lock)?;
        }
        Ok(self.first_readable())
    }

    /// Keeps the saved producer table usable although the segments below `offset` are about to go. A server and a node
    /// do that themselves.
    fn save_unserved_producers(&self, offset: Offset) {
        let is_served = self.config.commit == CommitPolicy::Explicit
            || self.has_producer_table.load(Ordering::Relaxed);
        if is_served {
            return;
        }
        let segments = self.view.segments();
        let later_bases = segments.iter().skip(1).map(|segment| segment.base);
        if let Some(new_start) = later_bases.take_while(|base| *base <= offset).last()
            && self.permanent_rejection().is_none()
        {
            unserved::save_before_removal(self, new_start);
        }
    }

    /// Seals the active segment and starts the next one, so that [`Log::truncate_before`] can remove it. Does nothing
    /// if it is empty.
    ///
    /// # Errors
    /// `Damaged`, `Closed`, or an I/O error, after which the log rejects appends.
    pub fn seal(&self) -> Result<(), LogError> {
        let mut writer = self.group_commit.writer();
        if writer.is_active_empty() { Ok(()) } else { writer.roll() }
    }

    /// Like [`Log::truncate_before`], but the next offset empties the log: the active segment is sealed, and removed.
    /// Returns the first offset that is still stored.
    pub(crate) fn trim(&self, offset: Offset) -> Result<Offset, LogError> {
        // This comes first, since a full disk has no space for the next segment.
        self.truncate_before(offset)?;
        if self.first_local() == offset || offset.min(self.stable_offset()) < self.append_offset() {
            return Ok(self.first_local());
        }
        match self.seal() {
            Err(error) if error.is_full_disk() => {}
            sealed => _ = sealed.and_then(|()| self.truncate_before(offset))?,
        }
        Ok(self.first_local())
    }

    /// Removes the segments that lie wholly below `offset`, but never the active one.
    pub(super) fn remove_below(
        &self,
        offset: Offset,
        lock: &mut WriterLock,
    ) -> Result<(), LogError> {
        loop {
            let mut n_removed = 0;
            let removed = self.remove_oldest(offset, lock, &mut n_removed);
            self.unlist_oldest(n_removed);
            removed?;
            if n_removed < MAX_REMOVED_TOGETHER {
                return Ok(());
            }
        }
    }

    /// Removes the segments that [`Log::recover_copy`] has left out, oldest first.
    pub(in crate::log) fn remove_segments_before_hole(&self) -> Result<(), LogError> {
        self.remove_files_before_start(&mut self.removing.lock())
    }

    fn remove_files_before_start(&self, lock: &mut WriterLock) -> Result<(), LogError> {
        let start = self.view.segments_start();
        for files in self.dir.list()?.segments.into_iter().take_while(|files| files.base < start) {
            lock.pass_on(&self.dir, start, || self.dir.remove_segment(files))?;
        }
        Ok(())
    }

    /// Takes the oldest `n_removed` segments out of the list.
    fn unlist_oldest(&self, n_removed: usize) {
        if n_removed == 0 {
            return;
        }
        let writer = self.group_commit.writer();
        let mut segments = (*self.view.segments()).clone();
        segments.remove_first(n_removed);
        let previous = self.view.set_segments(segments);
        // The previous list may hold the last handles of the removed files. Closing them frees their
        // blocks, which can take long: appends mustn't wait for that.
        drop(writer);
        drop(previous);
    }

    /// Removes the files of the oldest segments, up to [`MAX_REMOVED_TOGETHER`], and counts them in `n_removed`. A
    /// segment leaves the list only once its files are gone, so that the next call retries if they can't be removed.
    fn remove_oldest(
        &self,
        offset: Offset,
        lock: &mut WriterLock,
        n_removed: &mut usize,
    ) -> Result<(), LogError> {
        while *n_removed < MAX_REMOVED_TOGETHER
            && let Some(Hidden { base: oldest, raised_start }) = self.hide(*n_removed, offset)?
        {
            self.sync_start(raised_start)?;
            let remove = || self.dir.remove_segment(SegmentFiles::whole(oldest));
            lock.pass_on(&self.dir, self.view.segments_start(), remove)?;
            *n_removed += 1;
        }
        Ok(())
    }

    /// Hides segment `number` of the list from readers, if it lies wholly below `offset` and isn't
    /// the active one. It has to be the oldest that they still see.
    fn hide(&self, number: usize, offset: Offset) -> Result<Option<Hidden>, LogError> {
        let mut writer = self.group_commit.writer();
        writer.permanent_rejection().map_or(Ok(()), Err)?;
        let segments = self.view.segments();
        let mut oldest_first = segments.iter().skip(number);
        let (Some(oldest), Some(second)) = (oldest_first.next(), oldest_first.next()) else {
            return Ok(None);
        };
        if oldest.next() > offset {
            return Ok(None);
        }
        let raised_start = writer.raise_start(second.base)?;
        self.view.set_segments_start(second.base);
        Ok(Some(Hidden { base: oldest.base, raised_start }))
    }
}

/// Deleted records: those below the offset that Kafka's DeleteRecords has given the log.
///
/// Only whole segments leave the disk, so isolation hides the rest. Raw reads still return them, and so
/// retention, packing, producer tables, snapshots and uploads go by segments alone.
///
/// The offset is in the catalog, where one write serves many logs. The log's file `outcomes` has a copy, which may lag,
/// and the higher of the two counts. The copy serves readers without the catalog, and tells a `LogReader` to watch
/// the catalog.
impl Log {
    pub(crate) fn first_local(&self) -> Offset {
        self.view.first_local()
    }

    /// The offset below which records are deleted.
    pub(crate) fn deleted_to(&self) -> Offset {
        self.view.visibility().deleted_to()
    }

    /// Hides the records that the catalog calls deleted.
    pub(crate) fn hide_before(&self, deleted_to: Offset) {
        if deleted_to > self.deleted_to() {
            self.view.visibility().update(|it| it.deleted_to = it.deleted_to.max(deleted_to));
        }
    }

    /// Whether readers in other processes would miss a deletion unless the file `outcomes` is saved. Those of a named
    /// log need only the first deletion there. Those of the default log never read the catalog.
    pub(crate) fn has_unsaved_deletion(&self) -> bool {
        let saved = self.view.visibility().sources().saved_deleted_to();
        saved < self.deleted_to() && (saved == Offset(0) || self.dir.as_named().is_none())
    }

    /// Continues a log that ends among its deleted offsets after them, since new records would be hidden there. Such
    /// a log is a copy that has missed the deleted records, or has lost its end.
    pub(in crate::log) fn skip_deleted(&self) -> Result<(), LogError> {
        if self.refusal().is_some() { Ok(()) } else { self.skip_to(self.deleted_to()) }
    }
}

/// Empties a log.
impl Log {
    /// Removes all records, and lets the log continue at `offset`. A crash may leave the older segments, so a caller
    /// whose log has records must have recorded the wipe durably first.
    pub(in crate::log) fn reset_to(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        let mut writer = self.group_commit.writer();
        writer.check_writable()?;
        let committing = self.committing.lock();
        // Until the segments are gone, users see an empty log that begins there: the records before it were removed,
        // and none is still to come.
        self.committed.raise_trimmed_to(offset);
        self.committed.truncate(offset);
        self.view.truncate(self.view.first_local());
        // From here on nobody can commit a record, since the log shows none.
        drop(committing);
        writer.reset_to(offset)?;
        self.committed.set_append_offset(offset);
        drop(writer);
        lock.cover(&self.dir)
    }
}

/// The free space that a pass needs before it spends some on a new catalog and its folder.
const MARK_BYTES: u64 = 64 << 10;

/// Puts packs into the log: in place of sealed segments, or at the end of a copy.
///
/// Invariant: inputs are removed only once their pack's name is durable, and oldest first. So whoever misses a store
/// finds the pack in the nearest one before it.
impl Log {
    /// Runs one pass, which rewrites sealed segments as compressed or compacted packs. Appends and reads go on
    /// meanwhile. Call [`Log::seal`] first to include the newest records.
    ///
    /// A pass may leave work for the next one: keys that didn't fit into memory, packs that have become small enough to
    /// merge, and delete markers. Before it compacts, it saves the table by which a server recognizes retries. The
    /// first pass that compresses notes its format in the file `logs/catalog`, which it creates if necessary.
    ///
    /// # Errors
    /// `Corrupt`, `Damaged`, `Closed`, `DiskFull` or an I/O error. Packs that were finished stay, and no record is
    /// lost. A pass reports damage once it has packed the later segments. After an I/O error in mid-swap the log
    /// rejects appends until it's opened again.
    pub fn pack(&self, options: &PackOptions) -> Result<Packed, LogError> {
        self.pack_with(options, &mut |_| ControlFlow::Continue(()))
    }

    /// Like [`Log::pack`]. Calls `progress` about once per MiB, and before each pack replaces segments. It can stop the
    /// pass.
    pub(crate) fn pack_with(
        &self,
        options: &PackOptions,
        progress: &mut dyn FnMut(PackProgress) -> ControlFlow<()>,
    ) -> Result<Packed, LogError> {
        let mut options = options.clone();
        // The pass may have to free a full disk, so it does without columns if the catalog can't be written.
        if !options.layout.has_columns
            && options.free_bytes >= MARK_BYTES
            && self.would_compress(&options)
        {
            options.layout.has_columns = self.mark_columns().is_ok();
        }
        self.pack_in_layout(&options, progress)
    }

    /// Whether a pass may write a compressed pack.
    fn would_compress(&self, options: &PackOptions) -> bool {
        let is_wanted = options.compress || options.compress_to > Offset(0);
        let may_write = if options.compact {
            is_wanted || self.view.segments().iter().any(|segment| segment.is_compressed())
        } else {
            is_wanted && self.pack_status().uncompressed_bytes > 0
        };
        CAN_COMPRESS && may_write && self.permanent_rejection().is_none()
    }

    /// Makes the catalog of the log's directory say that packs have blocks in columns.
    fn mark_columns(&self) -> Result<(), LogError> {
        CatalogFile::new(LogsFolder::of(&self.dir.root())).mark(StoredFeature::ColumnBlocks)
    }

    /// Like [`Log::pack_with`], but uses columns only if `options.layout` has them. A copy's source decides that.
    pub(in crate::log) fn pack_in_layout(
        &self,
        options: &PackOptions,
        mut progress: &mut dyn FnMut(PackProgress) -> ControlFlow<()>,
    ) -> Result<Packed, LogError> {
        let mut options = options.clone();
        if options.compact {
            let _packing = self.packing.lock();
            self.permanent_rejection().map_or(Ok(()), Err)?;
            options.keep_from = options.keep_from.min(self.append_offset());
            let _removing = self.removing.lock();
            unserved::save_before_compaction(self)?;
        }
        self.run_pass(&options, &mut progress)
    }

    /// Runs a pass for a caller that has saved the producer table.
    pub(crate) fn run_pass(
        &self,
        options: &PackOptions,
        control: &mut dyn PassControl,
    ) -> Result<Packed, LogError> {
        let _packing = self.packing.lock();
        self.permanent_rejection().map_or(Ok(()), Err)?;
        let options = PackOptions {
            before: options.before.min(self.committed.append_offset()),
            merge_bytes: options.merge_bytes.min(self.config.segment_bytes),
            ..options.clone()
        };
        let now_us = options.now_us.unwrap_or_else(unix_micros);
        // A pack would take the place of a segment with which it shares offsets.
        let overlaps = self.recovery.damage.iter().filter(|it| it.reason == CorruptReason::Overlap);
        let damaged = overlaps.map(|it| it.segment).max();
        PackPass::new(&self.dir, &self.view, options, now_us, control, damaged)
            .run(&|inputs, new, pack| self.swap(inputs, new, pack))
    }

    /// How much of the log is packed. Reads no file.
    #[must_use]
    pub(crate) fn pack_status(&self) -> PackStatus {
        PackStatus::starting_at(&self.view, self.committed.first_local())
    }

    /// The newest timestamp of the pack at `base`, whose record may be gone. `None` for a plain segment, and for a pack
    /// that has never had a record.
    pub(crate) fn pack_timestamp_us(&self, base: Offset) -> Option<u64> {
        self.view.pack_timestamp_us(base).filter(|time_us| *time_us > 0)
    }

    pub(super) fn swap(
        &self,
        inputs: &[Arc<Segment>],
        new: &NewPack,
        pack: &Pack,
    ) -> Result<bool, LogError> {
        let mut lock = self.removing.lock();
        self.permanent_rejection().map_or(Ok(()), Err)?;
        let segments = self.view.segments();
        let is_listed = |input: &Arc<Segment>| {
            segments.holding(input.base).is_some_and(|listed| Arc::ptr_eq(listed, input))
        };
        if pack.head.base < self.view.segments_start() || !inputs.iter().all(is_listed) {
            return Ok(false);
        }
        replacement::check(inputs, &pack.head).map_err(|failure| new.rejected(failure))?;
        let reclaim = self.dir.fs.prepare_removal(&self.dir.store_path(pack.head.base));
        // A reader that opens an input from now on may find the pack, which isn't foreign.
        let head = FirstFrame::of(&pack.head.encode());
        inputs.iter().for_each(|input| input.successor.set(head));
        self.commit_pack(new, &mut lock)?;
        // Retention must not remove the pack while inputs are left, so a failure stops all writing.
        let finished = self.replace_inputs(inputs, new, pack);
        finished.map_err(|failure| self.writer().latch(failure.into_unknown()))?;
        if let Some(reclaim) = reclaim {
            reclaim();
        }
        Ok(true)
    }

    fn commit_pack(&self, new: &NewPack, lock: &mut WriterLock) -> Result<(), LogError> {
        lock.replace_store(&self.dir, (new.head().base, new.store_path()), || new.rename_store())
    }

    fn replace_inputs(
        &self,
        inputs: &[Arc<Segment>],
        new: &NewPack,
        pack: &Pack,
    ) -> Result<(), LogError> {
        self.dir.sync()?;
        let packed = self.view.segment_of(&self.dir, pack);
        let writer = self.writer();
        let previous = self.view.set_segments(self.view.segments().with_pack(packed));
        drop(writer);
        drop(previous);
        new.rename_index()?;
        for input in inputs.iter().skip(1) {
            self.dir.remove_segment(SegmentFiles::whole(input.base))?;
        }
        Ok(())
    }
}

/// For copies of compacted or compressed logs.
impl Log {
    /// Seals the active segment, and begins a pack at the log's end. Nothing may be appended before the pack is.
    pub(in crate::log) fn begin_pack(
        &self,
        compress: bool,
        compacted_to: Offset,
        layout: PackLayout,
    ) -> Result<NewPack, LogError> {
        let mut new = self.begin_untimed_pack(compress, compacted_to, layout)?;
        new.note_time(self.last_timestamp_us().unwrap_or(0));
        Ok(new)
    }

    fn begin_untimed_pack(
        &self,
        compress: bool,
        compacted_to: Offset,
        layout: PackLayout,
    ) -> Result<NewPack, LogError> {
        self.resume()?;
        self.seal()?;
        let head = PackHead {
            is_compressed: compress,
            base: self.append_offset(),
            written_us: unix_micros(),
            compacted_to,
            ..PackHead::default()
        };
        NewPack::create(&self.dir, head, layout)
    }

    /// Leaves the offsets up to `next` empty, durably, unless the log has reached that.
    pub(crate) fn skip_to(&self, next: Offset) -> Result<(), LogError> {
        if next <= self.append_offset() {
            return Ok(());
        }
        let mut gap = self.begin_untimed_pack(false, ONLY_GAPS, PackLayout::GAP)?;
        gap.put_copied(&Frames { next, ..Frames::default() }, true)?;
        self.append_pack(gap)
    }

    /// Merges the small sealed segments from `start` on, until there are only a few of them.
    pub(in crate::log) fn merge_small_segments(
        &self,
        start: Offset,
        layout: PackLayout,
        gaps: GapPolicy,
    ) -> Result<(), LogError> {
        while self.merge_once(start..Offset(u64::MAX), layout, gaps)? {}
        Ok(())
    }

    /// Merges some of the small packs that a restore has left below an offset, and returns whether there were any.
    pub(crate) fn merge_chunks(
        &self,
        before: Offset,
        layout: PackLayout,
    ) -> Result<bool, LogError> {
        // A log with small segments needs them for its retention.
        if self.config.segment_bytes < MAX_ACTIVE_BYTES {
            return Ok(false);
        }
        // The first segment may be the gap before the log's start, which has to stay removable.
        self.merge_once(self.view.first_local().next()..before, layout, GapPolicy::Keep)
    }

    /// Makes one pack of small sealed segments within a range. Returns `false` if no merge is due.
    fn merge_once(
        &self,
        range: Range<Offset>,
        layout: PackLayout,
        gaps: GapPolicy,
    ) -> Result<bool, LogError> {
        let _packing = self.packing.lock();
        let mut sealed = Vec::from_iter(self.view.segments().iter().cloned());
        sealed.pop();
        sealed.retain(|segment| segment.base >= range.start && segment.next() <= range.end);
        let Some(inputs) = merge::choose(&sealed, gaps) else { return Ok(false) };
        let mut new = merge::write(&self.dir, inputs, layout, unix_micros())?;
        let pack = new.finish()?;
        self.swap(inputs, &new, &pack)
    }

    /// Removes exactly the offsets below `start`, by rewriting the segment that holds it.
    ///
    /// The rest of that segment is stored as a second pack. Recovery removes a segment that lies inside a pack, so
    /// the log begins at its old offset until the old pack is gone, and at `start` from then on.
    pub(in crate::log) fn rewrite_from(
        &self,
        start: Offset,
        layout: PackLayout,
    ) -> Result<(), LogError> {
        let _packing = self.packing.lock();
        while self.truncate_before(start)? < start {
            self.permanent_rejection().map_or(Ok(()), Err)?;
            let segments = self.view.segments();
            let first = segments.first().ok_or_else(|| self.view.out_of_range(start))?;
            if segments.iter().nth(1).is_none() {
                self.seal()?;
                continue;
            }

            // Inside a plain segment, the second pack would count as damage.
            let base = if first.pack.is_none() { first.base } else { start };
            let mut new =
                NewPack::with_rest_of(&self.dir, first, base, start, layout, unix_micros())?;
            let pack = new.finish()?;
            if first.pack.is_none() {
                self.swap(std::slice::from_ref(first), &new, &pack)?;
            } else {
                // The old pack must not be removed in any other way while both exist, so a failure stops all writing.
                let replaced = self.replace_oldest(first.base, &new, &pack);
                replaced.map_err(|failure| self.writer().latch(failure.into_unknown()))?;
            }
        }
        Ok(())
    }

    /// Replaces the oldest segment, which is the pack at `base`, by a pack of its newer offsets.
    fn replace_oldest(&self, base: Offset, new: &NewPack, pack: &Pack) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        new.rename_store()?;
        self.dir.sync()?;
        new.rename_index()?;
        let rest = self.view.segment_of(&self.dir, pack);
        let mut writer = self.writer();
        let raised_start = writer.raise_start(pack.head.base)?;
        let mut segments = self.view.segments().with_pack(rest);
        segments.remove_first(1);
        self.view.set_segments_start(pack.head.base);
        self.view.set_segments(segments);
        drop(writer);
        self.sync_start(raised_start)?;
        let remove = || self.dir.remove_segment(SegmentFiles::whole(base));
        lock.pass_on(&self.dir, pack.head.base, remove)
    }

    /// Appends a pack durably, in place of the empty active segment.
    pub(in crate::log) fn append_pack(&self, mut new: NewPack) -> Result<(), LogError> {
        if new.head().end == new.head().base {
            return Ok(());
        }
        let pack = new.finish()?;
        let mut lock = self.removing.lock();
        let mut writer = self.writer();
        writer.check_writable()?;
        if !writer.is_active_empty() || self.append_offset() != pack.head.base {
            let expected = pack.head.base;
            return Err(LogError::OffsetMismatch { expected, next: self.append_offset() });
        }
        self.commit_pack(&new, &mut lock)?;
        let finished = self.dir.sync().and_then(|()| new.rename_index());
        let finished = finished.and_then(|()| writer.continue_after(&pack));
        finished.map_err(|failure| writer.latch(failure.into_unknown()))?;
        drop(writer);
        self.tailing_readers.wake_all();
        Ok(())
    }
}

/// Puts a repaired segment into the log.
impl Log {
    /// Replaces a damaged segment with its new pack, if `check` agrees. No pass runs meanwhile.
    pub(in crate::log) fn swap_repaired(
        &self,
        repaired: RepairedSegment,
        check: impl FnOnce(&RepairedSegment) -> Result<(), RepairError>,
    ) -> Result<(), RepairError> {
        let _packing = self.packing.lock();
        // A pass uses the same temporary names, so this has to be dropped before the lock is.
        let mut repaired = repaired;
        self.permanent_rejection().map_or(Ok(()), Err)?;
        check(&repaired)?;
        let mut input = repaired.find_input(&self.view)?;
        if !repaired.rest().is_empty() {
            input =
                self.split_withheld(&input, repaired.rest().start)?.ok_or(RepairError::Changed)?;
        }
        repaired.new.move_to(&self.dir)?;
        let is_swapped = self.swap(&[input], &repaired.new, &repaired.pack)?;
        if is_swapped { Ok(()) } else { Err(RepairError::Changed) }
    }
}

/// Completes a log's time index with the records whose times the writer hasn't seen: those of an earlier writer that
/// was killed or kept no index, and those in compressed batches that came without their bounds.
impl Log {
    /// Reads the records in `offsets` that the index lacks, for about as long as `budget` allows, and saves the index.
    /// `offsets` begins at the log start offset. Returns whether no work is left.
    pub(crate) fn index_times(&self, offsets: Range<Offset>, budget: Duration) -> bool {
        let started = Instant::now();
        let n_truncations = self.view.n_truncations();
        let mut unread = self.view.first_local()..self.view.append_offset().min(offsets.end);
        let known = self.writer().time_index();

        let mut derived = Vec::new();
        while let Some(hole) = known.first_hole(unread.clone())
            && started.elapsed() < budget
        {
            match derive_entry(&self.view, hole.clone()) {
                Ok(entry) if entry.end > hole.start => {
                    unread.start = entry.end;
                    derived.push(entry);
                }
                // A search has to read these records, and reports what is wrong with them.
                _ => unread.start = hole.end,
            }
        }

        let mut writer = self.writer();
        if writer.rejection().is_none() && self.view.n_truncations() == n_truncations {
            writer.save_time_index(&derived, offsets.start);
        }
        known.first_hole(unread).is_none()
    }

    /// Like [`Log::index_times`], for all records of a log that isn't small.
    pub(crate) fn index_all_times(&self, budget: Duration) {
        if self.view.size_bytes() < MIN_TIME_INDEXED_BYTES {
            return;
        }
        let first_local = self.view.first_local();
        let may_have_evicted = first_local > Offset(0)
            && !EvictionWatch::new(&self.dir, None).look().is_ok_and(|it| !it.has_records());
        let start = if may_have_evicted { Offset(0) } else { first_local };
        self.index_times(start..self.view.append_offset(), budget);
    }

    /// Drops the entries of the records before the log start offset.
    pub(crate) fn drop_times_before(&self, log_start: Offset) {
        if !self.view.time_index().is_empty() {
            self.writer().save_time_index(&[], log_start);
        }
    }

    /// The last readable offsets that may have records with an own time before `until_us`.
    pub(crate) fn last_candidates(&self, until_us: u64) -> LastCandidates {
        let end = self.committed.stable_offset();
        self.writer().time_index().last_candidates(end, until_us)
    }

    /// The first offset from `from` on that may have a record with an own time before `until_us`.
    pub(crate) fn first_candidate(&self, from: Offset, until_us: u64) -> Offset {
        match self.view.time_index().first_excluded(from, until_us) {
            Some(excluded) if excluded.start == from => excluded.end,
            _ => from,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Append, LogConfig, NewRecord};

    #[test]
    fn a_pack_that_lacks_an_input_replaces_nothing_and_the_log_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::open(dir.path(), LogConfig::default()).unwrap();
        for value in [b"a", b"b"] {
            log.append(&Append::new(&[NewRecord::new(value)])).unwrap();
            log.seal().unwrap();
        }
        let inputs = Vec::from_iter(log.view.segments().iter().take(2).cloned());
        let mut new = merge::write(&log.dir, &inputs[..1], PackLayout::default(), 0).unwrap();
        let pack = new.finish().unwrap();
        let error = log.swap(&inputs, &new, &pack).unwrap_err().to_string();
        assert!(error.contains("a safety check has kept the records"), "{error}");
        log.append(&Append::new(&[NewRecord::new(b"c")])).unwrap();
        drop((new, log));
        let log = Log::open(dir.path(), LogConfig::default()).unwrap();
        assert_eq!([0, 1, 2].map(|at| log.read(Offset(at)).unwrap().value), [b"a", b"b", b"c"]);
    }
}
