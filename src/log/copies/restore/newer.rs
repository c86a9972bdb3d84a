//! Adds the records of a newer topic behind those of a restored one, before that is published.
//!
//! The newer records get new offsets. The partitions are merged by time, so the records keep their timestamps even if
//! the two topics have different numbers of partitions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::mem;

use super::chunk::ChunkHead;
use super::source::{ChunkReader, MAX_CHUNK_BYTES, encode_bare};
use crate::log::base::format::frame;
use crate::log::base::format::pack::split_frame;
use crate::log::base::format::record::RecordRef;
use crate::log::base::types::{CatalogError, LogError, Offset};

/// Each partition is read in steps of about this size, because all of them are open at once.
const READ_BYTES: usize = 64 << 10;

/// The most bytes that wait to be sent, in all partitions together.
const MAX_WAITING_BYTES: usize = 32 << 20;

/// The end of one partition of the restored topic.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    /// The next chunk, whose `end` is the offset of the partition's next record.
    head: ChunkHead,
    frames: Vec<u8>,
    newest_us: u64,
}

/// One partition of the newer topic.
struct Input<'r, 'a> {
    reader: &'r mut ChunkReader<'a>,
    /// The last chunk that was read, and the position of its next frame.
    head: ChunkHead,
    frames: Vec<u8>,
    position: usize,
    /// The number of offsets to read at a time.
    width: u64,
}

/// Gets the number of a restored partition, and its next chunk.
pub(crate) type Deliver<'a, E> = dyn FnMut(usize, ChunkHead, Vec<u8>) -> Result<(), E> + 'a;

/// Chooses the restored partition of a record, by the number of its own partition and by its key.
pub(crate) type Place<'a> = dyn Fn(u32, Option<&[u8]>) -> Result<u32, CatalogError> + 'a;

impl Tail {
    /// A partition that ends at `end`, and whose last record has the timestamp `newest_us`.
    pub(crate) fn new(end: Offset, newest_us: u64) -> Tail {
        Tail {
            head: ChunkHead { start: end, end, ..ChunkHead::default() },
            newest_us,
            ..Tail::default()
        }
    }

    pub(crate) const fn end(&self) -> Offset {
        self.head.end
    }

    fn push(&mut self, record: &RecordRef<'_>, is_compressed: bool) {
        self.newest_us = self.newest_us.max(record.timestamp_us.unwrap_or(0));
        encode_bare(record, self.head.end, Some(self.newest_us), &mut self.frames);
        self.head.end = self.head.end.next();
        self.head.is_compressed |= is_compressed;
    }

    fn flush<E>(&mut self, number: usize, deliver: &mut Deliver<'_, E>) -> Result<(), E> {
        let next = Tail::new(self.head.end, self.newest_us);
        let Tail { head, frames, .. } = mem::replace(self, next);
        if frames.is_empty() { Ok(()) } else { deliver(number, head, frames) }
    }
}

impl Input<'_, '_> {
    /// The next record. It stays the next one until the caller moves `position`.
    fn peek(&mut self) -> Result<Option<RecordRef<'_>>, LogError> {
        let end = self.reader.log.end;
        while self.position == self.frames.len() {
            let start = self.head.end;
            if start >= end {
                return Ok(None);
            }
            let n_offsets = self.width.min(end.since(start));
            (self.head, self.frames) = self.reader.read(start..start.plus(n_offsets))?;
            self.position = 0;
            let is_short = self.frames.len() < READ_BYTES;
            self.width = if is_short { n_offsets.saturating_mul(2) } else { n_offsets.div_ceil(2) };
        }
        let decoded = split_frame(&self.frames[self.position..])
            .and_then(|(bytes, _)| frame::decode_with(bytes, true));
        Ok(Some(decoded.map_err(|reason| CatalogError::bad_restore(reason.to_string()))?))
    }
}

/// Appends the records of all `readers`, which are the newer topic's partitions in their order, to the `tails`.
pub(crate) fn append<E: From<LogError>>(
    readers: &mut [ChunkReader<'_>],
    tails: &mut [Tail],
    place: &Place<'_>,
    deliver: &mut Deliver<'_, E>,
) -> Result<(), E> {
    let mut inputs = Vec::from_iter(readers.iter_mut().map(|reader| {
        let head = ChunkHead { end: reader.log.restored.offsets.start, ..ChunkHead::default() };
        Input { reader, head, frames: Vec::new(), position: 0, width: 1 }
    }));
    let mut by_time = BinaryHeap::new();
    for (number, input) in inputs.iter_mut().enumerate() {
        by_time.extend(input.peek()?.map(|record| Reverse((record.timestamp_us, number))));
    }
    let mut waiting_bytes = 0;
    while let Some(Reverse((_, number))) = by_time.pop() {
        let input = &mut inputs[number];
        let is_compressed = input.head.is_compressed;
        let Some(record) = input.peek()? else { continue };
        let frame_bytes = record.frame_bytes;
        let partition = place(number as u32, record.key).map_err(LogError::from)? as usize;
        let tail = &mut tails[partition];
        if tail.frames.len() as u64 + frame_bytes > MAX_CHUNK_BYTES {
            waiting_bytes -= tail.frames.len();
            tail.flush(partition, deliver)?;
        }
        waiting_bytes -= tail.frames.len();
        tail.push(&record, is_compressed);
        waiting_bytes += tail.frames.len();
        if waiting_bytes > MAX_WAITING_BYTES {
            flush_all(tails, deliver)?;
            waiting_bytes = 0;
        }
        input.position += frame_bytes as usize;
        by_time.extend(input.peek()?.map(|record| Reverse((record.timestamp_us, number))));
    }
    flush_all(tails, deliver)
}

fn flush_all<E>(tails: &mut [Tail], deliver: &mut Deliver<'_, E>) -> Result<(), E> {
    tails.iter_mut().enumerate().try_for_each(|(number, tail)| tail.flush(number, deliver))
}
