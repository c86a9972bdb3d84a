//! The entries of the cache, and the choice of the slices to drop when it is full.
//!
//! An entry has consecutive slices of one batch or block, and the offset at which it was read last. Readers that are
//! far apart in one batch get an entry each. A full cache first drops the entries that are idle, and then the slices
//! that are farthest from their reader.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::log::frames::slice::Slice;
use crate::log::types::Offset;

/// A lookup goes through all entries of its log.
const MAX_ENTRIES_PER_LOG: usize = 32;

/// An entry is idle if it wasn't used for this long, or by this many lookups in its log.
const IDLE_TIME: Duration = Duration::from_secs(10);
const IDLE_LOOKUPS: u64 = 8;

/// Few readers move backward, so a slice behind its reader counts as this many times as far away.
const BEHIND_WEIGHT: usize = 8;

/// About the memory that a slice and its entry take apart from the frames.
const OVERHEAD_BYTES: usize = 256;

/// Identifies a stored batch or a block within its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct ExpansionKey {
    pub(in crate::log) offsets: Range<Offset>,
    /// The length and the checksum of its frame in the store.
    pub(in crate::log) n_bytes: u64,
    pub(in crate::log) checksum: u32,
}

pub(in crate::log) struct Table {
    /// The entries by the path of their log, the most recently used last.
    logs: BTreeMap<OsString, Vec<CachedExpansion>>,
    n_bytes: usize,
    pub(in crate::log) max_bytes: usize,
    #[cfg(test)]
    pub(in crate::log) n_misses: usize,
}

struct CachedExpansion {
    key: ExpansionKey,
    slices: VecDeque<Arc<Slice>>,
    last_offset: Offset,
    last_used: Instant,
    /// The lookups in the entry's log since `last_used`.
    n_other_lookups: u64,
}

/// A slice that may be dropped. The greatest goes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DroppableSlice {
    idle_for: Option<Duration>,
    /// The weighted bytes from the reader to the far end of the slice.
    distance: usize,
    is_behind: bool,
    entry_number: usize,
}

impl Table {
    pub(super) const fn new(max_bytes: usize) -> Table {
        Table {
            logs: BTreeMap::new(),
            n_bytes: 0,
            max_bytes,
            #[cfg(test)]
            n_misses: 0,
        }
    }

    /// The slice with `offset`, and those that follow it in its entry.
    pub(super) fn get(
        &mut self,
        log: &OsStr,
        key: &ExpansionKey,
        offset: Offset,
        now: Instant,
    ) -> Option<Vec<Arc<Slice>>> {
        let entries = self.logs.get_mut(log)?;
        entries.iter_mut().for_each(|entry| entry.n_other_lookups += 1);
        let found = entries.iter().rposition(|entry| entry.key == *key && entry.has(offset))?;
        let entry = entries.remove(found);
        let slices = Vec::from_iter(entry.slices.range(entry.n_before(offset)..).cloned());
        entries.push(CachedExpansion {
            last_offset: offset,
            last_used: now,
            n_other_lookups: 0,
            ..entry
        });
        Some(slices)
    }

    /// Adds all slices of a batch or block whose reader is at `offset`.
    pub(super) fn insert(
        &mut self,
        log: &OsStr,
        key: &ExpansionKey,
        offset: Offset,
        slices: &[Arc<Slice>],
        now: Instant,
    ) {
        #[cfg(test)]
        {
            self.n_misses += 1;
        }

        let entry = CachedExpansion {
            key: key.clone(),
            slices: slices.iter().cloned().collect(),
            last_offset: offset,
            last_used: now,
            n_other_lookups: 0,
        };
        // The new entry stays whole for now, because a binary search is about to jump around in it.
        self.n_bytes += entry.memory_bytes();
        if self.n_bytes > self.max_bytes {
            // Shrinking looks at all slices, so it makes room for more than one entry.
            self.shrink_to(self.max_bytes - self.max_bytes / 16, now);
        }

        let entries = self.logs.entry(log.to_owned()).or_default();
        if entries.len() == MAX_ENTRIES_PER_LOG {
            self.n_bytes -= entries.remove(0).memory_bytes();
        }
        entries.push(entry);
    }

    fn shrink_to(&mut self, n_bytes: usize, now: Instant) {
        let mut entries = Vec::from_iter(self.logs.values_mut().flatten());
        let mut candidates = Vec::new();
        for (entry_number, entry) in entries.iter().enumerate() {
            entry.add_candidates(entry_number, now, &mut candidates);
        }
        let mut candidates = BinaryHeap::from(candidates);
        while self.n_bytes > n_bytes
            && let Some(DroppableSlice { is_behind, entry_number, .. }) = candidates.pop()
        {
            let slices = &mut entries[entry_number].slices;
            let dropped = if is_behind { slices.pop_front() } else { slices.pop_back() };
            self.n_bytes -= dropped.map_or(0, |slice| memory_bytes(&slice));
        }
        self.logs.retain(|_, entries| {
            entries.retain(|entry| !entry.slices.is_empty());
            !entries.is_empty()
        });
    }
}

impl CachedExpansion {
    /// The number of slices that end at or before `offset`.
    fn n_before(&self, offset: Offset) -> usize {
        self.slices.partition_point(|slice| slice.offsets.end <= offset)
    }

    fn has(&self, offset: Offset) -> bool {
        self.slices.get(self.n_before(offset)).is_some_and(|slice| slice.offsets.contains(&offset))
    }

    fn memory_bytes(&self) -> usize {
        self.slices.iter().map(|slice| memory_bytes(slice)).sum()
    }

    fn add_candidates(
        &self,
        entry_number: usize,
        now: Instant,
        candidates: &mut Vec<DroppableSlice>,
    ) {
        let unused_for = now.saturating_duration_since(self.last_used);
        let is_idle = unused_for >= IDLE_TIME || self.n_other_lookups >= IDLE_LOOKUPS;
        let idle_for = is_idle.then_some(unused_for);
        let n_behind = self.n_before(self.last_offset);
        let mut distance = 0;
        for slice in self.slices.range(n_behind..) {
            distance += memory_bytes(slice);
            candidates.push(DroppableSlice { idle_for, distance, is_behind: false, entry_number });
        }
        distance = 0;
        for slice in self.slices.range(..n_behind).rev() {
            distance += BEHIND_WEIGHT * memory_bytes(slice);
            candidates.push(DroppableSlice { idle_for, distance, is_behind: true, entry_number });
        }
    }
}

fn memory_bytes(slice: &Slice) -> usize {
    slice.frames.len() + OVERHEAD_BYTES
}
