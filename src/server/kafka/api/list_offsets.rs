//! ListOffsets: the two ends of a partition, and the first record of a time.

use crate::server::admission::Action;
use crate::server::kafka::call::Call;
use crate::server::kafka::protocol::batch::FetchedRecord;
use crate::server::kafka::protocol::error_code::{self as code, ErrorCode};
use crate::server::kafka::protocol::reader::Topics;
use crate::server::kafka::protocol::writer::Writer;
use crate::service::{LogHandle, ScanLimits, ServiceError};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The timestamp and the offset if no record is that new, and after an error.
const NOT_FOUND: (i64, i64) = (-1, -1);

pub(super) async fn list(call: &Call<'_>, topics: Topics<(i32, i64)>, out: &mut Writer) {
    // A consumer starts at these offsets, so they must not be those of a deposed leader.
    let confirmed = call.set.latest_catalog().await.map_err(ErrorCode::from);
    out.throttle(2).count(topics.len());
    for (name, partitions) in topics {
        let topic = call.led_topic(&name, Action::Consume);
        out.string(&name).count(partitions.len());
        for (index, timestamp) in partitions {
            let found = async {
                confirmed.as_ref().map_err(|error| *error)?;
                find(&call.partition(&topic, index).await?, timestamp).await
            };
            let found = found.await;
            let (timestamp, offset) = found.unwrap_or(NOT_FOUND);
            out.i32(index)
                .outcome(&found)
                .i64(timestamp)
                .i64(offset)
                .since(4, |epoch| epoch.i32(-1));
        }
    }
}

async fn find(log: &LogHandle, timestamp: i64) -> Result<(i64, i64), ErrorCode> {
    let timestamp_us = match timestamp {
        LATEST => return Ok((-1, log.info().next.0.cast_signed())),
        EARLIEST => return Ok((-1, log.info().lowest.0.cast_signed())),
        _ => u64::try_from(timestamp).map_err(|_| code::INVALID_REQUEST)?.saturating_mul(1000),
    };
    let limits = ScanLimits { end: None, max_records: 1, max_bytes: 1, skips_corrupt: false };
    let chunk = match log.scan(log.offset_at_time(timestamp_us).await?, limits).await {
        // Retention has removed the record meanwhile, and the client asks again.
        Err(ServiceError::OutOfRange { .. }) => return Err(code::LEADER_NOT_AVAILABLE),
        chunk => chunk?,
    };
    let first = chunk.records.first();
    Ok(first.map_or(NOT_FOUND, |it| {
        (FetchedRecord::of(it.borrowed()).timestamp(), it.offset.0.cast_signed())
    }))
}
