//! The state that the journal's items add up to, and the rules that they obey.

use std::collections::BTreeMap;
use std::iter;
use std::ops::Range;

use super::control_item::ControlItem;
use crate::log::raft::types::{Boundary, Control, ControlEntry};
use crate::log::types::{EntryId, Offset};

/// A node's snapshot, and the control entries after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log) struct ControlLog {
    snapshot: Boundary,
    entries: BTreeMap<u64, ControlEntry>,
    pending: Option<PendingRemoval>,
}

/// A removal from the log that is in progress. After a crash, it must be repeated before anything else is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum PendingRemoval {
    /// All entries after the one with this index; after `None`, every one.
    Truncate { after: Option<u64> },
    /// All records: they don't belong to the history of the snapshot.
    Wipe,
}

impl ControlLog {
    /// A log that begins at `snapshot`, with nothing in it. With `wipe`, records are still to be removed.
    pub(super) fn new(snapshot: Boundary, wipe: bool) -> ControlLog {
        ControlLog {
            snapshot,
            entries: BTreeMap::new(),
            pending: wipe.then_some(PendingRemoval::Wipe),
        }
    }

    pub(in crate::log) fn snapshot(&self) -> &Boundary {
        &self.snapshot
    }

    /// The entries without records by index. Those that are being removed are left out.
    pub(in crate::log) fn entries(&self) -> &BTreeMap<u64, ControlEntry> {
        &self.entries
    }

    /// The newest entry without records, or else the snapshot's entry.
    pub(in crate::log) fn newest(&self) -> Option<EntryId> {
        self.entries.last_key_value().map(|(_, entry)| entry.id).or(self.snapshot.last)
    }

    /// The entries without records whose indexes are in `range`, in order.
    pub(in crate::log) fn range(&self, range: Range<u64>) -> impl Iterator<Item = &ControlEntry> {
        self.entries.range(range).map(|(_, entry)| entry)
    }

    /// Whether all entries from `from` up to, not including, `to` hold no records.
    pub(in crate::log) fn fills(&self, from: u64, to: u64) -> bool {
        from <= to && self.entries.range(from..to).count() as u64 == to - from
    }

    /// Adds entries that the journal has accepted.
    pub(in crate::log) fn add(&mut self, entries: Vec<ControlEntry>) {
        self.apply(ControlItem::Entries(entries));
    }

    pub(in crate::log) fn pending(&self) -> Option<PendingRemoval> {
        self.pending
    }

    /// The newest membership up to the entry with this index, and the entry that it came with.
    pub(in crate::log) fn membership_at(&self, index: u64) -> Option<(EntryId, &[u8])> {
        let newest = self.up_to(index).find_map(|entry| match &entry.control {
            Control::Membership(members) => Some((entry.id, &members[..])),
            _ => None,
        });
        let before = || self.snapshot.membership.as_ref().map(|(id, members)| (*id, &members[..]));
        newest.or_else(before)
    }

    /// The log start offset as of the entry with this index.
    pub(in crate::log) fn log_start_at(&self, index: u64) -> Offset {
        let newest = self.up_to(index).find_map(|entry| match entry.control {
            Control::Floor(floor) => Some(floor),
            _ => None,
        });
        newest.unwrap_or(self.snapshot.floor)
    }

    /// The entries up to an index, the newest first.
    fn up_to(&self, index: u64) -> impl Iterator<Item = &ControlEntry> {
        self.entries.range(..=index).rev().map(|(_, entry)| entry)
    }

    /// A copy of this control log that begins after `snapshot`, without the entries that the snapshot covers.
    pub(super) fn after(&self, snapshot: Boundary) -> Result<ControlLog, &'static str> {
        if self.pending.is_some() {
            return Err(PENDING);
        }
        let last = snapshot.last.map(|last| last.index);
        if last < self.snapshot.last.map(|last| last.index) {
            return Err("the snapshot never moves back");
        }
        let mut moved = ControlLog::new(snapshot, false);
        let kept = self.entries.values().filter(|entry| Some(entry.id.index) > last);
        let kept = ControlItem::Entries(kept.cloned().collect());
        moved.check(&kept)?;
        moved.apply(kept);
        Ok(moved)
    }

    /// The items of a new journal with the same state. Must not be called during a tail truncation.
    pub(super) fn to_items(&self) -> impl Iterator<Item = ControlItem> {
        let wipe = self.pending == Some(PendingRemoval::Wipe);
        let start = ControlItem::Start { snapshot: self.snapshot.clone(), wipe };
        let entries = self.entries.values().map(|entry| ControlItem::Entries(vec![entry.clone()]));
        iter::once(start).chain(entries)
    }

    /// Whether an item may come next. The error names the rule that it breaks.
    pub(super) fn check(&self, item: &ControlItem) -> Result<(), &'static str> {
        match item {
            ControlItem::Start { .. } => Err("only the first item says where the log begins"),
            ControlItem::Done if self.pending.is_none() => Err("nothing is being removed"),
            ControlItem::Done => Ok(()),
            _ if self.pending.is_some() => Err(PENDING),
            ControlItem::Cut { after } if *after < self.snapshot.last.map(|last| last.index) => {
                Err("entries up to the snapshot can't be truncated")
            }
            ControlItem::Cut { .. } => Ok(()),
            ControlItem::Entries(entries) => self.check_order(entries),
        }
    }

    fn check_order(&self, entries: &[ControlEntry]) -> Result<(), &'static str> {
        let mut last = self.newest();
        for entry in entries {
            if last.is_some_and(|last| entry.id.index <= last.index || entry.id.term < last.term) {
                return Err("indexes ascend, and terms never fall");
            }
            last = Some(entry.id);
        }
        Ok(())
    }

    /// Applies an item that has passed the check.
    pub(super) fn apply(&mut self, item: ControlItem) {
        match item {
            ControlItem::Start { snapshot, wipe } => *self = ControlLog::new(snapshot, wipe),
            ControlItem::Entries(entries) => {
                self.entries.extend(entries.into_iter().map(|entry| (entry.id.index, entry)));
            }
            ControlItem::Cut { after } => {
                self.entries.retain(|index, _| Some(*index) <= after);
                self.pending = Some(PendingRemoval::Truncate { after });
            }
            ControlItem::Done => self.pending = None,
        }
    }
}

const PENDING: &str = "what is being removed has to be gone first";
