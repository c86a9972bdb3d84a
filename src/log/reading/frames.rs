//! Records as they are stored, for copies: backups, and the snapshots of a cluster.

use std::ops::Range;
use std::sync::Arc;

use super::compressed_blocks::{BlockCollector, CompressedBlock};
use super::scan::{Scan, ScanItem};
use super::view::View;
use crate::log::format::frame::{self, BatchFields};
use crate::log::format::pack::{ONLY_GAPS, split_frame};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::pack_status::PackStatus;
use crate::log::types::{LogError, Offset};

/// A read of frames ends with the batch or the compressed block that passes this size, and within a batch at four times
/// as much.
const READ_BYTES: usize = 2 << 20;

/// Room for such a read and the rest of a large batch. A buffer that had to double would cost a page fault for each page.
const MAX_RESERVED_BYTES: u64 = 7 << 19;

/// How a read of frames returns stored batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameForm {
    /// Each record has a frame of its own. A caller that looks at the records needs this form.
    Expanded,
    /// A batch that a copy can store as it is keeps its one frame, if the range has all of it. Only a caller that
    /// appends the frames to a copy may ask for this form.
    WholeBatches,
    /// Like `WholeBatches`, but batches of lz4 and snappy are expanded, so that the copy takes less space.
    CompactBatches,
    /// `WholeBatches` in a pack, and `CompactBatches` in a plain segment, whose batches a server may yet rewrite.
    BatchesOfPacks,
}

impl FrameForm {
    /// The form for a copy that does or doesn't keep batches of lz4 and snappy whole.
    pub(crate) const fn of_copy(keeps_fast_codecs: bool) -> FrameForm {
        if keeps_fast_codecs { FrameForm::WholeBatches } else { FrameForm::CompactBatches }
    }

    /// The form that a request with these fields asks for.
    pub(crate) const fn accepted(accepts_batches: bool, accepts_fast_codecs: bool) -> FrameForm {
        if accepts_batches { FrameForm::of_copy(accepts_fast_codecs) } else { FrameForm::Expanded }
    }
}

/// The frames of a range within one segment, tombstones too. Their checksums were verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct Frames {
    /// The frames, as `docs/internals/format-segments.md` specifies them.
    pub bytes: Vec<u8>,
    /// The offset after them.
    pub next: Offset,
    /// Whether the first one is the first of its segment.
    pub starts_segment: bool,
    /// The tag of the record before them, unless that was removed, lost or damaged. It shows whether they continue a
    /// copy.
    pub previous_tag: Option<u64>,
    /// 0 if each offset has a frame, apart from those that a cluster has truncated. Otherwise compaction may have
    /// removed records, even all, for successors below this offset, and a copy is whole only once it reaches it.
    pub compacted_to: Offset,
    /// Delete markers from the start up to this offset may have been purged; 0 if none were. A copy that may still have
    /// older values of their keys must not continue.
    pub purged_to: Offset,
    /// If this is beyond `next`, the offsets from `next` up to it are lost, too, and have tombstones like the last
    /// frame. A lost block of a compacted log may span billions of offsets, and a copy needn't read them one by one.
    pub lost_to: Offset,
    /// Whether they reach the end of their segment, if the source tells it.
    pub(crate) ends_segment: bool,
    /// The highest number of a transaction in the frames; 0 if none belongs to one. A snapshot doesn't transfer it.
    pub(crate) highest_transaction: u64,
    /// Whether some of them may be whole stored batches. Without this, a copy rejects such a frame.
    pub(crate) has_batches: bool,
    /// Whether their segment is a compressed pack. A copy then stores them compressed, too.
    pub(crate) is_compressed: bool,
    /// Whether they come from a plain segment in which stored batches make them much smaller. A copy compresses those,
    /// too, so that it takes about the space of its source.
    pub(crate) needs_compression: bool,
    /// What they count towards size limits, if they come from a pack or from stored batches. A copy then writes them
    /// into a pack, which inherits this. Otherwise they count their size.
    pub(crate) count: Option<u64>,
    /// The bounds of their times, if the source's time index covers all of them.
    pub(crate) time_bounds: Option<TimeBounds>,
    /// The base offset of their segment, if the source tells it.
    pub(crate) segment: Option<Offset>,
    /// Whether this process has read them from a directory, and so has verified their checksums itself.
    pub(crate) are_local: bool,
    /// Compressed blocks of the source that hold some of them, in order. A copy may store these as they are.
    pub(crate) blocks: Vec<CompressedBlock>,
}

impl Frames {
    /// The offset at which a copy continues after these frames.
    pub(crate) fn end(&self) -> Offset {
        self.next.max(self.lost_to)
    }

    /// The first frames of a range. `next` is beyond its start, unless it is empty.
    pub(in crate::log) fn read(
        view: &Arc<View>,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        Frames::read_into(view, range, form, None)
    }

    /// Like [`Frames::read`], for use in this process. Fills in [`Frames::blocks`].
    pub(in crate::log) fn read_locally(
        view: &Arc<View>,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        let mut collector = BlockCollector::default();
        let frames = Frames::read_into(view, range, form, Some(&mut collector))?;
        Ok(Frames { are_local: true, blocks: collector.blocks, ..frames })
    }

    fn read_into(
        view: &Arc<View>,
        range: Range<Offset>,
        form: FrameForm,
        collector: Option<&mut BlockCollector>,
    ) -> Result<Frames, LogError> {
        // The index is loaded first, since a later entry may leave out records that compaction has removed meanwhile.
        let times = view.time_index();
        let start = range.start;
        let mut scan = Scan::with_tombstones(view, start)?;
        let previous_tag = tag_before(view, start)?;
        let frames = Frames::collect(&mut scan, range, form, collector)?;
        Ok(Frames { previous_tag, time_bounds: times.bounds_of(start..frames.end()), ..frames })
    }

    /// Reads with a scan that returns tombstones and is at the range's start. Leaves out [`Frames::previous_tag`].
    pub(in crate::log) fn read_on(
        scan: &mut Scan,
        range: Range<Offset>,
    ) -> Result<Frames, LogError> {
        Frames::collect(scan, range, FrameForm::Expanded, None)
    }

    fn collect(
        scan: &mut Scan,
        range: Range<Offset>,
        form: FrameForm,
        collector: Option<&mut BlockCollector>,
    ) -> Result<Frames, LogError> {
        let mut frames = Frames { next: range.start, ..Frames::default() };
        if range.is_empty() {
            return Ok(frames);
        }

        // The numbers and the records have to come from the same file, so the scan stays in it.
        let pinned = scan.pin_segment()?.ok_or_else(|| scan.view.out_of_range(range.start))?;
        frames.starts_segment = pinned.offsets.start == range.start;
        let head = pinned.pack.unwrap_or_default();
        frames.compacted_to = head.compacted_to;
        frames.is_compressed = head.is_compressed;
        frames.purged_to = if head.purged_to > range.start { head.purged_to } else { Offset(0) };
        frames.segment = Some(pinned.offsets.start);

        let is_packed_whole = form == FrameForm::BatchesOfPacks && pinned.pack.is_some();
        let form = if is_packed_whole { FrameForm::WholeBatches } else { form };
        let filled = frames.fill(scan, range.end.min(pinned.offsets.end), form, collector);
        scan.unpin();

        let index_bytes = frames.next.since(range.start).saturating_mul(ENTRY_BYTES);
        let has_grown = |count: u64| frames.bytes.len() as u64 > (count + index_bytes) * 11 / 10;
        frames.needs_compression =
            pinned.pack.is_none() && (frames.has_batches || frames.count.is_some_and(has_grown));
        if frames.compacted_to > Offset(0) {
            let lost_end = scan.end_of_lost_block(frames.next);
            frames.lost_to = lost_end.unwrap_or_default().min(range.end);
        }
        frames.ends_segment = frames.end() >= pinned.offsets.end;

        match filled {
            // The next call reports the error.
            _ if frames.next > range.start => Ok(frames),
            Ok(()) => Err(scan.view.out_of_range(range.start)),
            Err(error) => Err(error),
        }
    }

    fn fill(
        &mut self,
        scan: &mut Scan,
        end: Offset,
        form: FrameForm,
        mut collector: Option<&mut BlockCollector>,
    ) -> Result<(), LogError> {
        let keeps_batches = form != FrameForm::Expanded && self.compacted_to <= ONLY_GAPS;
        let keeps_fast_codecs = form == FrameForm::WholeBatches;
        let takes_whole = |batch: &StoredBatch| {
            keeps_batches && batch.end() <= end && batch.is_copied_whole(keeps_fast_codecs)
        };
        let mut count = 0.0;
        while self.next < end {
            let record = match scan.next_item(takes_whole).transpose()? {
                Some(ScanItem::Record(record)) if record.offset < end => record,
                Some(ScanItem::Batch(stored)) => {
                    let n_bytes = stored.bytes.len();
                    self.push_batch(&stored, end);
                    count += n_bytes as f64 * scan.last_batch_count_ratio();
                    self.count = Some(count as u64);
                    if self.bytes.len() >= READ_BYTES {
                        break;
                    }
                    continue;
                }
                Some(ScanItem::Record(_)) | None => {
                    self.next = scan.position().min(end);
                    break;
                }
            };

            let n_bytes = record.frame_bytes;
            let BatchFields { has_more, raft_index } = record.batch();
            // A copy may drop the Raft index, and turn tombstones into a lost block.
            let stays_unchanged = raft_index == 0 && record.record_type != TYPE_LOST;
            self.reserve(end.since(self.next), n_bytes);
            self.next = record.offset.next();
            self.highest_transaction = self.highest_transaction.max(record.transaction());
            let start = self.bytes.len();
            self.bytes.extend_from_slice(scan.last_frame(n_bytes));
            if stays_unchanged
                && let Some((collector, block)) = collector.as_mut().zip(scan.last_block())
            {
                collector.note(block, start..self.bytes.len());
            }
            let ratio = scan.last_count_ratio();
            count += n_bytes as f64 * ratio.unwrap_or(1.0);
            // Only such a record may be followed by others of the same uncompressed batch.
            if ratio.is_some() && has_more {
                count += scan.expand_run(end, &mut self.bytes) as f64;
                self.next = scan.position();
            }
            // A copy would have to compress a block anew that two reads share.
            let block_end = match scan.last_block() {
                Some(block) if collector.is_some() && block.header.kind.is_compressed() => {
                    block.header.offsets.end
                }
                _ => Offset(0),
            };
            let mut is_full = is_full(self.bytes.len(), self.next, block_end, has_more);
            if !is_full && !scan.is_in_place() {
                let start = self.bytes.len();
                is_full = self.copy_run(scan, block_end, end);
                let frames = start..self.bytes.len();
                count += frames.len() as f64 * scan.last_count_ratio().unwrap_or(1.0);
                if let Some((collector, block)) = collector.as_mut().zip(scan.last_block())
                    && !frames.is_empty()
                {
                    collector.note(block, frames);
                }
            }
            if ratio.is_some() || self.count.is_some() {
                self.count = Some(count as u64);
            }
            if is_full {
                break;
            }
        }
        Ok(())
    }

    fn push_batch(&mut self, stored: &StoredFrame<'_>, end: Offset) {
        let n_expected = end.since(self.next) / stored.batch.summary.n_records;
        self.reserve(n_expected, stored.bytes.len() as u64);
        self.bytes.extend_from_slice(stored.bytes);
        self.next = stored.batch.end();
        self.has_batches = true;
    }

    /// Copies the frames of the next run at once. Returns whether the read is full.
    fn copy_run(&mut self, scan: &mut Scan, block_end: Offset, end: Offset) -> bool {
        let mut n_total = self.bytes.len();
        let mut has_ended = false;
        // A collector has to know which frames have a Raft index, so those of a pack come one by one.
        let takes_raft_index = scan.last_block().is_none();
        let n_bytes = scan.take_run(end, None, |record| {
            let BatchFields { has_more, raft_index } = record.batch();
            if has_ended || (raft_index != 0 && !takes_raft_index) {
                return false;
            }
            self.highest_transaction = self.highest_transaction.max(record.transaction());
            n_total += record.frame_bytes as usize;
            has_ended = is_full(n_total, record.offset.next(), block_end, has_more);
            true
        });
        if n_bytes > 0 {
            self.bytes.extend_from_slice(scan.last_frame(n_bytes));
            self.next = scan.position();
        }
        has_ended
    }

    /// Before the first frame, makes room for as many of its size as are expected.
    #[inline]
    fn reserve(&mut self, n_frames: u64, frame_bytes: u64) {
        if self.bytes.is_empty() {
            // The first frame may well be shorter than the average.
            let n_expected = n_frames.saturating_mul(2 * frame_bytes);
            self.bytes.reserve(n_expected.min(MAX_RESERVED_BYTES) as usize);
        }
    }
}

/// Whether a read of frames ends after `n_bytes`, just before the offset `next`. `block_end` is the end of a compressed
/// block that has to be copied whole, or 0. Outside of such a block, a read tries to end with a batch.
fn is_full(n_bytes: usize, next: Offset, block_end: Offset, has_more: bool) -> bool {
    let awaits_batch = has_more && block_end == Offset(0);
    n_bytes >= READ_BYTES * if awaits_batch { 4 } else { 1 } && next >= block_end
}

/// See [`Frames::previous_tag`].
pub(in crate::log) fn tag_before(view: &View, offset: Offset) -> Result<Option<u64>, LogError> {
    let Some(before) = offset.0.checked_sub(1).map(Offset) else { return Ok(None) };
    match view.with_record(before, |record| (record.record_type != TYPE_LOST).then(|| record.tag()))
    {
        Err(
            LogError::OutOfRange { .. }
            | LogError::Evicted { .. }
            | LogError::Corrupt(_)
            | LogError::Compacted { .. },
        ) => Ok(None),
        // A missing file must not keep the records after it from being copied.
        Err(error) if error.is_not_found() => Ok(None),
        tag => tag,
    }
}

/// Decides whether a peer's frames may stand in for a damaged range of a compacted log, and decodes them.
impl Frames {
    /// Whether a reader gets each key's newest value from a log that has the status `own` and ends at `next`, with
    /// these frames in the place of its records from `start` on.
    pub(crate) fn may_patch(&self, start: Offset, own: &PackStatus, next: Offset) -> bool {
        let clean_to = match self.bytes.is_empty() {
            true => own.clean_to,
            false => own.clean_to.min(self.compacted_to.max(start)),
        };
        // The frames before these may have come from a third node. All agree if none has purged more than this one.
        self.purged_to <= own.purged_to && own.purged_to <= clean_to && self.compacted_to <= next
    }

    /// The records. An item is `None` if its frame is damaged, a tombstone, or a whole stored batch.
    pub(crate) fn records(&self) -> impl Iterator<Item = Option<RecordRef<'_>>> {
        let mut rest = &self.bytes[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let Ok((first, after)) = split_frame(std::mem::take(&mut rest)) else {
                return Some(None);
            };
            rest = after;
            Some(frame::decode(first).ok().filter(|record| record.record_type != TYPE_LOST))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_never_hides_a_delete_or_the_newest_value() {
        // The log ends at 100, is clean to 50, and is damaged from 10 on.
        for (own_purged_to, compacted_to, purged_to, is_safe) in [
            (0, 0, 0, true),
            (0, 100, 0, true),
            (40, 60, 40, true),
            (10, 0, 0, true),
            // The successor of a removed record may be beyond this log.
            (0, 101, 0, false),
            // This log may have a value whose marker the peer has purged.
            (40, 90, 60, false),
            // The peer may have a value whose marker this log has purged.
            (40, 30, 0, false),
            (40, 0, 0, false),
        ] {
            let mut own = PackStatus { clean_to: Offset(50), ..PackStatus::default() };
            own.purged_to = Offset(own_purged_to);
            let mut frames = Frames { bytes: vec![1], ..Frames::default() };
            frames.compacted_to = Offset(compacted_to);
            frames.purged_to = Offset(purged_to);
            let may_patch = frames.may_patch(Offset(10), &own, Offset(100));
            assert_eq!(may_patch, is_safe, "{own:?} {frames:?}");
        }
    }
}
