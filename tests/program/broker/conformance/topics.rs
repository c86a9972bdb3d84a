//! Metadata, CreateTopics, CreatePartitions, DeleteTopics, and the two APIs for reassignments.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::*;

use super::Case;
use super::settings::{SET_FOR_TOPIC, assert_own};
use crate::broker::support::{Broker, TOPIC};
use crate::broker::wire::{Wire, find, message, only, text};
use crate::kafka::{Connection, code};

const UNKNOWN: i16 = code::UNKNOWN_TOPIC_OR_PARTITION;

fn metadata_request(wire: &Wire, names: &[&str]) -> MetadataRequest {
    let topics =
        names.iter().map(|name| message!(wire, MetadataRequestTopic { name: Some(text(name)) }));
    message!(wire, MetadataRequest {
        topics: Some(topics.collect()),
        [8..=10] include_cluster_authorized_operations: true,
        [8..] include_topic_authorized_operations: true,
    })
}

fn named<'a>(response: &'a MetadataResponse, name: &str) -> &'a MetadataResponseTopic {
    find(&response.topics, |topic| topic.name == Some(text(name)))
}

pub(super) fn metadata(&Case { broker, name, wire }: &Case, client: &mut Connection) {
    let new = &format!("{name}-new");
    if wire.version >= 4 {
        let response =
            wire.call(&metadata_request(wire, &[new]).with_allow_auto_topic_creation(false));
        assert_eq!(named(&response, new).error_code, UNKNOWN);
        assert_eq!(client.n_partitions(new), Err(UNKNOWN));
    }
    let response = wire.call(&metadata_request(wire, &[new, "no name", name]));
    assert_eq!(client.n_partitions(new), Ok(1));
    assert_eq!(named(&response, "no name").error_code, code::INVALID_TOPIC_EXCEPTION);
    let node = only(&response.brokers);
    assert_eq!(format!("{}:{}", node.host, node.port), broker.address());
    assert_eq!(response.controller_id, if wire.version >= 1 { node.node_id.0 } else { -1 });
    assert_eq!(response.cluster_id.is_some(), wire.version >= 2);
    let topic = named(&response, name);
    assert_eq!((topic.error_code, topic.is_internal, topic.partitions.len()), (0, false, 2));
    // These are the operations that Kafka lists without an ACL.
    assert_eq!(topic.topic_authorized_operations, if wire.version >= 8 { 3576 } else { i32::MIN });
    if (8..=10).contains(&wire.version) {
        assert_eq!(response.cluster_authorized_operations, 8096);
    }
    for (index, partition) in (0..).zip(&topic.partitions) {
        assert_eq!((partition.error_code, partition.partition_index), (0, index));
        let replicas = [&partition.replica_nodes, &partition.isr_nodes].map(|nodes| *only(nodes));
        assert_eq!((partition.leader_id, replicas), (node.node_id, [node.node_id; 2]));
        assert!(partition.offline_replicas.is_empty());
    }

    // Version 0 asks for all topics with an empty array, later ones with null.
    let none = metadata_request(wire, &[]);
    let all = wire.call(&none.clone().with_topics((wire.version == 0).then(Vec::new)));
    let names = all.topics.iter().map(|topic| topic.name.as_ref().expect("a name").to_string());
    assert_eq!(Vec::from_iter(names), client.topics());
    assert_eq!(wire.call(&none).topics.is_empty(), wire.version > 0);
    if wire.version >= 10 {
        assert_eq!(named(&all, name).topic_id, topic.topic_id);
        assert_ne!(named(&all, TOPIC).topic_id, topic.topic_id);
        assert!(!topic.topic_id.is_nil());
    }
    if wire.version >= 12 {
        metadata_by_id(wire, client, topic);
    }
}

/// An id finds its topic, but no later topic of the same name.
fn metadata_by_id(wire: &Wire, client: &mut Connection, topic: &MetadataResponseTopic) {
    let by_id = message!(wire, MetadataRequestTopic { name: None, topic_id: topic.topic_id });
    let request = metadata_request(wire, &[]).with_topics(Some(vec![by_id]));
    assert_eq!(only(&wire.call(&request).topics), topic);
    let name = topic.name.as_ref().expect("a name");
    client.delete_topic(name).expect("deleted");
    client.create_topic(name, 2, &[]).expect("created");
    let response = wire.call(&request);
    let gone = only(&response.topics);
    assert_eq!((gone.error_code, gone.topic_id), (code::UNKNOWN_TOPIC_ID, topic.topic_id));
    assert_eq!(gone.name, None);
}

fn new_topic(wire: &Wire, name: &str) -> CreatableTopic {
    let configs =
        [("retention.ms", "86400000"), ("cleanup.policy", "delete")].map(|(name, value)| {
            message!(wire, CreatableTopicConfig { name: text(name), value: Some(text(value)) })
        });
    message!(
        wire,
        CreatableTopic {
            name: text(name),
            num_partitions: 3,
            replication_factor: -1,
            configs: configs.into(),
        }
    )
}

pub(super) fn create_topics(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let new = &format!("{name}-new");
    let assignment = message!(wire, CreatableReplicaAssignment { broker_ids: vec![BrokerId(2)] });
    let topics = vec![
        new_topic(wire, "assigned").with_num_partitions(-1).with_assignments(vec![assignment]),
        new_topic(wire, "replicated").with_replication_factor(2),
        new_topic(wire, name),
        new_topic(wire, new),
    ];
    let request = message!(wire, CreateTopicsRequest { topics, timeout_ms: 30_000 });
    for validate_only in [true, false] {
        assert_eq!(client.n_partitions(new), Err(UNKNOWN));
        let response = wire.call(&request.clone().with_validate_only(validate_only));
        let result = |name: &str| find(&response.topics, |topic| topic.name.as_str() == name);
        for (name, error) in [
            ("assigned", code::INVALID_REPLICA_ASSIGNMENT),
            ("replicated", code::INVALID_REPLICATION_FACTOR),
            (name, code::TOPIC_ALREADY_EXISTS),
        ] {
            assert_eq!((result(name).error_code, result(name).num_partitions), (error, -1));
            assert!(result(name).error_message.as_ref().is_some_and(|it| !it.is_empty()));
        }
        let created = result(new);
        assert_eq!((created.error_code, &created.error_message), (0, &None));
        if wire.version >= 5 {
            assert_eq!((created.num_partitions, created.replication_factor), (3, 1));
            let configs = created.configs.as_ref().expect("settings");
            let retention = find(configs, |config| config.name == *"retention.ms");
            assert_eq!(retention.value.as_deref(), Some("86400000"));
            assert_eq!((retention.config_source, retention.read_only), (SET_FOR_TOPIC, false));
        }
        assert!(wire.version < 7 || validate_only || !created.topic_id.is_nil());
    }
    assert_eq!(client.n_partitions(new), Ok(3));
    assert_own(client, new, &[("retention.ms", "86400000"), ("cleanup.policy", "delete")]);
}

pub(super) fn create_partitions(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let topic = |name| {
        message!(wire, CreatePartitionsTopic { name: text(name), count: 4, assignments: None })
    };
    let assignment = message!(wire, CreatePartitionsAssignment { broker_ids: vec![BrokerId(1)] });
    // Two assignments are one too many for a topic that has three partitions.
    let assigned = |name| topic(name).with_assignments(Some(vec![assignment.clone(); 2]));
    let topics = vec![assigned(TOPIC), topic("absent"), assigned(name)];
    let request = message!(wire, CreatePartitionsRequest { topics, timeout_ms: 30_000 });
    for (validate_only, n_partitions) in [(true, 2), (false, 4)] {
        let response = wire.call(&request.clone().with_validate_only(validate_only));
        let errors =
            Vec::from_iter(response.results.iter().map(|it| (it.name.as_str(), it.error_code)));
        assert_eq!(
            errors,
            [(TOPIC, code::INVALID_REPLICA_ASSIGNMENT), ("absent", UNKNOWN), (name, 0)]
        );
        assert_eq!(client.n_partitions(name), Ok(n_partitions));
    }
}

/// Sends AlterPartitionReassignments, with `None` to cancel one. Returns the error code of each partition.
pub(crate) fn reassign(wire: &Wire, name: &str, partitions: &[(i32, Option<&[i32]>)]) -> Vec<i16> {
    let partitions = partitions.iter().map(|&(partition_index, ids)| {
        let replicas = ids.map(|ids| ids.iter().copied().map(BrokerId).collect());
        message!(wire, ReassignablePartition { partition_index, replicas })
    });
    let topic =
        message!(wire, ReassignableTopic { name: text(name), partitions: partitions.collect() });
    let response =
        wire.call(&message!(wire, AlterPartitionReassignmentsRequest { topics: vec![topic] }));
    assert_eq!(response.error_code, 0);
    only(&response.responses).partitions.iter().map(|partition| partition.error_code).collect()
}

pub(super) fn alter_partition_reassignments(&Case { name, wire, .. }: &Case, _: &mut Connection) {
    assert_eq!(reassign(wire, name, &[(0, Some(&[1])), (2, Some(&[1]))]), [0, UNKNOWN]);
    assert_eq!(
        reassign(wire, name, &[(0, Some(&[2])), (1, None)]),
        [code::INVALID_REPLICA_ASSIGNMENT, code::NO_REASSIGNMENT_IN_PROGRESS]
    );
    assert_eq!(reassign(wire, "absent", &[(0, Some(&[1]))]), [UNKNOWN]);
}

pub(super) fn list_partition_reassignments(&Case { name, wire, .. }: &Case, _: &mut Connection) {
    assert_eq!(reassign(wire, name, &[(0, Some(&[1]))]), [0]);
    let response = wire.call(&message!(wire, ListPartitionReassignmentsRequest { topics: None }));
    assert_eq!((response.error_code, response.topics), (0, Vec::new()));
}

pub(super) fn delete_topics(&Case { broker, name, wire }: &Case, client: &mut Connection) {
    let state = |name| message!(wire, DeleteTopicState { name: Some(text(name)) });
    let response = wire.call(&message!(wire, DeleteTopicsRequest {
        [..6] topic_names: vec![text("absent"), text(name)],
        [6..] topics: vec![state("absent"), state(name)],
        timeout_ms: 30_000,
    }));
    let error = |name| find(&response.responses, |topic| topic.name == Some(text(name))).error_code;
    assert_eq!([error("absent"), error(name)], [UNKNOWN, 0]);
    assert_eq!(client.topics(), [TOPIC]);
    if wire.version >= 6 {
        delete_by_id(broker, name, wire, client);
    }
}

/// The id from CreateTopics deletes its topic, but no later topic of the same name.
fn delete_by_id(broker: &Broker, name: &str, wire: &Wire, client: &mut Connection) {
    let creator = Wire::new(broker.connect(), 7);
    let creation =
        message!(creator, CreateTopicsRequest { topics: vec![new_topic(&creator, name)] });
    let id = only(&creator.call(&creation).topics).topic_id;
    let by_id = message!(wire, DeleteTopicState { name: None, topic_id: id });
    let request = message!(wire, DeleteTopicsRequest { topics: vec![by_id], timeout_ms: 30_000 });
    let response = wire.call(&request);
    let deleted = only(&response.responses);
    assert_eq!((deleted.error_code, deleted.topic_id), (0, id));
    assert_eq!(deleted.name, Some(text(name)));

    assert_eq!(client.create_topic(name, 1, &[]), Ok(()));
    let response = wire.call(&request);
    let unknown = only(&response.responses);
    assert_eq!((unknown.error_code, unknown.topic_id), (code::UNKNOWN_TOPIC_ID, id));
    assert_eq!(client.delete_topic(name), Ok(()));
}
