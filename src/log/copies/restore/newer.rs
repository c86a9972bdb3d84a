//! Adds the records of a newer topic behind those of a restored one, before that is published.
//!
//! The newer records get new offsets. The partitions are merged by time, so the records keep their timestamps even if
//! the two topics have different numbers of partitions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::mem;
use std::ops::Range;

use super::chunk::ChunkHead;
use super::live::{Part, records};
use super::source::{MAX_CHUNK_BYTES, encode_bare};
use crate::log::format::record::RecordRef;
use crate::log::types::Offset;

/// All partitions are open at once, so they share the offsets of the first read, and the size of the later ones.
const FIRST_READ_OFFSETS: u64 = 1024;
const READ_BYTES: usize = 4 << 20;
const MIN_READ_BYTES: usize = 64 << 10;

/// The most bytes that wait to be sent, in all partitions together.
const MAX_WAITING_BYTES: usize = 32 << 20;

/// The end of one partition of the restored topic.
#[derive(Debug, Default)]
pub(crate) struct PartitionEnd {
    /// The next chunk, whose `end` is the offset of the partition's next record.
    head: ChunkHead,
    frames: Vec<u8>,
    newest_us: u64,
}

/// One partition of the newer topic.
struct Input {
    number: usize,
    end: Offset,
    /// The last chunk that was read, and the position of its next frame.
    head: ChunkHead,
    frames: Vec<u8>,
    position: usize,
    /// The number of offsets to read at a time, and the size that this should lead to.
    width: u64,
    read_bytes: usize,
}

/// Gets the number of a partition of the newer topic, and returns the first chunk of a range of it.
pub(crate) type Read<'a, E> = dyn FnMut(usize, Range<Offset>) -> Result<Part, E> + 'a;

/// Chooses the restored partition of a record, which the newer topic has in the partition of this number.
pub(crate) type Place<'a, E> = dyn FnMut(u32, &RecordRef<'_>) -> Result<u32, E> + 'a;

/// Gets the number of a restored partition, and its next chunk.
pub(crate) type Deliver<'a, E> = dyn FnMut(usize, ChunkHead, Vec<u8>) -> Result<(), E> + 'a;

impl PartitionEnd {
    /// A partition that ends at `end`, and whose last record has the timestamp `newest_us`.
    pub(crate) fn new(end: Offset, newest_us: u64) -> PartitionEnd {
        PartitionEnd { head: ChunkHead::gap(end..end), frames: Vec::new(), newest_us }
    }

    pub(crate) const fn newest_us(&self) -> u64 {
        self.newest_us
    }

    fn push(&mut self, record: &RecordRef<'_>, is_compressed: bool) {
        self.newest_us = self.newest_us.max(record.timestamp_us.unwrap_or(0));
        encode_bare(record, self.head.end, Some(self.newest_us), &mut self.frames);
        self.head.end = self.head.end.next();
        self.head.is_compressed |= is_compressed;
    }

    fn flush<E>(&mut self, number: usize, deliver: &mut Deliver<'_, E>) -> Result<(), E> {
        let next = PartitionEnd::new(self.head.end, self.newest_us);
        let PartitionEnd { head, frames, .. } = mem::replace(self, next);
        if frames.is_empty() { Ok(()) } else { deliver(number, head, frames) }
    }
}

impl Input {
    /// The next record. It stays the next one until the caller moves `position`.
    fn peek<E>(&mut self, read: &mut Read<'_, E>) -> Result<Option<RecordRef<'_>>, E> {
        while self.position == self.frames.len() {
            let start = self.head.end;
            if start >= self.end {
                return Ok(None);
            }
            let n_offsets = self.width.min(self.end.since(start));
            (self.head, self.frames) = read(self.number, start..start.plus(n_offsets))?;
            self.position = 0;
            let is_short = self.frames.len() < self.read_bytes;
            self.width = if is_short { n_offsets.saturating_mul(2) } else { n_offsets.div_ceil(2) };
        }
        Ok(records(&self.frames[self.position..]).next().map(|(record, _)| record))
    }
}

/// Appends the records at these offsets, with a range for each partition of the newer topic, to the `tails`.
pub(crate) fn append<E>(
    offsets: &[Range<Offset>],
    tails: &mut [PartitionEnd],
    read: &mut Read<'_, E>,
    place: &mut Place<'_, E>,
    deliver: &mut Deliver<'_, E>,
) -> Result<(), E> {
    let n_inputs = offsets.len().max(1);
    let mut inputs = Vec::from_iter(offsets.iter().enumerate().map(|(number, range)| Input {
        number,
        end: range.end,
        head: ChunkHead::gap(range.start..range.start),
        frames: Vec::new(),
        position: 0,
        width: FIRST_READ_OFFSETS.div_ceil(n_inputs as u64),
        read_bytes: (READ_BYTES / n_inputs).max(MIN_READ_BYTES),
    }));

    // The heap has the time of each input's next record, so the oldest record of all comes first.
    let mut by_time = BinaryHeap::new();
    for (number, input) in inputs.iter_mut().enumerate() {
        by_time.extend(input.peek(read)?.map(|record| Reverse((record.timestamp_us, number))));
    }

    let mut waiting_bytes = 0;
    while let Some(Reverse((_, number))) = by_time.pop() {
        let input = &mut inputs[number];
        let is_compressed = input.head.is_compressed;
        let Some(record) = input.peek(read)? else { continue };
        let frame_bytes = record.frame_bytes;

        let partition = place(number as u32, &record)? as usize;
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
        by_time.extend(input.peek(read)?.map(|record| Reverse((record.timestamp_us, number))));
    }
    flush_all(tails, deliver)
}

fn flush_all<E>(tails: &mut [PartitionEnd], deliver: &mut Deliver<'_, E>) -> Result<(), E> {
    tails.iter_mut().enumerate().try_for_each(|(number, tail)| tail.flush(number, deliver))
}
