//! A chunk: the records of a range of offsets, on their way into a staged log.
//!
//! Invariant: a [`VerifiedChunk`] has been verified, so only a failing disk can keep it out of a log that it continues.
//! A chunk that the applier rejected would stop every node.

use std::ops::Range;

use crate::log::catalog::Extent;
use crate::log::format::frame::{self, BatchFields};
use crate::log::format::frame_source::FrameSource;
use crate::log::format::message::{DecodeError, MessageReader, MessageWriter};
use crate::log::format::pack::{ONLY_GAPS, split_frame};
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::reserved_headers::MAX_CREATED_BYTES;
use crate::log::log::Log;
use crate::log::reading::frames::Frames;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::types::{CatalogError, LogError, Offset};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

/// The highest end of a restored log. It leaves room for appends within Kafka's signed offsets.
pub(in crate::log::copies) const MAX_END: Offset = Offset(1 << 62);

/// The field `unsynced` of a chunk's frames. They get nested in a node's WAL; see [`Extent::append`].
pub(super) const UNSYNCED: u32 = u32::MAX;

/// What a chunk says about its frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChunkHead {
    /// Where the log has to end before the chunk.
    pub(crate) start: Offset,
    /// Where it ends afterwards. Offsets without a frame become gaps.
    pub(crate) end: Offset,
    /// How many offsets just before `end` are those of lost records.
    pub(crate) n_lost: u64,
    /// What the records count towards size limits. With a count, the chunk becomes a pack, which inherits it.
    pub(crate) count: Option<u64>,
    pub(crate) is_compressed: bool,
}

/// Verified frames with their head.
#[derive(Debug, Default)]
pub(crate) struct VerifiedChunk {
    head: ChunkHead,
    frames: Vec<u8>,
    n_records: u64,
    first_timestamp_us: Option<u64>,
    last_timestamp_us: u64,
    largest_record_bytes: u64,
}

impl ChunkHead {
    /// The head of a chunk that leaves these offsets empty.
    pub(crate) fn gap(offsets: Range<Offset>) -> ChunkHead {
        ChunkHead { start: offsets.start, end: offsets.end, ..ChunkHead::default() }
    }

    pub(super) const fn first_lost(&self) -> Offset {
        Offset(self.end.0.saturating_sub(self.n_lost))
    }

    pub(in crate::log) fn write(&self, message: &mut MessageWriter) {
        message.number(1, self.start.0);
        message.number(2, self.end.0);
        message.number(3, self.n_lost);
        message.optional_number(4, self.count);
        message.number(5, self.is_compressed.into());
    }

    pub(in crate::log) fn read(message: &mut MessageReader<'_>) -> Result<ChunkHead, DecodeError> {
        Ok(ChunkHead {
            start: Offset(message.number(1)?),
            end: Offset(message.number(2)?),
            n_lost: message.number(3)?,
            count: message.optional_number(4)?,
            is_compressed: message.flag(5)?,
        })
    }
}

impl VerifiedChunk {
    /// Verifies checksums, offsets, and the order of timestamps.
    pub(crate) fn new(head: ChunkHead, frames: Vec<u8>) -> Result<VerifiedChunk, CatalogError> {
        let rejected = |flaw: &str| {
            CatalogError::bad_restore(format!("the chunk at offset {} has {flaw}", head.start))
        };
        if head.start >= head.end || head.end > MAX_END || head.n_lost > head.end.since(head.start)
        {
            return Err(rejected("impossible offsets"));
        }
        let mut chunk = VerifiedChunk { head, ..VerifiedChunk::default() };
        let mut allowed = head.start..head.first_lost();
        let mut rest = &frames[..];
        while !rest.is_empty() {
            let decoded =
                split_frame(rest).and_then(|(bytes, after)| Ok((frame::decode(bytes)?, after)));
            let (record, after) = decoded.map_err(|_| rejected("a damaged frame"))?;
            if !allowed.contains(&record.offset)
                || record.timestamp_us < Some(chunk.last_timestamp_us)
            {
                return Err(rejected("a record that is out of order"));
            }
            if !is_bare(&record) {
                return Err(rejected("a frame with fields of another log"));
            }
            chunk.note(&record);
            allowed.start = record.offset.next();
            rest = after;
        }
        Ok(VerifiedChunk { frames, ..chunk })
    }

    fn note(&mut self, record: &RecordRef<'_>) {
        let (headers, _) = record.headers.split_encoded();
        let n_bytes = record.value.len() + record.key.map_or(0, <[u8]>::len) + headers.len();
        self.largest_record_bytes = self.largest_record_bytes.max(n_bytes as u64);
        self.n_records += 1;
        self.first_timestamp_us = self.first_timestamp_us.or(record.timestamp_us);
        self.last_timestamp_us = record.timestamp_us.unwrap_or(0);
    }

    pub(crate) const fn head(&self) -> ChunkHead {
        self.head
    }

    pub(crate) fn frames(&self) -> &[u8] {
        &self.frames
    }

    pub(in crate::log) const fn n_records(&self) -> u64 {
        self.n_records
    }

    const fn has_gaps(&self) -> bool {
        self.n_records < self.head.end.since(self.head.start)
    }

    /// Whether the chunk is an ordinary append. Any other becomes one pack.
    pub(crate) const fn is_plain(&self) -> bool {
        !self.has_gaps() && self.head.count.is_none() && !self.head.is_compressed
    }

    /// Fails unless the chunk continues a log with this extent, and returns the extent after it. So a chunk that is
    /// sent again doubles nothing. Only the server's limit on records applies, since a topic's may have been lowered.
    pub(crate) fn follow(&self, log: Extent, max_record_bytes: u64) -> Result<Extent, LogError> {
        let ChunkHead { start, end, .. } = self.head;
        if start != log.append_offset {
            return Err(LogError::OffsetMismatch { expected: start, next: log.append_offset });
        }
        if self.first_timestamp_us.is_some_and(|first_us| first_us < log.last_timestamp_us) {
            let reason = format!("the chunk at offset {start} is older than the record before it");
            return Err(CatalogError::bad_restore(reason).into());
        }
        // A server adds the header with the producer's timestamp after it has checked a record's size.
        if self.largest_record_bytes > max_record_bytes.saturating_add(MAX_CREATED_BYTES) {
            return Err(LogError::RecordTooLarge {
                bytes: self.largest_record_bytes,
                max: max_record_bytes,
            });
        }
        Ok(Extent {
            append_offset: end,
            last_timestamp_us: log.last_timestamp_us.max(self.last_timestamp_us),
            ..log
        })
    }

    /// Appends this chunk to the log that it continues. Calls must not overlap. After a full disk the call can be
    /// repeated, unless the disk had no room for the two empty files that follow a pack: the log has to be opened again
    /// then.
    pub(crate) fn append_to(
        self,
        log: &Log,
        layout: PackLayout,
        max_record_bytes: u64,
    ) -> Result<(), LogError> {
        let last_timestamp_us = log.last_timestamp_us().unwrap_or(0);
        let extent = Extent {
            first_local: log.first_local(),
            append_offset: log.append_offset(),
            last_timestamp_us,
        };
        self.follow(extent, max_record_bytes)?;

        if self.is_plain() {
            let batch = ReceivedBatch::copied(&self.frames, None, FrameSource::Own)?;
            let mut buffer = WriteBuffer::with_capacity(self.frames.len());
            return log.append_received(&batch, &mut buffer);
        }

        // The source's `compacted_to` may lie beyond this log's end, which would mean damage.
        let compacted_to = if self.has_gaps() { ONLY_GAPS } else { Offset(0) };
        let VerifiedChunk { head, frames: bytes, .. } = self;
        let frames = Frames {
            bytes,
            next: head.first_lost(),
            lost_to: head.end,
            count: head.count,
            ..Frames::default()
        };

        let mut pack = log.begin_pack(head.is_compressed, compacted_to, layout)?;
        // The frames are verified already, but the finished pack is still read back.
        pack.source = FrameSource::Own;
        pack.put_copied(&frames, true)?;
        pack.source = FrameSource::Foreign;
        log.append_pack(pack)
    }
}

/// Whether a frame has only a record, without a transaction, a producer or a batch.
fn is_bare(record: &RecordRef<'_>) -> bool {
    record.record_type != TYPE_LOST
        && record.term == 0
        && record.unsynced == UNSYNCED
        && record.transaction() == 0
        && record.producer().is_none()
        && record.batch() == BatchFields::default()
}
