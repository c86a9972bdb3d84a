//! Appends a batch, with idempotent retries. `appender` and `topic_producer` build on that.
//!
//! If the response is lost, the server may have appended the batch. A batch names its producer, so the server
//! recognizes the retry.
//!
//! If the log has forgotten the producer, only a batch with an expected offset is safe to send again: if the first
//! attempt succeeded, the server rejects the second with `offset_mismatch`, and reading the expected offsets shows
//! whether they hold this batch.

pub(super) mod appender;
mod task;
pub(super) mod topic_producer;

use std::time::Instant;

use self::appender::Appender;
use self::topic_producer::{TopicProducer, TopicProducerConfig, rejected};
use super::attempt::AttemptFailure;
use super::backoff::Backoff;
use super::connection::Connection;
use super::{AppenderConfig, Client, ClientError, RecordsOptions};
use crate::error::StableCode;
use crate::log::{Header, LogName, Reserved};
use crate::records::partitioner::Router;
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
        let paused = self.client.back_off(&mut self.backoff, failed.clone()).await;
        paused.map(|()| None).map_err(|_| self.final_error(failed))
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

impl Client {
    /// Creates an appender, which batches single records and appends them in order. Must be called within a Tokio
    /// runtime.
    #[must_use]
    pub fn appender(&self, config: AppenderConfig) -> Appender {
        Appender::start(self.clone(), config)
    }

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
