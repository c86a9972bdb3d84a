//! Asks for topics, their settings, and the offsets of their partitions. Each function here makes one attempt.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;

use super::brokers::Brokers;
use super::config::Address;
use super::error::{KafkaError, KafkaErrorKind, check_code, check_topic_code, unavailable};
use super::layout::{Layout, topic_names};
use super::types::{Cluster, Offsets, PartitionId, Setting, SettingSource, Topic};
use crate::wire::kafka::error_code::BEING_RESTORED;
use crate::wire::kafka::queries::partitions::{AskedPartition, Bound, ListOffsets, ListedOffset};
use crate::wire::kafka::queries::topics::{DescribeConfigs, TopicConfigs};

/// The most topics in a request for settings. Each takes about 2 KB of the response.
const TOPICS_PER_REQUEST: usize = 500;

/// The result for each topic or partition of a call, in the order in which they were named.
pub(super) type Each<T> = Vec<Result<T, KafkaError>>;

/// Describes these topics in their order, or all topics.
pub(super) async fn cluster(
    brokers: &Brokers,
    names: Option<&[String]>,
) -> Result<Cluster, KafkaError> {
    let layout = brokers.layout(names).await?;
    let topics = match names {
        Some(names) => names.iter().map(|name| topic(&layout, name)).collect(),
        None => layout.topics.keys().map(|name| topic(&layout, name)).collect(),
    };
    Ok(Cluster { id: layout.cluster_id, topics })
}

fn topic(layout: &Layout, name: &str) -> Topic {
    let found = layout.topic(name);
    let metadata = found.as_ref().ok();
    let partitions = metadata.map_or(&[][..], |topic| &topic.partitions);
    Topic {
        name: name.to_owned(),
        id: metadata.and_then(|topic| topic.id),
        is_internal: metadata.is_some_and(|topic| topic.is_internal),
        // A partition has additional replicas while it is being reassigned.
        replication_factor: partitions.iter().map(|it| it.n_replicas).min().unwrap_or(0),
        n_partitions: partitions.len() as u32,
        error: found.err(),
    }
}

pub(super) async fn settings(
    brokers: &Brokers,
    names: &[String],
) -> Result<Each<Vec<Setting>>, KafkaError> {
    let mut all = Vec::with_capacity(names.len());
    for topics in names.chunks(TOPICS_PER_REQUEST) {
        let (_, described) = brokers.ask_any(&DescribeConfigs { topics }).await?;
        let find =
            |name: &String| described.iter().find(|it| it.topic == *name).ok_or_else(left_out);
        all.extend(topics.iter().map(|name| find(name).and_then(settings_of)));
    }
    Ok(all)
}

fn settings_of(described: &TopicConfigs) -> Result<Vec<Setting>, KafkaError> {
    if described.message == BEING_RESTORED {
        return Err(KafkaErrorKind::Denied.because(BEING_RESTORED));
    }
    check_topic_code(described.error, "DescribeConfigs on the topic")?;
    let setting = |(name, value, source)| {
        let source = match source {
            1 => SettingSource::Topic,
            5 => SettingSource::Default,
            _ => SettingSource::Broker,
        };
        Setting { name, value, source }
    };
    Ok(described.configs.iter().cloned().map(setting).collect())
}

fn left_out() -> KafkaError {
    unavailable("the broker has left it out of its response")
}

pub(super) async fn offsets(
    brokers: &Brokers,
    partitions: &[PartitionId],
) -> Result<Each<Offsets>, KafkaError> {
    let layout = brokers.layout(Some(&topic_names(partitions.iter()))).await?;
    let mut by_leader = BTreeMap::<&Address, Vec<AskedPartition<'_>>>::new();
    // Kafka rejects a partition that a request names twice.
    for id in BTreeSet::from_iter(partitions) {
        if let Ok((leader, asked)) = layout.locate(id) {
            by_leader.entry(leader).or_default().push(asked);
        }
    }
    let listed = by_leader.iter().map(|(leader, asked)| list_bounds(brokers, leader, asked));
    let listed = BTreeMap::from_iter(by_leader.keys().copied().zip(join_all(listed).await));
    let offsets_of = |id: &PartitionId| {
        let (leader, asked) = layout.locate(id)?;
        let bounds = listed[leader].as_ref().map_err(KafkaError::clone)?;
        let [log_start, last_stable, high_watermark] =
            bounds.each_ref().map(|it| offset(it, &asked));
        let log_start = log_start?;
        let last_stable = last_stable?.max(log_start);
        let high_watermark = high_watermark?.max(last_stable);
        Ok(Offsets { log_start, last_stable, high_watermark, leader_epoch: asked.leader_epoch })
    };
    Ok(partitions.iter().map(offsets_of).collect())
}

/// One bound of each partition, by topic and number.
type Listed = BTreeMap<String, BTreeMap<i32, ListedOffset>>;

/// Lists the log start offsets, the last stable offsets and the high watermarks.
async fn list_bounds(
    brokers: &Brokers,
    leader: &Address,
    partitions: &[AskedPartition<'_>],
) -> Result<[Listed; 3], KafkaError> {
    let mut all = <[Listed; 3]>::default();
    let bounds = [Bound::LogStart, Bound::LastStable, Bound::HighWatermark];
    for (listed, bound) in all.iter_mut().zip(bounds) {
        for (topic, offsets) in brokers.ask(leader, &ListOffsets { partitions, bound }).await? {
            listed.entry(topic).or_default().extend(offsets.into_iter().map(|it| (it.index, it)));
        }
    }
    Ok(all)
}

fn offset(listed: &Listed, asked: &AskedPartition<'_>) -> Result<u64, KafkaError> {
    let found = listed.get(asked.topic).and_then(|topic| topic.get(&asked.index));
    let found = found.ok_or_else(left_out)?;
    check_code(found.error, "Describe on the topic")?;
    u64::try_from(found.offset).map_err(|_| unavailable("the leader doesn't know the offset yet"))
}
