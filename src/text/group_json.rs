//! Consumer groups as JSON, for HTTP and the command line alike.

use serde::Serialize;

use super::time::display_time;
use crate::log::{GroupMember, GroupPartition, GroupReset, GroupStatus, GroupSummary, TopicLag};

/// A consumer group in a list. Only the topics that the caller may consume are shown and counted.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct ListedGroup {
    name: String,
    /// `stable`, `rebalancing`, or `empty` without members.
    state: &'static str,
    /// The number of members.
    members: u64,
    /// The records that the group has yet to read, in all partitions of its topics.
    lag: u64,
    /// Whether records were removed that the group hadn't read.
    behind_retention: bool,
    /// Describes a partition that is missing or can't be read, and so has no lag; `null` if all is well.
    problem: Option<String>,
    /// The topics in which it has offsets, or to which its members subscribe, sorted by name.
    topics: Vec<TopicLagDocument>,
}

/// A group's lag in one topic.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = TopicLag))]
pub(crate) struct TopicLagDocument {
    name: String,
    lag: u64,
    behind_retention: bool,
}

/// A consumer group with its members and offsets.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = Group))]
pub(crate) struct GroupDocument {
    #[serde(flatten)]
    summary: ListedGroup,
    /// The members, sorted by id.
    assignments: Vec<MemberDocument>,
    /// All partitions of the group's topics, sorted by topic and number.
    partitions: Vec<PartitionDocument>,
    /// The topics in which the caller may reset it. Only HTTP shows this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) may_reset: Option<Vec<String>>,
    /// Whether the caller may delete it. Only HTTP shows this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) may_delete: Option<bool>,
}

/// A member of a group.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = GroupMember))]
pub(crate) struct MemberDocument {
    /// The member's id.
    member: String,
    /// The `group.instance.id` of a static member.
    instance: Option<String>,
    client_id: String,
    host: String,
    /// The client's `group.protocol`: `classic` or `consumer`.
    protocol: &'static str,
    /// Empty during a rebalance.
    topics: Vec<AssignedTopic>,
}

/// The partitions of one topic that a member reads.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct AssignedTopic {
    name: String,
    partitions: Vec<u32>,
}

/// A group's position in one partition.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = GroupPartition))]
pub(crate) struct PartitionDocument {
    topic: String,
    partition: u32,
    /// The committed offset; `null` if there is none.
    offset: Option<u64>,
    lowest_offset: u64,
    next_offset: u64,
    /// The records from `offset`, or from `lowest_offset` if that is greater, to the end.
    lag: u64,
    /// Whether `offset` is below `lowest_offset`.
    behind_retention: bool,
    /// The id of the member that reads the partition.
    member: Option<String>,
    /// When the offset was last set or renewed, in RFC 3339.
    updated: Option<String>,
    /// Why the partition can't be read, so that its offsets and lag are shown as 0; `null` if all is well.
    problem: Option<String>,
}

/// The result of a reset.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = GroupReset))]
pub(crate) struct ResetDocument {
    name: String,
    topic: String,
    /// Whether nothing was changed.
    dry_run: bool,
    /// The number of members before the reset.
    members: u64,
    partitions: Vec<MoveDocument>,
}

/// A reset in one partition.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = PartitionReset))]
pub(crate) struct MoveDocument {
    partition: u32,
    /// `null` if the group had no offset.
    previous_offset: Option<u64>,
    offset: u64,
    /// The lag at the new offset.
    lag: u64,
}

impl From<GroupSummary> for ListedGroup {
    fn from(group: GroupSummary) -> ListedGroup {
        let topic = |topic: &TopicLag| TopicLagDocument {
            name: topic.topic.clone(),
            lag: topic.lag,
            behind_retention: topic.is_behind_retention,
        };
        ListedGroup {
            state: group.state(),
            members: group.n_members,
            lag: group.lag(),
            behind_retention: group.is_behind_retention(),
            topics: group.topics.iter().map(topic).collect(),
            problem: group.problem,
            name: group.name,
        }
    }
}

impl From<GroupStatus> for GroupDocument {
    fn from(group: GroupStatus) -> GroupDocument {
        GroupDocument {
            summary: group.summary.into(),
            assignments: group.members.into_iter().map(MemberDocument::from).collect(),
            partitions: group.partitions.into_iter().map(PartitionDocument::from).collect(),
            may_reset: None,
            may_delete: None,
        }
    }
}

impl From<GroupMember> for MemberDocument {
    fn from(member: GroupMember) -> MemberDocument {
        let GroupMember { id, instance, client_id, host, assignment, protocol } = member;
        let topics = assignment.into_iter();
        let topics = topics.map(|(name, partitions)| AssignedTopic { name, partitions }).collect();
        MemberDocument { member: id, instance, client_id, host, protocol: protocol.name(), topics }
    }
}

impl From<GroupPartition> for PartitionDocument {
    fn from(partition: GroupPartition) -> PartitionDocument {
        PartitionDocument {
            partition: partition.partition,
            offset: partition.offset.map(|offset| offset.0),
            lowest_offset: partition.lowest.0,
            next_offset: partition.next.0,
            lag: partition.lag(),
            behind_retention: partition.is_behind_retention(),
            updated: partition.updated_us.map(display_time),
            topic: partition.topic,
            member: partition.member,
            problem: partition.problem,
        }
    }
}

impl ResetDocument {
    pub(crate) fn of(name: &str, topic: &str, dry_run: bool, reset: &GroupReset) -> ResetDocument {
        let partitions = reset.partitions.iter().map(|moved| MoveDocument {
            partition: moved.partition,
            previous_offset: moved.previous.map(|offset| offset.0),
            offset: moved.offset.0,
            lag: moved.lag,
        });
        ResetDocument {
            name: name.to_owned(),
            topic: topic.to_owned(),
            dry_run,
            members: reset.n_members,
            partitions: partitions.collect(),
        }
    }
}
