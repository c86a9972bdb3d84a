//! Appends batches, single records and the records of a topic, with idempotent retries.
//!
//! If the response is lost, the server may have appended the batch. A batch names its producer, so the server
//! recognizes the retry.
//!
//! If the log has forgotten the producer, only a batch with an expected offset is safe to send again: if the first
//! attempt succeeded, the server rejects the second with `offset_mismatch`, and reading the expected offsets shows
//! whether they hold this batch.

mod task;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use tokio::sync::{Semaphore, mpsc, oneshot};

use self::task::{AppendTask, AppenderCommand, Permits, QueuedRecord};
use super::attempt::AttemptFailure;
use super::backoff::Backoff;
use super::connection::Connection;
use super::{AppenderConfig, Client, ClientError, RecordsOptions, Refusal};
use crate::error::StableCode;
use crate::log::{CatalogError, Header, LogError, LogName, LogSummary, Reserved};
use crate::records::TopicRecord;
use crate::records::partitioner::{KeyCheck, Partitioner, Router};
use crate::service::{Appended, Batch, NewRecord, Offset, Record};
use crate::wire::v1;

/// How often a batch starts over with another producer. Once is enough, unless the server is broken.
const MAX_RESTARTS: u32 = 3;

impl Client {
    /// Appends a batch atomically. Returns once the batch has the durability that the result reports.
    ///
    /// The append is idempotent: it is retried after any transient failure, and stored once.
    ///
    /// If the log forgets this client's producer before a retry arrives, a batch with [`Batch::expected_offset`] is
    /// looked for in the log. (If another writer appends equal records at the expected offsets, they count as this
    /// batch.)
    ///
    /// Dropping the future early doesn't cancel the append: it may still happen.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the server rejects the batch; [`ClientError::OutcomeUnknown`] if the batch may have
    /// been appended. With any other error it was not. If the server's disk failed during the append (codes `io` and
    /// `disk_full`), the first records may be in the log after the server restarts.
    pub async fn append(&self, batch: Batch) -> Result<Appended, ClientError> {
        self.append_counting_expired(batch).await.map(|(appended, _)| appended)
    }

    /// Like [`Client::append`], and also returns the number of records that retention may remove at once.
    pub(crate) async fn append_counting_expired(
        &self,
        batch: Batch,
    ) -> Result<(Appended, u64), ClientError> {
        let mut send = BatchSend::begin(self, &batch).await?;
        // Cloning it for a retry is cheap, since it shares the bytes of values and keys.
        let request = v1::ProduceBatchRequest {
            records: batch.records.into_iter().map(v1::Record::from).collect(),
            expected_offset: batch.expected_offset.map(|offset| offset.0),
            producer: None,
        };

        loop {
            let producer = &send.producer;
            let call = |connection: Connection| {
                connection.produce_batch(v1::ProduceBatchRequest {
                    producer: Some(producer.clone()),
                    ..request.clone()
                })
            };
            match self.attempt(call).await {
                Ok(response) => return Ok((send.acknowledged(&response)?, response.n_expired)),
                Err(failed) => {
                    if let Some(appended) = send.handle_failure(failed).await? {
                        return Ok((appended, 0));
                    }
                }
            }
        }
    }

    /// Looks the log up once, since a new producer has to name an offset that the log has had.
    async fn ensure_looked_up(&self) -> Result<(), AttemptFailure> {
        if self.shared.log.is_looked_up() {
            return Ok(());
        }
        match self.look_up(&self.connection().await?).await {
            Err(failed) if failed.needs_another_connection() => {
                self.look_up(&self.connection().await?).await
            }
            found => found,
        }
    }
}

/// The retry state of one batch.
struct BatchSend<'a> {
    client: &'a Client,
    records: Vec<NewRecord>,
    expected: Option<Offset>,
    producer: v1::Producer,
    n_restarts: u32,
    backoff: Backoff,
    /// The error of an attempt that may have appended the batch.
    indeterminate: Option<String>,
}

impl<'a> BatchSend<'a> {
    async fn begin(client: &'a Client, batch: &Batch) -> Result<BatchSend<'a>, ClientError> {
        let mut backoff = Backoff::new(&client.shared.config.retry);
        while let Err(failed) = client.ensure_looked_up().await {
            client.back_off(&mut backoff, failed).await?;
        }
        Ok(BatchSend {
            client,
            records: batch.records.clone(),
            expected: batch.expected_offset,
            producer: client.shared.log.take_producer(),
            n_restarts: 0,
            backoff,
            indeterminate: None,
        })
    }

    /// Starts over if the server has rejected the producer and not the batch, and if that can't append it twice.
    fn restarts(&mut self, failed: &AttemptFailure) -> bool {
        let AttemptFailure::Rejected(rejection) = failed else { return false };
        // A log that is restored, or loses unsynced records, expects an earlier sequence.
        let is_of_producer = matches!(
            rejection.stable_code(),
            StableCode::ProducerUnknown | StableCode::SequenceOutOfOrder
        );
        let is_safe = self.indeterminate.is_none() || self.expected.is_some();
        if !is_of_producer || !is_safe || self.n_restarts == MAX_RESTARTS {
            return false;
        }
        self.producer = self.client.shared.log.new_producer(rejection.number("next").map(Offset));
        self.n_restarts += 1;
        true
    }

    async fn back_off(&mut self, failed: AttemptFailure) -> Result<(), ClientError> {
        let paused = self.client.back_off(&mut self.backoff, failed.clone()).await;
        paused.map_err(|_| self.final_error(failed))
    }

    fn acknowledged(self, response: &v1::ProduceBatchResponse) -> Result<Appended, ClientError> {
        let first = Offset(response.first_offset);
        let last = Offset(response.last_offset);
        if last.next().since(first) != self.records.len() as u64 {
            return Err(self.unknown(format!("the server acknowledged offsets {first} to {last}")));
        }
        let durability = response.durability().into();
        let appended = Appended { first_offset: first, last_offset: last, durability };
        self.client.shared.log.acknowledged(self.producer, &appended);
        Ok(appended)
    }

    /// Returns the result if the batch is in the log despite the failure, or `None` to retry.
    async fn handle_failure(
        &mut self,
        failed: AttemptFailure,
    ) -> Result<Option<Appended>, ClientError> {
        if self.restarts(&failed) {
            return Ok(None);
        }
        if failed.code() == Some(StableCode::OffsetMismatch) && self.indeterminate.is_some() {
            return self.reconcile(failed).await;
        }
        if failed.is_indeterminate() {
            let reason = self.client.error(failed.clone()).to_string();
            self.indeterminate = Some(reason);
        }
        self.back_off(failed).await.map(|()| None)
    }

    /// Returns the error to report when retries end: the last failure, unless an earlier attempt may have appended the
    /// batch.
    fn final_error(&self, failed: AttemptFailure) -> ClientError {
        match &self.indeterminate {
            Some(reason) => self.unknown(reason.clone()),
            None => self.client.error(failed),
        }
    }

    fn unknown(&self, reason: String) -> ClientError {
        let n_records = self.records.len();
        ClientError::OutcomeUnknown { n_records, expected_offset: self.expected, reason }
    }

    /// Looks for the batch in a log that has grown: it was appended if its records are at the expected offsets.
    async fn reconcile(&self, failed: AttemptFailure) -> Result<Option<Appended>, ClientError> {
        let Some(first) = self.expected else { return Err(self.final_error(failed)) };
        let end = first.plus(self.records.len() as u64);
        let unknown = |error: ClientError| self.unknown(error.to_string());
        let status = self.client.info(&[]).await.map_err(unknown)?;
        if status.append_offset <= first {
            // The log hasn't grown after all. An earlier attempt may still be in flight.
            return Err(self.final_error(failed));
        }
        if status.append_offset < end {
            // Appends are atomic, so this batch isn't in the log. It can't be appended later either, since its offset
            // is taken.
            return Err(self.client.error(failed));
        }
        if status.next < end {
            // An open transaction holds back the records, so they can't be compared.
            return Err(self.final_error(failed));
        }
        match self.compare(first, end).await.map_err(unknown)? {
            Likeness::Different => return Err(self.client.error(failed)),
            Likeness::EarlierTime => return Err(self.final_error(failed)),
            Likeness::Same => {}
        }
        let last_offset = Offset(end.0 - 1);
        Ok(Some(Appended { first_offset: first, last_offset, durability: status.durability }))
    }

    /// Compares the records from `first` up to `end` with those of this batch.
    async fn compare(&self, first: Offset, end: Offset) -> Result<Likeness, ClientError> {
        let options = RecordsOptions { end: Some(end), ..RecordsOptions::default() };
        let mut stored = self.client.records(first, options);
        let mut own = self.records.iter();
        let mut least = Likeness::Same;
        while let Some(chunk) = stored.next_chunk().await? {
            for record in &chunk.records {
                least =
                    own.next().map_or(Likeness::Different, |own| likeness(own, record)).min(least);
            }
            if least == Likeness::Different {
                return Ok(least);
            }
        }
        Ok(if own.next().is_none() { least } else { Likeness::Different })
    }
}

/// How well a stored record matches one that was sent, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Likeness {
    Different,
    /// Only the stored timestamp is earlier. Either the topic's rules have replaced it, or this is another writer's
    /// record.
    EarlierTime,
    /// The stored timestamp may be later, since the log raises one that is earlier than the previous record's.
    Same,
}

fn likeness(new: &NewRecord, record: &Record) -> Likeness {
    // The server may add or remove the header with the producer's timestamp.
    let is_kept = |header: &&Header| !Reserved::may_be_dropped(&header.name);
    let has_same_content = new.value == record.value
        && new.key == record.key
        && new.headers.iter().filter(is_kept).eq(record.headers.iter().filter(is_kept))
        && new.record_type == record.record_type;
    match has_same_content {
        false => Likeness::Different,
        true if record.timestamp_us < new.timestamp_us => Likeness::EarlierTime,
        true => Likeness::Same,
    }
}

/// Appends records in submission order. After the first failure it appends nothing more, so that the log never has a
/// gap between its records.
///
/// Dropping it doesn't discard queued records, but only [`Appender::close`] waits for them.
#[derive(Debug)]
pub struct Appender {
    commands: mpsc::Sender<AppenderCommand>,
    free_records: Arc<Semaphore>,
    free_bytes: Arc<Semaphore>,
    max_in_flight_bytes: u32,
}

/// A future that resolves to the offset of an appended record. Dropping it doesn't cancel the append.
#[derive(Debug)]
pub struct PendingOffset(oneshot::Receiver<Result<Offset, ClientError>>);

/// The appender batches single records: those that arrive while one batch is in flight form the next.
///
/// Only one batch is in flight at a time. Concurrent batches could be reordered in the server, and after a failure it
/// would be unclear which were appended. The cost of fsync is still amortized, since the next batch grows meanwhile.
impl Client {
    /// Creates an appender, which batches single records and appends them in order. Must be called within a Tokio
    /// runtime.
    #[must_use]
    pub fn appender(&self, config: AppenderConfig) -> Appender {
        Appender::start(self.clone(), config)
    }
}

impl Appender {
    fn start(client: Client, config: AppenderConfig) -> Appender {
        let max_records = config.max_in_flight_records.max(1);
        let max_in_flight_bytes = config.max_in_flight_bytes.max(1);
        // Each record in the channel holds a permit, so the channel never has more than this.
        let (commands, received) = mpsc::channel(max_records as usize);
        tokio::spawn(AppendTask::new(client, config, received).run());
        Appender {
            commands,
            free_records: Arc::new(Semaphore::new(max_records as usize)),
            free_bytes: Arc::new(Semaphore::new(max_in_flight_bytes as usize)),
            max_in_flight_bytes,
        }
    }

    /// Queues a record. Applies backpressure: waits while the in-flight limits are reached. The [`PendingOffset`]
    /// resolves to the result.
    ///
    /// # Errors
    /// [`ClientError::NotSent`] if the appender's task has ended, which only a panic can cause.
    pub async fn append(&self, record: NewRecord) -> Result<PendingOffset, ClientError> {
        let bytes = u32::try_from(record.content_bytes()).unwrap_or(u32::MAX);
        let bytes = bytes.clamp(1, self.max_in_flight_bytes);
        let permits = Permits {
            _record: Arc::clone(&self.free_records).acquire_owned().await.map_err(|_| ended())?,
            _bytes: Arc::clone(&self.free_bytes)
                .acquire_many_owned(bytes)
                .await
                .map_err(|_| ended())?,
        };
        let (reply, pending) = oneshot::channel();
        let command = AppenderCommand::Append(QueuedRecord { record, reply, permits });
        self.commands.send(command).await.map_err(|_| ended())?;
        Ok(PendingOffset(pending))
    }

    /// Sends all queued records at once, and waits until they are appended.
    ///
    /// # Errors
    /// The first failure since the appender was created.
    pub async fn flush(&self) -> Result<(), ClientError> {
        let (reply, flushed) = oneshot::channel();
        self.commands.send(AppenderCommand::Flush(reply)).await.map_err(|_| ended())?;
        flushed.await.unwrap_or_else(|_| Err(ended()))
    }

    /// Flushes the records, and ends the appender.
    ///
    /// # Errors
    /// The first failure since the appender was created.
    pub async fn close(self) -> Result<(), ClientError> {
        self.flush().await
    }
}

impl Future for PendingOffset {
    type Output = Result<Offset, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let reply = ready!(Pin::new(&mut self.0).poll(context));
        Poll::Ready(reply.unwrap_or_else(|_| Err(ended())))
    }
}

fn ended() -> ClientError {
    ClientError::NotSent { reason: "the appender has ended".to_owned() }
}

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
    client: Client,
    router: Router,
    /// A client of each partition, and that partition as it was when the producer first saw it.
    partitions: Vec<(Client, LogSummary)>,
    needs_key_check: bool,
    refresh_interval: Duration,
    refreshed: Instant,
}

/// Appends to a topic: splits a batch by partition, and appends the parts concurrently.
impl Client {
    /// Returns a producer for a topic, which shares this client's connection.
    ///
    /// # Errors
    /// The errors of [`Client::describe_topic`], and `topic_has_hole` if partition 0 is missing.
    pub async fn topic_producer(
        &self,
        topic: &LogName,
        config: TopicProducerConfig,
    ) -> Result<TopicProducer, ClientError> {
        let described = self.describe_topic(topic).await?;
        let partitioner = config.partitioner.unwrap_or_default();
        let mut producer = TopicProducer {
            client: self.clone(),
            router: Router::new(topic, described.partitions().len(), partitioner)
                .map_err(rejected)?,
            partitions: Vec::new(),
            needs_key_check: config.partitioner.is_none(),
            refresh_interval: config.refresh_interval,
            refreshed: Instant::now(),
        };
        producer.add_partitions(described.partitions());
        Ok(producer)
    }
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
    fn add_partitions(&mut self, all: &[LogSummary]) {
        let is_same_topic = self
            .partitions
            .first()
            .is_none_or(|(_, known)| all.first().is_some_and(|first| first.id == known.id));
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
                        chunk
                            .records
                            .iter()
                            .for_each(|it| check.note(partition, it.key.as_deref()));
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

fn rejected(error: CatalogError) -> ClientError {
    ClientError::Refused(Box::new(Refusal::of(&LogError::from(error).into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(value: &'static str, timestamp_us: u64) -> Record {
        Record {
            offset: Offset(3),
            value: value.into(),
            key: None,
            headers: Vec::new(),
            timestamp_us: Some(timestamp_us),
            term: 0,
            record_type: 0,
        }
    }

    #[test]
    fn a_record_is_recognized_by_all_its_fields() {
        let new = NewRecord::new("value");
        assert_eq!(likeness(&new, &record("value", 5)), Likeness::Same);
        assert_eq!(likeness(&new, &record("other", 5)), Likeness::Different);
        let keyed = NewRecord { key: Some("".into()), ..new.clone() };
        assert_eq!(likeness(&keyed, &record("value", 5)), Likeness::Different);
        let timed = NewRecord { timestamp_us: Some(5), ..new };
        assert_eq!(likeness(&timed, &record("value", 5)), Likeness::Same);
        assert_eq!(likeness(&timed, &record("value", 6)), Likeness::Same, "the log raised it");
    }

    #[test]
    fn what_a_topics_time_rules_change_does_not_make_a_record_another_one() {
        let mut new = NewRecord { timestamp_us: Some(5), ..NewRecord::new("value") };
        Reserved { created_ms: Some(1), ..Reserved::default() }.append_to(&mut new.headers);
        assert_eq!(likeness(&new, &record("value", 6)), Likeness::Same);
        assert_eq!(likeness(&new, &record("value", 4)), Likeness::EarlierTime);
    }
}
