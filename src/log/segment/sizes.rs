//! The sizes of a segment, for status reports and for retention.

use super::Segment;
use crate::log::index::ENTRY_BYTES;
use crate::log::types::{LogError, Offset};

impl Segment {
    /// The size of the entries in the index.
    pub(in crate::log) fn index_bytes(&self) -> u64 {
        if self.is_withheld() {
            return 0;
        }
        if self.pack.is_some() { ENTRY_BYTES } else { self.extent().n_records * ENTRY_BYTES }
    }

    /// The size of the records' frames, uncompressed. In a plain segment, a stored batch counts with its stored size.
    pub(in crate::log) fn frame_bytes(&self) -> u64 {
        self.pack.as_ref().map_or_else(|| self.extent().end, |head| head.frame_bytes)
    }

    /// The bytes that count towards a size limit, without the index. A pack may count fewer than it has.
    pub(in crate::log) fn counted_bytes(&self) -> u64 {
        self.pack.as_ref().and_then(|head| head.count).unwrap_or(self.extent().end)
    }

    /// Where the frame at `offset` starts; for a later offset than its records have, where they end. In a pack this
    /// is an estimate, as if all offsets had frames of one size.
    pub(in crate::log) fn position_of(&self, offset: Offset) -> Result<u64, LogError> {
        let n_offsets = self.extent().n_records;
        let n_before = offset.since(self.base);
        if n_before >= n_offsets {
            return Ok(self.frame_bytes());
        }
        let files = self.files()?;
        if files.pack.is_some() {
            let share = u128::from(self.frame_bytes()) * u128::from(n_before);
            return Ok((share / u128::from(n_offsets)) as u64);
        }
        self.end_before(&files, offset)
    }
}
