//! Plans the reset of a group in one topic, or the deletion of its offsets there, for a directory and a server alike.

use std::ops::Range;

use super::change::{Change, GroupChange};
use super::entry::LogEntry;
use super::group_status::{GroupReset, PartitionReset, ResetOptions, ResetTo};
use super::state::Catalog;
use crate::log::types::{CatalogError, GapList, LogId, LogName, Offset};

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
