//! An in-memory index of a node's Raft entries, which locates them without reading a record.
//!
//! The index holds all control entries, since there are few, and the newest batches. Older batches are found by the
//! Raft indexes in their frames.

use std::collections::VecDeque;

use crate::log::raft::{Boundary, ControlEntry, ControlLog};
use crate::log::types::{EntryId, Offset};

/// How many batches are cached. Followers that keep up ask for these.
const MAX_RECENT: usize = 16 << 10;

/// The entries of a node's log, from its snapshot to the newest one.
#[derive(Debug)]
pub(super) struct EntryIndex {
    pub(super) controls: ControlLog,
    /// The newest batches, in order. No batch is missing after the first of them.
    recent: VecDeque<Batch>,
    pub(super) last: Option<EntryId>,
    /// The offset after the records of the last entry. The log itself may already hold the next entry's records.
    pub(super) next_offset: Offset,
    /// The newest entry that is committed, as far as this node knows.
    pub(super) committed: Option<EntryId>,
    /// Counts tail truncations and snapshot installations. A lookup from before the last one may be stale.
    pub(super) n_removals: u64,
}

/// The place of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    pub(super) id: EntryId,
    pub(super) first_offset: Offset,
}

/// Where an entry is, as far as the index knows.
#[derive(Clone, Copy, Debug)]
pub(super) enum Location {
    /// The entry's ID, and the offset that the next record had when it was appended.
    Exact(EntryId, Offset),
    /// Somewhere before this offset: a batch that is older than those the index remembers.
    Before(Offset),
}

impl EntryIndex {
    pub(super) fn new(controls: ControlLog, last: Option<EntryId>) -> EntryIndex {
        let Boundary { last: committed, next_offset, .. } = *controls.snapshot();
        let recent = VecDeque::new();
        EntryIndex { controls, recent, last, next_offset, committed, n_removals: 0 }
    }

    pub(super) fn snapshot(&self) -> &Boundary {
        self.controls.snapshot()
    }

    /// The index that the next entry gets.
    pub(super) fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    /// The first index after the snapshot.
    pub(super) fn first_index(&self) -> u64 {
        self.snapshot().last.map_or(0, |last| last.index + 1)
    }

    pub(super) fn add_batch(&mut self, batch: Batch, next_offset: Offset) {
        if self.recent.len() == MAX_RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(batch);
        self.last = Some(batch.id);
        self.next_offset = next_offset;
    }

    pub(super) fn control(&self, index: u64) -> Option<&ControlEntry> {
        self.controls.entries().get(&index)
    }

    /// Finds an entry that lies after the snapshot and isn't newer than the last one.
    pub(super) fn find(&self, index: u64) -> Location {
        if let Some(entry) = self.control(index) {
            return Location::Exact(entry.id, entry.next_offset);
        }
        match self.recent.binary_search_by_key(&index, |batch| batch.id.index) {
            Ok(number) => Location::Exact(self.recent[number].id, self.recent[number].first_offset),
            Err(_) => Location::Before(
                self.recent.front().map_or(self.next_offset, |oldest| oldest.first_offset),
            ),
        }
    }

    /// The ID of a batch whose record can't be read. A leader begins its term with a control entry, so the last one
    /// before the batch has the same term.
    pub(super) fn id_without_record(&self, index: u64) -> Option<EntryId> {
        let control = self.controls.entries().range(..index).next_back().map(|(_, entry)| entry.id);
        let before = control.or(self.snapshot().last)?;
        Some(EntryId { index, term: before.term })
    }

    /// Adopts the journal's state once it has recorded a removal. Must be called before any record is removed.
    pub(super) fn begin_removal(&mut self, controls: ControlLog) {
        self.controls = controls;
        self.n_removals += 1;
    }

    /// Forgets the entries from `index` on, whose records began at `next_offset`. `last` is the one before it.
    pub(super) fn truncate(&mut self, index: u64, last: Option<EntryId>, next_offset: Offset) {
        while self.recent.back().is_some_and(|newest| newest.id.index >= index) {
            self.recent.pop_back();
        }
        self.last = last;
        self.next_offset = next_offset;
    }

    /// Forgets all entries: the log begins again after the snapshot.
    pub(super) fn reset(&mut self) {
        self.recent.clear();
        self.last = self.snapshot().last;
        self.next_offset = self.snapshot().next_offset;
    }
}
