//! Conversions between consumer groups and their gRPC messages.

use crate::log::{
    GroupMember, GroupPartition, GroupProtocol, GroupReset, GroupStatus, GroupSummary, Offset,
    PartitionReset, TopicLag,
};
use crate::wire::v1;

impl From<GroupSummary> for v1::GroupSummary {
    fn from(group: GroupSummary) -> v1::GroupSummary {
        let topic = |TopicLag { topic, lag, is_behind_retention }| v1::TopicLag {
            topic,
            lag,
            behind_retention: is_behind_retention,
        };
        v1::GroupSummary {
            name: group.name,
            n_members: group.n_members,
            rebalancing: group.is_rebalancing,
            topics: group.topics.into_iter().map(topic).collect(),
            problem: group.problem.unwrap_or_default(),
        }
    }
}

impl From<v1::GroupSummary> for GroupSummary {
    fn from(group: v1::GroupSummary) -> GroupSummary {
        let topic = |v1::TopicLag { topic, lag, behind_retention }| TopicLag {
            topic,
            lag,
            is_behind_retention: behind_retention,
        };
        GroupSummary {
            name: group.name,
            n_members: group.n_members,
            is_rebalancing: group.rebalancing,
            topics: group.topics.into_iter().map(topic).collect(),
            problem: Some(group.problem).filter(|problem| !problem.is_empty()),
        }
    }
}

impl From<GroupStatus> for v1::Group {
    fn from(group: GroupStatus) -> v1::Group {
        let assigned = |(topic, partitions)| v1::AssignedTopic { topic, partitions };
        let member = |GroupMember { id, instance, client_id, host, assignment, protocol }| {
            let assignment = assignment.into_iter().map(assigned).collect();
            let protocol = protocol.name().to_owned();
            v1::GroupMember { id, instance, client_id, host, assignment, protocol }
        };
        let partition = |partition: GroupPartition| v1::GroupPartition {
            lag: partition.lag(),
            topic: partition.topic,
            partition: partition.partition,
            offset: partition.offset.map(|offset| offset.0),
            updated_us: partition.updated_us,
            lowest_offset: partition.lowest.0,
            next_offset: partition.next.0,
            gaps: partition.gaps.into(),
            member: partition.member,
            problem: partition.problem.unwrap_or_default(),
        };
        v1::Group {
            summary: Some(group.summary.into()),
            members: group.members.into_iter().map(member).collect(),
            partitions: group.partitions.into_iter().map(partition).collect(),
        }
    }
}

impl From<v1::Group> for GroupStatus {
    fn from(group: v1::Group) -> GroupStatus {
        let assigned = |v1::AssignedTopic { topic, partitions }| (topic, partitions);
        let member = |v1::GroupMember { id, instance, client_id, host, assignment, protocol }| {
            let assignment = assignment.into_iter().map(assigned).collect();
            let is_consumer = protocol == GroupProtocol::Consumer.name();
            let protocol =
                if is_consumer { GroupProtocol::Consumer } else { GroupProtocol::Classic };
            GroupMember { id, instance, client_id, host, assignment, protocol }
        };
        let partition = |partition: v1::GroupPartition| GroupPartition {
            topic: partition.topic,
            partition: partition.partition,
            offset: partition.offset.map(Offset),
            updated_us: partition.updated_us,
            lowest: Offset(partition.lowest_offset),
            next: Offset(partition.next_offset),
            gaps: partition.gaps.into(),
            member: partition.member,
            problem: Some(partition.problem).filter(|problem| !problem.is_empty()),
        };
        GroupStatus {
            summary: group.summary.unwrap_or_default().into(),
            members: group.members.into_iter().map(member).collect(),
            partitions: group.partitions.into_iter().map(partition).collect(),
        }
    }
}

impl From<GroupReset> for v1::ResetGroupResponse {
    fn from(GroupReset { n_members, partitions }: GroupReset) -> v1::ResetGroupResponse {
        let partition = |PartitionReset { partition, previous, offset, lag }| {
            let previous_offset = previous.map(|offset| offset.0);
            v1::PartitionReset { partition, previous_offset, offset: offset.0, lag }
        };
        let partitions = partitions.into_iter().map(partition).collect();
        v1::ResetGroupResponse { n_members, partitions }
    }
}

impl From<v1::ResetGroupResponse> for GroupReset {
    fn from(reset: v1::ResetGroupResponse) -> GroupReset {
        let partition = |v1::PartitionReset { partition, previous_offset, offset, lag }| {
            let previous = previous_offset.map(Offset);
            PartitionReset { partition, previous, offset: Offset(offset), lag }
        };
        let partitions = reset.partitions.into_iter().map(partition).collect();
        GroupReset { n_members: reset.n_members, partitions }
    }
}
