//! Compares a copy with Kafka at the end of a run: the offsets of each topic, and the lag of each group.
//!
//! Kafka is read once more for this, so the comparison also shows what has changed there during the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::groups::copied_names;
use crate::client::kafka::{
    Group, KafkaClient, KafkaError, KafkaErrorKind, KafkaTopic, PartitionBounds, PartitionId,
};
use crate::log::{Catalog, LogName, Offset};

/// The selected topics and their groups, in Kafka and in the copy.
pub(crate) struct Comparison {
    pub(crate) topics: BTreeMap<String, ComparedTopic>,
    pub(crate) groups: Vec<ComparedGroup>,
    /// Why Kafka's list of groups may be incomplete.
    pub(crate) maybe_hidden: Option<KafkaError>,
}

#[derive(Default)]
pub(crate) struct ComparedTopic {
    /// The partitions that could be read, by their numbers.
    pub(crate) partitions: BTreeMap<u32, ComparedPartition>,
    pub(crate) error: Option<KafkaError>,
}

pub(crate) struct ComparedPartition {
    log: LogName,
    pub(crate) source: PartitionBounds,
    /// `None` if the partition wasn't copied.
    pub(crate) copy: Option<Range<Offset>>,
}

#[derive(Default)]
pub(crate) struct ComparedGroup {
    pub(crate) name: String,
    pub(crate) n_members: usize,
    /// The selected topics in which the group has offsets.
    pub(super) topics: BTreeSet<String>,
    /// Both lags count only the partitions in which the group has an offset, as Kafka's tools do.
    pub(crate) source_lag: u64,
    pub(crate) copy_lag: u64,
    /// Whether the copy lacks one of the group's offsets, or has another one.
    pub(crate) differs: bool,
    pub(crate) error: Option<KafkaError>,
}

impl Comparison {
    /// Reads Kafka's side. `copied` has the offsets of the copy's logs, and `catalog` their cursors.
    pub(super) fn read(
        client: &KafkaClient,
        selects: &dyn Fn(&LogName) -> bool,
        catalog: &Catalog,
        copied: &BTreeMap<LogName, Range<Offset>>,
    ) -> Result<Comparison, KafkaError> {
        let mut cluster = client.metadata()?;
        let hidden = hidden_topics(client, &cluster.topics, selects, catalog)?;
        cluster.topics.extend(hidden);
        let groups = client.groups(&copied_names(catalog, selects))?;
        let topics = cluster.topics.iter().filter(|topic| !topic.is_internal);
        let logs = topics.flat_map(|topic| logs_of(topic).map(move |log| (topic, log)));
        let (logs, left_out): (Vec<_>, Vec<_>) = logs.partition(|(_, log)| selects(log));
        let mut comparison = Comparison {
            topics: compare_topics(client, logs, copied)?,
            groups: Vec::new(),
            maybe_hidden: groups.maybe_hidden,
        };
        let compare = |group| comparison.compare_group(group, catalog, left_out.is_empty());
        comparison.groups = groups.groups.iter().filter_map(compare).collect();
        Ok(comparison)
    }

    /// `None` if the group has nothing to do with the selected topics. Without offsets, it doesn't show which topics its
    /// members consume, so they count only if all topics are selected.
    fn compare_group(
        &self,
        group: &Group,
        catalog: &Catalog,
        selects_all: bool,
    ) -> Option<ComparedGroup> {
        let mut compared = ComparedGroup {
            name: group.name.clone(),
            n_members: group.n_members,
            error: group.error.clone(),
            ..ComparedGroup::default()
        };
        let mut is_concerned = group.error.is_some() || (selects_all && group.n_members > 0);
        for committed in &group.offsets {
            let PartitionId { topic, partition } = &committed.partition;
            let partition = self.topics.get(topic).and_then(|it| it.partitions.get(partition));
            let Some(partition) = partition else { continue };
            let cursor = catalog.get(&partition.log).ok().and_then(|log| log.cursor(&group.name));
            compared.add(partition, committed.offset, cursor.map(|cursor| cursor.offset));
            compared.topics.insert(topic.clone());
            is_concerned = true;
        }
        is_concerned.then_some(compared)
    }
}

/// The selected topics of the copy that Kafka hasn't listed, although it doesn't say that they are deleted. Its ACL
/// hides them, so their copies may be out of date.
fn hidden_topics(
    client: &KafkaClient,
    listed: &[KafkaTopic],
    selects: &dyn Fn(&LogName) -> bool,
    catalog: &Catalog,
) -> Result<Vec<KafkaTopic>, KafkaError> {
    let copies = catalog.logs().filter(|log| !log.name.is_default() && selects(&log.name));
    let mut unlisted = BTreeSet::from_iter(copies.map(|log| log.name.topic().to_owned()));
    for topic in listed {
        unlisted.remove(&topic.name);
    }
    if unlisted.is_empty() {
        return Ok(Vec::new());
    }
    let mut topics = client.topics(&Vec::from_iter(unlisted))?;
    topics.retain(|topic| {
        topic.error.as_ref().is_none_or(|it| it.kind != KafkaErrorKind::UnknownTopic)
    });
    Ok(topics)
}

/// The logs of a topic's partitions. A topic that can't be read has only the first, which stands for the topic.
fn logs_of(topic: &KafkaTopic) -> impl Iterator<Item = LogName> {
    let first = LogName::new(&topic.name).ok();
    let numbers = 0..topic.n_partitions.max(1).cast_signed();
    numbers.filter_map(move |number| first.as_ref()?.partition(number))
}

fn compare_topics(
    client: &KafkaClient,
    logs: Vec<(&KafkaTopic, LogName)>,
    copied: &BTreeMap<LogName, Range<Offset>>,
) -> Result<BTreeMap<String, ComparedTopic>, KafkaError> {
    let mut topics = BTreeMap::<_, ComparedTopic>::new();
    let mut readable = Vec::new();
    for (topic, log) in logs {
        topics.entry(topic.name.clone()).or_default().error.clone_from(&topic.error);
        readable.extend(topic.error.is_none().then_some(log));
    }
    let id = |log: &LogName| PartitionId {
        topic: log.topic().to_owned(),
        partition: log.partition_number(),
    };
    let offsets = client.offsets(&Vec::from_iter(readable.iter().map(id)))?;
    for (log, source) in readable.into_iter().zip(offsets) {
        let topic = topics.entry(log.topic().to_owned()).or_default();
        match source {
            Ok(source) => {
                let copy = copied.get(&log).cloned();
                let number = log.partition_number();
                topic.partitions.insert(number, ComparedPartition { log, source, copy });
            }
            Err(error) => topic.error = Some(error),
        }
    }
    Ok(topics)
}

impl ComparedPartition {
    pub(crate) fn copy_end(&self) -> Option<u64> {
        self.copy.as_ref().map(|copy| copy.end.0)
    }
}

impl ComparedTopic {
    pub(crate) fn has_open_transaction(&self) -> bool {
        self.partitions.values().any(|it| it.source.last_stable < it.source.high_watermark)
    }

    /// Whether each partition's copy ends where Kafka's committed records do.
    pub(crate) fn has_same_ends(&self) -> bool {
        self.partitions.values().all(|it| it.copy_end() == Some(it.source.last_stable))
    }

    /// Whether the copy of a partition has offsets that Kafka has removed.
    pub(crate) fn begins_earlier(&self) -> bool {
        self.partitions.values().any(|it| {
            it.copy.as_ref().is_some_and(|copy| copy.start.0 < it.source.log_start.min(copy.end.0))
        })
    }
}

impl ComparedGroup {
    /// Adds a partition in which the group has committed an offset. `cursor` is that offset in the copy.
    fn add(&mut self, partition: &ComparedPartition, committed: u64, cursor: Option<Offset>) {
        let PartitionBounds { log_start, high_watermark, .. } = partition.source;
        let source_lag = high_watermark.saturating_sub(committed.max(log_start));
        self.source_lag = self.source_lag.saturating_add(source_lag);
        let copy = partition.copy.clone().unwrap_or_default();
        let copy_lag = copy.end.0.saturating_sub(cursor.unwrap_or_default().max(copy.start).0);
        self.copy_lag = self.copy_lag.saturating_add(copy_lag);
        // An offset beyond Kafka's own end can't be copied as it is, however often the copy is repeated.
        self.differs |= cursor != Some(Offset(committed.min(high_watermark)));
    }
}
