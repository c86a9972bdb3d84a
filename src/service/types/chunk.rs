//! Chunks: consecutive records of the log, read in one go.

use std::mem;
use std::ops::Range;
use std::time::Instant;

use bytes::{Bytes, BytesMut};

use crate::log::{FrameBuffer, Header, LogError, Offset, RecordRef, Scan, Visitor};
use crate::records::filter::RecordFilter;
use crate::service::types::record::{BYTES_PER_RECORD, Record};

/// The limits of a chunk, and what happens at damaged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanLimits {
    /// The offset before which the chunk ends, if there is one.
    pub end: Option<Offset>,
    /// The most records; 0 counts as 1.
    pub max_records: usize,
    /// The most bytes that the records take in memory. The first record comes even if it takes more.
    pub max_bytes: usize,
    /// Whether damaged records are skipped, and listed in [`Chunk::missing`], instead of being an error.
    pub skips_corrupt: bool,
}

/// Records in the order of their offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    /// The records. There may be none although more follow, if all records of a range are missing or aborted.
    pub records: Vec<Record>,
    /// Records in this range that can't be read any more.
    pub missing: Vec<Missing>,
    /// The offset at which to continue.
    pub next: Offset,
}

/// Records that can't be read any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The offsets of the missing records.
    pub offsets: Range<Offset>,
    /// Why they can't be read, for people.
    pub reason: String,
    /// Whether a repair discarded them. Otherwise their bytes are damaged.
    pub is_lost: bool,
}

/// Reads a chunk from where `scan` stands. It is empty at the end of the log.
///
/// A chunk ends before a damaged record unless it begins with that: the intact records come out first, and the next
/// read meets the damage.
pub(crate) fn read(mut scan: Scan, limits: &ScanLimits) -> Result<Chunk, LogError> {
    limit_skipping(&mut scan, limits);
    ChunkBuilder::new(limits, None).fill(&mut scan, None)
}

/// Like [`read`], as frames and the offset at which to continue. Returns `None` if there is no record, or if records are
/// missing or can't be read, since only a chunk can report that.
pub(crate) fn read_frames(mut scan: Scan, limits: &ScanLimits) -> Option<(FrameBuffer, Offset)> {
    limit_skipping(&mut scan, limits);
    let end = limits.end.unwrap_or(Offset(u64::MAX));
    let mut buffer = FrameBuffer::new(limits.max_records, limits.max_bytes);
    scan.visit(end, None::<&RecordFilter>, &mut buffer).ok()?;
    let is_whole = buffer.n_records > 0 && scan.take_lost().is_empty();
    is_whole.then(|| (buffer, scan.position().min(end)))
}

fn limit_skipping(scan: &mut Scan, limits: &ScanLimits) {
    scan.limit_skipping((limits.max_bytes as u64).clamp(MIN_SKIPPED_BYTES, MAX_SKIPPED_BYTES));
}

/// Like [`read`], but copies only the records that match. It ends after `deadline`, and where the scan pauses.
pub(crate) fn read_matching(
    mut scan: Scan,
    limits: &ScanLimits,
    filter: &RecordFilter,
    deadline: Instant,
) -> Result<Chunk, LogError> {
    ChunkBuilder::new(limits, Some(deadline)).fill(&mut scan, Some(filter))
}

/// Copies the bytes of all records of a chunk into one buffer, which the records share once it is complete.
struct ChunkBuilder<'a> {
    limits: &'a ScanLimits,
    buffer: BytesMut,
    /// The memory that the records take, headers included.
    n_bytes: usize,
    records: Vec<BufferedRecord>,
    missing: Vec<Missing>,
    deadline: Option<Instant>,
    /// Whether the scan has passed a record, even one that doesn't match.
    has_advanced: bool,
}

/// A record whose value and key are in the buffer.
struct BufferedRecord {
    /// Complete but for value and key, which are empty.
    record: Record,
    value_bytes: usize,
    key_bytes: Option<usize>,
}

impl<'a> ChunkBuilder<'a> {
    fn new(limits: &'a ScanLimits, deadline: Option<Instant>) -> ChunkBuilder<'a> {
        ChunkBuilder {
            limits,
            buffer: BytesMut::new(),
            n_bytes: 0,
            records: Vec::new(),
            missing: Vec::new(),
            deadline,
            has_advanced: false,
        }
    }

    fn fill(mut self, scan: &mut Scan, filter: Option<&RecordFilter>) -> Result<Chunk, LogError> {
        let from = scan.position();
        let end = self.limits.end.unwrap_or(Offset(u64::MAX));
        while self.has_capacity() {
            match scan.visit(end, filter, &mut self) {
                Ok(_) => break,
                Err(_) if self.has_advanced => break,
                Err(LogError::Corrupt(corruption)) if self.limits.skips_corrupt => {
                    let offsets = scan.skip_corrupt()?;
                    if offsets.is_empty() {
                        return Err(LogError::Corrupt(corruption));
                    }
                    self.miss(offsets, &corruption.to_string(), false);
                }
                Err(error) => return Err(error),
            }
        }
        // The scan may have skipped records beyond the range.
        let next = scan.position().min(end.max(from));
        Ok(self.finish(scan, next))
    }

    fn has_capacity(&self) -> bool {
        self.records.len() < self.limits.max_records.max(1)
            && self.missing.len() < MAX_MISSING
            && self.n_bytes < self.limits.max_bytes.max(1)
    }

    fn fits(&self, record: &RecordRef<'_>) -> bool {
        self.records.is_empty() || self.n_bytes + memory_bytes(record) <= self.limits.max_bytes
    }

    fn push(&mut self, record: &RecordRef<'_>) {
        // A search expects few matches.
        if self.records.is_empty() && self.deadline.is_none() {
            let n_expected = (record.frame_bytes as usize).saturating_mul(self.limits.max_records);
            self.buffer.reserve(n_expected.min(self.limits.max_bytes).min(MAX_RESERVED_BYTES));
        }
        self.n_bytes += memory_bytes(record);
        self.buffer.extend_from_slice(record.value);
        self.buffer.extend_from_slice(record.key.unwrap_or_default());
        let header =
            |(name, value): (&str, &[u8])| Header { name: name.into(), value: value.into() };
        self.records.push(BufferedRecord {
            value_bytes: record.value.len(),
            key_bytes: record.key.map(<[u8]>::len),
            record: Record {
                offset: record.offset,
                value: Bytes::new(),
                key: None,
                headers: record.headers.iter().map(header).collect(),
                timestamp_us: record.timestamp_us,
                term: record.term,
                record_type: record.record_type,
            },
        });
    }

    fn finish(mut self, scan: &mut Scan, next: Offset) -> Chunk {
        let mut bytes = mem::take(&mut self.buffer).freeze();
        let complete = |buffered: BufferedRecord| {
            let BufferedRecord { mut record, value_bytes, key_bytes } = buffered;
            record.value = bytes.split_to(value_bytes);
            record.key = key_bytes.map(|n_bytes| bytes.split_to(n_bytes));
            record
        };
        let records = mem::take(&mut self.records).into_iter().map(complete).collect();
        for offsets in scan.take_lost() {
            let offsets = offsets.start..offsets.end.min(next);
            self.miss(offsets, "discarded by a repair or marked as lost by a backup", true);
        }
        self.missing.sort_by_key(|missing| missing.offsets.start);
        Chunk { records, missing: self.missing, next }
    }

    /// Lists missing records, as far as they are in the range of the chunk.
    fn miss(&mut self, offsets: Range<Offset>, reason: &str, is_lost: bool) {
        let end = self.limits.end.map_or(offsets.end, |end| end.min(offsets.end));
        if offsets.start < end {
            let offsets = offsets.start..end;
            self.missing.push(Missing { offsets, reason: reason.to_owned(), is_lost });
        }
    }
}

impl Visitor for ChunkBuilder<'_> {
    #[inline(always)]
    fn take(&mut self, record: &RecordRef<'_>) -> bool {
        let fits = self.has_capacity() && self.fits(record);
        if fits {
            self.push(record);
        }
        fits
    }

    fn goes_on(&mut self, _position: Offset) -> bool {
        self.has_advanced = true;
        self.has_capacity() && self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }
}

/// The memory that a record takes, about.
fn memory_bytes(record: &RecordRef<'_>) -> usize {
    let n_headers = record.headers.iter().count();
    record.frame_bytes as usize + BYTES_PER_RECORD as usize + n_headers * size_of::<Header>()
}

/// The most memory that is reserved for a chunk before its records are known. The limits may allow any size.
const MAX_RESERVED_BYTES: usize = 8 << 20;

/// A chunk ends once it has skipped as many bytes of aborted records as it may hold, within these bounds. The lower one
/// lets a reader of small chunks get over a long aborted run.
const MIN_SKIPPED_BYTES: u64 = 256 << 10;
const MAX_SKIPPED_BYTES: u64 = 8 << 20;

/// The most ranges of missing records in one chunk.
const MAX_MISSING: usize = 1000;
