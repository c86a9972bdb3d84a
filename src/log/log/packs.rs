//! Puts packs into the log: in place of sealed segments, or at the end of a copy.
//!
//! Invariant: inputs are removed only once their pack's name is durable, and oldest first. So whoever misses a store
//! finds the pack in the nearest one before it.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use crate::log::catalog::{CatalogFile, LogsFolder, StoredFeature};
use crate::log::format::compression::CAN_COMPRESS;
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::log::Log;
use crate::log::log::producers::unserved;
use crate::log::packing::control::PassControl;
use crate::log::packing::merge::{self, GapPolicy};
use crate::log::packing::new_pack::NewPack;
use crate::log::packing::options::{MAX_ACTIVE_BYTES, PackOptions, PackProgress, Packed};
use crate::log::packing::pass::PackPass;
use crate::log::packing::{new_start, replacement};
use crate::log::reading::frames::Frames;
use crate::log::reading::pack_status::PackStatus;
use crate::log::segment::Segment;
use crate::log::segment::own_store::FirstFrame;
use crate::log::segment::pack::Pack;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::system::dir::SegmentFiles;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CorruptReason, LogError, Offset};
use crate::log::writing::writer::unix_micros;

/// The free space that a pass needs before it spends some on a new catalog and its folder.
const MARK_BYTES: u64 = 64 << 10;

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
    ///
    /// # Errors
    /// The errors of [`Log::pack`].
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
        let root = self.dir.as_named().map_or_else(|| self.dir.clone(), |(root, _)| root);
        CatalogFile::new(LogsFolder::of(&root)).mark(StoredFeature::ColumnBlocks)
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
        let pass = PackPass::new(&self.dir, &self.view, options, now_us, control);
        // A pack would take the place of a segment with which it shares offsets.
        let overlaps = self.recovery.damage.iter().filter(|it| it.reason == CorruptReason::Overlap);
        pass.after(overlaps.map(|it| it.segment).max())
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
            } else if first.pack.is_none() {
                // Inside a plain segment, the second pack would count as damage.
                let mut new =
                    new_start::write(&self.dir, first, first.base, start, layout, unix_micros())?;
                let pack = new.finish()?;
                self.swap(std::slice::from_ref(first), &new, &pack)?;
            } else {
                let mut new =
                    new_start::write(&self.dir, first, start, start, layout, unix_micros())?;
                let pack = new.finish()?;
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
        writer.rejection().map_or(Ok(()), Err)?;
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
