//! ListOffsets. It finds the start or the end of a partition, the first record at or after a given time, or the record
//! with the greatest timestamp. A search by time gives the same result at both isolation levels.

use std::ops::{ControlFlow, Range};

use crate::error::StableCode;
use crate::log::{Offset, RecordRef};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::blocking::spawn_blocking;
use crate::service::{LogHandle, Record, ScanLimits, ServiceError};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::fetched::FetchedRecord;
use crate::wire::kafka::reader::repeated;
use crate::wire::kafka::request::ListOffsets;
use crate::wire::kafka::writer::Writer;
use futures_util::{StreamExt, stream};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
// The first offset on the leader's disk. `EARLIEST` and a search by time include evicted records.
const EARLIEST_LOCAL: i64 = -4;
// The last offset that the bucket has in a pack.
const LATEST_TIERED: i64 = -5;

/// A record's timestamp and offset.
type Found = (i64, i64);

/// The timestamp and the offset that are reported if no record matches, and after an error.
const NOT_FOUND: Found = (-1, -1);

/// How many partitions are searched at a time. Each may have to wait for the bucket.
const N_SEARCHES: usize = 32;

/// How much a search by time reads in one step.
const STEP_BYTES: usize = 64 << 10;

pub(super) async fn list(call: &Call<'_>, request: ListOffsets, out: &mut Writer) {
    let ListOffsets { is_read_committed, topics } = request;
    // A consumer starts at these offsets, so they must not come from a deposed leader.
    let confirmed = call.catalog().await.map_err(Failure::from);
    let keys = topics
        .iter()
        .flat_map(|(name, partitions)| partitions.iter().map(move |(index, _)| (name, *index)));
    let repeated = repeated(keys);
    let logs = match &confirmed {
        Ok(_) => call.consumed_partitions(&topics, Need::SeeOffsets, |(index, _)| *index).await,
        Err(failure) => {
            let partitions = topics.iter().flat_map(|(_, partitions)| partitions);
            partitions.map(|_| Err(failure.clone())).collect()
        }
    };

    let partitions =
        topics.iter().flat_map(|(name, partitions)| partitions.iter().map(move |it| (name, *it)));
    let searches = Vec::from_iter(partitions.zip(logs).map(|((name, (index, timestamp)), log)| {
        let twice = || code::INVALID_REQUEST.because("the request names the partition twice");
        let log = if repeated.contains(&(name, index)) { Err(twice()) } else { log };
        async move { find(call, &log?, timestamp, is_read_committed).await }
    }));
    let mut results =
        stream::iter(searches).buffered(N_SEARCHES).collect::<Vec<_>>().await.into_iter();

    out.throttle(2).count(topics.len());
    for (name, partitions) in &topics {
        out.string(name).count(partitions.len());
        for (&(index, _), found) in partitions.iter().zip(results.by_ref()) {
            out.i32(index).outcome(FailedResource::Partition(name, index), &found);
            let (timestamp, offset) = found.unwrap_or(NOT_FOUND);
            out.i64(timestamp).i64(offset).since(4, |epoch| epoch.i32(-1)).end();
        }
        out.end();
    }
}

async fn find(
    call: &Call<'_>,
    log: &LogHandle,
    timestamp: i64,
    is_read_committed: bool,
) -> Result<Found, Failure> {
    let budget = &call.broker.response_budget;
    let found = match timestamp {
        LATEST if is_read_committed => Ok((-1, log.info().next.0.cast_signed())),
        // Streams and Connect restore their state up to here, and so wait for a predecessor's open transaction.
        LATEST => Ok((-1, log.append_offset().0.cast_signed())),
        EARLIEST => Ok((-1, log.info().lowest.0.cast_signed())),
        EARLIEST_LOCAL => Ok((-1, log.first_readable().0.cast_signed())),
        LATEST_TIERED => {
            Ok(call.set.last_packed(log.id).map_or(NOT_FOUND, |last| (-1, last.0.cast_signed())))
        }
        MAX_TIMESTAMP => newest(log, budget).await,
        ..0 => {
            return Err(code::UNSUPPORTED_VERSION
                .because("a negative timestamp must be one of the special values -1 to -5"));
        }
        _ => search_to_end(log, timestamp, budget).await,
    };
    found.map_err(|error| match error.code {
        // Retention has removed the records during the search. This code makes the client ask again.
        StableCode::OffsetOutOfRange => code::LEADER_NOT_AVAILABLE.unlogged(),
        _ => error.into(),
    })
}

/// Like [`search`], but continues among the records that an open transaction holds back. A client that finds no
/// record starts at the end, which lies beyond them, at the latest once that transaction has ended.
async fn search_to_end(
    log: &LogHandle,
    timestamp: i64,
    budget: &ResponseBudget,
) -> Result<Found, ServiceError> {
    let stable = log.info().next;
    let found = search(log, timestamp, budget).await?;
    if found != NOT_FOUND || stable >= log.append_offset() {
        return Ok(found);
    }
    let if_late = move |record: &RecordRef<'_>| {
        let time = FetchedRecord::of(record).timestamp();
        (time >= timestamp).then_some((time, record.offset.0.cast_signed()))
    };
    let timestamp_us = timestamp.cast_unsigned().saturating_mul(1000);
    let read = move || async move {
        let log = log.clone();
        let find =
            move || log.blocking_scan(stable, |scan| scan.find_from_time(timestamp_us, if_late));
        Ok::<_, ServiceError>(spawn_blocking(find).await.unwrap_or(None))
    };
    Ok(match budget.read(None, read, |_| 0).await?.0 {
        Some(found) => found.unwrap_or(NOT_FOUND),
        // These records can't be read here. A consumer that starts before them misses none, and its fetch says why.
        None => (timestamp, stable.0.cast_signed()),
    })
}

/// Finds the first readable record whose producer's timestamp is `timestamp` or later.
///
/// The log can only search its own timestamps, which may differ from the producers': they never decrease, and a record
/// without a timestamp gets the time of its append. So that search only gives the offset at which to begin, and the
/// records are scanned from there.
async fn search(
    log: &LogHandle,
    timestamp: i64,
    budget: &ResponseBudget,
) -> Result<Found, ServiceError> {
    let end = log.info().next;
    let from = log.offset_at_time(timestamp.cast_unsigned().saturating_mul(1000)).await?;
    let is_late = |found: Found| match found.0 >= timestamp {
        true => ControlFlow::Break(found),
        false => ControlFlow::Continue(NOT_FOUND),
    };
    fold(log, from..end, budget, |_, found| is_late(found)).await
}

/// Finds the first record with the greatest producer's timestamp. No record counts with a later time than the log's own
/// last timestamp, so a record with that time is searched for first. Only if there is none are all local records read.
async fn newest(log: &LogHandle, budget: &ResponseBudget) -> Result<Found, ServiceError> {
    if let Some(last_us) = log.details().await?.ends.last_timestamp_us {
        let found = search(log, (last_us / 1000).cast_signed(), budget).await?;
        if found != NOT_FOUND {
            return Ok(found);
        }
    }
    let later = |best: Found, found: Found| if found.0 > best.0 { found } else { best };
    fold(log, log.first_readable()..log.info().next, budget, |best, it| {
        ControlFlow::Continue(later(best, it))
    })
    .await
}

/// Folds the records of a range, beginning with [`NOT_FOUND`].
async fn fold(
    log: &LogHandle,
    range: Range<Offset>,
    budget: &ResponseBudget,
    step: impl Fn(Found, Found) -> ControlFlow<Found, Found> + Copy,
) -> Result<Found, ServiceError> {
    let limits = ScanLimits {
        end: Some(range.end),
        max_records: usize::MAX,
        max_bytes: STEP_BYTES,
        skips_corrupt: false,
    };
    let time_and_offset = |record: &Record| {
        (FetchedRecord::of(&record.borrowed()).timestamp(), record.offset.0.cast_signed())
    };

    let mut from = range.start;
    let mut result = NOT_FOUND;
    while from < range.end {
        let read = move || async move {
            let chunk = log.scan(from, limits).await?;
            Ok((chunk.records.iter().map(time_and_offset).try_fold(result, step), chunk.next))
        };
        // The budget is used only to limit concurrent reads. No record outlives the read, so no memory is reserved.
        let ((folded, next), _) = budget.read(None, read, |_| 0).await?;
        match folded {
            ControlFlow::Continue(so_far) if next > from => result = so_far,
            ControlFlow::Continue(found) | ControlFlow::Break(found) => return Ok(found),
        }
        from = next;
    }
    Ok(result)
}
