//! Reads one page of a topic: the records of all partitions, merged by time, in bounded memory.
//!
//! 1. Each partition gets a buffer with its next matching records. At first it has about as many as the previous page
//!    took from that partition, and it grows while it is used.
//! 2. The oldest first record of all buffers goes into the page. Times never go back in a partition, so no older record
//!    is left anywhere. Of records with the same time, that of the lower partition comes first.
//! 3. A buffer that has run empty is filled again before the next record is chosen.
//!
//! If the buffers together get too large, a buffer keeps only the time of its first record, and is read again when that
//! record's turn comes. All buffers are dropped at the end of the page, so a client that doesn't read holds none.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use super::chunk::add_decoded;
use super::page::MAX_SEARCH_TIME;
use crate::records::filter::RecordFilter;
use crate::service::{
    DecodedFields, Decoder, FoundRecords, LogHandle, Missing, Offset, Record, ScanLimits,
    ServiceError, search_decoded,
};
use crate::text::json_record;

/// The bytes that the buffers share, and the least and the most of one share.
const SHARED_BYTES: usize = 4 << 20;
const MIN_SHARE_BYTES: usize = 2 << 10;
const MAX_SHARE_BYTES: usize = 256 << 10;

/// The most bytes in all buffers, including records that exceed their share.
const MAX_HELD_BYTES: usize = 8 << 20;

/// Each scan of a partition asks for this many times the records of the scan before it.
const SCAN_GROWTH: usize = 8;

/// One log of a topic, and the offsets that are still to be read in it.
#[derive(Clone, Debug)]
pub(super) struct RemainingRange {
    pub(super) number: u32,
    pub(super) log: LogHandle,
    pub(super) unread: Range<Offset>,
    /// The time of the first unread record that matches, if an earlier page has seen it. It needn't be read again
    /// before its turn then.
    pub(super) next_time_us: Option<u64>,
    /// The number of its records in the last page.
    pub(super) n_taken: usize,
}

/// The position of a reader in a topic, and what it may still get.
#[derive(Clone, Debug)]
pub(super) struct TopicReader {
    pub(super) partitions: Vec<RemainingRange>,
    pub(super) filter: Option<Arc<RecordFilter>>,
    /// Whether the client has named a filter, and so expects a response that may end early, and says where.
    pub(super) is_search: bool,
    pub(super) decoder: Option<Decoder>,
    pub(super) skips_corrupt: bool,
    pub(super) max_records: u64,
    /// The most bytes of values, keys and headers together. A first record that is larger is still returned.
    pub(super) max_bytes: u64,
    /// The most steps of a search that may find nothing.
    pub(super) max_empty_steps: usize,
    /// Whether any record has been returned.
    pub(super) has_started: bool,
    /// How many records the search couldn't decode, before the `unread` of their partitions.
    pub(super) n_undecoded: usize,
}

/// Records as lines of JSON, and the ranges that are missing between them, each with its partition.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) lines: Vec<u8>,
    pub(super) missing: Vec<(u32, Missing)>,
}

/// The records of a partition that were read ahead of its `unread`.
#[derive(Default)]
struct Buffer {
    records: VecDeque<Record>,
    decoded: DecodedFields,
    undecoded: Vec<Offset>,
    missing: Vec<Missing>,
    n_bytes: usize,
    /// The number of records that the next scan asks for.
    n_wanted: usize,
}

impl Buffer {
    /// A buffer that one scan probably fills for the whole page. Each scan reads and verifies a whole stored batch or
    /// block, however few of its records it takes.
    fn for_next_page(partition: &mut RemainingRange) -> Buffer {
        let n_taken = std::mem::take(&mut partition.n_taken);
        // One more record has to be read to know the time of the partition's next one.
        Buffer { n_wanted: n_taken + n_taken.div_ceil(4) + 1, ..Buffer::default() }
    }
}

impl TopicReader {
    /// Whether the range has records that haven't been scanned.
    pub(super) fn has_more(&self) -> bool {
        self.partitions.iter().any(|partition| !partition.unread.is_empty())
    }

    /// Whether all that was asked for has been read.
    pub(super) fn is_done(&self) -> bool {
        !self.has_more()
            || self.max_records == 0
            || self.max_bytes == 0
            || self.max_empty_steps == 0
    }

    /// Reads a page with about `room` bytes of text, and returns it with the reader for the next page. A search may
    /// return an empty page, but it always moves on.
    pub(super) async fn next_page(&self, room: usize) -> Result<(Page, TopicReader), ServiceError> {
        let mut reader = self.clone();
        let mut merge = Merge {
            buffers: reader.partitions.iter_mut().map(Buffer::for_next_page).collect(),
            reader,
            heads: BinaryHeap::new(),
            held_bytes: 0,
            deadline: Instant::now() + MAX_SEARCH_TIME,
        };
        let mut page = Page::default();
        match merge.run(&mut page.lines, room).await {
            // The records before a damaged one are returned, and the next page meets the error again.
            Err(error) if page.lines.is_empty() => return Err(error),
            _ => {}
        }
        for index in 0..merge.buffers.len() {
            merge.drop_buffer(index);
            let number = self.partitions[index].number;
            page.missing.extend(merge.buffers[index].missing.drain(..).map(|it| (number, it)));
        }
        Ok((page, merge.reader))
    }
}

/// The state while one page is read.
struct Merge {
    reader: TopicReader,
    buffers: Vec<Buffer>,
    /// The time of the next record in each partition that has one, and the index of the partition.
    heads: BinaryHeap<Reverse<(u64, usize)>>,
    held_bytes: usize,
    deadline: Instant,
}

impl Merge {
    async fn run(&mut self, lines: &mut Vec<u8>, room: usize) -> Result<(), ServiceError> {
        for index in 0..self.buffers.len() {
            if let Some(time_us) = self.reader.partitions[index].next_time_us {
                self.heads.push(Reverse((time_us, index)));
            } else if !self.find_head(index).await? {
                return Ok(());
            }
        }
        while let Some(Reverse((_, index))) = self.heads.pop() {
            let can_continue = self.fill(index).await?
                && self.write_first(index, lines, room)?
                && self.find_head(index).await?;
            if !can_continue {
                break;
            }
        }
        Ok(())
    }

    /// Adds the next record of a partition to `heads`, if there is one. Returns `false` if the page has to end first.
    async fn find_head(&mut self, index: usize) -> Result<bool, ServiceError> {
        if !self.fill(index).await? {
            return Ok(false);
        }
        let first = self.buffers[index].records.front();
        self.heads.extend(first.map(|first| Reverse((first.timestamp_us.unwrap_or(0), index))));
        if self.held_bytes > MAX_HELD_BYTES {
            self.drop_buffer(index);
        }
        Ok(true)
    }

    /// Scans until the buffer has a record or the partition has no more. Returns `false` if the page has to end first.
    async fn fill(&mut self, index: usize) -> Result<bool, ServiceError> {
        let share = (SHARED_BYTES / self.buffers.len()).clamp(MIN_SHARE_BYTES, MAX_SHARE_BYTES);
        let TopicReader {
            partitions,
            filter,
            decoder,
            skips_corrupt,
            max_empty_steps,
            n_undecoded,
            ..
        } = &mut self.reader;
        let RemainingRange { log, unread, next_time_us, .. } = &mut partitions[index];
        *next_time_us = None;
        let buffer = &mut self.buffers[index];

        while buffer.records.is_empty() && !unread.is_empty() {
            let limits = ScanLimits {
                end: Some(unread.end),
                max_records: buffer.n_wanted,
                max_bytes: share,
                skips_corrupt: *skips_corrupt,
            };
            buffer.n_wanted = buffer.n_wanted.saturating_mul(SCAN_GROWTH);
            let found =
                search_decoded(log, unread.start, limits, filter.as_ref(), decoder.as_ref())
                    .await?;
            let n_bytes = found.memory_bytes() + size_of_val(&*found.undecoded);
            let FoundRecords { chunk, decoded, undecoded } = found;
            if chunk.next <= unread.start {
                let message = format!("a scan at offset {} doesn't move on", unread.start);
                return Err(ServiceError::internal(message));
            }

            unread.start = chunk.next.min(unread.end);
            self.held_bytes -= buffer.n_bytes;
            buffer.n_bytes = n_bytes;
            self.held_bytes += buffer.n_bytes;
            buffer.records = chunk.records.into();
            buffer.decoded = decoded;
            *n_undecoded += undecoded.len();
            buffer.undecoded = undecoded;
            buffer.missing.extend(chunk.missing);

            if buffer.records.is_empty() && filter.is_some() {
                *max_empty_steps = max_empty_steps.saturating_sub(1);
                if *max_empty_steps == 0 || Instant::now() >= self.deadline {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Moves the first record of a buffer into the page. Returns `false` if the page is full, with it or without it.
    fn write_first(
        &mut self,
        index: usize,
        lines: &mut Vec<u8>,
        room: usize,
    ) -> Result<bool, ServiceError> {
        let reader = &mut self.reader;
        // Compaction may have removed the record of a buffer that was dropped.
        let Some(record) = self.buffers[index].records.front() else { return Ok(true) };
        if reader.has_started && record.content_bytes() > reader.max_bytes {
            reader.max_bytes = 0;
            return Ok(false);
        }

        let before = lines.len();
        json_record::write_of_partition(&record.borrowed(), reader.partitions[index].number, lines)
            .map_err(ServiceError::internal)?;
        add_decoded(record, &self.buffers[index].decoded, b"}\n", lines);
        if before > 0 && lines.len() > room {
            lines.truncate(before);
            return Ok(false);
        }

        reader.has_started = true;
        reader.partitions[index].n_taken += 1;
        reader.max_records -= 1;
        reader.max_bytes = reader.max_bytes.saturating_sub(record.content_bytes());
        self.buffers[index].records.pop_front();

        let may_be_slow = reader.filter.is_some() || reader.decoder.is_some();
        let is_late = may_be_slow && Instant::now() >= self.deadline;
        Ok(reader.max_records > 0 && reader.max_bytes > 0 && !is_late)
    }

    /// Frees a buffer, and moves the partition back to the buffer's first record.
    fn drop_buffer(&mut self, index: usize) {
        let buffer = &mut self.buffers[index];
        if let Some(first) = buffer.records.front() {
            let partition = &mut self.reader.partitions[index];
            partition.unread.start = first.offset;
            partition.next_time_us = Some(first.timestamp_us.unwrap_or(0));
            buffer.missing.retain(|missing| missing.offsets.start < first.offset);
            self.reader.n_undecoded -=
                buffer.undecoded.iter().filter(|it| **it >= first.offset).count();
        }
        buffer.records = VecDeque::new();
        buffer.decoded.clear();
        buffer.undecoded = Vec::new();
        self.held_bytes -= std::mem::take(&mut buffer.n_bytes);
    }
}
