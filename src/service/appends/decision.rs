//! An append on its way to a log, and the rule by which a standalone server and a cluster's leader decide it.
//!
//! Invariant: a duplicate is recognized before any setting of the topic applies. So the retry of a stored batch gets
//! its first offsets, whatever has changed since.

use std::borrow::Cow;

use crate::log::producers::{self, BatchContent, Claim, ProducerTable};
use crate::log::{
    INDEX_ENTRY_BYTES, LogError, MAX_CREATED_BYTES, Numbers, Offset, Origin, ProducerError,
    StorableRecords, TransactionError,
};
use crate::records::topic_rules::TopicRules;
use crate::service::{Batch, BatchSize, NewRecord, Producer, ServiceError};

/// The records of an append.
#[derive(Clone, Debug)]
pub(crate) enum Records {
    /// Records that get a frame each.
    Separate(Batch),
    /// A Kafka producer's batch, which is stored as it came.
    Storable(Box<StorableRecords>),
}

impl Records {
    pub(crate) const fn count(&self) -> u64 {
        match self {
            Records::Separate(batch) => batch.records.len() as u64,
            Records::Storable(records) => records.summary().n_records,
        }
    }

    /// A stored batch takes the memory of its frame and its index entries.
    fn size(&self) -> BatchSize {
        match self {
            Records::Separate(batch) => batch.size(),
            Records::Storable(records) => BatchSize {
                content_bytes: records.summary().content_bytes,
                memory_bytes: records.bytes().len() as u64 + self.count() * INDEX_ENTRY_BYTES,
            },
        }
    }

    fn content(&self) -> BatchContent {
        match self {
            Records::Separate(batch) => {
                BatchContent::of(batch.records.iter().map(NewRecord::borrowed))
            }
            Records::Storable(records) => records.content(),
        }
    }

    fn into_separate(self) -> Batch {
        match self {
            Records::Separate(batch) => batch,
            Records::Storable(_) => self.separate().into_owned(),
        }
    }

    fn separate(&self) -> Cow<'_, Batch> {
        match self {
            Records::Separate(batch) => Cow::Borrowed(batch),
            Records::Storable(records) => {
                Cow::Owned(Batch { records: NewRecord::all_of(records), expected_offset: None })
            }
        }
    }
}

/// Records that are stored together, and how.
#[derive(Clone, Debug)]
pub(crate) struct Append {
    pub(crate) records: Records,
    pub(crate) size: BatchSize,
    /// The claim of an idempotent producer, and the fingerprint of the records.
    pub(crate) producer: Option<(Claim, BatchContent)>,
    /// Replaces the log's `max_record_bytes`. It must not exceed the server's.
    pub(crate) record_limit: Option<u64>,
    /// Whether a record may name its own time, which the log keeps in a header if it has to raise the timestamp.
    pub(crate) has_times: bool,
    /// Whether the records are a Kafka producer's. They keep their times also if they are forwarded one by one.
    pub(crate) is_from_kafka: bool,
}

pub(crate) enum Decision<'a> {
    /// An earlier attempt has stored the records, from this offset on.
    Duplicate(Offset),
    /// The records are new, and the topic stores them in this form.
    Store(Cow<'a, Append>),
    /// The producer table has to be rebuilt before it can tell.
    NeedsRebuild,
}

impl Append {
    pub(crate) fn new(records: Records, producer: Option<Producer>) -> Append {
        let producer = producer.map(|producer| (producer.claim, records.content()));
        let has_times = match &records {
            Records::Separate(batch) => NewRecord::any_has_time(&batch.records),
            Records::Storable(_) => true,
        };
        let size = records.size();
        Append { records, size, producer, record_limit: None, has_times, is_from_kafka: false }
    }

    /// Turns this into an append that is meant to fail, unless it is the retry of a stored one. No record can get its
    /// expected offset, and a leader recognizes a duplicate before it compares that offset.
    pub(crate) fn into_duplicate_probe(self) -> Append {
        let batch =
            Batch { expected_offset: Some(Offset(u64::MAX)), ..self.records.into_separate() };
        Append {
            records: Records::Separate(batch),
            record_limit: None,
            is_from_kafka: false,
            ..self
        }
    }

    /// Decides the append, for a log with these producers and transactions that continues at `next`.
    #[inline]
    pub(crate) fn decide(
        &self,
        producers: &ProducerTable,
        transactions: &Numbers,
        next: Offset,
        rules: TopicRules,
        now_us: fn() -> u64,
    ) -> Result<Decision<'_>, ServiceError> {
        if let Some((claim, content)) = &self.producer {
            let joined_at = match claim.transaction {
                0 => Some(Offset(0)),
                number => transactions.joined_at(number),
            };
            let joined_at = joined_at.ok_or_else(|| LogError::from(TransactionError::NotOpen))?;
            match producers.decide(claim, *content, next).map_err(LogError::from)? {
                // That batch belongs to an earlier transaction, which may have been aborted.
                Some(producers::Decision::Duplicate(first_offset)) if first_offset < joined_at => {
                    return Err(
                        LogError::from(ProducerError::SequenceReused { first_offset }).into()
                    );
                }
                Some(producers::Decision::Duplicate(first)) => {
                    return Ok(Decision::Duplicate(first));
                }
                Some(producers::Decision::Append) => {}
                None => return Ok(Decision::NeedsRebuild),
            }
        }

        self.fitted(rules, now_us).map(Decision::Store)
    }

    /// The append as its topic stores it. It is copied only if a record has to change.
    fn fitted(
        &self,
        rules: TopicRules,
        now_us: fn() -> u64,
    ) -> Result<Cow<'_, Append>, ServiceError> {
        if matches!(&self.records, Records::Storable(it) if rules.may_store(it, now_us())) {
            return Ok(Cow::Borrowed(self));
        }
        let mut batch = self.records.separate();
        if let Cow::Owned(records) = rules.apply::<ServiceError>(&batch.records, now_us)? {
            batch = Cow::Owned(Batch { records, ..*batch });
        }
        let Cow::Owned(batch) = batch else { return Ok(Cow::Borrowed(self)) };
        Ok(Cow::Owned(Append { size: batch.size(), records: Records::Separate(batch), ..*self }))
    }

    pub(crate) fn origin(&self, rules: TopicRules) -> Origin {
        Origin {
            producer: self.producer.map(|(claim, _)| claim.stamp),
            transaction: self.producer.map_or(0, |(claim, _)| claim.transaction),
            keeps_times: self.has_times,
            keeps_arrivals: !rules.times.is_append_time,
        }
    }

    /// The most bytes that the log adds to the content of the records, unless it is ahead of the clock.
    pub(crate) const fn added_bytes(&self) -> u64 {
        match self.records {
            Records::Separate(_) if self.has_times => self.records.count() * MAX_CREATED_BYTES,
            _ => 0,
        }
    }

    /// The records for a receiver that knows no stored batches, and may keep no times by itself.
    pub(crate) fn into_batch(self) -> Batch {
        let mut batch = self.records.into_separate();
        if self.is_from_kafka {
            batch.records.iter_mut().for_each(NewRecord::keep_time_in_header);
        }
        batch
    }
}
