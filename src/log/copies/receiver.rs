//! Appends the frames of another log to a copy: a backup, or that of a snapshot.
//!
//! Frames that the source has compacted or compressed are written straight into packs. They never lie unpacked on the
//! disk, so a copy needs about the space of its source, however many logs there are. Those packs inherit the count of
//! the frames, so a size limit keeps as much of the copy as of its source.
//!
//! Two rules hold for each response, since a source goes on packing and may be replaced by a peer:
//! 1. A copy continues only if the source has purged no delete marker beyond the copy's `clean_to`. Otherwise it is
//!    *stale*: it may hold a value whose marker it will never see.
//! 2. A copy is *whole* only once it reaches the highest `compacted_to` in it. Before that, a key may have neither its
//!    old value nor its new one.

use std::iter;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::log::format::compression::Effort;
use crate::log::format::frame;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::split_frame;
use crate::log::format::record::TYPE_LOST;
use crate::log::format::stored_batch::StoredFrame;
use crate::log::log::Log;
use crate::log::log::producers::transfer;
use crate::log::packing::new_pack::NewPack;
use crate::log::packing::options::PackOptions;
use crate::log::reading::frames::Frames;
use crate::log::reading::segment_size::share;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::types::{LogError, Offset};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

/// A tombstone has only a few numbers, so its frame is shorter than this.
const MAX_TOMBSTONE_BYTES: usize = 80;

/// The frames in `bytes`, up to the first one whose length is wrong. Nothing else is verified.
fn each_frame(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    iter::from_fn(move || {
        let frame;
        (frame, bytes) = split_frame(bytes).ok()?;
        Some(frame)
    })
}

/// The length of frames before compression. A whole batch counts with that of its records.
fn plain_bytes(bytes: &[u8]) -> u64 {
    let of_frame = |frame: &[u8]| {
        StoredFrame::decode(frame).map_or(frame.len(), |it| it.batch.summary.plain_bytes) as u64
    };
    each_frame(bytes).map(of_frame).sum()
}

/// What a copy has to know about the frames that it writes into a pack.
#[derive(Debug)]
pub(in crate::log) struct FramesSummary {
    /// How many of the records are tombstones, which stand for lost ones.
    pub(in crate::log) n_lost: u64,
    /// The tag of the record just before the end of the frames, unless that was removed or lost.
    pub(in crate::log) last_tag: Option<u64>,
}

impl Frames {
    /// Whether a copy has to write them into a pack.
    pub(in crate::log) fn need_a_pack(&self) -> bool {
        self.count.is_some() || self.is_compressed || self.compacted_to > Offset(0)
    }

    /// The number of records in verified frames that were requested from `start` on.
    pub(crate) fn n_records(&self, start: Offset) -> u64 {
        let in_frame = |frame: &[u8]| {
            StoredFrame::decode_verified(frame).map_or(1, |it| it.batch.summary.n_records)
        };
        match self.compacted_to {
            Offset(0) => self.next.since(start),
            _ => each_frame(&self.bytes).map(in_frame).sum::<u64>() + self.end().since(self.next),
        }
    }

    /// Whether the first of these verified frames has the record at `offset`, and not a later one or a tombstone.
    pub(crate) fn begin_with(&self, offset: Offset) -> bool {
        match each_frame(&self.bytes).next().and_then(StoredFrame::decode_verified) {
            Some(stored) => stored.batch.offset == offset,
            None => self.records().next().flatten().is_some_and(|it| it.offset == offset),
        }
    }

    /// Summarizes the frames in one pass. Rejects them if they end with a whole batch that can't be expanded, since the
    /// next response could then not be checked.
    pub(in crate::log) fn summary(&self) -> Result<FramesSummary, LogError> {
        let mut n_lost = self.end().since(self.next);
        let mut last = None;
        for frame in each_frame(&self.bytes) {
            // Only short frames are decoded, since this is asked of all that a backup copies.
            let is_tombstone = frame.len() <= MAX_TOMBSTONE_BYTES
                && frame::decode_with(frame, true).is_ok_and(|it| it.record_type == TYPE_LOST);
            n_lost += u64::from(is_tombstone);
            last = Some(frame);
        }

        let tag_of = |frame: &[u8]| {
            let record = frame::decode(frame).ok()?;
            (record.offset.next() == self.end() && record.record_type != TYPE_LOST)
                .then(|| record.tag())
        };
        let Some(stored) = last.and_then(StoredFrame::decode) else {
            return Ok(FramesSummary { n_lost, last_tag: last.and_then(tag_of) });
        };
        let expansion = stored.expand().map_err(|reason| {
            let reason = format!("record {} can't be read: {reason}", stored.batch.offset);
            LogError::EntryRefused { index: 0, reason }
        })?;
        let last_tag = each_frame(&expansion.frames).last().and_then(tag_of);
        Ok(FramesSummary { n_lost, last_tag })
    }

    /// Drops the first frame whose transaction has `number` or a higher one, and all frames after it. Returns whether
    /// there was one.
    pub(crate) fn stop_at_transaction(&mut self, number: u64) -> bool {
        if self.highest_transaction < number {
            return false;
        }
        let mut rest = &self.bytes[..];
        while let Ok((bytes, after)) = split_frame(rest) {
            // A damaged frame stays, so that the copy rejects it. A whole batch belongs to no transaction.
            if let Some(record) = frame::decode(bytes).ok().filter(|it| it.transaction() >= number)
            {
                self.next = record.offset;
                self.lost_to = Offset(0);
                let n_kept = self.bytes.len() - rest.len();
                let kept_bytes = plain_bytes(&self.bytes[..n_kept]);
                self.count = self.count.map(|it| share(it, kept_bytes, plain_bytes(&self.bytes)));
                self.bytes.truncate(n_kept);
                self.blocks.retain(|block| block.frames.end <= n_kept);
                return true;
            }
            rest = after;
        }
        false
    }
}

/// The only writer of a copy.
#[derive(Debug)]
pub(in crate::log) struct Receiver {
    /// The pack that is being written. The log gets it when it ends.
    pack: Option<NewPack>,
    pub(in crate::log) log: Arc<Log>,
    buffer: WriteBuffer,
    /// Whether all sealed segments are compressed, including those that the source hasn't compressed.
    pub(in crate::log) compresses: bool,
    /// Whether the copy takes batches of lz4 and snappy whole. Its owner asks the source for that form.
    pub(in crate::log) keeps_fast_codecs: bool,
    pub(in crate::log) layout: PackLayout,
    /// Whether the frames lose their Raft index.
    pub(in crate::log) is_standalone: bool,
    /// Foreign frames are verified, and their packs are read back and decoded before the log gets them.
    pub(in crate::log) source: FrameSource,
}

impl Receiver {
    pub(in crate::log) fn new(log: Arc<Log>) -> Receiver {
        let buffer = WriteBuffer::default();
        Receiver {
            pack: None,
            log,
            buffer,
            compresses: false,
            keeps_fast_codecs: false,
            layout: PackLayout::default(),
            is_standalone: false,
            source: FrameSource::Foreign,
        }
    }

    /// The offset at which the next frames have to begin.
    pub(in crate::log) fn next(&self) -> Offset {
        self.pack.as_ref().map_or_else(|| self.log.append_offset(), |pack| pack.head().end)
    }

    /// The size of the frames in the pack that is being written, or else in the active segment.
    pub(in crate::log) fn newest_bytes(&self) -> u64 {
        let of_active = || self.log.view().segments().last().map_or(0, |it| it.frame_bytes());
        self.pack.as_ref().map_or_else(of_active, |pack| pack.head().frame_bytes)
    }

    /// Whether these frames must not continue the copy: rule 1.
    pub(in crate::log) fn is_stale_for(&self, frames: &Frames) -> bool {
        self.is_stale_from(Offset(0), frames)
    }

    /// Rule 1 for the segments that have offsets from `start` on.
    pub(in crate::log) fn is_stale_from(&self, start: Offset, frames: &Frames) -> bool {
        let head = self.pack.as_ref().map(NewPack::head).filter(|head| head.end > start);
        let of_pack = head.map_or(Offset(u64::MAX), |head| head.clean_to());
        frames.purged_to > Offset(0)
            && frames.purged_to > self.log.view().segments().clean_to_from(start).min(of_pack)
    }

    /// The offset that the copy has to reach to be whole: rule 2.
    pub(in crate::log) fn whole_at(&self) -> Offset {
        let of_pack = self.pack.as_ref().map_or(Offset(0), |pack| pack.head().compacted_to);
        self.log.pack_status().compacted_to.max(of_pack)
    }

    /// Checks frames that continue the copy, and appends them. The caller has checked rule 1.
    pub(in crate::log) fn append(&mut self, frames: &Frames) -> Result<(), LogError> {
        if frames.need_a_pack() {
            self.append_packed(frames)
        } else {
            self.append_plain(frames).map(drop)
        }
    }

    /// Like [`Receiver::append`], but writes into a pack even if the frames come from a plain segment.
    pub(in crate::log) fn append_packed(&mut self, frames: &Frames) -> Result<(), LogError> {
        // `needs_compression` may change from one response to the next, which must not give each a pack of its own.
        let stays_compressed = !frames.starts_segment
            && self.pack.as_ref().is_some_and(|pack| pack.head().is_compressed);
        let compresses =
            self.compresses || frames.is_compressed || frames.needs_compression || stays_compressed;
        if let Some(head) = self.pack.as_ref().map(NewPack::head) {
            let is_other =
                head.compacted_to != frames.compacted_to || head.is_compressed != compresses;
            // A peer tells only where its compacted segments begin, so other packs need a limit.
            let is_full = head.compacted_to == Offset(0)
                && head.frame_bytes + frames.bytes.len() as u64 > self.log.config().segment_bytes;
            if frames.starts_segment || is_other || is_full {
                self.end_pack()?;
            }
        }

        // If nobody has asked for compression, it only has to keep the copy as small as its source.
        let is_asked_for = self.compresses || frames.is_compressed;
        let effort = if is_asked_for { Effort::Usual } else { Effort::Low };
        let layout = PackLayout { effort, ..self.layout };
        let mut pack = match self.pack.take() {
            Some(pack) => pack,
            None => self.log.begin_pack(compresses, frames.compacted_to, layout)?,
        };
        pack.source = self.source;
        // A pack that has taken only some of the frames is dropped.
        pack.put_copied(frames, self.is_standalone)?;
        debug_assert!(
            pack.head().compacted_to >= frames.compacted_to
                && pack.head().purged_to >= frames.purged_to,
            "the copy would hide what its source has compacted"
        );
        self.pack = Some(pack);
        Ok(())
    }

    /// Like [`Receiver::append`], for frames that need no pack. Returns how many of their records are lost.
    pub(in crate::log) fn append_plain(&mut self, frames: &Frames) -> Result<u64, LogError> {
        self.end_pack()?;
        let source = if frames.are_local { FrameSource::Own } else { self.source };
        let mut batch = ReceivedBatch::copied(&frames.bytes, None, source)?;
        batch.is_standalone = self.is_standalone;
        let active = |log: &Log| log.view().segments().last().map(|active| active.base);
        let before = active(&self.log);
        if frames.starts_segment {
            self.log.seal()?;
        }
        self.log.append_received(&batch, &mut self.buffer)?;
        if self.compresses && active(&self.log) > before {
            self.log.commit(self.log.append_offset());
            let options =
                PackOptions { compress: true, layout: self.layout, ..PackOptions::default() };
            self.log.pack_in_layout(&options, &mut |_| ControlFlow::Continue(()))?;
        }
        Ok(batch.n_lost)
    }

    /// Ends the open pack, and returns whether the copy needs the producer table of its source.
    pub(in crate::log) fn prepare_for_producers(&mut self) -> Result<bool, LogError> {
        self.end_pack()?;
        transfer::is_needed(&self.log)
    }

    /// Saves the producer table of the source, after the last frames.
    pub(in crate::log) fn save_producers(&mut self, table: &[u8]) -> Result<(), LogError> {
        self.end_pack()?;
        transfer::import(&self.log, table)
    }

    /// Frees the memory that the largest append has taken.
    pub(in crate::log) fn free_buffer(&mut self) {
        self.buffer = WriteBuffer::default();
    }

    /// Adds the pack that is being written to the log, durably.
    pub(in crate::log) fn end_pack(&mut self) -> Result<(), LogError> {
        self.pack.take().map_or(Ok(()), |pack| self.log.append_pack(pack))
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::log::{Append, LogConfig, NewRecord};

    #[test]
    fn a_pack_that_is_not_compacted_rejects_frames_with_a_gap() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [source, copy] =
            dirs.each_ref().map(|dir| Log::open(dir.path(), LogConfig::default()).unwrap());
        source.append(&Append::new(&[NewRecord::new(b"a"), NewRecord::new(b"b")])).unwrap();
        let mut copy = Receiver::new(Arc::new(copy));
        let appended = copy.append_packed(&source.read_frames(Offset(1)..Offset(2)).unwrap());
        assert!(matches!(appended, Err(LogError::EntryRefused { .. })), "{appended:?}");
        assert_eq!(copy.next(), Offset(0));
    }

    #[test]
    #[ignore = "slow; .ci/run runs it"]
    fn a_lost_block_of_billions_of_offsets_is_copied_with_one_response() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [source, copy] =
            dirs.each_ref().map(|dir| Log::open(dir.path(), LogConfig::default()).unwrap());
        let end = Offset(5_000_000_000);
        let mut pack = source.begin_pack(false, end, PackLayout::default()).unwrap();
        pack.put_copied(&Frames { lost_to: end, ..Frames::default() }, true).unwrap();
        source.append_pack(pack).unwrap();

        let mut copy = Receiver::new(Arc::new(copy));
        // The first copy ends within the block.
        for end in [Offset(1_000_000), end] {
            copy.append(&source.read_frames(copy.next()..end).unwrap()).unwrap();
            assert_eq!(copy.next(), end);
        }
        copy.end_pack().unwrap();
        let mut scan = copy.log.scan(Offset(0)).unwrap();
        assert!(scan.next_record().is_none());
        assert_eq!(scan.take_lost(), [Range { start: Offset(0), end }]);
    }
}
