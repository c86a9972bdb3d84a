//! Finds the range of offsets that the parameter `offset` describes.

use std::ops::Range;
use std::sync::Arc;

use crate::log::GapList;
use crate::records::filter::RecordFilter;
use crate::records::time_span::TimeSpan;
use crate::service::{
    LogHandle, LogInfo, Offset, SEARCH_STEP_BYTES, ScanLimits, ServiceError, end_at_time,
    end_of_search, search,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadBounds, ReadRange, resolve};
use crate::text::time::now_us;

/// Resolves a description of a range. It may start at any offset up to that of the next append, for readers that wait
/// for records or have read all pages.
pub(super) async fn find(log: &LogHandle, spec: OffsetSpec) -> Result<ReadRange, ServiceError> {
    let now_us = now_us();
    let mut found = Vec::new();
    for time in spec.times(now_us) {
        found.push(log.offset_at_time(time).await?);
    }

    let LogInfo { lowest: start, next: stable_offset, .. } = log.latest_info().await?;
    let append_offset = log.append_offset();
    let gaps = match spec {
        OffsetSpec::Newest(_) => log.gaps().await?,
        _ => GapList::default(),
    };
    let bounds = ReadBounds {
        start,
        stable_offset,
        append_offset,
        offsets_at: &found,
        end_of_span: None,
        gaps: &gaps,
    };
    Ok(resolve(spec, &bounds)?)
}

/// Narrows a range to the offsets that may have records of a span.
pub(super) async fn narrow(
    log: &LogHandle,
    mut range: ReadRange,
    span: TimeSpan,
) -> Result<ReadRange, ServiceError> {
    if span.until_us.is_some() && span.until_us <= span.since_us {
        return Ok(ReadRange { to: Some(range.from), ..range });
    }
    if let Some(since_us) = span.since_us {
        let first = log.offset_at_time(since_us).await?;
        range.from = range.from.max(range.to.map_or(first, |to| to.min(first)));
    }
    if let Some(until_us) = span.until_us {
        let end = end_of_search(log, end_at_time(log, until_us).await?, until_us).await?;
        range.to = Some(range.to.map_or(end, |to| to.min(end)));
    }
    Ok(range)
}

/// Resolves the rest of a range for a reader that already has all records before `at`, and the rest of its `limit`.
/// Both count from where the reader began. If its start has moved since, as `end` does, they count from where that is
/// now.
pub(super) async fn resume(
    log: &LogHandle,
    spec: OffsetSpec,
    span: TimeSpan,
    filter: Option<&Arc<RecordFilter>>,
    limit: u64,
    at: Offset,
) -> Result<(ReadRange, u64), ServiceError> {
    let range = match spec {
        // The range's first records may have been removed by now, so the range isn't checked against the log.
        OffsetSpec::From(from) => ReadRange { from: Offset(from), to: None },
        OffsetSpec::Range { from: Some(from), to } => {
            ReadRange { from: Offset(from), to: to.map(Offset) }
        }
        _ => find(log, spec).await?,
    };
    let range = narrow(log, range, TimeSpan { since_us: None, ..span }).await?;
    let n_sent = match filter {
        Some(filter) if limit < u64::MAX => {
            count_matches(log, range.from..at, filter, limit).await?
        }
        _ => at.0.saturating_sub(range.from.0),
    };
    let limit = limit.saturating_sub(n_sent);
    if limit > 0 && range.to.is_none_or(|to| at < to) {
        find(log, OffsetSpec::From(at.0)).await?;
    }
    Ok((ReadRange { from: at, to: range.to }, limit))
}

/// Counts the matches at `offsets`, but stops once there are `limit`. Records that retention has removed all count.
async fn count_matches(
    log: &LogHandle,
    offsets: Range<Offset>,
    filter: &Arc<RecordFilter>,
    limit: u64,
) -> Result<u64, ServiceError> {
    let end = offsets.end.min(log.info().next);
    let mut next = log.info().lowest.min(end).max(offsets.start);
    let mut n_matches = next.since(offsets.start);
    while next < end && n_matches < limit {
        let limits = ScanLimits {
            end: Some(end),
            max_records: usize::try_from(limit - n_matches).unwrap_or(usize::MAX),
            max_bytes: SEARCH_STEP_BYTES,
            skips_corrupt: true,
        };
        let chunk = search(log, next, limits, Some(filter)).await?;
        if chunk.next <= next {
            break;
        }
        n_matches += chunk.records.len() as u64;
        next = chunk.next;
    }
    Ok(n_matches)
}
