//! The *outline* of an uncompressed batch: all of its frame but the records.
//!
//! The table of sections has the checksum of the records. So the frame's checksum verifies the outline, including that
//! table, although the records haven't been read.

use std::ops::Range;

use super::sections::{ENTRY_BYTES, SECTION_BYTES, Section, Sections};
use super::{
    CHECKSUM_FIELD_BYTES, MAX_OVERHEAD_BYTES, PLAIN_BYTES, StoredBatch, has_mark, read_fields,
};
use crate::log::format::message::MessageReader;
use crate::log::format::{checksum, frame};

/// The most bytes before the records: the length prefix, a tag, and a length of two or three bytes.
pub(in crate::log) const MAX_HEAD_BYTES: usize = 12;

/// The lowest length that takes three bytes.
const MIN_THREE_BYTE_LENGTH: usize = 1 << 14;

/// The bytes after the records. A record without headers usually has fewer, and so costs its reader no second read.
const TAIL_BYTES: Range<u64> =
    64..(MAX_OVERHEAD_BYTES + PLAIN_BYTES.end.div_ceil(SECTION_BYTES) * ENTRY_BYTES) as u64;

/// A verified outline.
#[derive(Debug)]
pub(in crate::log) struct Outline {
    pub(in crate::log) batch: StoredBatch,
    /// The bytes of the frame before the records.
    pub(in crate::log) head_bytes: usize,
    table: Vec<u8>,
}

impl Outline {
    /// The place of the bytes after the records, if a frame that begins with `head` may be an uncompressed batch.
    #[inline]
    pub(in crate::log) fn tail_of(head: &[u8; MAX_HEAD_BYTES]) -> Option<Range<u64>> {
        let start = frame::end_of_value(head)?;
        let end = frame::frame_len(*head.first_chunk()?).ok()?;
        let plain_bytes = start.checked_sub(head_bytes(start) as u64)? as usize;
        let may_be_batch =
            PLAIN_BYTES.contains(&plain_bytes) && TAIL_BYTES.contains(&(end - start));
        may_be_batch.then_some(start..end)
    }

    /// Returns `None` unless these are the intact ends of an uncompressed batch's frame.
    pub(in crate::log) fn decode(head: &[u8; MAX_HEAD_BYTES], tail: &[u8]) -> Option<Outline> {
        if !has_mark(tail) {
            return None;
        }
        let end_of_records = Outline::tail_of(head)?.start;
        let head_bytes = head_bytes(end_of_records);
        let plain_bytes = end_of_records as usize - head_bytes;
        let fields = MessageReader::new(&tail[..tail.len() - CHECKSUM_FIELD_BYTES]);
        let (batch, sections) = fields.read_all(|it| read_fields(it, plain_bytes)).ok()?;
        let (covered, stored) = tail.split_last_chunk::<4>()?;
        let computed = checksum::extend(sections.checksum_after(&head[..head_bytes])?, covered);
        let is_intact = computed == u32::from_le_bytes(*stored);
        is_intact.then(|| Outline { batch, head_bytes, table: sections.table.to_vec() })
    }

    /// The section of the record that has this number in the batch.
    pub(in crate::log) fn section_holding(&self, number: u64) -> Option<Section> {
        Sections { table: &self.table }.holding(number)
    }
}

/// The bytes before the records of an uncompressed batch, given where in the frame those end.
const fn head_bytes(end_of_records: u64) -> usize {
    let has_long_length = end_of_records >= (MAX_HEAD_BYTES + MIN_THREE_BYTE_LENGTH) as u64;
    if has_long_length { MAX_HEAD_BYTES } else { MAX_HEAD_BYTES - 1 }
}
