//! The consumer groups of a catalog, and the rules for changing them.
//!
//! A group's topics are those in which it has a marked cursor, or that its members consume. All cursors of its name in
//! these topics are its offsets: an unmarked one may be from an earlier release, and consumers start there, too. The
//! exception is a foreign cursor, which someone without the right to the group has set.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};
use std::sync::Arc;

use super::{Catalog, MAX_BYTES, cursor_bytes, group_bytes};
use crate::log::catalog::change::{Change, Edit, GroupChange, OffsetUpdate};
use crate::log::catalog::cursor::{Cursor, CursorUpdate};
use crate::log::catalog::entry::LogEntry;
use crate::log::catalog::group_status::{GroupReset, PartitionReset, ResetOptions, ResetTo};
use crate::log::catalog::members::{GENERATION_FLOOR, StoredGroup};
use crate::log::types::{CatalogError, GapList, LogId, LogName, Offset};

impl Catalog {
    pub(crate) fn has_members(&self, group: &str) -> bool {
        self.groups.contains_key(group) && group != GENERATION_FLOOR
    }

    /// The bytes that the members of a group may take, before the catalog is full.
    pub(crate) fn room_for_members(&self, group: &str) -> u64 {
        let own_bytes = group_bytes(group, self.groups.get(group));
        MAX_BYTES.saturating_sub(self.n_bytes - own_bytes)
    }

    /// The state of a group, as its coordinator has last stored it.
    pub(crate) fn group_state(&self, group: &str) -> Option<&[u8]> {
        self.groups.get(group).map(|state| &**state)
    }

    /// The members of a group. A state that can't be read has none, as for the coordinator.
    pub(crate) fn members(&self, group: &str) -> StoredGroup<'_> {
        self.group_state(group).and_then(StoredGroup::decode).unwrap_or_default()
    }

    /// The names of the groups with members or marked cursors that are greater than `after`, sorted.
    pub(crate) fn group_names<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let next = |after: &str| {
            let stored = self.groups.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
            let stored = stored.map(|(name, _)| &**name).find(|name| *name != GENERATION_FLOOR);
            stored.into_iter().chain(self.marks.group_after(after)).min()
        };
        std::iter::successors(next(after), move |name| next(name))
    }

    /// Fails unless the group has members or marked cursors.
    pub(crate) fn find_group(&self, group: &str) -> Result<(), CatalogError> {
        GroupChange::check_name(group)?;
        if self.has_members(group) || self.marks.topics(group).next().is_some() {
            return Ok(());
        }
        Err(CatalogError::NoSuchGroup { name: group.to_owned() })
    }

    /// The topics of a group that exist.
    pub(crate) fn topics_of_group(&self, group: &str) -> BTreeSet<LogName> {
        let topics = self.marks.topics(group).chain(self.members(group).topics());
        let topics = topics.filter_map(|topic| LogName::new(topic).ok());
        let exists = |topic: &LogName| {
            topic.partition_number() == 0 && self.logs_of_topic(topic).next().is_some()
        };
        topics.filter(exists).collect()
    }

    /// The offsets of a group, with their logs.
    pub(crate) fn offsets_of_group<'a>(
        &'a self,
        group: &'a str,
    ) -> impl Iterator<Item = (&'a LogEntry, &'a Cursor)> {
        let consumed = self.members(group).topics();
        let logs = self.logs_with_cursor(group).filter(move |log| {
            self.marks.has(group, log.name.topic()) || consumed.contains(log.name.topic())
        });
        logs.filter_map(move |log| Some((log, log.group_offset(group)?)))
    }

    /// The logs in which a group has offsets.
    pub(crate) fn logs_of_group(&self, group: &str) -> Result<Vec<(LogName, LogId)>, CatalogError> {
        self.find_group(group)?;
        Ok(self.offsets_of_group(group).map(|(log, _)| (log.name.clone(), log.id)).collect())
    }

    /// Whether the cursor of this name in `log` is an offset of the group of that name, or would be one.
    pub(crate) fn is_group_offset(&self, log: &LogName, name: &str) -> bool {
        self.marks.has(name, log.topic()) || self.members(name).topics().contains(log.topic())
    }

    /// The marked cursors that expire, if the group has no members or pending cursors, and has set no offset
    /// since `before_us`.
    pub(crate) fn expired<'a>(
        &'a self,
        group: &'a str,
        before_us: u64,
    ) -> impl Iterator<Item = &'a LogEntry> {
        let is_idle = !self.has_members(group)
            && !self.has_pending_cursors(group)
            && self.offsets_of_group(group).all(|(_, cursor)| cursor.updated_us < before_us);
        let offsets = is_idle.then(|| self.offsets_of_group(group)).into_iter().flatten();
        offsets.filter(|(_, cursor)| cursor.is_group && !cursor.hold).map(|(log, _)| log)
    }

    /// Rejects moving, creating or deleting an offset that a member's or a transaction's commit would undo.
    pub(crate) fn check_movable(&self, log: &LogName, name: &str) -> Result<(), CatalogError> {
        if self.is_group_offset(log, name) {
            self.check_inactive(name)?;
        }
        if self.has_pending_cursor(name, log) {
            return Err(CatalogError::GroupActive { name: name.to_owned(), n_members: 0 });
        }
        Ok(())
    }

    pub(super) fn check_inactive(&self, group: &str) -> Result<(), CatalogError> {
        match self.members(group).members.len() as u64 {
            0 => Ok(()),
            n_members => Err(CatalogError::GroupActive { name: group.to_owned(), n_members }),
        }
    }

    pub(super) fn edits_of_group_update(
        &self,
        group: &str,
        state: &Arc<[u8]>,
    ) -> Result<Vec<Edit>, CatalogError> {
        if !self.has_members(group) {
            return Err(CatalogError::NoSuchGroup { name: group.to_owned() });
        }
        self.edits_of(&Change::SetGroup(group.to_owned(), Some(Arc::clone(state))))
    }

    /// The results of a change of a group.
    pub(super) fn edits_of_group(
        &self,
        group: &str,
        change: &GroupChange,
    ) -> Result<Vec<Edit>, CatalogError> {
        GroupChange::check_name(group)?;
        let updates = self.updates_of(group, change)?;
        let marks = !matches!(change, GroupChange::Vacate);
        let mut edits = self.edits_of_updates(group, updates, marks)?;
        if let GroupChange::Commit { updates, .. } = change {
            edits.extend(self.supersede_pending(group, updates));
        }
        let keeps_members = matches!(
            change,
            GroupChange::Commit { .. }
                | GroupChange::Expire { .. }
                | GroupChange::DeleteUnused { .. }
        );
        if !keeps_members && self.has_members(group) {
            edits.push(Edit::SetGroup(group.to_owned(), None));
        }
        Ok(edits)
    }

    /// The edits that take these offsets out of the open transactions, whose commits would undo the newer ones.
    fn supersede_pending(&self, group: &str, updates: &[OffsetUpdate]) -> Vec<Edit> {
        let logs = updates.iter().map(|(log, ..)| log);
        let logs = BTreeSet::from_iter(logs.filter(|log| self.has_pending_cursor(group, log)));
        if logs.is_empty() {
            return Vec::new();
        }
        let is_superseded = |(name, log): &(String, LogName)| name == group && logs.contains(log);
        let edits = self.open_transactions().filter_map(|(id, state)| {
            if !state.open.as_ref()?.cursors.keys().any(is_superseded) {
                return None;
            }
            let mut state = state.clone();
            state.open.as_mut()?.cursors.retain(|key, _| !is_superseded(key));
            Some(Edit::SetTransaction(id.to_owned(), Some(Arc::new(state))))
        });
        edits.collect()
    }

    /// Whether the change has to be rejected if the group has members.
    fn is_opposed_by_members(&self, group: &str, change: &GroupChange) -> bool {
        match change {
            GroupChange::Reset { force, .. } | GroupChange::Delete { force, .. } => !force,
            GroupChange::DeleteUnused { logs } => {
                self.members(group).may_consume(logs.iter().map(|(log, _)| log.topic()))
            }
            GroupChange::Commit { .. } | GroupChange::Vacate | GroupChange::Expire { .. } => false,
        }
    }

    /// Whether the change has to be rejected, even with `force`, because an open transaction may undo it.
    fn is_opposed_by_transactions(&self, group: &str, change: &GroupChange) -> bool {
        match change {
            GroupChange::Reset { .. } | GroupChange::Delete { .. } => {
                self.has_pending_cursors(group)
            }
            GroupChange::DeleteUnused { logs } => {
                logs.iter().any(|(log, _)| self.has_pending_cursor(group, log))
            }
            GroupChange::Commit { .. } | GroupChange::Vacate | GroupChange::Expire { .. } => false,
        }
    }

    fn updates_of(
        &self,
        group: &str,
        change: &GroupChange,
    ) -> Result<Vec<OffsetUpdate>, CatalogError> {
        if self.is_opposed_by_members(group, change) {
            self.check_inactive(group)?;
        }
        if self.is_opposed_by_transactions(group, change) {
            return Err(CatalogError::GroupActive { name: group.to_owned(), n_members: 0 });
        }

        let set = |name: &LogName, id, offset: Option<_>| {
            (name.clone(), id, offset.map(|offset| CursorUpdate::new(group, offset)))
        };
        Ok(match change {
            GroupChange::Commit { needs_members: true, .. } if !self.has_members(group) => {
                return Err(CatalogError::NoSuchGroup { name: group.to_owned() });
            }
            GroupChange::Commit { updates, .. } => updates.clone(),
            GroupChange::Vacate => {
                let offsets = self.offsets_of_group(group);
                offsets.map(|(log, cursor)| set(&log.name, log.id, Some(cursor.offset))).collect()
            }
            GroupChange::Expire { before_us } => {
                self.expired(group, *before_us).map(|log| set(&log.name, log.id, None)).collect()
            }
            GroupChange::Reset { offsets, .. } => {
                offsets.iter().map(|(name, id, offset)| set(name, *id, Some(*offset))).collect()
            }
            GroupChange::Delete { logs, .. } | GroupChange::DeleteUnused { logs } => {
                self.find_group(group)?;
                logs.iter().map(|(name, id)| set(name, *id, None)).collect()
            }
        })
    }

    fn edits_of_updates(
        &self,
        group: &str,
        updates: Vec<OffsetUpdate>,
        marks: bool,
    ) -> Result<Vec<Edit>, CatalogError> {
        let mut edits = Vec::new();
        let mut added_bytes = 0;
        let mut removed_bytes = 0;
        for (name, id, update) in updates {
            // A deleted log has taken its cursor with it.
            let old = match self.find(&name, Some(id)) {
                Err(_) if update.is_none() => continue,
                log => log?.cursor(group),
            };
            removed_bytes += old.map_or(0, cursor_bytes);
            if let Some(update) = update {
                let mut cursor = update.apply(old)?;
                cursor.is_group |= marks;
                added_bytes += cursor_bytes(&cursor);
                edits.push(Edit::SetCursor(name, cursor));
            } else if old.is_some() {
                edits.push(Edit::DeleteCursor(name, group.to_owned()));
            }
        }
        self.check_size(added_bytes, removed_bytes, self.max_bytes_for(group))?;
        Ok(edits)
    }
}

/// A reset whose offsets are being looked up.
pub(crate) struct ResetPlan<'a> {
    group: &'a str,
    options: ResetOptions,
    offsets: Vec<(LogName, LogId, Offset)>,
    reset: GroupReset,
}

/// Where a reset moves a group in one log.
pub(crate) enum Destination {
    Offset(Offset),
    /// The caller has to look this time up in the log.
    Time(u64),
}

impl<'a> ResetPlan<'a> {
    /// Returns an empty plan, and the partitions to [add](ResetPlan::add) to it.
    pub(crate) fn begin<'c>(
        catalog: &'c Catalog,
        group: &'a str,
        topic: &LogName,
        options: ResetOptions,
    ) -> Result<(ResetPlan<'a>, Vec<&'c LogEntry>), CatalogError> {
        GroupChange::check_name(group)?;
        let mut logs = catalog.topic(topic)?;
        if let Some(partition) = options.partition {
            let n_partitions = logs.last().map_or(0, |log| log.name.partition_number() + 1);
            logs.retain(|log| log.name.partition_number() == partition);
            if logs.is_empty() {
                let name = topic.to_string();
                return Err(CatalogError::NoSuchPartition { name, partition, n_partitions });
            }
        }
        if let ResetTo::Shift(_) = options.to {
            // Where a consumer starts without a committed offset is up to its own settings.
            logs.retain(|log| log.group_offset(group).is_some());
            if logs.is_empty() {
                return Err(no_such_offset(group, topic, options.partition));
            }
        }
        let n_members = catalog.members(group).members.len() as u64;
        let reset = GroupReset { n_members, partitions: Vec::new() };
        Ok((ResetPlan { group, options, offsets: Vec::new(), reset }, logs))
    }

    /// Where the group moves in a log that keeps these offsets.
    pub(crate) fn destination(&self, log: &LogEntry, kept: Range<Offset>) -> Destination {
        let wanted = match self.options.to {
            ResetTo::Start => kept.start,
            ResetTo::End => kept.end,
            ResetTo::Time(timestamp_us) => return Destination::Time(timestamp_us),
            ResetTo::Offset(offset) => offset,
            ResetTo::Shift(n_offsets) => {
                let committed =
                    log.group_offset(self.group).map_or(kept.start, |cursor| cursor.offset);
                Offset(committed.0.saturating_add_signed(n_offsets))
            }
        };
        Destination::Offset(wanted.max(kept.start).min(kept.end))
    }

    /// Moves the group to `offset` in a log that ends at `next`.
    pub(crate) fn add(&mut self, log: &LogEntry, offset: Offset, next: Offset, gaps: &GapList) {
        self.offsets.push((log.name.clone(), log.id, offset));
        self.reset.partitions.push(PartitionReset {
            partition: log.name.partition_number(),
            previous: log.group_offset(self.group).map(|cursor| cursor.offset),
            offset,
            lag: gaps.n_records(offset..next),
        });
    }

    /// The change that carries the plan out, and its result. The records before its offsets have to be durable first.
    pub(crate) fn finish(self) -> (Change, GroupReset) {
        let reset = GroupChange::Reset { offsets: self.offsets, force: self.options.force };
        (Change::Group(self.group.to_owned(), reset), self.reset)
    }
}

/// Plans the reset of a group in one topic, or the deletion of its offsets there, for a directory and a server alike.
impl Catalog {
    /// The change that deletes a group's offsets in one topic. With `force` it removes the group's members, too.
    pub(crate) fn plan_offset_deletion(
        &self,
        group: &str,
        topic: &LogName,
        force: bool,
    ) -> Result<Change, CatalogError> {
        let mut logs = self.logs_of_group(group)?;
        self.topic(topic)?;
        logs.retain(|(log, _)| log.topic() == topic.as_str());
        if logs.is_empty() {
            return Err(no_such_offset(group, topic, None));
        }
        let change = match force {
            true => GroupChange::Delete { logs, force },
            false => GroupChange::DeleteUnused { logs },
        };
        Ok(Change::Group(group.to_owned(), change))
    }
}

fn no_such_offset(group: &str, topic: &LogName, partition: Option<u32>) -> CatalogError {
    CatalogError::NoSuchOffset { name: group.to_owned(), topic: topic.to_string(), partition }
}

#[cfg(test)]
mod tests;
