//! Computes the lag of consumer groups from a catalog and the offsets of its logs.
//!
//! A topic's partitions are looked at once for all groups, so a summary costs only as much as its group's cursors.

use std::collections::BTreeMap;
use std::ops::Range;

use super::entry::LogEntry;
use super::group_status::{
    GroupMember, GroupPartition, GroupProtocol, GroupStatus, GroupSummary, TopicLag,
};
use super::state::Catalog;
use super::topic::count_partitions;
use crate::log::types::{CatalogError, GapList, LogError, LogName, Offset};

/// Finds the offsets of a log, and the gaps among them.
type OffsetsOf<'a> = &'a dyn Fn(&LogEntry) -> Result<(Range<Offset>, GapList), LogError>;

/// Describes the groups of a catalog.
pub(crate) struct GroupReader<'a> {
    catalog: &'a Catalog,
    offsets_of: OffsetsOf<'a>,
    /// Other topics are neither shown nor counted.
    is_visible: &'a dyn Fn(&LogName) -> bool,
    /// `None` for a topic that isn't visible.
    topics: BTreeMap<LogName, Option<UnreadTopic<'a>>>,
}

/// The partitions of a topic, as a group without offsets sees them.
#[derive(Default)]
struct UnreadTopic<'a> {
    partitions: BTreeMap<u32, (&'a LogEntry, GroupPartition)>,
    n_records: u64,
    /// Whether all partitions can be read.
    is_readable: bool,
    problem: Option<String>,
}

impl<'a> GroupReader<'a> {
    pub(crate) const fn new(
        catalog: &'a Catalog,
        offsets_of: OffsetsOf<'a>,
        is_visible: &'a dyn Fn(&LogName) -> bool,
    ) -> GroupReader<'a> {
        GroupReader { catalog, offsets_of, is_visible, topics: BTreeMap::new() }
    }

    pub(crate) fn summary(&mut self, group: &str) -> GroupSummary {
        let catalog = self.catalog;
        let stored = catalog.members(group);
        let mut summary = GroupSummary {
            name: group.to_owned(),
            n_members: stored.members.len() as u64,
            is_rebalancing: stored.is_rebalancing,
            ..GroupSummary::default()
        };
        let mut offsets = BTreeMap::<_, Vec<_>>::new();
        for (log, cursor) in catalog.offsets_of_group(group) {
            let offset = (log.name.partition_number(), cursor.offset);
            offsets.entry(log.name.topic()).or_default().push(offset);
        }
        for name in catalog.topics_of_group(group) {
            let Some(topic) = self.topic(&name) else { continue };
            let offsets = offsets.remove(name.as_str()).unwrap_or_default();
            summary.topics.push(topic.lag(&name, &offsets));
            summary.problem = summary.problem.or_else(|| topic.problem.clone());
        }
        summary
    }

    pub(crate) fn status(&mut self, group: &str) -> Result<GroupStatus, CatalogError> {
        self.catalog.find_group(group)?;
        let summary = self.summary(group);
        let members = self.members(&summary);
        let mut owners = BTreeMap::new();
        for member in &members {
            for (topic, numbers) in &member.assignment {
                owners.extend(numbers.iter().map(|number| ((&**topic, *number), &member.id)));
            }
        }
        let mut partitions = Vec::new();
        for name in self.catalog.topics_of_group(group) {
            let Some(topic) = self.topic(&name) else { continue };
            partitions.extend(topic.partitions.iter().map(|(number, (log, unread))| {
                GroupPartition {
                    topic: name.to_string(),
                    offset: log.group_offset(group).map(|cursor| cursor.offset),
                    updated_us: log.group_offset(group).map(|cursor| cursor.updated_us),
                    member: owners.get(&(name.as_str(), *number)).map(|id| (*id).clone()),
                    ..unread.clone()
                }
            }));
        }
        Ok(GroupStatus { summary, members, partitions })
    }

    /// Whether all partitions of a topic can be read. The lag leaves out those that can't.
    pub(crate) fn is_readable(&mut self, topic: &str) -> bool {
        LogName::new(topic)
            .is_ok_and(|name| self.topic(&name).is_some_and(|topic| topic.is_readable))
    }

    /// The members, with their assignments in the topics of `summary`.
    fn members(&self, summary: &GroupSummary) -> Vec<GroupMember> {
        let is_shown = |name: &str| summary.topics.binary_search_by(|it| (*it.topic).cmp(name));
        let stored = self.catalog.members(&summary.name);
        let consumers = stored.consumers().unwrap_or_default();
        let members = stored.members.iter().enumerate().map(|(index, member)| {
            let is_classic = consumers.get(index).is_none_or(|it| it.is_classic);
            let assigned = stored.assignment(member).into_iter();
            let assigned = assigned.filter(|(topic, _)| is_shown(topic).is_ok());
            let assigned = assigned.map(|(topic, mut numbers)| {
                numbers.sort_unstable();
                (topic.to_owned(), numbers)
            });
            GroupMember {
                id: member.id.to_owned(),
                instance: member.instance.map(str::to_owned),
                client_id: member.client_id.to_owned(),
                // Kafka writes an address as Java does, with a slash.
                host: member.host.trim_start_matches('/').to_owned(),
                assignment: assigned.collect(),
                protocol: if is_classic { GroupProtocol::Classic } else { GroupProtocol::Consumer },
            }
        });
        members.collect()
    }

    fn topic(&mut self, name: &LogName) -> Option<&UnreadTopic<'a>> {
        let read = || {
            let is_visible = (self.is_visible)(name);
            is_visible.then(|| UnreadTopic::read(self.catalog, name, self.offsets_of))
        };
        self.topics.entry(name.clone()).or_insert_with(read).as_ref()
    }
}

impl<'a> UnreadTopic<'a> {
    fn read(catalog: &'a Catalog, name: &LogName, offsets_of: OffsetsOf<'_>) -> UnreadTopic<'a> {
        let mut topic = UnreadTopic { is_readable: true, ..UnreadTopic::default() };
        for log in catalog.logs_of_topic(name) {
            let offsets = offsets_of(log);
            topic.is_readable &= offsets.is_ok();
            let problem = offsets.as_ref().err().map(LogError::to_string);
            let (offsets, gaps) = offsets.unwrap_or_default();
            let Range { start: lowest, end: next } = log.without_deleted(offsets);
            let partition = log.name.partition_number();
            topic.problem = topic.problem.or_else(|| problem.clone());
            let unread = GroupPartition {
                partition,
                lowest,
                next,
                gaps,
                problem,
                ..GroupPartition::default()
            };
            topic.n_records = topic.n_records.saturating_add(unread.lag());
            topic.partitions.insert(partition, (log, unread));
        }
        let n_seen = count_partitions(topic.partitions.values().map(|(log, _)| &log.name));
        if (n_seen as usize) < topic.partitions.len() {
            topic.problem.get_or_insert(format!(
                "partition {n_seen} of {name} is missing, which hides later ones from consumers"
            ));
        }
        topic
    }

    /// The lag of a group with these committed offsets, each after the number of its partition.
    fn lag(&self, name: &LogName, offsets: &[(u32, Offset)]) -> TopicLag {
        let mut lag = self.n_records;
        let mut is_behind_retention = false;
        for (number, offset) in offsets {
            let Some((_, unread)) = self.partitions.get(number) else { continue };
            let partition = GroupPartition { offset: Some(*offset), ..unread.clone() };
            lag = lag.saturating_sub(unread.lag() - partition.lag());
            is_behind_retention |= partition.is_behind_retention();
        }
        TopicLag { topic: name.to_string(), lag, is_behind_retention }
    }
}
