//! Appends to a topic: splits a batch by partition, and appends the parts concurrently.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};

use crate::client::{Client, ClientError, RecordsOptions, Refusal};
use crate::error::StableCode;
use crate::log::{CatalogError, LogError, LogSummary};
use crate::records::TopicRecord;
use crate::records::partitioner::{KeyCheck, Partitioner, Router};
use crate::service::{Appended, Batch, NewRecord};

/// The most partitions that get their records at the same time.
const CONCURRENT_APPENDS: usize = 64;

/// The settings of a [`TopicProducer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicProducerConfig {
    /// The partitioner for records with a key. Without one, the producer uses [`Partitioner::Murmur2`], and fails with
    /// `partitioner_mismatch` if the topic's newest keys fit only another one. That check needs the permission
    /// `consume`, and is left out without it.
    pub partitioner: Option<Partitioner>,
    /// How often the producer asks whether the topic has got more partitions. Default 1 minute.
    pub refresh_interval: Duration,
}

impl Default for TopicProducerConfig {
    fn default() -> TopicProducerConfig {
        TopicProducerConfig { partitioner: None, refresh_interval: Duration::from_secs(60) }
    }
}

/// The records of a batch that one partition has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionAppended {
    /// The number of the partition.
    pub partition: u32,
    /// The offsets of the records, and their durability.
    pub appended: Appended,
    /// The number of records whose timestamps are older than the retention, which may remove them at once.
    pub n_expired: u64,
}

/// The records of a batch that one partition hasn't acknowledged.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedPartition {
    /// The number of the partition.
    pub partition: u32,
    /// The records, in their order.
    pub records: Vec<NewRecord>,
    /// As for [`Client::append`], the error says whether the records may have been stored all the same.
    pub error: ClientError,
}

/// The failure of an append to a topic. If both lists are empty, no record was sent.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct TopicAppendError {
    /// Why no record was sent, or else the error of the first partition that has failed.
    pub error: ClientError,
    /// The partitions that have stored their records.
    pub stored: Vec<PartitionAppended>,
    /// The partitions that have failed.
    pub failed: Vec<FailedPartition>,
}

impl From<ClientError> for TopicAppendError {
    fn from(error: ClientError) -> TopicAppendError {
        TopicAppendError { error, stored: Vec::new(), failed: Vec::new() }
    }
}

/// Appends to the partitions of a topic.
///
/// ```no_run
/// use proglog::client::{Client, TopicProducerConfig};
/// use proglog::service::NewRecord;
///
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let mut orders = client.topic_producer(&"orders".parse()?, TopicProducerConfig::default()).await?;
/// let record = NewRecord { key: Some("order-7".into()), ..NewRecord::new("tea") };
/// for stored in orders.append([record]).await? {
///     println!("partition {}, offset {}", stored.partition, stored.appended.first_offset);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TopicProducer {
    pub(super) client: Client,
    pub(super) router: Router,
    /// A client of each partition, and that partition as it was when the producer first saw it.
    pub(super) partitions: Vec<(Client, LogSummary)>,
    pub(super) needs_key_check: bool,
    pub(super) refresh_interval: Duration,
    pub(super) refreshed: Instant,
}

impl TopicProducer {
    /// Appends records, and returns what each partition has stored.
    ///
    /// A record goes to the partition that it names, or else to that of its key. The records without either all go to
    /// one partition, which changes with each call. Each partition keeps the order of its records, and stores all of
    /// them or none. Retries are idempotent, as those of [`Client::append`] are.
    ///
    /// # Errors
    /// `no_such_partition` or `partitioner_mismatch`, before any record is sent; or the error of any partition. The
    /// append isn't atomic across partitions, so the error lists those that have stored their records.
    pub async fn append(
        &mut self,
        records: impl IntoIterator<Item = impl Into<TopicRecord>>,
    ) -> Result<Vec<PartitionAppended>, TopicAppendError> {
        let records = Vec::from_iter(records.into_iter().map(Into::into));
        let parts = self.split(records).await?;
        let slices = Vec::from_iter(parts.iter().map(|(number, records)| (*number, &records[..])));
        let outcomes = self.append_parts(&slices).await;
        let mut stored = Vec::new();
        let mut failed = Vec::new();
        for ((partition, records), outcome) in parts.into_iter().zip(outcomes) {
            match outcome {
                Ok((appended, n_expired)) => {
                    stored.push(PartitionAppended { partition, appended, n_expired });
                }
                Err(error) => failed.push(FailedPartition { partition, records, error }),
            }
        }
        let Some(first) = failed.first() else { return Ok(stored) };
        Err(TopicAppendError { error: first.error.clone(), stored, failed })
    }

    async fn split(
        &mut self,
        records: Vec<TopicRecord>,
    ) -> Result<BTreeMap<u32, Vec<NewRecord>>, ClientError> {
        self.refresh().await?;
        if self.needs_key_check && records.iter().any(TopicRecord::is_placed_by_key) {
            let mut check = KeyCheck::new(&self.router);
            // A producer that may not read can't make the check.
            let _ = self.read_newest_keys(&mut check).await;
            if let Some(warning) = check.finish().map_err(rejected)? {
                tracing::warn!("{warning}");
            }
            self.needs_key_check = false;
        }
        self.router.start_next_batch();
        let mut parts = BTreeMap::<u32, Vec<NewRecord>>::new();
        for record in records {
            let partition = self.router.partition_of(&record).map_err(rejected)?;
            parts.entry(partition).or_default().push(record.record);
        }
        Ok(parts)
    }

    /// Returns the number of partitions, and asks the server for it if that is due.
    pub(crate) async fn refresh(&mut self) -> Result<u32, ClientError> {
        if self.refreshed.elapsed() >= self.refresh_interval {
            let described = self.client.describe_topic(&self.router.topic).await?;
            self.add_partitions(described.partitions());
            self.refreshed = Instant::now();
        }
        Ok(self.router.n_partitions)
    }

    /// Adds the partitions that are new. The others stay bound to their ids, so that no record reaches a topic that was
    /// deleted and created again.
    pub(super) fn add_partitions(&mut self, all: &[LogSummary]) {
        let first_id = all.first().map(|first| first.id);
        let is_same_topic = self.logs().next().is_none_or(|known| Some(known.id) == first_id);
        for log in all.iter().skip(self.partitions.len()).filter(|_| is_same_topic) {
            let client = self.client.log(&log.name);
            client.shared.log.bind(log);
            self.partitions.push((client, log.clone()));
        }
        self.router.n_partitions = self.partitions.len() as u32;
    }

    /// The client of a partition, and its description from when the producer first saw it.
    pub(crate) fn partition(&self, partition: u32) -> &(Client, LogSummary) {
        &self.partitions[partition as usize]
    }

    /// The partitions as they were last described.
    pub(crate) fn logs(&self) -> impl Iterator<Item = &LogSummary> {
        self.partitions.iter().map(|(_, log)| log)
    }

    /// Shows the topic's newest keys to a check. Fails only if this client may not read them. A partition that can't be
    /// read for another reason is left out, since that is no reason to reject appends.
    pub(crate) async fn read_newest_keys(
        &self,
        check: &mut KeyCheck<'_>,
    ) -> Result<(), ClientError> {
        for (partition, (client, log)) in (0..).zip(&self.partitions) {
            if check.is_done() {
                break;
            }
            // An append never waits for the bucket.
            let Some(offsets) = check.offsets_to_read(log.first_local..log.next) else { continue };
            let options = RecordsOptions { end: Some(offsets.end), ..RecordsOptions::default() };
            let mut records = client.records(offsets.start, options);
            loop {
                match records.next_chunk().await {
                    Ok(Some(chunk)) => {
                        for record in &chunk.records {
                            check.note(partition, record.key.as_deref());
                        }
                    }
                    Err(error) if error.stable_code() == StableCode::PermissionDenied => {
                        return Err(error);
                    }
                    Ok(None) | Err(_) => break,
                }
            }
        }
        Ok(())
    }

    /// Appends each part to its partition, and returns the outcomes in the order of the parts.
    pub(crate) async fn append_parts(
        &self,
        parts: &[(u32, &[NewRecord])],
    ) -> Vec<Result<(Appended, u64), ClientError>> {
        let append = |&(partition, records): &(u32, &[NewRecord])| {
            let batch = Batch { records: records.to_vec(), expected_offset: None };
            self.partition(partition).0.append_counting_expired(batch)
        };
        let appends = Vec::from_iter(parts.iter().map(append));
        stream::iter(appends).buffered(CONCURRENT_APPENDS).collect().await
    }
}

pub(super) fn rejected(error: CatalogError) -> ClientError {
    ClientError::Refused(Box::new(Refusal::of(&LogError::from(error).into())))
}
