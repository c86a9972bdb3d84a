//! Runs one pass over a log's sealed segments: maps the keys, and writes a pack for each merge group. The documentation
//! of `packing` explains the steps and the offsets.
//!
//! Invariants
//! - A record is removed only if its successor is in a sealed segment, and is therefore durable.
//! - A delete marker is purged only below `clean_to`, where earlier passes have removed the older values of its key. So
//!   the groups don't depend on each other, and the pass may skip one.
//! - Only a record whose transaction has committed is a successor.
//! - A pass that only compresses skips a damaged segment, and fails once it has rewritten the others. Records that wait
//!   for compression don't count towards a size limit, so that segment would otherwise stop retention forever.
//! - A compaction that meets damage goes on only after the damaged segment, and fails afterwards. A record that can't
//!   be read has an unknown key, so it could be the successor of any older one, but of no later one. The damaged
//!   segment keeps `clean_to` from rising, so the delete markers of its keys stay. A tombstone that a repair has left
//!   isn't damage.

use std::cell::Cell;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;

use super::control::PassControl;
use super::new_pack::NewPack;
use super::options::{PackOptions, PackProgress, Packed};
use super::plan::{self, Compaction, Input, MergeGroup};
use super::replacement;
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::compression::CAN_COMPRESS;
use crate::log::format::pack::PackHead;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredBatch;
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::segment::pack::Pack;
use crate::log::segment::{Item, Segment};
use crate::log::system::dir::LogDir;
use crate::log::transactions::{Outcomes, RecordOutcome};
use crate::log::types::{LogError, Offset};

/// The pass reports its progress, and can be stopped, each time that it has read this many bytes.
const PROGRESS_BYTES: u64 = 1 << 20;

/// Step 5: replaces segments by their pack. Returns `false` if one of the segments is no longer in the log.
pub(in crate::log) type Swap<'a> =
    dyn Fn(&[Arc<Segment>], &NewPack, &Pack) -> Result<bool, LogError> + 'a;

/// One pass over one log. The log has already lowered `options.before` to its committed offset, and
/// `options.merge_bytes` to its segment size.
pub(in crate::log) struct PackPass<'a> {
    dir: &'a LogDir,
    view: &'a Arc<View>,
    options: PackOptions,
    now_us: u64,
    control: &'a mut dyn PassControl,
    progress: PackProgress,
    packed: Packed,
    /// The size of the pack that is being written.
    temporary_bytes: u64,
    /// The base offset of the last segment in which a compaction has met damage, or that overlaps another one.
    damaged: Option<Offset>,
}

/// Whether the blocks of a new pack are written to its file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PackOutput {
    Write,
    /// The blocks are only counted, to see whether the pack would fit on the disk.
    DryRun,
}

/// Why a pass ends early.
enum Interruption {
    Stopped,
    Failed(LogError),
}

impl From<LogError> for Interruption {
    fn from(error: LogError) -> Self {
        Interruption::Failed(error)
    }
}

/// Decides which records compaction removes.
struct Filter {
    keys: KeyMap,
    limits: Compaction,
    outcomes: Arc<Outcomes>,
}

impl<'a> PackPass<'a> {
    /// The pass leaves the segments up to the one at `damaged` as they are.
    pub(in crate::log) fn new(
        dir: &'a LogDir,
        view: &'a Arc<View>,
        options: PackOptions,
        now_us: u64,
        control: &'a mut dyn PassControl,
        damaged: Option<Offset>,
    ) -> PackPass<'a> {
        PackPass {
            dir,
            view,
            options,
            now_us,
            control,
            progress: PackProgress::default(),
            packed: Packed::default(),
            temporary_bytes: 0,
            damaged,
        }
    }

    /// Runs the pass. It starts again from step 1 after the kinds of failure that another attempt can get past.
    pub(in crate::log) fn run(mut self, swap: &Swap<'_>) -> Result<Packed, LogError> {
        let mut first_damage = None;
        loop {
            let lowest = self.view.first_local();
            let freed_bytes = self.freed_bytes();
            match self.rewrite_all(swap) {
                Ok(()) => return first_damage.map_or(Ok(self.packed), Err),
                Err(Interruption::Stopped) => {
                    return Ok(Packed { is_stopped: true, ..self.packed });
                }
                // A pack didn't fit on the disk, but other packs have freed space since, so it may fit now.
                Err(Interruption::Failed(error))
                    if error.is_full_disk() && self.freed_bytes() > freed_bytes => {}
                // Retention has removed some inputs while the pass ran. Start again with the remaining segments.
                Err(Interruption::Failed(LogError::OutOfRange { .. }))
                    if self.view.first_local() > lowest => {}
                Err(Interruption::Failed(LogError::Corrupt(damage)))
                    if self.options.compact && Some(damage.segment) > self.damaged =>
                {
                    self.damaged = Some(damage.segment);
                    first_damage.get_or_insert(LogError::Corrupt(damage));
                }
                Err(Interruption::Failed(error)) => return Err(error),
            }
        }
    }

    /// Runs steps 1 to 5 once. If a group doesn't fit on the disk, this rewrites the other groups before it fails.
    fn rewrite_all(&mut self, swap: &Swap<'_>) -> Result<(), Interruption> {
        let mut skipped = Ok(());
        let inputs = self.inputs(&mut skipped)?;
        let filter = if self.options.compact { self.map_keys(&inputs)? } else { None };
        // Merge less when the disk is nearly full. Several small packs may fit where one large pack doesn't, because
        // each frees its inputs before the next is written.
        let merge_bytes = self.options.merge_bytes.min(self.free_bytes() / 2);
        let options = PackOptions { merge_bytes, ..self.options.clone() };
        let groups = plan::groups(inputs, filter.as_ref().map(|it| it.limits), &options);
        let n_bytes: u64 =
            groups.iter().flat_map(MergeGroup::segments).map(|it| it.frame_bytes()).sum();
        self.progress.total_bytes = self.progress.done_bytes + n_bytes;
        for group in groups {
            let rewritten =
                self.rewrite(&group, filter.as_ref().filter(|_| group.is_compacted), swap);
            // Drop the inputs now, because a deleted file takes disk space for as long as it is open.
            drop(group);
            self.set_temporary_bytes(0);
            match rewritten {
                Err(Interruption::Failed(ref error)) if error.is_full_disk() => skipped = rewritten,
                Err(Interruption::Failed(ref error)) if self.skips(error) => {
                    skipped = skipped.and(rewritten)
                }
                other => other?,
            }
        }
        skipped
    }

    /// Whether the pass goes on with the other segments after this error in one of them.
    const fn skips(&self, error: &LogError) -> bool {
        !self.options.compact && matches!(error, LogError::Corrupt(_))
    }

    /// Step 1: returns the sealed segments that end at or before `options.before`. A segment with frames of the Go
    /// original, which have no checksums, is skipped, and the segments after it are still returned. The skipped segment
    /// is never compacted. While it is in the log, `clean_to` can't pass its base offset, so no later marker is purged.
    /// `skipped` gets the error of a damaged segment that is left out. A gap is no input, so it stays as it is.
    fn inputs(&self, skipped: &mut Result<(), Interruption>) -> Result<Vec<Input>, LogError> {
        let segments = self.view.segments();
        let active = segments.last().map_or(Offset(0), |active| active.base);
        let end = active.min(self.options.before);
        let lowest = self.view.first_local().max(self.damaged.map_or(Offset(0), Offset::next));
        let mut inputs = Vec::new();
        for segment in segments.without_gaps().filter(|it| lowest <= it.base && it.base < it.next())
        {
            if segment.next() > end {
                break;
            }
            match self.input(segment) {
                Err(error) if self.skips(&error) => *skipped = Err(error.into()),
                input => inputs.extend(input?),
            }
        }
        Ok(inputs)
    }

    fn input(&self, segment: &Arc<Segment>) -> Result<Option<Input>, LogError> {
        let Some((first_timestamp_us, last_timestamp_us)) = self.times_of(segment)? else {
            return Ok(None);
        };
        let has_trimmed = self.has_trimmed(segment)?;
        let expanded_bytes = match segment.pack {
            Some(_) => segment.frame_bytes(),
            None => segment
                .expanded_bytes(segment.base..segment.next())
                .map_err(|error| self.view.unless_removed(segment.base, error))?,
        };
        let is_wanted = self.options.compress || segment.base < self.options.compress_to;
        // A pack must not be marked as compressed if it isn't, or no later pass would compress it.
        let compresses = CAN_COMPRESS && (is_wanted || segment.is_compressed());
        let segment = Arc::clone(segment);
        Ok(Some(Input {
            segment,
            first_timestamp_us,
            last_timestamp_us,
            expanded_bytes,
            has_trimmed,
            compresses,
        }))
    }

    /// Whether the segment still stores a record that the cluster has truncated.
    fn has_trimmed(&self, segment: &Segment) -> Result<bool, LogError> {
        let end = self.options.trimmed_to.min(segment.next());
        if segment.base >= end {
            return Ok(false);
        }
        let mut scan = Scan::uncached(self.view, segment.base)?;
        Ok(scan.next_record().transpose()?.is_some_and(|first| first.offset < end))
    }

    /// The timestamps of the segment's first and last record. `None` if one of the two has no checksum, which means
    /// that the Go original wrote it.
    fn times_of(&self, segment: &Segment) -> Result<Option<(u64, u64)>, LogError> {
        if let Some(head) = &segment.pack {
            return Ok(Some((head.first_timestamp_us, head.last_timestamp_us)));
        }
        let time_at = |offset| {
            self.view.with_record(offset, |it| it.checksum.map(|_| it.timestamp_us.unwrap_or(0)))
        };
        Ok(time_at(segment.base)?.zip(time_at(Offset(segment.next().0 - 1))?))
    }

    /// Step 2: notes the newest offset of each key from the log's `clean_to` to the limit. If the map fills up first,
    /// the limit is lowered to the record that didn't fit. It is also lowered to a record whose transaction is
    /// undecided, which a backup may have below its stable offset. Returns `None` if there are no inputs.
    fn map_keys(&mut self, inputs: &[Input]) -> Result<Option<Filter>, Interruption> {
        let Some(last) = inputs.last() else { return Ok(None) };
        let mut limit =
            last.segment.next().min(self.options.keep_from).min(self.view.stable_offset());
        // The outcomes are loaded after the stable offset, so they have decided all that lies below it.
        let outcomes = self.view.outcomes();
        let clean_to = self.view.segments().clean_to().min(limit);
        let start = match self.damaged {
            Some(_) => self.view.segments().clean_to_from(inputs[0].segment.base).min(limit),
            None => clean_to,
        };
        let dirty = inputs.iter().map(|input| &input.segment).filter(|it| it.next() > start);
        self.progress.total_bytes += 2 * dirty.map(|segment| segment.frame_bytes()).sum::<u64>();

        let max_keys = self.view.segments().gaps().n_records(start..limit);
        let mut keys = KeyMap::new(max_keys, self.options.memory_bytes);
        if start < limit {
            let mut scan = Scan::uncached(self.view, start)?;
            while scan.position() < limit {
                let Some(record) = scan.next_record().transpose()? else { break };
                if record.offset >= limit {
                    break;
                }
                let record_outcome = outcomes.record_outcome(record.transaction());
                let key = record.key.filter(|_| record_outcome == RecordOutcome::Committed);
                if record_outcome == RecordOutcome::Undecided {
                    limit = record.offset;
                } else if key.is_some_and(|key| !keys.insert(key, record.offset)) {
                    limit = record.offset;
                    self.packed.has_more_keys = true;
                }
                self.count(record.frame_bytes)?;
            }
        }

        debug_assert!(
            limit <= last.segment.next(),
            "a record would be removed for a successor that isn't synced"
        );
        let retain_deletes =
            if self.damaged.is_some() { None } else { self.options.retain_deletes };
        let limits = Compaction::new(inputs, (clean_to, limit), retain_deletes, self.now_us);
        Ok(Some(Filter { keys, limits, outcomes }))
    }

    /// Steps 4 and 5 for one group. Without a `filter`, the group isn't compacted.
    fn rewrite(
        &mut self,
        group: &MergeGroup,
        filter: Option<&Filter>,
        swap: &Swap<'_>,
    ) -> Result<(), Interruption> {
        let segments = Vec::from_iter(group.segments().cloned());
        let n_bytes: u64 = segments.iter().map(|it| it.extent().end + it.index_bytes()).sum();
        let is_compressed = group.inputs.iter().any(|input| input.compresses);
        let head = PackHead { is_compressed, ..self.head_of(&segments, filter) };
        if group.max_packed_bytes() > self.free_bytes() {
            self.progress.total_bytes += segments.iter().map(|it| it.frame_bytes()).sum::<u64>();
            self.fill_pack(group, head, filter, PackOutput::DryRun)?;
        }
        let (mut new, n_removed) = self.fill_pack(group, head, filter, PackOutput::Write)?;
        let pack = new.finish()?;
        replacement::check_count(&segments, &new, n_removed)?;
        // Syncing and verifying may have taken long, so the caller gets a last chance to stop.
        self.check()?;
        if !swap(&segments, &new, &pack)? {
            return Err(self.view.out_of_range(head.base).into());
        }
        self.packed.n_segments += segments.len() as u64;
        self.packed.n_packs += 1;
        self.packed.n_removed += n_removed;
        self.packed.bytes_before += n_bytes;
        self.packed.bytes_after += pack.len + ENTRY_BYTES;
        Ok(())
    }

    /// Creates a new pack, and copies into it those records of the group that are kept. Returns the pack, and the
    /// number of records that were removed.
    fn fill_pack(
        &mut self,
        group: &MergeGroup,
        head: PackHead,
        filter: Option<&Filter>,
        output: PackOutput,
    ) -> Result<(NewPack, u64), Interruption> {
        let mut new = NewPack::create(self.dir, head, self.options.layout)?;
        new.writer.flushes_itself = false;
        let mut n_removed = 0;
        for input in &group.inputs {
            new.writer.note_time(input.first_timestamp_us);
            let frames_before = new.head().frame_bytes;
            n_removed += self.copy(&input.segment, filter, &mut new, output)?;
            // The count of an input's removed records must not go to the records of the other inputs.
            let kept_bytes = new.head().frame_bytes - frames_before;
            new.writer.inherit(input.segment.counted_bytes().min(kept_bytes));
            new.writer.note_time(input.last_timestamp_us);
        }
        let file_bytes = new.writer.end_blocks().map_err(|error| new.write_failed(error))?;
        self.reserve(file_bytes, output)?;
        Ok((new, n_removed))
    }

    /// Builds the new pack's head. `purged_to` is the highest one of the inputs. `compacted_to` and `aging` come from
    /// this pass if it compacts, and otherwise from the input.
    fn head_of(&self, segments: &[Arc<Segment>], filter: Option<&Filter>) -> PackHead {
        let heads = || segments.iter().filter_map(|segment| segment.pack.as_deref());
        let old = heads().next().copied().unwrap_or_default();
        PackHead {
            base: segments.first().map_or(Offset(0), |first| first.base),
            written_us: self.now_us,
            compacted_to: filter.map_or(old.compacted_to, |filter| filter.limits.limit),
            purged_to: heads().map(|head| head.purged_to).max().unwrap_or_default(),
            aging: filter.map_or(old.aging, |filter| filter.limits.aging),
            ..PackHead::default()
        }
    }

    /// Copies those records of one segment that are kept into `new`. Returns the number of records that were removed.
    fn copy(
        &mut self,
        segment: &Segment,
        filter: Option<&Filter>,
        new: &mut NewPack,
        output: PackOutput,
    ) -> Result<u64, Interruption> {
        let mut n_removed = 0;
        let unless_removed = |error| self.view.unless_removed(segment.base, error);
        let files = segment.files().map_err(unless_removed)?;
        let keeps_batches = new.head().is_compressed && filter.is_none();
        let PackOptions { trimmed_to, keeps_fast_codecs, .. } = self.options;
        // Java's producer leaves single small batches between large ones. Such a batch would get a block of its own,
        // which saves little space, and each fetch would have to compress it again.
        let end_of_large_batch = Cell::new(None);
        let takes_whole = |batch: &StoredBatch| {
            let is_kept = batch.stays_whole(keeps_fast_codecs)
                || (keeps_fast_codecs
                    && batch.summary.codec.is_some_and(BatchCodec::is_fast)
                    && end_of_large_batch.get() == Some(batch.offset));
            keeps_batches && batch.offset >= trimmed_to && is_kept
        };

        segment.for_each_frame(&files, takes_whole, |item| {
            let written = match item {
                Item::Lost(offsets) => new.writer.put_lost(offsets),
                Item::Batch(stored) => {
                    if stored.batch.stays_whole(keeps_fast_codecs) {
                        end_of_large_batch.set(Some(stored.batch.end()));
                    }
                    let plain_bytes = stored.batch.summary.plain_bytes;
                    self.count(
                        if files.pack.is_some() { plain_bytes } else { stored.bytes.len() } as u64,
                    )?;
                    new.writer.put_batch(stored)
                }
                Item::Frame(record, frame) => {
                    self.count(record.frame_bytes)?;
                    if record.offset < self.options.trimmed_to
                        || filter.is_some_and(|it| it.removes(record, &mut new.writer.head))
                    {
                        n_removed += 1;
                        return Ok(());
                    }
                    new.writer.put(record, frame)
                }
            };
            written.map_err(|error| new.write_failed(error))?;
            if new.writer.needs_flush() { self.flush(new, output) } else { Ok(()) }
        })?;

        new.writer.extend_to(segment.next());
        Ok(n_removed)
    }

    fn flush(&mut self, new: &mut NewPack, output: PackOutput) -> Result<(), Interruption> {
        self.reserve(new.head().table_position, output)?;
        match output {
            PackOutput::Write => new.writer.flush().map_err(|error| new.write_failed(error))?,
            PackOutput::DryRun => new.writer.discard_unwritten(),
        }
        Ok(())
    }

    /// Fails unless the free space lets the temporary file grow to `file_bytes`. Outside of a dry run, this also
    /// reports the new size to the caller of the pass.
    fn reserve(&mut self, file_bytes: u64, output: PackOutput) -> Result<(), Interruption> {
        if file_bytes - self.temporary_bytes > self.free_bytes() {
            return Err(self.lack_of_space());
        }
        if output == PackOutput::Write {
            self.set_temporary_bytes(file_bytes);
        }
        Ok(())
    }

    fn lack_of_space(&self) -> Interruption {
        LogError::io("write a pack in", &self.dir.path, io::ErrorKind::StorageFull.into()).into()
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.temporary_bytes = n_bytes;
        self.control.set_temporary_bytes(n_bytes);
    }

    /// How many more bytes the pass may write: the lower of what its options and its caller allow.
    fn free_bytes(&mut self) -> u64 {
        let allowed = self.options.free_bytes.saturating_add(self.freed_bytes());
        allowed.saturating_sub(self.temporary_bytes).min(self.control.free_bytes())
    }

    /// The space that the finished packs have freed.
    const fn freed_bytes(&self) -> u64 {
        self.packed.bytes_before.saturating_sub(self.packed.bytes_after)
    }

    /// Counts bytes that were read, and asks the caller now and then whether to continue.
    fn count(&mut self, n_bytes: u64) -> Result<(), Interruption> {
        let before = self.progress.done_bytes;
        self.progress.done_bytes += n_bytes;
        let is_due =
            before == 0 || before / PROGRESS_BYTES < self.progress.done_bytes / PROGRESS_BYTES;
        if !is_due {
            return Ok(());
        }
        // Appends may have used up the free space while this pass was only reading.
        if self.temporary_bytes > 0 && self.control.free_bytes() == 0 {
            return Err(self.lack_of_space());
        }
        self.check()
    }

    fn check(&mut self) -> Result<(), Interruption> {
        if self.control.check(self.progress).is_break() {
            return Err(Interruption::Stopped);
        }
        Ok(())
    }
}

impl Filter {
    /// Whether the record is aborted, has a successor in the map, or is a delete marker that is due to be purged.
    /// Purging a marker raises `purged_to` in the new pack's `head`.
    fn removes(&self, record: &RecordRef<'_>, head: &mut PackHead) -> bool {
        if self.outcomes.record_outcome(record.transaction()) == RecordOutcome::Aborted {
            // The last record before the limit stays, because a backup compares it with its own.
            return record.offset.next() < self.limits.limit;
        }
        let Some(key) = record.key else { return false };
        if self.keys.is_superseded(key, record.offset) {
            return true;
        }
        let is_purged = record.offset < self.limits.purge_to && record.is_delete_marker();
        if is_purged {
            debug_assert!(
                record.offset.next() < self.limits.limit,
                "a copy would lack the last record, by which it recognizes its source"
            );
            head.purged_to = head.purged_to.max(record.offset.next());
        }
        is_purged
    }
}

// The map of step 2 of a pass: the newest offset of each key, in a bounded amount of memory.
//
// The map stores a 128-bit hash instead of each key. Two keys with the same hash would be taken for one, and a record
// would be lost. So each map seeds its hash functions at random, and a producer can't choose keys that collide.

/// The two halves of a key's hash, and the key's newest offset plus 1. A free slot is all zeros, so the operating
/// system needn't provide memory for pages that have only free slots.
type Slot = [u64; 3];

/// An open-addressing hash table with linear probing.
pub(super) struct KeyMap {
    hashers: [RandomState; 2],
    slots: Vec<Slot>,
    n_free: usize,
}

impl KeyMap {
    /// Creates a map for `n_keys` keys, or for as many as fit into `memory_bytes`, but for at least one. A sixth of the
    /// slots always stays free, which keeps the probing short.
    pub(super) fn new(n_keys: u64, memory_bytes: u64) -> KeyMap {
        let n_fitting = memory_bytes / size_of::<Slot>() as u64 / 6 * 5;
        let capacity = n_keys.min(n_fitting).max(1) as usize;
        let slots = vec![Slot::default(); capacity + capacity.div_ceil(5)];
        KeyMap { hashers: Default::default(), slots, n_free: capacity }
    }

    /// Notes a key's newest record. Returns `false` if the key is new and the map is full.
    pub(super) fn insert(&mut self, key: &[u8], offset: Offset) -> bool {
        let (at, [high, low]) = self.find(key);
        if self.slots[at][2] == 0 {
            let Some(n_free) = self.n_free.checked_sub(1) else { return false };
            self.n_free = n_free;
        }
        self.slots[at] = [high, low, offset.next().0];
        true
    }

    /// Whether the map has a newer record with this key than the one at `offset`.
    pub(super) fn is_superseded(&self, key: &[u8], offset: Offset) -> bool {
        self.slots[self.find(key).0][2] > offset.next().0
    }

    /// Returns the number of the key's slot, or of the free slot that the key would get, and the key's hash.
    fn find(&self, key: &[u8]) -> (usize, [u64; 2]) {
        let hash = self.hashers.each_ref().map(|hasher| hasher.hash_one(key));
        let mut at = (hash[0] % self.slots.len() as u64) as usize;
        while self.slots[at][2] != 0 && self.slots[at][..2] != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, hash)
    }
}
