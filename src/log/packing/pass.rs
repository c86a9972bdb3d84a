//! One pass over a log's sealed segments: maps keys, and writes a pack for each group.
//!
//! Invariants
//! - A record is removed only for a successor in a sealed segment, which is durable.
//! - Groups are swapped oldest first, so a key's older values are gone before its delete marker can be purged.
//! - Damage ends the pass, since a record that can't be read may be anybody's successor.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::key_map::KeyMap;
use super::new_pack::NewPack;
use super::options::{PackOptions, PackProgress, Packed};
use super::plan::{self, Compaction, Group, Input};
use crate::log::format::pack::PackHead;
use crate::log::format::record::RecordRef;
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::segments::index::ENTRY_BYTES;
use crate::log::segments::pack::Pack;
use crate::log::segments::segment::{Item, Segment};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

const PROGRESS_BYTES: u64 = 1 << 20;

/// Replaces segments by their pack. Returns `false` if they are no longer in the log.
pub(in crate::log) type Swap<'a> =
    dyn Fn(&[Arc<Segment>], &NewPack, &Pack) -> Result<bool, LogError> + 'a;

/// A pass, with the limits of its log in `options`.
pub(in crate::log) struct Pass<'a> {
    pub(in crate::log) dir: &'a LogDir,
    pub(in crate::log) view: &'a Arc<View>,
    pub(in crate::log) options: PackOptions,
    pub(in crate::log) now_us: u64,
    pub(in crate::log) on_progress: &'a mut dyn FnMut(PackProgress) -> ControlFlow<()>,
    pub(in crate::log) progress: PackProgress,
    pub(in crate::log) packed: Packed,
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

/// What compaction removes.
struct Filter {
    keys: KeyMap,
    limits: Compaction,
}

impl Pass<'_> {
    pub(in crate::log) fn run(mut self, swap: &Swap<'_>) -> Result<Packed, LogError> {
        loop {
            let lowest = self.view.lowest();
            match self.rewrite_all(swap) {
                Ok(()) => return Ok(self.packed),
                Err(Interruption::Stopped) => {
                    return Ok(Packed { is_stopped: true, ..self.packed });
                }
                // Retention has removed inputs meanwhile.
                Err(Interruption::Failed(LogError::OutOfRange { .. }))
                    if self.view.lowest() > lowest => {}
                Err(Interruption::Failed(error)) => return Err(error),
            }
        }
    }

    fn rewrite_all(&mut self, swap: &Swap<'_>) -> Result<(), Interruption> {
        let inputs = self.inputs()?;
        let filter = if self.options.compact { self.map_keys(&inputs)? } else { None };
        let groups = plan::groups(inputs, filter.as_ref().map(|it| it.limits), &self.options);
        let n_bytes: u64 = groups.iter().flat_map(Group::segments).map(|it| it.frame_bytes()).sum();
        self.progress.total_bytes = self.progress.done_bytes + n_bytes;
        for group in &groups {
            self.rewrite(group, filter.as_ref().filter(|_| group.is_compacted), swap)?;
        }
        Ok(())
    }

    /// The sealed segments within the limit, without those that have frames of the Go original.
    fn inputs(&self) -> Result<Vec<Input>, LogError> {
        let segments = self.view.segments();
        let active = segments.last().map_or(Offset(0), |active| active.base);
        let end = active.min(self.options.before);
        let lowest = self.view.lowest();
        let mut inputs = Vec::new();
        for segment in segments.iter().filter(|it| lowest <= it.base && it.base < it.next()) {
            if segment.next() > end {
                break;
            }
            if let Some((first_timestamp_us, last_timestamp_us)) = self.times_of(segment)? {
                let segment = Arc::clone(segment);
                inputs.push(Input { segment, first_timestamp_us, last_timestamp_us });
            }
        }
        Ok(inputs)
    }

    fn times_of(&self, segment: &Segment) -> Result<Option<(u64, u64)>, LogError> {
        if let Some(head) = &segment.pack {
            return Ok(Some((head.first_timestamp_us, head.last_timestamp_us)));
        }
        let time_at = |offset| {
            self.view.with_record(offset, |it| it.checksum.map(|_| it.timestamp_us.unwrap_or(0)))
        };
        Ok(time_at(segment.base)?.zip(time_at(Offset(segment.next().0 - 1))?))
    }

    /// Maps the keys from the log's `clean_to` on, until the limit or until the map is full.
    fn map_keys(&mut self, inputs: &[Input]) -> Result<Option<Filter>, Interruption> {
        let Some(last) = inputs.last() else { return Ok(None) };
        let mut limit = last.segment.next().min(self.options.keep_from);
        let clean_to = self.view.segments().clean_to().min(limit);
        let dirty = inputs.iter().map(|input| &input.segment).filter(|it| it.next() > clean_to);
        self.progress.total_bytes += 2 * dirty.map(|segment| segment.frame_bytes()).sum::<u64>();
        let mut keys = KeyMap::new(limit.since(clean_to), self.options.memory_bytes);
        if clean_to < limit {
            let mut scan = Scan::new(self.view, clean_to)?;
            while scan.position() < limit {
                let Some(record) = scan.next_record().transpose()? else { break };
                if record.offset >= limit {
                    break;
                }
                if record.key.is_some_and(|key| !keys.insert(key, record.offset)) {
                    limit = record.offset;
                    self.packed.has_more_keys = true;
                }
                self.count(record.frame_bytes)?;
            }
        }
        let retain_deletes = self.options.retain_deletes;
        let limits = Compaction::new(inputs, (clean_to, limit), retain_deletes, self.now_us);
        Ok(Some(Filter { keys, limits }))
    }

    fn rewrite(
        &mut self,
        group: &Group,
        filter: Option<&Filter>,
        swap: &Swap<'_>,
    ) -> Result<(), Interruption> {
        let segments = Vec::from_iter(group.segments().cloned());
        let n_bytes: u64 = segments.iter().map(|it| it.extent().end + it.index_bytes()).sum();
        let head = self.head_of(&segments, filter);
        let saved_bytes = self.packed.bytes_before.saturating_sub(self.packed.bytes_after);
        let needed_bytes = segments.iter().map(|it| plan::max_packed_bytes(it, &self.options));
        if needed_bytes.sum::<u64>() > self.options.free_bytes.saturating_add(saved_bytes) {
            let path = self.dir.store_path(head.base);
            return Err(LogError::io("rewrite", &path, io::ErrorKind::StorageFull.into()).into());
        }
        let mut new = NewPack::create(self.dir, head)?;
        let mut n_removed = 0;
        for input in &group.inputs {
            new.writer.note_time(input.first_timestamp_us);
            n_removed += self.copy(&input.segment, filter, &mut new)?;
            new.writer.note_time(input.last_timestamp_us);
        }
        let pack = new.finish()?;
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

    /// A pack says all that its inputs lacked.
    fn head_of(&self, segments: &[Arc<Segment>], filter: Option<&Filter>) -> PackHead {
        let heads = || segments.iter().filter_map(|segment| segment.pack.as_deref());
        let old = heads().next().copied().unwrap_or_default();
        PackHead {
            is_compressed: self.options.compress,
            base: segments.first().map_or(Offset(0), |first| first.base),
            written_us: self.now_us,
            compacted_to: filter.map_or(old.compacted_to, |filter| filter.limits.limit),
            purged_to: heads().map(|head| head.purged_to).max().unwrap_or_default(),
            aging: filter.map_or(old.aging, |filter| filter.limits.aging),
            ..PackHead::default()
        }
    }

    /// Copies the records of one segment that stay. Returns the number of the others.
    fn copy(
        &mut self,
        segment: &Segment,
        filter: Option<&Filter>,
        new: &mut NewPack,
    ) -> Result<u64, Interruption> {
        let mut n_removed = 0;
        let unless_removed = |error| self.view.unless_removed(segment.base, error);
        let files = segment.files().map_err(unless_removed)?;
        segment.for_each_frame(&files, |item| {
            let written = match item {
                Item::Lost(offsets) => new.writer.put_lost(offsets),
                Item::Frame(record, frame) => {
                    self.count(record.frame_bytes)?;
                    if filter.is_some_and(|filter| filter.removes(record, &mut new.writer.head)) {
                        n_removed += 1;
                        return Ok(());
                    }
                    new.writer.put(record, frame)
                }
            };
            written.map_err(|error| Interruption::Failed(new.write_failed(error)))
        })?;
        new.writer.extend_to(segment.next());
        Ok(n_removed)
    }

    fn count(&mut self, n_bytes: u64) -> Result<(), Interruption> {
        let before = self.progress.done_bytes;
        self.progress.done_bytes += n_bytes;
        let is_due =
            before == 0 || before / PROGRESS_BYTES < self.progress.done_bytes / PROGRESS_BYTES;
        if is_due && (self.on_progress)(self.progress).is_break() {
            return Err(Interruption::Stopped);
        }
        Ok(())
    }
}

impl Filter {
    /// Whether the record is superseded or purged. A purge is noted in `head`.
    fn removes(&self, record: &RecordRef<'_>, head: &mut PackHead) -> bool {
        let Some(key) = record.key else { return false };
        if self.keys.is_superseded(key, record.offset) {
            return true;
        }
        let is_purged = record.offset < self.limits.purge_to && record.is_delete_marker();
        if is_purged {
            head.purged_to = head.purged_to.max(record.offset.next());
        }
        is_purged
    }
}
