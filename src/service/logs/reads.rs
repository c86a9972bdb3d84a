//! Reads of a log, for both backends. They run on blocking threads.
//!
//! Most records are in the page cache, and reading one takes less time than the handoff to another thread. But a read
//! that waits for the disk blocks its thread, and on a runtime with few workers a few such reads would stall all other
//! requests. `block_in_place` is no way out: it moves the worker's whole queue at each call, and panics on a
//! single-threaded runtime.

use std::ops::Range;

use super::cold_reads;
pub(crate) use super::local_copy::LocalCopy;
use crate::bucket::Access;
use crate::log::{CommittedLog, Frames, Offset};
use crate::service::types::chunk;
use crate::service::{Chunk, LogDetails, Record, ScanLimits, ServiceError};

pub(crate) async fn read(log: &impl LocalCopy, offset: Offset) -> Result<Record, ServiceError> {
    let started = log.meter().start();
    log.read_barrier(Some(offset)).await?;
    let mut read = log.with_records(move |log| log.read(offset)).await.map(Record::from);
    let end = Some(Offset(offset.0.saturating_add(1)));
    let limits = ScanLimits { end, max_records: 1, max_bytes: 0, skips_corrupt: false };
    if let Err(error) = &read
        && let Some(mut copy) = log.peer_copy(offset, limits, error).await
    {
        read = copy.records.pop().ok_or_else(|| log.explain_gap(offset).into());
    }
    let of_pack = move |pack: &CommittedLog| pack.read(offset).map(Record::from);
    let read = cold_reads::unless_evicted(log, read, (offset, Access::Random), of_pack).await;
    log.meter().read(started, &read);
    read
}

pub(crate) async fn scan<L: LocalCopy>(
    log: &L,
    from: Offset,
    limits: ScanLimits,
) -> Result<Chunk, ServiceError> {
    let started = log.meter().start();
    log.read_barrier(Some(from)).await?;
    let scan = |limits| log.with_records(move |log| chunk::read(log.scan(from)?, &limits));
    // With peers, a chunk ends before a damaged record, and the next one begins with a copy of it.
    let skips_corrupt = limits.skips_corrupt && !L::HAS_PEERS;
    let mut chunk = scan(ScanLimits { skips_corrupt, ..limits }).await;
    if let Err(error) = &chunk {
        if let Some(copy) = log.peer_copy(from, limits, error).await {
            chunk = Ok(copy);
        } else if limits.skips_corrupt && L::HAS_PEERS {
            chunk = scan(limits).await;
        }
    }
    let chunk = cold_reads::chunk_unless_evicted(log, chunk, from, limits).await;
    log.meter().scanned(started, &chunk);
    chunk
}

pub(crate) async fn offset_at_time(
    log: &impl LocalCopy,
    timestamp_us: u64,
) -> Result<Offset, ServiceError> {
    log.read_barrier(None).await?;
    let local = log.with_records(move |log| log.offset_at_time(timestamp_us)).await?;
    Ok(cold_reads::offset_at_time(log, timestamp_us, local).await?.unwrap_or(local))
}

/// Completes a read of frames from the disk, for a range that may have been evicted.
pub(crate) async fn frames(
    log: &impl LocalCopy,
    range: Range<Offset>,
    local: Result<Frames, ServiceError>,
) -> Result<Frames, ServiceError> {
    let from = (range.start, Access::Sequential);
    cold_reads::unless_evicted(log, local, from, move |pack| pack.frames(range.clone())).await
}

/// Corrects the details of a log's files if it has evicted records. The time of its oldest record isn't known then.
pub(crate) fn details(log: &impl LocalCopy, mut details: LogDetails) -> LogDetails {
    if let Ok(Some(evicted)) = log.evicted() {
        details.ends.first_timestamp_us = None;
        details.ends.last_timestamp_us.get_or_insert(evicted.last_timestamp_us);
    }
    details
}
