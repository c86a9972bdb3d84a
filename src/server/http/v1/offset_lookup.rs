//! Finds the range of offsets that the parameter `offset` describes.

use crate::log::LogError;
use crate::service::{LogHandle, LogInfo, Offset, ServiceError};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{Extent, ReadRange, resolve};
use crate::text::time::now_us;

/// Resolves a description of a range. It may start at any offset up to that of the next append, for readers that wait
/// for records or have read all pages.
pub(super) async fn find(log: &LogHandle, spec: OffsetSpec) -> Result<ReadRange, ServiceError> {
    let now_us = now_us();
    let mut times = Vec::new();
    for time in spec.times(now_us) {
        times.push((time, log.offset_at_time(time).await?));
    }
    let LogInfo { lowest, next, .. } = log.latest_info().await?;
    let snapshot = LogSnapshot { lowest, next, end: log.append_offset(), times };
    Ok(resolve(spec, &snapshot, true, now_us)?)
}

/// Resolves the rest of a range for a reader that already has all records before `at`, and the rest of its `limit`.
/// Both count from where the reader began. If its start has moved since, as `end` does, they count from where that is
/// now.
pub(super) async fn resume(
    log: &LogHandle,
    spec: OffsetSpec,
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
    let limit = limit.saturating_sub(at.0.saturating_sub(range.from.0));
    if limit > 0 && range.to.is_none_or(|to| at < to) {
        find(log, OffsetSpec::From(at.0)).await?;
    }
    Ok((ReadRange { from: at, to: range.to }, limit))
}

/// The extent of the log at one moment, and the offsets of the times in the query.
struct LogSnapshot {
    lowest: Offset,
    next: Offset,
    end: Offset,
    times: Vec<(u64, Offset)>,
}

impl Extent for LogSnapshot {
    fn lowest(&self) -> Offset {
        self.lowest
    }

    fn next(&self) -> Offset {
        self.next
    }

    fn end(&self) -> Offset {
        self.end
    }

    fn at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        let found = self.times.iter().find(|(time, _)| *time == timestamp_us);
        // All times of the query are in the list.
        Ok(found.map_or(self.next, |(_, offset)| *offset))
    }
}
