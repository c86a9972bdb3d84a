//! The client's calls. They block, retry transient errors, and end promptly when the caller asks them to stop.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{self, Receiver};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::brokers::Brokers;
use super::config::{Address, KafkaConfig};
use super::error::{KafkaError, KafkaErrorKind, check_code, check_topic_code, unavailable};
use super::groups;
use super::layout::{Layout, topic_names};
use super::reading::{Delivery, Reading};
use super::types::{
    Cluster, Groups, KafkaSetting, KafkaTopic, PartitionBounds, PartitionId, PartitionRange,
    SettingSource,
};
use crate::wire::kafka::error_code::BEING_RESTORED;
use crate::wire::kafka::queries::partitions::{AskedPartition, Bound, ListOffsets, ListedOffset};
use crate::wire::kafka::queries::topics::{DescribeConfigs, TopicConfigs};

/// How often a call looks whether it should stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A client of one Kafka cluster.
pub(crate) struct KafkaClient {
    pub(super) brokers: Arc<Brokers>,
    is_stopped: Box<dyn Fn() -> bool + Send + Sync>,
    /// The runtime's one thread fetches and decodes records.
    runtime: Runtime,
}

impl KafkaClient {
    /// Makes a client, which connects with its first call. Calls fail with `Interrupted` once `is_stopped` is true.
    pub(crate) fn new(
        config: KafkaConfig,
        is_stopped: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<KafkaClient, KafkaError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| {
            KafkaErrorKind::Unavailable.because(format!("can't start the runtime: {error}"))
        })?;
        let brokers = Arc::new(Brokers::new(config));
        Ok(KafkaClient { brokers, is_stopped: Box::new(is_stopped), runtime })
    }

    /// The cluster's id, and all topics that the user may describe.
    pub(crate) fn metadata(&self) -> Result<Cluster, KafkaError> {
        self.call(|| cluster(&self.brokers, None), topic_errors)
    }

    /// Describes topics by name, in this order. The error of a topic tells whether it is missing or hidden by the ACL.
    pub(crate) fn topics(&self, names: &[String]) -> Result<Vec<KafkaTopic>, KafkaError> {
        Ok(self.call(|| cluster(&self.brokers, Some(names)), topic_errors)?.topics)
    }

    /// The bounds of partitions, in this order.
    pub(crate) fn offsets(
        &self,
        partitions: &[PartitionId],
    ) -> Result<Each<PartitionBounds>, KafkaError> {
        self.call(|| offsets(&self.brokers, partitions), |each| errors(each))
    }

    /// All settings of topics, in this order.
    pub(crate) fn settings(&self, names: &[String]) -> Result<Each<Vec<KafkaSetting>>, KafkaError> {
        self.call(|| settings(&self.brokers, names), |each| errors(each))
    }

    /// All groups that the user may see, with their members and committed offsets. The `known` groups are among
    /// them if they have offsets, even if no broker lists them.
    pub(crate) fn groups(&self, known: &BTreeSet<String>) -> Result<Groups, KafkaError> {
        self.retry(|| groups::groups(&self.brokers, known))
    }

    /// Whether the brokers are proglog's, and not Kafka's.
    pub(crate) fn is_proglog(&self) -> Result<bool, KafkaError> {
        Ok(self.retry(|| self.brokers.layout(Some(&[])))?.is_of_proglog())
    }

    /// Connects and logs in now, and not only with the first call.
    pub(crate) fn connected(self) -> Result<KafkaClient, KafkaError> {
        self.wait_for(self.brokers.contact())??;
        Ok(self)
    }

    /// Begins to read the committed records of these ranges.
    pub(crate) fn read(&self, ranges: Vec<PartitionRange>) -> Chunks<'_> {
        let skipped: Arc<[_]> = ranges.iter().map(|_| AtomicBool::new(false)).collect();
        // The channel and the task each hold a chunk, so two are ready while the caller stores a third.
        let (sender, receiver) = mpsc::channel(1);
        let reading = Reading::new(Arc::clone(&self.brokers), ranges, Arc::clone(&skipped), sender);
        Chunks { client: self, receiver, skipped, task: Some(self.runtime.spawn(reading.run())) }
    }

    /// Like [`KafkaClient::call`], for a result that holds no errors.
    pub(super) fn retry<T, F: Future<Output = Result<T, KafkaError>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, KafkaError> {
        self.call(attempt, |_| Vec::new())
    }

    fn call<T, F: Future<Output = Result<T, KafkaError>>>(
        &self,
        attempt: impl Fn() -> F,
        errors: impl Fn(&T) -> Vec<&KafkaError>,
    ) -> Result<T, KafkaError> {
        self.wait_for(async {
            self.brokers.contact().await?;
            self.brokers.retries().run(attempt, errors).await
        })?
    }

    fn wait_for<F: Future>(&self, future: F) -> Result<F::Output, KafkaError> {
        self.runtime.block_on(async {
            let mut future = pin!(future);
            while !(self.is_stopped)() {
                if let Ok(output) = timeout(CHECK_INTERVAL, &mut future).await {
                    return Ok(output);
                }
            }
            Err(KafkaErrorKind::Interrupted.because("the request to Kafka was interrupted"))
        })
    }
}

fn topic_errors(cluster: &Cluster) -> Vec<&KafkaError> {
    cluster.topics.iter().filter_map(|topic| topic.error.as_ref()).collect()
}

fn errors<T>(each: &[Result<T, KafkaError>]) -> Vec<&KafkaError> {
    each.iter().filter_map(|result| result.as_ref().err()).collect()
}

/// The chunks of several ranges. One range follows the other, in an order that suits the brokers. Each ends either with
/// a chunk that reaches its end, or with its own error. Dropping this cancels the rest.
pub(crate) struct Chunks<'a> {
    client: &'a KafkaClient,
    receiver: Receiver<Delivery>,
    skipped: Arc<[AtomicBool]>,
    task: Option<JoinHandle<()>>,
}

impl Chunks<'_> {
    /// Returns the index of a range with its next chunk, or `None` after the last. The outer error is `Interrupted`.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Delivery>, KafkaError> {
        while let Some(delivery) = self.client.wait_for(self.receiver.recv())? {
            if !self.skipped[delivery.0].load(Ordering::Relaxed) {
                return Ok(Some(delivery));
            }
        }
        // A panic closes the channel, too, and must not look like the end of the records.
        if let Some(task) = self.task.take()
            && let Err(failure) = self.client.wait_for(task)?
        {
            resume_unwind(failure.into_panic());
        }
        Ok(None)
    }

    /// Gives up a range, so that nothing more of it is returned.
    pub(crate) fn skip(&mut self, index: usize) {
        self.skipped[index].store(true, Ordering::Relaxed);
    }
}

impl Drop for Chunks<'_> {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

// Asks for topics, their settings, and the offsets of their partitions. Each function below makes one attempt.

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

fn topic(layout: &Layout, name: &str) -> KafkaTopic {
    let found = layout.topic(name);
    let metadata = found.as_ref().ok();
    let partitions = metadata.map_or(&[][..], |topic| &topic.partitions);
    KafkaTopic {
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
) -> Result<Each<Vec<KafkaSetting>>, KafkaError> {
    let mut all = Vec::with_capacity(names.len());
    for topics in names.chunks(TOPICS_PER_REQUEST) {
        let (_, described) = brokers.ask_any(&DescribeConfigs::Topics(topics)).await?;
        let find =
            |name: &String| described.iter().find(|it| it.topic == *name).ok_or_else(left_out);
        all.extend(topics.iter().map(|name| find(name).and_then(settings_of)));
    }
    Ok(all)
}

fn settings_of(described: &TopicConfigs) -> Result<Vec<KafkaSetting>, KafkaError> {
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
        KafkaSetting { name, value, source }
    };
    Ok(described.configs.iter().cloned().map(setting).collect())
}

fn left_out() -> KafkaError {
    unavailable("the broker has left it out of its response")
}

pub(super) async fn offsets(
    brokers: &Brokers,
    partitions: &[PartitionId],
) -> Result<Each<PartitionBounds>, KafkaError> {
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
        Ok(PartitionBounds {
            log_start,
            last_stable,
            high_watermark,
            leader_epoch: asked.leader_epoch,
        })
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
