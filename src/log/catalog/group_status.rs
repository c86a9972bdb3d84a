//! Consumer groups as they are listed, described and reset, in a directory and on a server alike.

use std::collections::BTreeMap;

use crate::log::types::{GapList, Offset};

/// A consumer group in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSummary {
    /// The group's name, which its cursors have, too.
    pub name: String,
    /// The number of members.
    pub n_members: u64,
    /// Whether the members are waiting for their assignments.
    pub is_rebalancing: bool,
    /// The topics in which the group has offsets, or that its members consume, sorted by name.
    pub topics: Vec<TopicLag>,
    /// Describes a partition that is missing or can't be read, and so has no lag; for people.
    pub problem: Option<String>,
}

/// A group's lag in all partitions of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicLag {
    /// The topic's name.
    pub topic: String,
    /// The sum of [`GroupPartition::lag`].
    pub lag: u64,
    /// Whether any partition [is behind retention](GroupPartition::is_behind_retention).
    pub is_behind_retention: bool,
}

/// A consumer group with its members and offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group as a list shows it.
    pub summary: GroupSummary,
    /// The members, sorted by id.
    pub members: Vec<GroupMember>,
    /// All partitions of the group's topics, sorted by topic and number.
    pub partitions: Vec<GroupPartition>,
}

/// A member of a consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMember {
    /// The member's id.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The client's `client.id`.
    pub client_id: String,
    /// The client's IP address.
    pub host: String,
    /// The member's partitions by topic. Empty during a rebalance.
    pub assignment: BTreeMap<String, Vec<u32>>,
    /// The client's `group.protocol`.
    pub protocol: GroupProtocol,
}

/// The protocol with which a member takes part in its group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Kafka's original protocol, in which one of the members computes the assignments.
    #[default]
    Classic,
    /// The protocol of KIP-848, in which the server computes them.
    Consumer,
}

impl GroupProtocol {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            GroupProtocol::Classic => "classic",
            GroupProtocol::Consumer => "consumer",
        }
    }
}

/// A group's position in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: u32,
    /// The committed offset, if there is one.
    pub offset: Option<Offset>,
    /// When that was last set or renewed, in Unix microseconds.
    pub updated_us: Option<u64>,
    /// The first offset still kept.
    pub lowest: Offset,
    /// The offset that the next append gets.
    pub next: Offset,
    /// The partition's gaps, which add nothing to the lag.
    pub(crate) gaps: GapList,
    /// The id of the member that reads the partition.
    pub member: Option<String>,
    /// Why the partition can't be read, for people. `lowest` and `next` are 0 then.
    pub problem: Option<String>,
}

/// Where a reset moves a group in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetTo {
    /// The first record still kept.
    Start,
    /// The offset that the next append gets.
    End,
    /// The first record of this time or later, in Unix microseconds; the end if there is none.
    Time(u64),
    /// This offset, or the start or the end of the partition if it lies outside.
    Offset(Offset),
    /// This many offsets after the committed one, or before it if negative; at most to the start or the end. A
    /// partition without a committed offset is left out.
    Shift(i64),
}

/// A request to reset a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResetOptions {
    /// Where the group is moved.
    pub to: ResetTo,
    /// The only partition in which it is moved; `None` moves it in all.
    pub partition: Option<u32>,
    /// Only finds the offsets, and changes nothing.
    pub dry_run: bool,
    /// Removes the group's members instead of failing with `group_active`.
    pub force: bool,
}

/// The result of a reset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupReset {
    /// The number of members before the reset.
    pub n_members: u64,
    /// The partitions in which the group is moved, sorted by number.
    pub partitions: Vec<PartitionReset>,
}

/// A reset in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionReset {
    /// The partition's number.
    pub partition: u32,
    /// The offset before the reset, if there was one.
    pub previous: Option<Offset>,
    /// The new offset.
    pub offset: Offset,
    /// The number of records from there to the end.
    pub lag: u64,
}

impl GroupSummary {
    /// The lag in all topics.
    #[must_use]
    pub fn lag(&self) -> u64 {
        self.topics.iter().map(|topic| topic.lag).fold(0, u64::saturating_add)
    }

    /// Whether any partition [is behind retention](GroupPartition::is_behind_retention).
    #[must_use]
    pub fn is_behind_retention(&self) -> bool {
        self.topics.iter().any(|topic| topic.is_behind_retention)
    }

    pub(crate) const fn state(&self) -> &'static str {
        match self.n_members {
            0 => "empty",
            _ if self.is_rebalancing => "rebalancing",
            _ => "stable",
        }
    }
}

impl GroupPartition {
    /// The number of records that are kept and that the group hasn't read: all of them without a committed offset.
    #[must_use]
    pub fn lag(&self) -> u64 {
        self.gaps.n_records(self.offset.unwrap_or_default().max(self.lowest)..self.next)
    }

    /// Whether records after the committed offset have been removed.
    #[must_use]
    pub fn is_behind_retention(&self) -> bool {
        self.offset.is_some_and(|offset| offset < self.lowest)
    }
}
