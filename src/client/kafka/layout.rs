//! A cluster's metadata at one moment: which brokers there are, and which of them leads each partition.

use std::collections::BTreeMap;

use super::config::Address;
use super::error::{KafkaError, KafkaErrorKind, check_topic_code, unavailable};
use super::types::PartitionId;
use crate::wire::kafka::queries::partitions::AskedPartition;
use crate::wire::kafka::queries::topics::{ClusterMetadata, TopicMetadata};

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) cluster_id: Option<String>,
    pub(super) controller: Option<i32>,
    /// Whether the user may describe the cluster, if that was asked and the broker tells it.
    pub(super) may_describe: Option<bool>,
    pub(super) brokers: BTreeMap<i32, Address>,
    pub(super) topics: BTreeMap<String, TopicMetadata>,
}

impl Layout {
    pub(super) fn of(metadata: ClusterMetadata) -> Layout {
        let brokers = metadata.brokers.into_iter();
        Layout {
            cluster_id: metadata.id,
            controller: metadata.controller,
            may_describe: metadata.may_describe,
            brokers: brokers.map(|it| (it.id, Address { host: it.host, port: it.port })).collect(),
            topics: metadata.topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect(),
        }
    }

    /// Whether the cluster's id has proglog's form of 16 hexadecimal digits, or is that of a server whose catalog has
    /// no id. Kafka's ids have 22 characters.
    pub(super) fn is_of_proglog(&self) -> bool {
        let id = self.cluster_id.as_deref().unwrap_or_default();
        id == "proglog" || (id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
    }

    pub(super) fn topic(&self, name: &str) -> Result<&TopicMetadata, KafkaError> {
        let topic = self.topics.get(name);
        let topic = topic.ok_or_else(|| unavailable("the broker's metadata lacks the topic"))?;
        check_topic_code(topic.error, "Describe on the topic").map(|()| topic)
    }

    /// The leader of a partition, and the partition as a request to that leader names it.
    pub(super) fn locate(
        &self,
        id: &PartitionId,
    ) -> Result<(&Address, AskedPartition<'_>), KafkaError> {
        let topic = self.topic(&id.topic)?;
        let partition = topic.partitions.get(id.partition as usize);
        let partition = partition
            .ok_or_else(|| KafkaErrorKind::UnknownTopic.because("Kafka has no such partition"))?;
        let leader = self.brokers.get(&partition.leader);
        let leader = leader.ok_or_else(|| unavailable("the partition has no leader"))?;
        let asked = AskedPartition {
            topic: &topic.name,
            topic_id: topic.id,
            index: id.partition.cast_signed(),
            leader_epoch: partition.leader_epoch,
        };
        Ok((leader, asked))
    }
}

/// The names of the partitions' topics, each once.
pub(super) fn topic_names<'a>(partitions: impl Iterator<Item = &'a PartitionId>) -> Vec<String> {
    let mut names = Vec::from_iter(partitions.map(|id| id.topic.clone()));
    names.sort();
    names.dedup();
    names
}
