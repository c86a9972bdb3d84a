//! The order of the entries that a segment's records belong to, in the log of a cluster node.

use crate::log::format::frame::BatchFields;
use crate::log::format::record::RecordRef;
use crate::log::opening::damage::MAX_LISTED;
use crate::log::types::{EntryId, Offset, Position};

/// The entries that a segment's records belong to.
#[derive(Debug, Default)]
pub(super) struct EntryOrder {
    pub(super) first: Option<EntryPosition>,
    pub(super) last: Option<(EntryId, BatchFields)>,
    /// Where an entry doesn't simply follow the one before it. Control entries may lie between the two.
    pub(super) jumps: Vec<Jump>,
}

/// A record's entry, and where the record lies.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryPosition {
    pub(super) id: EntryId,
    pub(super) segment: Offset,
    pub(super) offset: Offset,
    pub(super) position: Position,
}

/// Two batches with a gap between their indexes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Jump {
    pub(super) from: Option<EntryId>,
    pub(super) to: EntryPosition,
}

impl EntryOrder {
    #[inline]
    pub(super) fn record(&mut self, record: &RecordRef<'_>) {
        let its_batch = record.batch();
        if self.last.is_none() && its_batch.raft_index == 0 && record.term == 0 {
            // The record predates the cluster.
            return;
        }
        let id = EntryId { index: its_batch.raft_index, term: record.term };
        let segment = record.segment;
        let entry = EntryPosition { id, segment, offset: record.offset, position: record.position };
        if let Some((last, batch)) = self.last {
            let follows = if batch.has_more {
                last == id
            } else {
                last.index.checked_add(1) == Some(id.index) && last.term <= id.term
            };
            if !follows && self.jumps.len() < MAX_LISTED {
                self.jumps.push(Jump { from: (!batch.has_more).then_some(last), to: entry });
            }
        }
        self.first.get_or_insert(entry);
        self.last = Some((id, its_batch));
    }
}
