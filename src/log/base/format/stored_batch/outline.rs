//! The *outline* of a plain batch: all of its frame but the records.
//!
//! The table of sections has the checksum of the records. So the frame's checksum verifies the outline, including that
//! table, although the records haven't been read.

use std::ops::Range;

use super::sections::{ENTRY_BYTES, SECTION_BYTES, Section, Sections};
use super::{
    CHECKSUM_FIELD_BYTES, MAX_OVERHEAD_BYTES, MIN_PLAIN_BATCH_BYTES, PLAIN_BYTES, StoredBatch,
    has_mark, read_fields,
};
use crate::log::base::format::message::MessageReader;
use crate::log::base::format::{checksum, frame};

/// The bytes before the records: the length prefix, a tag, and a length that always takes three bytes.
pub(in crate::log) const HEAD_BYTES: usize = 12;

/// The bytes after the records. A large record without headers has fewer, and so costs its reader no second read.
const TAIL_BYTES: Range<u64> =
    64..(MAX_OVERHEAD_BYTES + PLAIN_BYTES.end.div_ceil(SECTION_BYTES) * ENTRY_BYTES) as u64;

/// A verified outline.
#[derive(Debug)]
pub(in crate::log) struct Outline {
    pub(in crate::log) batch: StoredBatch,
    table: Vec<u8>,
}

impl Outline {
    /// The place of the bytes after the records, if a frame that begins with `head` may be a plain batch.
    #[inline]
    pub(in crate::log) fn tail_of(head: &[u8; HEAD_BYTES]) -> Option<Range<u64>> {
        let start = frame::end_of_value(head)?;
        let end = frame::frame_len(*head.first_chunk()?).ok()?;
        let plain_bytes = usize::try_from(start).ok()?.checked_sub(HEAD_BYTES)?;
        let may_be_batch = (MIN_PLAIN_BATCH_BYTES..PLAIN_BYTES.end).contains(&plain_bytes)
            && TAIL_BYTES.contains(&(end - start));
        may_be_batch.then_some(start..end)
    }

    /// Returns `None` unless these are the intact ends of a plain batch's frame.
    pub(in crate::log) fn decode(head: &[u8; HEAD_BYTES], tail: &[u8]) -> Option<Outline> {
        let plain_bytes = Outline::tail_of(head)?.start as usize - HEAD_BYTES;
        if !has_mark(tail) {
            return None;
        }
        let fields = MessageReader::new(&tail[..tail.len() - CHECKSUM_FIELD_BYTES]);
        let (batch, sections) = fields.read_all(|it| read_fields(it, plain_bytes)).ok()?;
        let (covered, stored) = tail.split_last_chunk::<4>()?;
        let computed = checksum::extend(sections.checksum_after(head)?, covered);
        let is_intact = computed == u32::from_le_bytes(*stored);
        is_intact.then(|| Outline { batch, table: sections.table.to_vec() })
    }

    /// The section of the record that has this number in the batch.
    pub(in crate::log) fn section_holding(&self, number: u64) -> Option<Section> {
        Sections { table: &self.table }.holding(number)
    }
}
