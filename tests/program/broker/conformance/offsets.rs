//! OffsetCommit, OffsetFetch, OffsetDelete and DeleteGroups.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::*;

use super::Case;
use crate::broker::support::TOPIC;
use crate::broker::wire::{Wire, find, message, text};
use crate::kafka::{Commit, Connection, Member, Outcome, code};

const UNKNOWN: i16 = code::UNKNOWN_TOPIC_OR_PARTITION;

/// An offset beyond 32 bits, with a note whose compact length takes two bytes.
fn sample(topic: &str, partition: i32) -> Commit {
    Commit { metadata: "n".repeat(130), ..Commit::new(topic, partition, 5 << 32) }
}

fn store(client: &mut Connection, group: &str, commits: &[Commit]) {
    let outcomes = client.send_commit(&Member::outside(group), commits).commit_outcomes();
    assert_eq!(outcomes, vec![Ok(()); commits.len()]);
}

pub(super) fn offset_commit(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let member = client.join_alone(name, name, &[0, 1]);
    let partition = |index, offset, note: Option<&str>| {
        message!(wire, OffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: offset,
            [6..] committed_leader_epoch: 3,
            [1] commit_timestamp: 1000,
            committed_metadata: note.map(text),
        })
    };
    let topic = |name, partitions| {
        message!(wire, OffsetCommitRequestTopic { name: text(name), partitions })
    };
    let noted = sample(name, 1);
    let own = vec![partition(1, noted.offset, Some(&noted.metadata)), partition(0, 4, None)];
    let request = message!(wire, OffsetCommitRequest {
        group_id: text(name),
        generation_id_or_member_epoch: member.generation,
        member_id: text(&member.id),
        [2..=4] retention_time_ms: 86_400_000,
        topics: vec![topic("absent", vec![partition(0, 1, None)]), topic(name, own)],
    });
    for (generation, error) in [(9, code::ILLEGAL_GENERATION), (member.generation, 0)] {
        assert_eq!(client.all_committed(name), Ok(Vec::new()));
        let response = wire.call(&request.clone().with_generation_id_or_member_epoch(generation));
        let errors = Vec::from_iter(response.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|it| (topic.name.as_str(), it.partition_index, it.error_code))
        }));
        assert_eq!(errors[1..], [(name, 1, error), (name, 0, error)]);
        assert!(error != 0 || errors[0] == ("absent", 0, UNKNOWN), "{errors:?}");
    }
    assert_eq!(client.all_committed(name), Ok(vec![Commit::new(name, 0, 4), noted]));
}

/// Converts the topics of a response, which have other types from version 8 on.
macro_rules! commits {
    ($topics:expr) => {
        Vec::from_iter($topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| {
                assert_eq!(partition.error_code, 0);
                Commit {
                    metadata: partition.metadata.as_deref().expect("a note").to_owned(),
                    ..Commit::new(
                        &topic.name,
                        partition.partition_index,
                        partition.committed_offset,
                    )
                }
            })
        }))
    };
}

pub(super) fn offset_fetch(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let other = &format!("{name}-other");
    let stored = [sample(name, 1), sample(TOPIC, 2)];
    store(client, name, &stored);
    store(client, other, &stored[1..]);
    let expected = [Commit::new(name, 0, -1), sample(name, 1), Commit::new(TOPIC, 0, -1)];
    let asked = [(name, vec![0, 1]), (TOPIC, vec![0])];
    if wire.version >= 8 {
        let topics = asked.map(|(name, indexes)| {
            message!(
                wire,
                OffsetFetchRequestTopics { name: text(name), partition_indexes: indexes }
            )
        });
        let group =
            |name, topics| message!(wire, OffsetFetchRequestGroup { group_id: text(name), topics });
        let groups = vec![group(other, None), group("", None), group(name, Some(topics.into()))];
        let response =
            wire.call(&message!(wire, OffsetFetchRequest { groups, require_stable: true }));
        let named = |name: &str| find(&response.groups, |group| group.group_id.as_str() == name);
        assert_eq!(
            [name, other, ""].map(|name| named(name).error_code),
            [0, 0, code::INVALID_GROUP_ID]
        );
        assert_eq!(commits!(named(name).topics), expected);
        assert_eq!(commits!(named(other).topics), stored[1..]);
        return;
    }
    let topics = asked.map(|(name, indexes)| {
        message!(wire, OffsetFetchRequestTopic { name: text(name), partition_indexes: indexes })
    });
    let request = message!(wire, OffsetFetchRequest {
        group_id: text(name),
        topics: Some(topics.into()),
        [7..] require_stable: true,
    });
    let response = wire.call(&request);
    assert_eq!((response.error_code, commits!(response.topics)), (0, expected.to_vec()));
    if wire.version >= 2 {
        assert_eq!(commits!(wire.call(&request.clone().with_topics(None)).topics), stored);
        assert_eq!(wire.call(&request.with_group_id(text(""))).error_code, code::INVALID_GROUP_ID);
    }
}

/// Sends OffsetDelete. Returns the error of each partition, or that of the group.
pub(crate) fn delete_offsets(
    wire: &Wire,
    group: &str,
    topics: &[(&str, &[i32])],
) -> Outcome<Vec<i16>> {
    let partition =
        |index: &i32| OffsetDeleteRequestPartition::default().with_partition_index(*index);
    let encoded = topics.iter().map(|(name, indexes)| {
        let topic = OffsetDeleteRequestTopic::default().with_name(text(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let request = OffsetDeleteRequest::default().with_group_id(text(group));
    let response = wire.call(&request.with_topics(encoded.collect()));
    if response.error_code != 0 {
        return Err(response.error_code);
    }
    let errors = topics.iter().flat_map(|(name, indexes)| {
        let topic = find(&response.topics, |topic| topic.name.as_str() == *name);
        indexes
            .iter()
            .map(|index| find(&topic.partitions, |it| it.partition_index == *index).error_code)
    });
    Ok(errors.collect())
}

pub(super) fn offset_delete(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    store(client, name, &[sample(name, 0), sample(name, 1), sample(TOPIC, 2)]);
    let topics: [(_, &[_]); 3] = [("absent", &[0]), (name, &[7, 1]), (TOPIC, &[0, 2])];
    assert_eq!(delete_offsets(wire, name, &topics), Ok(vec![UNKNOWN, UNKNOWN, 0, 0, 0]));
    assert_eq!(client.all_committed(name), Ok(vec![sample(name, 0)]));
    assert_eq!(delete_offsets(wire, "absent", &topics), Err(code::GROUP_ID_NOT_FOUND));
    assert_eq!(delete_offsets(wire, "", &topics), Err(code::INVALID_GROUP_ID));
}

pub(super) fn delete_groups(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let busy = &format!("{name}-busy");
    client.join_alone(busy, name, &[0]);
    store(client, name, &[sample(name, 0)]);
    let names = ["absent", busy, name];
    let response =
        wire.call(&message!(wire, DeleteGroupsRequest { groups_names: names.map(text).into() }));
    let errors =
        names.map(|name| find(&response.results, |it| it.group_id.as_str() == name).error_code);
    assert_eq!(errors, [code::GROUP_ID_NOT_FOUND, code::NON_EMPTY_GROUP, 0]);
    assert_eq!(client.all_committed(name), Ok(Vec::new()));
}
