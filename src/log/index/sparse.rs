//! A small index in memory, for a segment whose index file isn't reliable.

use super::entry::IndexEntry;
use crate::log::types::Position;

/// The positions of some records of a store, in order.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct SparseIndex {
    entries: Vec<IndexEntry>,
    /// The next frame at or after this position gets an entry.
    next_at: u64,
}

impl SparseIndex {
    /// Bytes of the store between two entries. A segment of 1 GiB has 16,384 entries.
    const SPACING_BYTES: u64 = 64 << 10;

    /// Takes the position of every frame, in order, and keeps some of them.
    #[inline]
    pub(in crate::log) fn note(&mut self, entry: IndexEntry) {
        if self.wants(entry.position) {
            self.keep(entry);
        }
    }

    /// Whether a frame at this position is far enough from the last one that was kept.
    #[inline(always)]
    pub(in crate::log) const fn wants(&self, position: Position) -> bool {
        position.0 >= self.next_at
    }

    /// Keeps a position that is needed for certain, such as that of the first frame after damage.
    pub(in crate::log) fn keep(&mut self, entry: IndexEntry) {
        self.next_at = entry.position.0 + Self::SPACING_BYTES;
        self.entries.push(entry);
    }

    /// The last entry at or before record `relative`.
    pub(in crate::log) fn floor(&self, relative: u64) -> Option<IndexEntry> {
        let n_before =
            self.entries.partition_point(|entry| u64::from(entry.relative.0) <= relative);
        n_before.checked_sub(1).map(|last| self.entries[last])
    }
}
