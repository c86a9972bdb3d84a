//! Produce. Each batch becomes one append. How durable it is when it is acknowledged depends on the log, and not on
//! `acks`.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::error::StableCode;
use crate::log::{
    Appended, BatchKind, Change, FrameForm, LogError, LogName, MAX_CREATED_BYTES, Offset,
    StorableRecords, StoredFeature, TimeRules,
};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::kafka::decompressor::{Decompressed, Decompressor, StoredCodecs};
use crate::server::kafka::failure::without_producer_fenced;
use crate::server::kafka::fencing::{BatchTransaction, producer_epoch, transaction_of_batch};
use crate::server::kafka::producer_codecs::CompressedBatch;
use crate::server::kafka::unacknowledged::{BatchId, Unacknowledged};
use crate::server::limits::byte_budget::Reservation;
use crate::server::limits::record_check::{InvalidRecord, check_records};
use crate::server::limits::timestamps::TimestampLimit;
use crate::service::blocking::spawn_blocking;
use crate::service::health::ProducedTopics;
use crate::service::{
    Append, Batch, LogHandle, NewRecord, PendingAppend, Producer, Records, ServiceError,
    SubmitError, TopicRules,
};
use crate::text::time::now_us;
use crate::wire::kafka::batch::RecordBatch;
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::request::Produce;
use crate::wire::kafka::writer::Writer;

/// The most bytes of an uncompressed batch. The limit is higher on a server that allows records of about this size or
/// more. A cluster can replicate any batch within the limit.
const MAX_BATCH_BYTES: u64 = 16 << 20;

/// A batch that takes at most this much memory to decode needs no reservation.
const FREE_BYTES: usize = 256 << 10;

/// The most invalid records that a response names, each with a message.
const MAX_NAMED_RECORDS: usize = 1000;

/// The errors for which Kafka also sends the log's start offset. Without that offset, Java's producer retries a batch
/// unchanged after `UNKNOWN_PRODUCER_ID` until it times out.
const WITH_START_OFFSET: [ErrorCode; 7] = [
    code::UNKNOWN_PRODUCER_ID,
    code::OUT_OF_ORDER_SEQUENCE_NUMBER,
    code::INVALID_PRODUCER_EPOCH,
    code::INVALID_RECORD,
    code::INVALID_TIMESTAMP,
    code::REQUEST_TIMED_OUT,
    code::UNSUPPORTED_COMPRESSION_TYPE,
];

/// The first version that has the error `TRANSACTION_ABORTABLE`.
const ABORTABLE_SINCE: i16 = 11;

/// What has become of the batch for one partition.
struct ProducedPartition {
    index: i32,
    /// The log's start offset, or -1 if there is no log.
    lowest: i64,
    batch_id: Option<BatchId>,
    submitted: Result<Submitted, Failure>,
}

/// An append in flight.
struct Submitted {
    pending: PendingAppend,
    /// True if the producer has an earlier batch for the same log that is still in flight or has failed.
    is_pipelined: bool,
    /// The log, if its topic has `LogAppendTime`, so that the producer has to be told the time of the append.
    timed_log: Option<LogHandle>,
    compressed: Option<CompressedBatch>,
}

/// What a producer is told about a batch that is stored.
#[derive(Clone, Copy)]
struct StoredReceipt {
    first_offset: i64,
    /// The time of the append in Unix milliseconds, or -1 if the records keep their own.
    append_time: i64,
}

/// A request whose batches are in flight.
pub(in crate::server::kafka) struct Accepted {
    pub(in crate::server::kafka) response: BoxFuture<'static, Writer>,
    /// Whether the connection may read more requests. False after a transient failure, which the client will retry, and
    /// after too many failures of any kind.
    pub(in crate::server::kafka) may_continue: bool,
}

/// Hands the batches of a request to their logs in order, without waiting until they are stored. The returned future
/// waits for that, and builds the response.
///
/// `is_redirected` says whether the connection has ever sent a batch while this node wasn't the leader.
pub(in crate::server::kafka) async fn submit(
    call: &Call<'_>,
    request: Produce,
    unacknowledged: &Arc<Unacknowledged>,
    produced: &mut ProducedTopics<'_>,
    is_redirected: &mut bool,
    out: Writer,
) -> Accepted {
    let mut may_continue = !unacknowledged.has_too_many_failures();
    let id = request.transactional_id.as_deref();
    let checked = match request.acks {
        -1..=1 => id.map_or(Ok(()), |id| call.check_transactional_id(id, Need::UseTransaction)),
        _ => Err(code::INVALID_REQUIRED_ACKS.because("use acks=all, 1 or 0")),
    };

    let mut topics = Vec::with_capacity(request.topics.len());
    for (name, batches) in request.topics {
        let topic = checked.clone().and_then(|()| {
            let topic = call.existing_topic(&name, Need::Append)?;
            check_leader(call.set.backend.leading_term().is_some(), is_redirected)?;
            Ok(topic)
        });
        let mut decompressor = decompressor_for(call, topic.as_ref().ok(), &batches);

        let mut partitions = Vec::with_capacity(batches.len());
        for &(index, ref bytes) in &batches {
            let producer = RecordBatch::producer_in(bytes);
            let listed = producer.map(|producer| unacknowledged.add((&name, index), producer));
            let batch_id = listed.map(|(id, _)| id);
            let is_pipelined = listed.is_some_and(|(_, follows_another)| follows_another);

            let log = call.partition(&topic, index).await;
            let lowest = log.as_ref().map_or(-1, |log| log.info().lowest.0.cast_signed());
            let ahead = decompressor.next().await;
            let submitted = match log {
                Ok(log) => {
                    topic.iter().for_each(|topic| produced.note(topic, call.client_id));
                    let name = topic.as_ref().ok().and_then(|topic| topic.partition(index));
                    let name = name.unwrap_or_default();
                    submit_batch(call, id, &name, &log, bytes, ahead, is_pipelined).await
                }
                Err(failure) => Err(failure),
            };

            may_continue &= !submitted.as_ref().is_err_and(|failure| failure.is_transient);
            partitions.push(ProducedPartition { index, lowest, batch_id, submitted });
        }
        topics.push((name, partitions));
    }

    Accepted { response: Box::pin(respond(topics, Arc::clone(unacknowledged), out)), may_continue }
}

/// Checks a batch, and hands it to its log: as it came if it can be stored that way, and otherwise as separate records.
async fn submit_batch(
    call: &Call<'_>,
    transactional_id: Option<&str>,
    name: &LogName,
    log: &LogHandle,
    bytes: &Bytes,
    ahead: Option<Decompressed>,
    is_pipelined: bool,
) -> Result<Submitted, Failure> {
    let (decompressed, _permit) = ahead.unzip();
    let mut batch = decompressed.map_or_else(|| RecordBatch::check(bytes), Ok)?;
    let transaction = transaction_of(call, transactional_id, name, log, &batch).await?;
    let producer = producer_of(call, &batch, &transaction, is_pipelined)?;

    let is_compressed = RecordBatch::is_compressed_in(bytes);
    let own_limit = log.info().max_record_bytes;
    // Kafka compares a topic's limit with the compressed batch. If that fits, only the server limits its records.
    let fits_compressed = is_compressed && bytes.len() as u64 <= own_limit;
    let record_limit = fits_compressed.then(|| call.set.backend.limits().max_record_bytes);
    let max_record_bytes = record_limit.unwrap_or(own_limit);
    let time_rules = log.time_rules();
    let timed_log = time_rules.is_append_time.then(|| log.clone());
    let requires_keys = is_compacted(call, name);

    if !requires_keys && !is_compressed && wants_uncompressed(call, name, &batch) {
        batch.prepare_uncompressed();
    }
    // The reservation lasts until the log has accepted the batch. From then on, the log's own budget counts it.
    let (records, checked, _memory) = if let Some(records) = batch.storable.take()
        && fits(call, log, &records, max_record_bytes, requires_keys)
        && enable(call, records.summary().kind()).await
    {
        (Records::Storable(records), Ok(()), Reservation::default())
    } else {
        let (mut batch, memory) =
            decode(call, batch, max_record_bytes, timed_log.is_some()).await?;
        let timestamps =
            TimestampLimit::for_kafka(call.broker.max_timestamp_ahead()).under(time_rules);
        let checked = check_records(&mut batch.records, max_record_bytes, timestamps)
            .map_err(of_record)
            .and_then(|()| if requires_keys { check_keys(&batch.records) } else { Ok(()) });
        (Records::Separate(batch), checked, memory)
    };

    let append = Append { record_limit, is_from_kafka: true, ..Append::new(records, producer) };
    let pending = match call.broker.logs.submit(name, log, append, checked).await {
        Ok(queued) => queued.pending,
        Err(SubmitError::Invalid(failure)) => return Err(failure),
        Err(SubmitError::Service(error)) => return Err(error.into()),
    };
    let compressed = call.broker.producer_codecs.watch((name, log.id), bytes);
    Ok(Submitted { pending, is_pipelined, timed_log, compressed })
}

/// Waits until each batch is stored or has failed, and writes the response.
async fn respond(
    topics: Vec<(String, Vec<ProducedPartition>)>,
    unacknowledged: Arc<Unacknowledged>,
    mut out: Writer,
) -> Writer {
    out.count(topics.len());
    for (name, partitions) in topics {
        out.string(&name).count(partitions.len());
        for ProducedPartition { index, lowest, batch_id, submitted } in partitions {
            let appended = async { stored(submitted?).await }.await;
            if let Some(id) = batch_id {
                unacknowledged.finish(id, appended.as_ref().err().is_none_or(has_lost_transaction));
            }

            let appended = appended.map_err(|failure| in_version(failure, out.version));
            out.i32(index).outcome(FailedResource::Partition(&name, index), &appended);
            write_offsets(&mut out, &appended, lowest);
        }
        out.end();
    }
    out.throttle(1);
    out
}

/// The batches of a topic that was rejected, which is `None` here, aren't decompressed.
fn decompressor_for<'a>(
    call: &Call<'a>,
    topic: Option<&LogName>,
    batches: &'a [(i32, Bytes)],
) -> Decompressor<'a> {
    let permitted = if topic.is_some() { batches } else { &[] };
    let is_compressed = permitted.iter().any(|(_, bytes)| RecordBatch::is_compressed_in(bytes));
    let codecs = match topic.and_then(|topic| topic.partition(0)) {
        Some(first) if is_compressed => stored_codecs(call, &first),
        _ => StoredCodecs::None,
    };
    Decompressor::new(&call.broker.decompressions, permitted, codecs)
}

/// Fails unless this node is the leader, and has been for all earlier batches of the connection. Otherwise this batch
/// could overtake one that is being retried.
///
/// The failure closes the connection only once this node leads. Until then it stays open, because kafkajs asks for the
/// new leader on any of its connections, and uses up a retry if that one is closed.
fn check_leader(is_leader: bool, is_redirected: &mut bool) -> Result<(), Failure> {
    *is_redirected |= !is_leader;
    if *is_redirected {
        return Err(Failure { is_transient: is_leader, ..code::NOT_LEADER_OR_FOLLOWER.into() });
    }
    Ok(())
}

fn has_lost_transaction(failure: &Failure) -> bool {
    [code::PRODUCER_FENCED, code::TRANSACTION_ABORTABLE].contains(&failure.code)
}

/// Gives the failure of a transactional batch the code that this version of Produce has for it.
fn in_version(failure: Failure, version: i16) -> Failure {
    match failure.code {
        code::INVALID_TXN_STATE if version >= ABORTABLE_SINCE => {
            Failure { code: code::TRANSACTION_ABORTABLE, ..failure }
        }
        _ => without_producer_fenced(failure),
    }
}

/// Writes the fields of a partition that follow its error code.
fn write_offsets(out: &mut Writer, appended: &Result<StoredReceipt, Failure>, lowest: i64) {
    let failure = appended.as_ref().err();
    let has_lowest = failure.is_none_or(|failure| WITH_START_OFFSET.contains(&failure.code));
    let stored = appended.as_ref().unwrap_or(&StoredReceipt { first_offset: -1, append_time: -1 });
    out.i64(stored.first_offset).since(2, |out| out.i64(stored.append_time));
    out.since(5, |out| out.i64(if has_lowest { lowest } else { -1 }));
    out.since(8, |out| {
        let records = failure.map_or(&[][..], |failure| &failure.records);
        out.array(records, |out, index| out.i32(*index as i32).message(appended)).message(appended)
    });
    out.end();
}

/// Reads the time that the log has given to a batch. For a retry, that is the time of its first attempt. Returns `None`
/// if its first record can't be read, for example because retention has removed it.
async fn append_time(log: &LogHandle, appended: Appended) -> Option<i64> {
    // This reads a frame, because a scan would stop at an open transaction.
    let first = appended.first_offset..appended.first_offset.next();
    let frames = log.frames(first, FrameForm::Expanded).await.ok()?;
    let timestamp_us = frames.records().next()??.to_record().timestamp_us?;
    Some((timestamp_us / 1000).cast_signed())
}

/// Waits for an append. If the batch is a retry of one that is stored already, the result describes the stored batch.
async fn stored(submitted: Submitted) -> Result<StoredReceipt, Failure> {
    let Submitted { pending, is_pipelined, timed_log, compressed } = submitted;
    match pending.await {
        Ok(appended) => {
            compressed.into_iter().for_each(CompressedBatch::accepted);
            let append_time = match &timed_log {
                Some(log) => append_time(log, appended).await,
                None => None,
            };
            let first_offset = appended.first_offset.0.cast_signed();
            Ok(StoredReceipt { first_offset, append_time: append_time.unwrap_or(-1) })
        }
        // The batch may have been appended, so it isn't logged as rejected.
        Err(ServiceError { code: StableCode::AnswerLost, .. }) => {
            Err(code::REQUEST_TIMED_OUT.into())
        }
        // This code makes clients send the batch again, after the earlier batch that has failed.
        Err(error) if error.code == StableCode::ProducerUnknown && is_pipelined => {
            Err(code::OUT_OF_ORDER_SEQUENCE_NUMBER.because(
                "the producer's previous batch has failed, \
                 and this one must not be stored ahead of it",
            ))
        }
        Err(error) => Err(error.into()),
    }
}

/// Decodes the records of a batch. Returns them with the reservation of their memory.
async fn decode(
    call: &Call<'_>,
    mut batch: RecordBatch,
    max_record_bytes: u64,
    is_append_time: bool,
) -> Result<(Batch, Reservation), Failure> {
    let budget = &call.broker.decoding_budget;
    let server_limit = call.set.backend.limits().max_record_bytes;
    let max_bytes = MAX_BATCH_BYTES.max(server_limit + (1 << 20)) as usize;
    batch.check_length(max_bytes)?;

    let mut memory = match batch.memory_bytes(max_bytes) {
        ..=FREE_BYTES => Reservation::default(),
        n_bytes => budget.reserve(n_bytes).await,
    };
    if batch.is_compressed() {
        let decompressed = spawn_blocking(move || batch.decompress(max_bytes)).await;
        batch = decompressed.map_err(ServiceError::internal)??;
    }

    let mut batch = Batch { records: batch.decode()?, expected_offset: None };
    if is_append_time {
        // The log would do this too, but on a copy of the records.
        batch.records.iter_mut().for_each(NewRecord::forget_times);
    }
    let size = batch.size();
    if size.content_bytes + MAX_CREATED_BYTES > max_record_bytes {
        count_times_near_limit(&mut batch.records, max_record_bytes);
    }

    // The reservation is adjusted to the real size. This can fail only if it grows, and the smaller one is then kept.
    let _ = budget.resize(&mut memory, size.memory_bytes as usize);
    Ok((batch, memory))
}

/// Adds the header with the producer's timestamp to each record that it could make too large. The limit then counts
/// that header, whether the log will need it or not.
fn count_times_near_limit(records: &mut [NewRecord], max_record_bytes: u64) {
    for record in records {
        if record.content_bytes() + MAX_CREATED_BYTES > max_record_bytes {
            record.keep_time_in_header();
        }
    }
}

/// Checks that a batch and its request agree on the transaction, and finds it.
async fn transaction_of(
    call: &Call<'_>,
    transactional_id: Option<&str>,
    name: &LogName,
    log: &LogHandle,
    batch: &RecordBatch,
) -> Result<BatchTransaction, Failure> {
    match (transactional_id, batch.is_transactional, batch.producer) {
        (None, false, _) => Ok(BatchTransaction::default()),
        (None, true, _) => Err(code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            .because("the batch is transactional, but its request has no transactional id")),
        (Some(id), true, Some((producer_id, epoch, _))) => {
            let producer = producer_epoch(producer_id, epoch);
            // Boxing this future keeps that of every other append small.
            Box::pin(transaction_of_batch(call, id, producer, name, log)).await
        }
        (Some(_), ..) => Err(code::INVALID_RECORD.because(
            "the request has a transactional id, so its batches must be transactional, \
             and have a producer id",
        )),
    }
}

fn is_compacted(call: &Call<'_>, name: &LogName) -> bool {
    let catalog = call.set.backend.cached_catalog();
    catalog.is_some_and(|catalog| catalog.get(name).is_ok_and(|log| log.settings.compact))
}

/// Rejects a batch for a compacted topic if some records have no key. The log checks this too, but names only the first
/// such record. Clients use the full list to tell the invalid records from the others in the batch.
fn check_keys(records: &[NewRecord]) -> Result<(), Failure> {
    let keyless = records.iter().enumerate().filter(|(_, record)| record.key.is_none());
    let records = Vec::from_iter(keyless.map(|(index, _)| index).take(MAX_NAMED_RECORDS));
    if records.is_empty() {
        return Ok(());
    }
    let failure =
        code::INVALID_RECORD.because("the topic is compacted, so every record needs a key");
    Err(Failure { records, ..failure })
}

/// Converts the error of one record. As in Kafka, `MESSAGE_TOO_LARGE` names no record. Some clients split the batch and
/// retry after that error.
fn of_record(InvalidRecord { number, error }: InvalidRecord) -> Failure {
    let failure = Failure::from(error);
    let record = (failure.code != code::MESSAGE_TOO_LARGE).then_some(number as usize - 1);
    Failure { records: Vec::from_iter(record), ..failure }
}

fn producer_of(
    call: &Call<'_>,
    batch: &RecordBatch,
    transaction: &BatchTransaction,
    is_pipelined: bool,
) -> Result<Option<Producer>, ServiceError> {
    let Some((id, epoch, sequence)) = batch.producer else { return Ok(None) };

    // The batches that a timeout has rejected leave gaps in the sequences. So a producer that has resumed gets a name
    // that no log knows, and may start anywhere.
    let name: &[u8] = match transaction.n_resumptions {
        0 => &id.to_be_bytes(),
        count => &[&id.to_be_bytes()[..], &epoch.to_be_bytes(), &count.to_be_bytes()].concat(),
    };
    // A negative number becomes a huge one, which `Producer::new` rejects.
    let epoch = i64::from(epoch).cast_unsigned();
    let sequence = i64::from(sequence).cast_unsigned();
    let producer = Producer::new(call.caller.producer_owner(), name, epoch, sequence);
    let producer = producer.map_err(LogError::from)?.in_transaction(transaction.number);

    // A producer that the log doesn't know may normally start at any sequence. But if an earlier batch is
    // unacknowledged and the log still doesn't know the producer, then that batch has failed, and this one must not
    // overtake it. With `not_before` 0, the log rejects this batch in that case.
    if is_pipelined {
        return Ok(Some(producer.not_before(Some(Offset(0)))));
    }
    Ok(Some(producer.starting_anywhere()))
}

// Decides whether a produced batch is stored as its producer has sent it. Any other is stored record by record, and
// readers can't tell the difference.
//
// A compressed batch is stored that way if its topic has its codec or follows its producers, and fetches may be
// compressed. An uncompressed one is stored that way if it has enough records, and its topic has no codec and
// isn't compacted.
//
// In both cases, the topic must not have `LogAppendTime`. The batch has to stay within the limits of the format,
// such as 512 bytes to 1 MiB. Each record needs a timestamp that is at most an hour ahead, and no reserved header.

/// An uncompressed batch saves work for each record, and costs a reader some for itself. Its own fields take about as
/// many bytes as the frames of three records add. `benches/kafka/fleet --batch-records` shows what sizes cost readers.
const MIN_SMALL_BATCH_RECORDS: usize = 4;

/// The codecs that fetches of a topic have, or are about to get. Any other batch would be expanded for each fetch.
fn stored_codecs(call: &Call<'_>, topic: &LogName) -> StoredCodecs {
    let backend = &call.set.backend;
    let catalog = backend.cached_catalog();
    let Some(first) = catalog.as_ref().and_then(|catalog| catalog.get(topic).ok()) else {
        return StoredCodecs::None;
    };
    let compression = first.compression();
    let codecs = match compression.codec {
        Some(codec) => StoredCodecs::Only(codec),
        None if compression.follows_producers => StoredCodecs::All,
        None => return StoredCodecs::None,
    };
    let may_store =
        call.broker.topics.compresses_fetches && !first.definition.time_rules().is_append_time;
    if may_store { codecs } else { StoredCodecs::None }
}

/// Whether an uncompressed batch has enough records, and its partition stores such batches as they came. The default
/// log doesn't, because programs that know no catalog read it, too.
fn wants_uncompressed(call: &Call<'_>, partition: &LogName, batch: &RecordBatch) -> bool {
    let kind = BatchKind::of_uncompressed(batch.record_bytes());
    let has_enough_records =
        kind == BatchKind::LargeUncompressed || batch.n_records() >= MIN_SMALL_BATCH_RECORDS;
    if !has_enough_records || partition.is_default() {
        return false;
    }
    call.set.backend.cached_catalog().is_some_and(|catalog| {
        catalog.codec(partition).is_none() && !catalog.time_rules(partition).is_append_time
    })
}

/// Whether the log would take all these records unchanged. If not, they go the usual way, which names the record that
/// is rejected.
pub(super) fn fits(
    call: &Call<'_>,
    log: &LogHandle,
    records: &StorableRecords,
    max_record_bytes: u64,
    requires_keys: bool,
) -> bool {
    let rules = log.time_rules();
    let max_ahead = rules.max_ahead.or(Some(call.broker.max_timestamp_ahead()));
    let times = TimeRules { max_ahead, ..rules };
    // The limit has to leave room for the header with a record's own time.
    let max_content_bytes = max_record_bytes.saturating_sub(MAX_CREATED_BYTES);
    records.check_append(log.append_offset(), max_content_bytes).is_ok()
        && TopicRules { requires_keys, times, stores_batches: true }.may_store(records, now_us())
        // An append that is about to be rejected must not leave a mark in the catalog.
        && log.info().refusal.is_none()
}

/// Makes the catalog say durably that logs have stored batches of this kind. Returns `false` if it can't say so yet.
pub(super) async fn enable(call: &Call<'_>, kind: BatchKind) -> bool {
    // The first compressed batch also sets the mark for columns, as the packer would within a second. Until then,
    // rounds lack the times of their batches, and each node has to decompress those again.
    let feature = StoredFeature::of_batch(kind);
    let backend = &call.set.backend;
    if kind == BatchKind::Compressed
        && backend.cached_catalog().is_some_and(|catalog| !catalog.uses(feature))
        && backend.table().may_store(StoredFeature::ColumnBlocks)
    {
        mark(call, StoredFeature::ColumnBlocks).await;
    }
    mark(call, feature).await
}

/// Puts a feature into use, and returns whether its mark is durable.
async fn mark(call: &Call<'_>, feature: StoredFeature) -> bool {
    let backend = &call.set.backend;
    if backend.cached_catalog().is_some_and(|catalog| catalog.uses(feature))
        && backend.is_catalog_durable()
    {
        return true;
    }

    let Some(term) = backend.leading_term() else { return false };
    // The cause of a failure, such as a full disk or a lost quorum, is left for the append to report.
    backend.commit_as_leader(term, Change::Use(feature)).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_was_redirected_never_appends_again() {
        let mut is_redirected = false;
        let outcomes = [true, false, false, true].map(|is_leader| {
            let failure = check_leader(is_leader, &mut is_redirected).err()?;
            assert_eq!(failure.code, code::NOT_LEADER_OR_FOLLOWER);
            Some(if failure.is_transient { "closes" } else { "stays open" })
        });
        assert_eq!(outcomes, [None, Some("stays open"), Some("stays open"), Some("closes")]);
    }
}
