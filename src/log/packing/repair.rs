//! Writes a damaged segment anew, as a pack. Each *part* of it comes from the segment itself, or from a peer.
//!
//! Nodes seal and compact independently, so a peer's part may lack records that this node has, and have records that
//! this node has removed. These rules keep the log's content the same for every reader:
//!
//! 1. The parts cover all offsets of the segment that the cluster hasn't truncated.
//! 2. A peer's record equals this node's, wherever this node can read its own.
//! 3. The pack's `compacted_to` is the highest one of the old segment and the parts. Each part with records is compacted
//!    that far, or begins after it. Otherwise the pack could have a value whose successor is gone.
//! 4. The earlier segments are compacted up to the pack's `purged_to`, and the pack up to that of the later ones.
//!    Otherwise one of them could have a value whose delete marker another lacks.
//! 5. The pack counts no more towards a size limit than the old segment did. The count of a withheld segment is
//!    unknown, so its pack takes the count that the peers send.
//!
//! A withheld segment may stand for many lost ones, and retention frees only whole segments. So its pack ends where a
//! peer's segment does. The later offsets stay withheld, and get a repair of their own.
//!
//! `log/node/replica/maintenance.rs` adds the rules that concern a node's checkpoint.

use std::ops::Range;
use std::sync::Arc;

use super::control::PassControl;
use super::frame_copy::copy_frames;
use super::new_pack::{NewPack, verify};
use super::repair_error::RepairError;
use crate::log::format::frame;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::{ONLY_GAPS, PackHead, split_frame};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::reading::frames::{Frames, tag_before};
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::segment::pack::Pack;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::segment::{Segment, SegmentExtent};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// What identifies a sealed segment, even after its log was closed and opened again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OldSegment {
    base: Offset,
    extent: SegmentExtent,
    /// The default for a plain segment.
    head: PackHead,
    count: u64,
    is_withheld: bool,
}

impl OldSegment {
    fn of(segment: &Segment) -> OldSegment {
        OldSegment {
            base: segment.base,
            extent: segment.extent(),
            head: segment.pack.as_deref().copied().unwrap_or_default(),
            count: segment.counted_bytes(),
            is_withheld: segment.is_withheld(),
        }
    }

    fn end(&self) -> Offset {
        self.base.plus(self.extent.n_records)
    }

    fn find_in(&self, view: &View) -> Result<Arc<Segment>, RepairError> {
        match view.segments().holding(self.base) {
            Some(segment) if OldSegment::of(segment) == *self => Ok(Arc::clone(segment)),
            _ => Err(RepairError::Changed),
        }
    }
}

/// Where the pack of a withheld segment may end early.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct EarlyEnd {
    /// The pack has to go beyond this offset, because it replaces a store that may have the records up to there.
    pub(in crate::log) after: Offset,
    /// The size at which it ends even if the peer's segment doesn't.
    pub(in crate::log) max_bytes: u64,
}

/// A repair that still lacks some parts. Dropping it deletes its file.
#[derive(Debug)]
pub(crate) struct SegmentRepair {
    old: OldSegment,
    new: NewPack,
    /// Where the pack is to end.
    end: Offset,
    pub(in crate::log) early_end: Option<EarlyEnd>,
    /// The offset up to which all parts so far are compacted.
    clean_to: Offset,
    /// The newest timestamp that the old segment has shown. A peer may have removed that record.
    last_timestamp_us: u64,
    /// The size up to which the file has been granted space.
    reserved_bytes: u64,
    /// Reads the parts that come from the old segment.
    copying: ForwardScan,
    /// Reads the old segment's records for rule 2. Unlike a copy, it takes the intact sections of a damaged batch.
    comparing: ForwardScan,
}

/// A pack that is complete and durable, and may take the place of the damaged segment.
#[derive(Debug)]
pub(crate) struct RepairedSegment {
    old: OldSegment,
    pub(in crate::log) new: NewPack,
    pub(in crate::log) pack: Pack,
}

impl SegmentRepair {
    /// Begins a pack in `dir` that has the records of a sealed segment from `start` on.
    pub(in crate::log) fn begin(
        dir: &LogDir,
        segment: &Segment,
        start: Offset,
        compresses: bool,
        layout: PackLayout,
        now_us: u64,
    ) -> Result<SegmentRepair, LogError> {
        let old = OldSegment::of(segment);
        let head = PackHead {
            is_compressed: compresses || old.head.is_compressed,
            base: old.base,
            written_us: now_us,
            count: None,
            ..old.head
        };
        let mut new = NewPack::create(dir, head, layout)?;
        // `finish` reads the file back by itself, once it has left the page cache.
        new.source = FrameSource::Own;
        new.writer.flushes_itself = false;
        new.writer.extend_to(start);

        Ok(SegmentRepair {
            old,
            new,
            end: old.end(),
            early_end: None,
            clean_to: Offset(u64::MAX),
            last_timestamp_us: old.head.last_timestamp_us,
            reserved_bytes: 0,
            copying: ForwardScan::default(),
            comparing: ForwardScan::default(),
        })
    }

    /// The offsets that no part has covered yet.
    pub(crate) fn missing(&self) -> Range<Offset> {
        self.new.head().end..self.end
    }

    /// How far a peer has to have compacted the log.
    pub(crate) const fn min_compacted_to(&self) -> Offset {
        self.old.head.compacted_to
    }

    /// Adds the next part: the frames of a peer, or else those that the segment itself can still deliver.
    pub(in crate::log) fn add(
        &mut self,
        view: &Arc<View>,
        of_peer: Option<Frames>,
    ) -> Result<(), RepairError> {
        self.old.find_in(view)?;
        let missing = self.missing();
        let start = missing.start;
        let is_own = of_peer.is_none();
        let frames = of_peer.or_else(|| self.copying.frames(view, start, missing.end));
        let mut frames = frames.ok_or(RepairError::Unreadable(start))?;
        let records = decode_all(&frames, &missing)?;
        let clean_to = self.check_compaction(&frames)?;
        if !is_own {
            self.compare(view, &frames, &records)?;
        }
        frames.purged_to = frames.purged_to.min(missing.end);
        self.clean_to = clean_to;
        let path = self.new.store_path().to_owned();
        let writer = &mut self.new.writer;
        writer.head.compacted_to = writer.head.compacted_to.max(frames.compacted_to);
        // The records of stored batches arrive expanded, and would otherwise take many times their space.
        writer.head.is_compressed |= frames.is_compressed || frames.needs_compression;
        let ends_batch = copy_frames(writer, &path, &frames, false, FrameSource::Foreign)?;

        let head = &mut writer.head;
        if let Some(EarlyEnd { after, max_bytes }) = self.early_end
            && head.end > after
            && (frames.ends_segment || ends_batch && head.table_position >= max_bytes)
        {
            self.end = head.end;
            head.purged_to = head.purged_to.min(head.end);
        }
        Ok(())
    }

    /// Checks rule 3 for the next part. Returns the offset up to which all parts are compacted with it.
    fn check_compaction(&self, frames: &Frames) -> Result<Offset, RepairError> {
        let of_part = if frames.bytes.is_empty() {
            Offset(u64::MAX)
        } else {
            // No record has a successor below `ONLY_GAPS`, so all parts are compacted that far.
            frames.compacted_to.max(self.missing().start).max(ONLY_GAPS)
        };
        if of_part < self.min_compacted_to() {
            return Err(RepairError::PeersBehind(self.min_compacted_to()));
        }
        let clean_to = self.clean_to.min(of_part);
        if clean_to < self.new.head().compacted_to.max(frames.compacted_to) {
            return Err(RepairError::MixedCompaction);
        }
        Ok(clean_to)
    }

    /// Checks rule 2 for the `records` of a peer's `frames`.
    fn compare(
        &mut self,
        view: &Arc<View>,
        frames: &Frames,
        records: &[RecordRef<'_>],
    ) -> Result<(), RepairError> {
        let start = self.missing().start;
        let previous_tags = self.comparing.begin_at(view, start).zip(frames.previous_tag);
        if previous_tags.is_some_and(|(own, theirs)| own != theirs) {
            return Err(RepairError::OtherRecord(Offset(start.0 - 1)));
        }
        self.comparing.read_to(frames.next, |own| {
            let found = records.binary_search_by_key(&own.offset, |theirs| theirs.offset);
            if found.is_ok_and(|number| records[number].tag() != own.tag()) {
                return Err(RepairError::OtherRecord(own.offset));
            }
            self.last_timestamp_us = self.last_timestamp_us.max(own.timestamp_us.unwrap_or(0));
            Ok(())
        })
    }

    /// Writes the finished blocks, if `control` has space for them.
    pub(crate) fn flush(&mut self, control: &mut dyn PassControl) -> Result<(), RepairError> {
        self.reserve(self.new.head().table_position, control)?;
        Ok(self.new.writer.flush().map_err(|error| self.new.write_failed(error))?)
    }

    fn reserve(
        &mut self,
        file_bytes: u64,
        control: &mut dyn PassControl,
    ) -> Result<(), RepairError> {
        if file_bytes - self.reserved_bytes > control.free_bytes() {
            return Err(RepairError::NoSpace(self.expected_bytes(file_bytes)));
        }
        self.reserved_bytes = file_bytes;
        control.set_temporary_bytes(file_bytes);
        Ok(())
    }

    /// The size that the pack will probably reach, if the parts so far take `file_bytes`. Stored batches may take more
    /// space than they did. The records of a compacted segment are spread too unevenly to extrapolate.
    fn expected_bytes(&self, file_bytes: u64) -> u64 {
        let n_covered = self.missing().start.since(self.old.base).max(1);
        let n_offsets =
            if self.old.head.has_gaps() { n_covered } else { self.old.extent.n_records };
        let extrapolated = u128::from(file_bytes) * u128::from(n_offsets) / u128::from(n_covered);
        self.old.extent.end.max(extrapolated.try_into().unwrap_or(u64::MAX))
    }

    /// Completes the pack, syncs it, and reads it back from the disk, which has just lost data.
    pub(crate) fn finish(
        mut self,
        control: &mut dyn PassControl,
    ) -> Result<RepairedSegment, RepairError> {
        let file_bytes = self.new.writer.end_blocks();
        let file_bytes = file_bytes.map_err(|error| self.new.write_failed(error))?;
        self.reserve(file_bytes, control)?;
        let SegmentRepair { old, mut new, last_timestamp_us, .. } = self;
        new.note_time(last_timestamp_us);
        let head = &mut new.writer.head;
        if old.head.first_timestamp_us > 0 {
            head.first_timestamp_us = head.first_timestamp_us.min(old.head.first_timestamp_us);
        }
        if !old.is_withheld {
            head.count = head.count.map(|inherited| inherited.min(old.count));
        }
        let pack = new.finish()?;
        // A file system without this call is read through its cache.
        let _ = pack.store.evict(0..pack.len);
        verify(&pack, &new.writer)
            .map_err(|error| LogError::io("verify", new.store_path(), error))?;
        Ok(RepairedSegment { old, new, pack })
    }
}

/// The records of a part that begins with the `missing` offsets. Checks rule 1.
fn decode_all<'a>(
    frames: &'a Frames,
    missing: &Range<Offset>,
) -> Result<Vec<RecordRef<'a>>, RepairError> {
    let unreadable = || RepairError::Unreadable(missing.start);
    let mut records = Vec::new();
    let mut rest = &frames.bytes[..];
    while !rest.is_empty() {
        let (bytes, after) = split_frame(rest).map_err(|_| unreadable())?;
        let record = frame::decode(bytes).map_err(|_| unreadable())?;
        if record.checksum.is_none() {
            return Err(RepairError::NoChecksum(record.offset));
        }
        records.push(record);
        rest = after;
    }
    // Without compaction, a gap means that the peer has applied a truncation which this node hasn't.
    let is_whole = frames.compacted_to > Offset(0)
        || records.len() as u64 == frames.end().since(missing.start);
    if !is_whole || frames.next <= missing.start || frames.end() > missing.end {
        return Err(unreadable());
    }
    Ok(records)
}

impl RepairedSegment {
    /// The offset up to which the pack is compacted, if that is further than the old segment was.
    pub(in crate::log) fn newly_compacted_to(&self) -> Option<Offset> {
        let compacted_to = self.pack.head.compacted_to;
        (compacted_to > self.old.head.compacted_to.max(ONLY_GAPS)).then_some(compacted_to)
    }

    /// Whether the node had no records there that the pack could take away from a reader.
    pub(in crate::log) const fn replaces_withheld(&self) -> bool {
        self.old.is_withheld
    }

    /// The offsets of the old segment that come after the pack, and stay withheld.
    pub(in crate::log) fn rest(&self) -> Range<Offset> {
        self.pack.head.end..self.old.end()
    }

    /// Returns the segment that the pack is to replace. Checks rule 4.
    pub(in crate::log) fn find_input(&self, view: &View) -> Result<Arc<Segment>, RepairError> {
        let input = self.old.find_in(view)?;
        let segments = view.segments();
        let later = segments.iter().filter(|it| it.base > input.base);
        let purged_to = later.filter_map(|it| Some(it.pack.as_ref()?.purged_to)).max();
        if let Some(purged_to) = purged_to.filter(|it| *it > self.pack.head.clean_to()) {
            return Err(RepairError::PeersBehind(purged_to));
        }
        let earlier = segments.iter().filter(|it| it.base < input.base);
        let clean_to = |it: &Arc<Segment>| it.pack.as_ref().map_or(it.base, |head| head.clean_to());
        let unclean = earlier.filter(|it| clean_to(it) < self.pack.head.purged_to);
        let bases = Vec::from_iter(unclean.map(|segment| segment.base));
        if bases.is_empty() { Ok(input) } else { Err(RepairError::NeedsEarlierSegments(bases)) }
    }
}

// A scan of a damaged segment that lasts from one part of a repair to the next.
//
// A new scan has to search for its first record: through all damage around it, and from the segment's start if the
// index or the pack's table is damaged, too. With a new scan for each part, a repair would take quadratic time.

/// Offsets have to be asked for in ascending order. Each instance is either for frames or for records.
#[derive(Debug, Default)]
pub(super) struct ForwardScan {
    /// `None` before the first use, and once the scan can't go on.
    scan: Option<Scan>,
    /// The end of the damage that the scan has skipped last.
    skipped_to: Option<Offset>,
    /// The offset after the last record that was read, and the tag of that record.
    last: Option<(Offset, u64)>,
}

impl ForwardScan {
    /// The frames from `start` on, up to the next damage or at most to `end`. `None` if `start` is damaged.
    pub(super) fn frames(
        &mut self,
        view: &Arc<View>,
        start: Offset,
        end: Offset,
    ) -> Option<Frames> {
        if !self.move_to(start) {
            self.scan = Scan::with_tombstones(view, start).ok();
        }
        let scan = self.scan.as_mut().filter(|scan| scan.position() == start)?;
        Frames::read_on(scan, start..end).ok()
    }

    /// Prepares [`ForwardScan::read_to`] to begin at `start`. Returns the tag of the record before, if that is intact.
    pub(super) fn begin_at(&mut self, view: &Arc<View>, start: Offset) -> Option<u64> {
        if self.move_to(start) {
            return self.last.filter(|(next, _)| *next == start).map(|(_, tag)| tag);
        }
        self.scan = Scan::uncached(view, start).ok();
        tag_before(view, start).unwrap_or_default()
    }

    /// Passes the records before `start`. Returns `false`, and forgets the scan, if a new one is needed.
    fn move_to(&mut self, start: Offset) -> bool {
        let has_moved = self.read_to(start, |_| Ok(())).is_ok();
        let position = self.scan.as_ref().map(Scan::position);
        if has_moved && position.is_some_and(|at| at == start || Some(at) == self.skipped_to) {
            return true;
        }
        *self = ForwardScan::default();
        false
    }

    /// Calls `on_record` for the intact records before `end`.
    pub(super) fn read_to(
        &mut self,
        end: Offset,
        mut on_record: impl FnMut(&RecordRef<'_>) -> Result<(), RepairError>,
    ) -> Result<(), RepairError> {
        let Some(mut scan) = self.scan.take() else { return Ok(()) };
        while scan.position() < end {
            match scan.next_record() {
                Some(Ok(record)) if record.offset < end && record.record_type != TYPE_LOST => {
                    self.last = Some((record.offset.next(), record.tag()));
                    on_record(&record)?;
                }
                Some(Err(LogError::Corrupt(_))) => match scan.skip_corrupt() {
                    Ok(skipped) if !skipped.is_empty() => self.skipped_to = Some(skipped.end),
                    _ => return Ok(()),
                },
                // A later record can't be put back, a lost block may have billions of tombstones, and nothing shows
                // where a sector ends that can't be read.
                Some(Ok(_) | Err(_)) | None => return Ok(()),
            }
        }
        self.scan = Some(scan);
        Ok(())
    }
}
