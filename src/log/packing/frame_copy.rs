//! Writes the frames of another log into a pack.
//!
//! Frames are encoded and compressed anew, unless they come with a compressed block that the pack can take as it is.
//! A whole stored batch becomes a block of its own, in which the producer's bytes stay as they are.

use std::io;
use std::path::Path;

use crate::log::format::frame::{self, BatchFields, MAX_OVERHEAD_BYTES, Stamp};
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::split_frame;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::reading::compressed_blocks::CompressedBlock;
use crate::log::reading::frames::Frames;
use crate::log::segment::pack::writer::PackWriter;
use crate::log::types::{LogError, Offset};

/// Does the work of [`NewPack::put_copied`](super::new_pack::NewPack::put_copied) for any writer. Returns whether the
/// last frame is the last of its batch.
pub(in crate::log) fn copy_frames(
    writer: &mut PackWriter,
    path: &Path,
    frames: &Frames,
    is_standalone: bool,
    source: FrameSource,
) -> Result<bool, LogError> {
    let mut copy = FrameCopy { writer, path, frames, is_standalone, source, ends_batch: true };
    let mut n_copied = 0;
    for block in &frames.blocks {
        copy.encode_again(&frames.bytes[n_copied..block.frames.start])?;
        copy.put_block(block)?;
        n_copied = block.frames.end;
    }
    copy.encode_again(&frames.bytes[n_copied..])?;
    let ends_batch = copy.ends_batch;
    writer.inherit(frames.count.unwrap_or(frames.bytes.len() as u64));
    writer.extend_to(frames.next);
    writer.put_lost(frames.next..frames.end()).map_err(|error| write_failed(path, error))?;
    writer.head.purged_to = writer.head.purged_to.max(frames.purged_to);
    Ok(ends_batch)
}

/// The state of [`copy_frames`].
struct FrameCopy<'a> {
    writer: &'a mut PackWriter,
    path: &'a Path,
    frames: &'a Frames,
    is_standalone: bool,
    source: FrameSource,
    ends_batch: bool,
}

impl FrameCopy<'_> {
    fn encode_again(&mut self, mut rest: &[u8]) -> Result<(), LogError> {
        let mut encoded = Vec::new();
        while !rest.is_empty() {
            if let Some(stored) = self.batch_at(rest) {
                self.put_batch(&stored)?;
                rest = &rest[stored.bytes.len()..];
                continue;
            }
            let record = self.decode_first(rest, self.source == FrameSource::Own)?;
            encoded.resize((record.frame_bytes + MAX_OVERHEAD_BYTES) as usize, 0);
            let stamp = self.stamp(&record);
            let n_bytes = frame::encode_again(&mut encoded, &record, &stamp);
            let stamped = RecordRef { unsynced: stamp.unsynced, ..record };
            let written = self.writer.put(&stamped, &encoded[..n_bytes]);
            written.map_err(|error| write_failed(self.path, error))?;
            rest = &rest[record.frame_bytes as usize..];
        }
        Ok(())
    }

    /// The whole stored batch with which `bytes` begin. Any other batch, and a damaged one, is left to
    /// [`FrameCopy::decode_first`], which rejects it.
    #[inline]
    fn batch_at<'b>(&self, bytes: &'b [u8]) -> Option<StoredFrame<'b>> {
        if !self.frames.has_batches {
            return None;
        }
        let (frame, _) = split_frame(bytes).ok()?;
        StoredFrame::decode(frame).filter(|stored| stored.batch.is_copied_whole(true))
    }

    /// Adds a stored batch, with the header fields that its first record would get.
    fn put_batch(&mut self, stored: &StoredFrame<'_>) -> Result<(), LogError> {
        let own = stored.batch;
        let head = &self.writer.head;
        if own.timestamp_us < head.last_timestamp_us
            || own.offset < head.end
            || own.end() > self.frames.next
        {
            return Err(out_of_order(own.offset));
        }
        let batch = StoredBatch {
            unsynced: self.unsynced(own.offset, own.unsynced),
            raft_index: self.raft_index(own.raft_index),
            ..own
        };
        let bytes: Vec<u8> = batch.encode(stored.compressed, stored.sections).concat();
        self.ends_batch = true;
        let written = self.writer.put_batch(&StoredFrame { batch, bytes: &bytes, ..*stored });
        written.map_err(|error| write_failed(self.path, error))
    }

    /// Adds the frames of one block. This process has verified them, after it had decoded them from that block.
    fn put_block(&mut self, block: &CompressedBlock) -> Result<(), LogError> {
        let frames = self.frames;
        let mut rest = &frames.bytes[block.frames.clone()];
        let first = self.decode_first(rest, true)?;
        if first.unsynced > self.writer.max_unsynced(first.offset)
            || !self.writer.accepts(block.kind)
        {
            return self.encode_again(rest);
        }
        let path = self.path;
        let failed = |error| write_failed(path, error);
        self.writer.begin_block().map_err(failed)?;
        while !rest.is_empty() {
            let record = self.decode_first(rest, true)?;
            let (frame, after) = rest.split_at(record.frame_bytes as usize);
            self.writer.add_to_block(&record, frame).map_err(failed)?;
            rest = after;
        }
        self.writer.end_copied_block(block.kind, &block.data).map_err(failed)
    }

    /// Decodes the frame with which `bytes` begin, and checks that its record may be the next one in the pack.
    #[inline(always)]
    fn decode_first<'b>(
        &mut self,
        bytes: &'b [u8],
        is_checked: bool,
    ) -> Result<RecordRef<'b>, LogError> {
        let record = split_frame(bytes).and_then(|(it, _)| frame::decode_with(it, is_checked));
        let record =
            record.map_err(|reason| rejected(format!("a record can't be read: {reason}")))?;
        let head = &self.writer.head;
        // Timestamps must not decrease, but the placeholders for lost records are exempt. Suppose that an earlier
        // fetch copied the first half of a block, and that the source has since lost the whole block to damage.
        // This fetch then gets placeholders for the second half. They carry the timestamp from before the block,
        // which may be older than the records that the earlier fetch copied.
        let is_older = record.record_type != TYPE_LOST
            && record.timestamp_us.is_some_and(|time| time < head.last_timestamp_us);
        if is_older || !(head.end..self.frames.next).contains(&record.offset) {
            return Err(out_of_order(record.offset));
        }
        self.ends_batch = !record.batch().has_more;
        Ok(record)
    }

    /// Returns the header fields for a record that is encoded anew.
    fn stamp(&self, record: &RecordRef<'_>) -> Stamp {
        let own = record.batch();
        Stamp {
            offset: record.offset,
            term: record.term,
            timestamp_us: record.timestamp_us,
            unsynced: self.unsynced(record.offset, record.unsynced),
            batch: BatchFields { raft_index: self.raft_index(own.raft_index), ..own },
            producer: record.producer(),
            transaction: record.transaction(),
            created_ms: None,
        }
    }

    /// The field `unsynced` says how many records before a frame weren't durable yet when it was written to the source.
    /// It becomes 0, since a pack is synced before it is used. But the compressed blocks that are copied keep theirs, so
    /// the frames around them keep it, too, as far as they may.
    fn unsynced(&self, offset: Offset, in_source: u32) -> u32 {
        if self.frames.blocks.is_empty() {
            0
        } else {
            in_source.min(self.writer.max_unsynced(offset))
        }
    }

    const fn raft_index(&self, in_source: u64) -> u64 {
        if self.is_standalone { 0 } else { in_source }
    }
}

fn rejected(reason: String) -> LogError {
    LogError::EntryRefused { index: 0, reason }
}

fn out_of_order(offset: Offset) -> LogError {
    rejected(format!("record {offset} is out of order"))
}

fn write_failed(path: &Path, error: io::Error) -> LogError {
    LogError::io("write", path, error)
}
