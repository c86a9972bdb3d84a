//! Produce and InitProducerId. Each batch is one append, with the log's durability whatever `acks` says.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::task::spawn_blocking;

use crate::log::{LogError, LogId, LogName, Offset, ProducerError};
use crate::server::admission::Action;
use crate::server::kafka::broker::Broker;
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::batch::RecordBatch;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::request::Produce;
use crate::server::kafka::protocol::writer::Writer;
use crate::server::limits::byte_budget::Reservation;
use crate::server::limits::record_check::check_records;
use crate::server::limits::timestamps::TimestampLimit;
use crate::server::rejection_log::{ClientAddress, Rejection};
use crate::service::{Batch, PendingAppend, Producer, ServiceError};

/// The most bytes of a batch after decompression, unless records may be longer.
const MAX_BATCH_BYTES: u64 = 16 << 20;

/// A batch that takes less memory to decode needs no reservation.
const FREE_BYTES: usize = 256 << 10;

/// An append in flight.
struct Submitted {
    pending: PendingAppend,
    /// The lowest offset of its log.
    lowest: Offset,
    /// Whether its producer has an earlier batch in flight to that log.
    is_pipelined: bool,
}

/// A log, and the id and the epoch of a producer.
pub(in crate::server::kafka) type Sequence = (LogId, i64, i16);

/// A request whose batches are in flight.
pub(in crate::server::kafka) struct Accepted<'a> {
    pub(in crate::server::kafka) response: BoxFuture<'a, Writer>,
    /// The sequences that its batches belong to.
    pub(in crate::server::kafka) sequences: BTreeSet<Sequence>,
    /// False if a batch was rejected that the client will retry.
    pub(in crate::server::kafka) may_continue: bool,
}

/// With any other code than this one, librdkafka keeps waiting.
pub(super) fn no_transactions() -> Failure {
    code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        .because("proglog has no transactions: leave out transactional.id")
}

/// Ids are random, so no counter has to be stored.
pub(super) fn init_producer_id(is_transactional: bool, out: &mut Writer) {
    out.throttle(0);
    match is_transactional {
        true => out.error(no_transactions().code).i64(-1).i16(-1),
        // The operating system seeds the hasher.
        false => {
            out.error(code::NONE).i64((RandomState::new().hash_one(0) >> 1).cast_signed()).i16(0)
        }
    };
}

/// Submits the batches in order. `in_flight` has the sequences of the connection's earlier requests.
pub(in crate::server::kafka) async fn submit<'a>(
    call: &Call<'_>,
    broker: &'a Broker,
    request: Produce,
    in_flight: &[&BTreeSet<Sequence>],
    mut out: Writer,
) -> Accepted<'a> {
    let mut sequences = BTreeSet::new();
    let mut is_pipelined = |sequence| {
        !sequences.insert(sequence) || in_flight.iter().any(|earlier| earlier.contains(&sequence))
    };
    let (mut topics, mut may_continue) = (Vec::with_capacity(request.topics.len()), true);
    for (name, batches) in request.topics {
        let topic = match request.acks {
            _ if request.is_transactional => Err(no_transactions()),
            -1..=1 => call.led_topic(&name, Action::Produce),
            _ => Err(code::INVALID_REQUIRED_ACKS.because("use acks=all, 1 or 0")),
        };
        let mut partitions = Vec::with_capacity(batches.len());
        for (index, bytes) in batches {
            let submitted = submit_batch(call, (&topic, index), &bytes, &mut is_pipelined).await;
            may_continue &= !submitted.as_ref().is_err_and(|failure| failure.code.is_retried());
            partitions.push((index, submitted));
        }
        topics.push((name, partitions));
    }
    let (client, subject) = (ClientAddress(call.client.address), call.caller.name().to_owned());
    let respond = async move {
        out.count(topics.len());
        for (name, partitions) in topics {
            out.string(&name).count(partitions.len());
            for (index, submitted) in partitions {
                let appended = async { offsets_of(submitted?).await }.await;
                if let Err(Failure { code, message: Some(reason) }) = &appended {
                    let rejection = Rejection {
                        code: code.name.to_owned(),
                        reason: format!("{name}: {reason}"),
                        record: None,
                    };
                    broker.rejections.warn(
                        Some(client),
                        Some(&*subject).filter(|it| !it.is_empty()),
                        &rejection,
                    );
                }
                let (first, lowest) = *appended.as_ref().unwrap_or(&(-1, -1));
                out.i32(index)
                    .outcome(&appended)
                    .i64(first)
                    .since(2, |append_time| append_time.i64(-1));
                out.since(5, |out| out.i64(lowest))
                    .since(8, |record_errors| record_errors.count(0).message(&appended));
            }
        }
        out.throttle(1);
        out
    };
    Accepted { response: Box::pin(respond), sequences, may_continue }
}

/// A retry gets the offset of its first attempt.
async fn offsets_of(
    Submitted { pending, lowest, is_pipelined }: Submitted,
) -> Result<(i64, i64), Failure> {
    match pending.await {
        Ok(appended) => Ok((appended.first_offset.0.cast_signed(), lowest.0.cast_signed())),
        // It may have been appended, so it isn't logged as rejected.
        Err(ServiceError::AnswerLost) => Err(code::REQUEST_TIMED_OUT.into()),
        // After this code, clients send the batch again behind the earlier one.
        Err(ServiceError::Failed(LogError::Producer(ProducerError::Unknown { .. })))
            if is_pipelined =>
        {
            Err(code::OUT_OF_ORDER_SEQUENCE_NUMBER.because("the batch before it has failed"))
        }
        Err(error) => Err(error.into()),
    }
}

async fn submit_batch(
    call: &Call<'_>,
    (topic, index): (&Result<LogName, Failure>, i32),
    bytes: &Bytes,
    is_pipelined: impl FnOnce(Sequence) -> bool,
) -> Result<Submitted, Failure> {
    let (log, mut batch) = (call.partition(topic, index).await?, RecordBatch::check(bytes)?);
    let producer = batch.producer.map(|producer| producer_of(call, producer)).transpose()?;
    // A log accepts any sequence number from a producer that it may have forgotten. If it doesn't know one whose
    // earlier batch was just sent, that batch has failed, and this one must not overtake it.
    let is_pipelined = batch
        .producer
        .is_some_and(|(id, epoch, sequence)| is_pipelined((log.id, id, epoch)) && sequence > 0);
    let producer = producer.map(|producer| producer.not_before(is_pipelined.then_some(Offset(0))));
    let (budget, info) = (&call.broker.decoding_budget, log.info());
    let max_bytes = MAX_BATCH_BYTES.max(info.max_record_bytes + (1 << 20)) as usize;
    // Once the log has accepted the batch, it counts in the log's own budget.
    let mut memory = match batch.memory_bytes(max_bytes) {
        ..=FREE_BYTES => Reservation::default(),
        n_bytes => budget.reserve(n_bytes).await,
    };
    if batch.is_compressed() {
        let decompressed = spawn_blocking(move || batch.decompress(max_bytes)).await;
        batch = decompressed
            .map_err(|error| ServiceError::Internal { message: error.to_string() })??;
    }
    let batch = Batch { records: batch.decode()?, expected_offset: None };
    // It can only fail to grow.
    let _ = budget.resize(&mut memory, batch.size().memory_bytes as usize);
    let timestamps = TimestampLimit::new(&call.broker.config);
    check_records(&batch.records, info.max_record_bytes, timestamps)
        .map_err(|invalid| invalid.error)?;
    Ok(Submitted {
        pending: log.submit_by(batch, producer).await?,
        lowest: info.lowest,
        is_pipelined,
    })
}

fn producer_of(
    call: &Call<'_>,
    (id, epoch, sequence): (i64, i16, i32),
) -> Result<Producer, ServiceError> {
    // Negative numbers become too large ones.
    let (epoch, sequence) = (i64::from(epoch).cast_unsigned(), i64::from(sequence).cast_unsigned());
    Ok(Producer::new(call.caller.name(), &id.to_be_bytes(), epoch, sequence)
        .map_err(LogError::from)?)
}
