//! ListOffsets: the two ends of a partition, and the first record of a time.

use crate::server::kafka::call::{Call, Resource};
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::fetched::FetchedRecord;
use crate::server::kafka::protocol::reader::{Topics, repeated};
use crate::server::kafka::protocol::writer::Writer;
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{LogHandle, Record, ScanLimits, ServiceError};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The timestamp and the offset if no record is that new, and after an error.
const NOT_FOUND: (i64, i64) = (-1, -1);

/// How much a search by time reads in one step.
const STEP_BYTES: usize = 64 << 10;

pub(super) async fn list(call: &Call<'_>, topics: Topics<(i32, i64)>, out: &mut Writer) {
    // A consumer starts at these offsets, so they must not come from a deposed leader.
    let confirmed = call.set.backend.read_barrier().await.map_err(Failure::from);
    let keys = topics
        .iter()
        .flat_map(|(name, partitions)| partitions.iter().map(move |(index, _)| (name, *index)));
    let repeated = repeated(keys);
    let logs = match &confirmed {
        Ok(_) => call.consumed_partitions(&topics, |(index, _)| *index).await,
        Err(failure) => {
            let partitions = topics.iter().flat_map(|(_, partitions)| partitions);
            partitions.map(|_| Err(failure.clone())).collect()
        }
    };
    let mut logs = logs.into_iter();
    out.throttle(2).count(topics.len());
    for (name, partitions) in &topics {
        out.string(name).count(partitions.len());
        for (&(index, timestamp), log) in partitions.iter().zip(logs.by_ref()) {
            let found = async {
                if repeated.contains(&(name, index)) {
                    return Err(
                        code::INVALID_REQUEST.because("the request names the partition twice")
                    );
                }
                find(&log?, timestamp, &call.broker.response_budget).await
            };
            let found = found.await;
            out.i32(index).outcome(Resource::Partition(name, index), &found);
            let (timestamp, offset) = found.unwrap_or(NOT_FOUND);
            out.i64(timestamp).i64(offset).since(4, |epoch| epoch.i32(-1));
        }
    }
}

async fn find(
    log: &LogHandle,
    timestamp: i64,
    budget: &ResponseBudget,
) -> Result<(i64, i64), Failure> {
    match timestamp {
        LATEST => Ok((-1, log.info().next.0.cast_signed())),
        EARLIEST => Ok((-1, log.info().lowest.0.cast_signed())),
        ..0 => Err(code::UNSUPPORTED_VERSION
            .because("only the earliest offset, the latest, or a time can be asked for")),
        _ => search(log, timestamp, budget).await.map_err(|error| match error {
            // Retention has removed the record meanwhile, and the client asks again.
            ServiceError::OutOfRange { .. } => code::LEADER_NOT_AVAILABLE.unlogged(),
            error => error.into(),
        }),
    }
}

/// Finds the first record whose producer's time is `timestamp` or later. The log's own times only say where to begin:
/// they never go back, and a record without a time gets the time of its append.
async fn search(
    log: &LogHandle,
    timestamp: i64,
    budget: &ResponseBudget,
) -> Result<(i64, i64), ServiceError> {
    let end = log.info().next;
    let limits = ScanLimits {
        end: Some(end),
        max_records: usize::MAX,
        max_bytes: STEP_BYTES,
        skips_corrupt: false,
    };
    let time_and_offset = |record: &Record| {
        (FetchedRecord::of(record.borrowed()).timestamp(), record.offset.0.cast_signed())
    };
    let mut from = log.offset_at_time(timestamp.cast_unsigned().saturating_mul(1000)).await?;
    while from < end {
        let step = || async move {
            let chunk = log.scan(from, limits).await?;
            let mut records = chunk.records.iter().map(time_and_offset);
            Ok((records.find(|(time, _)| *time >= timestamp), chunk.next))
        };
        // The budget limits concurrent reads. No record outlives the step, so it needs no reservation.
        let ((found, next), _) = budget.read(None, step, |_| 0).await?;
        if let Some(found) = found {
            return Ok(found);
        }
        if next <= from {
            break;
        }
        from = next;
    }
    Ok(NOT_FOUND)
}
