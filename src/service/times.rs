//! Turns a time into the end of a read or of a truncation, in such a way that it hides no loss.
//!
//! The times of damaged and lost records are unknown. They lie between those of their readable neighbours.

use super::handle::LogHandle;
use crate::error::StableCode;
use crate::log::LogName;
use crate::service::{Offset, ScanLimits, ServiceError};
use crate::text::remedy::warn_of_lost_start;

/// The size of a chunk that a node takes from a peer, while it looks for a time among its own damaged records.
const CHUNK_BYTES: usize = 64 << 10;

/// The offset at which a span ends that reaches up to `time_us`. `found` is the first offset of that time. If records
/// there are damaged, they may be older, so the span includes them. A node gets their times from a peer.
pub(crate) async fn end_of_span(
    log: &LogHandle,
    found: Offset,
    time_us: u64,
) -> Result<Offset, ServiceError> {
    let end = log.info().next;
    if found >= end || log.is_intact_at(found).await? {
        return Ok(found);
    }

    let mut limits =
        ScanLimits { end: Some(end), max_records: 1, max_bytes: CHUNK_BYTES, skips_corrupt: true };
    let mut at = found;
    while at < end {
        let chunk = match log.scan(at, limits).await {
            // The record was removed meanwhile, which the read reports if it needs it.
            Err(ServiceError { code: StableCode::OffsetOutOfRange, .. }) => break,
            chunk => chunk?,
        };
        if let Some(newer) = chunk.records.iter().find(|it| it.timestamp_us >= Some(time_us)) {
            return Ok(newer.offset);
        }
        if chunk.next <= at {
            break;
        }
        at = chunk.next;
        limits.max_records = usize::MAX;
    }
    Ok(at)
}

/// Like [`end_of_span`], but also looks the time up.
pub(crate) async fn end_at_time(log: &LogHandle, time_us: u64) -> Result<Offset, ServiceError> {
    end_of_span(log, log.offset_at_time(time_us).await?, time_us).await
}

/// An offset from which on no record has an own time before `until_us`. `position` is the result of [`end_at_time`].
pub(crate) async fn end_of_search(
    log: &LogHandle,
    position: Offset,
    until_us: u64,
) -> Result<Offset, ServiceError> {
    let last = log.copy.query(move |log| Ok(log.last_candidates(until_us))).await?;
    let found = match last.time_to_look_up(position) {
        Some(time_us) => Some(end_at_time(log, time_us).await?),
        None => None,
    };
    Ok(last.end_of_search(position, found))
}

/// The offset before which a truncation at `time_us` removes records. It includes a lost start, and so accepts that
/// loss, only if a record after the lost ones is older than the time.
pub(crate) async fn truncation_point(
    log: &LogHandle,
    name: &LogName,
    time_us: u64,
) -> Result<Offset, ServiceError> {
    let before = log.offset_at_time(time_us).await?;
    let Some(first_lost) = log.first_lost() else { return Ok(before) };

    let limits =
        ScanLimits { end: Some(before), max_records: 1, max_bytes: 0, skips_corrupt: true };
    let mut at = log.first_readable();
    while at < before {
        let chunk = log.scan(at, limits).await?;
        if !chunk.records.is_empty() {
            return Ok(before);
        }
        if chunk.next <= at {
            break;
        }
        at = chunk.next;
    }
    if first_lost < before {
        warn_of_lost_start(name, first_lost);
    }
    Ok(before.min(first_lost))
}
