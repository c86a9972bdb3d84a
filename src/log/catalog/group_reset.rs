//! Plans the reset of a group in one topic, for a directory and a server alike.

use super::change::{Change, GroupChange};
use super::entry::LogEntry;
use super::group_status::{GroupReset, PartitionReset};
use super::state::Catalog;
use crate::log::types::{CatalogError, LogId, LogName, Offset};

/// A reset whose offsets are being looked up.
pub(crate) struct ResetPlan<'a> {
    group: &'a str,
    offsets: Vec<(LogName, LogId, Offset)>,
    reset: GroupReset,
}

impl<'a> ResetPlan<'a> {
    /// Returns an empty plan, and the partitions to [add](ResetPlan::add) to it.
    pub(crate) fn begin<'c>(
        catalog: &'c Catalog,
        group: &'a str,
        topic: &LogName,
    ) -> Result<(ResetPlan<'a>, Vec<&'c LogEntry>), CatalogError> {
        GroupChange::check_name(group)?;
        let logs = catalog.topic(topic)?;
        let n_members = catalog.members(group).members.len() as u64;
        let reset = GroupReset { n_members, partitions: Vec::new() };
        Ok((ResetPlan { group, offsets: Vec::new(), reset }, logs))
    }

    /// Moves the group to `offset` in a log that ends at `next`.
    pub(crate) fn add(&mut self, log: &LogEntry, offset: Offset, next: Offset) {
        self.offsets.push((log.name.clone(), log.id, offset));
        self.reset.partitions.push(PartitionReset {
            partition: log.name.partition_number(),
            previous: log.cursor(self.group).map(|cursor| cursor.offset),
            offset,
            lag: next.0.saturating_sub(offset.0),
        });
    }

    /// The change that carries the plan out, and its result. The records before its offsets have to be durable first.
    pub(crate) fn finish(self, force: bool) -> (Change, GroupReset) {
        let reset = GroupChange::Reset { offsets: self.offsets, force };
        (Change::Group(self.group.to_owned(), reset), self.reset)
    }
}
