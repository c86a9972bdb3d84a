//! Finds the first record of a given time.

use std::sync::Arc;

use super::scan::Scan;
use super::view::View;
use crate::log::format::record::RecordRef;
use crate::log::segment::Segment;
use crate::log::transactions::RecordOutcome;
use crate::log::types::{LogError, Offset};

/// The first offset whose timestamp is `timestamp_us` or later, by binary search, since timestamps never decrease. A
/// record without a timestamp counts as older than any time. In place of an unreadable record the next readable one is
/// compared; the unreadable one then counts as new enough if that one is.
fn offset_at_time(view: &Arc<View>, timestamp_us: u64) -> Result<Offset, LogError> {
    let Offset(mut low) = view.first_readable();
    let Offset(mut high) = view.append_offset();
    while low < high {
        let middle = low + (high - low) / 2;
        match comparable_time(view, Offset(middle), Offset(high), timestamp_us) {
            Ok(Some((Offset(read), time))) if time.is_none_or(|time| time < timestamp_us) => {
                low = read + 1;
            }
            Ok(_) => high = middle,
            // The record was removed meanwhile.
            Err(LogError::OutOfRange { lowest, .. }) if lowest.0 > middle => low = lowest.0,
            Err(error) => return Err(error),
        }
    }
    skip_removed(view, Offset(low))
}

/// The first offset of a time, or the stable offset if that is lower. The record there may be aborted.
pub(in crate::log) fn stable_offset_at_time(
    view: &Arc<View>,
    timestamp_us: u64,
) -> Result<Offset, LogError> {
    Ok(offset_at_time(view, timestamp_us)?.min(view.stable_offset()))
}

/// The offset at which a span of time ends, if `found` is the first offset of its end. Damaged records there may be
/// older than that end, so the span includes them.
pub(in crate::log) fn end_of_span(view: &Arc<View>, found: Offset) -> Result<Offset, LogError> {
    let stable_offset = view.stable_offset();
    if found >= stable_offset {
        return Ok(found);
    }
    match readable_time(view, found, stable_offset) {
        Ok(readable) => Ok(readable.map_or(stable_offset, |(offset, _)| offset)),
        // The record was removed meanwhile, which the read reports if it needs it.
        Err(LogError::OutOfRange { .. }) => Ok(found),
        Err(error) => Err(error),
    }
}

impl Scan {
    /// Returns the first result of `find` for the rest of the log from a time on. That includes the records from the
    /// stable offset on, unless they are known to be aborted.
    pub(crate) fn find_from_time<T>(
        &self,
        timestamp_us: u64,
        find: impl Fn(&RecordRef<'_>) -> Option<T>,
    ) -> Result<Option<T>, LogError> {
        let outcomes = self.view.outcomes();
        let from = offset_at_time(&self.view, timestamp_us)?.max(self.position());
        let mut scan = Scan::new(&self.view, from)?;
        while let Some(record) = scan.next_record().transpose()? {
            if outcomes.record_outcome(record.transaction()) != RecordOutcome::Aborted
                && let Some(found) = find(&record)
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

/// The first offset from `offset` on that compaction hasn't removed.
fn skip_removed(view: &Arc<View>, offset: Offset) -> Result<Offset, LogError> {
    let is_compacted = |it: &Arc<Segment>| it.pack.is_some() || view.is_reopened;
    if !view.segments().holding(offset).is_some_and(is_compacted)
        || !matches!(view.with_record(offset, |_| ()), Err(LogError::Compacted { .. }))
    {
        return Ok(offset);
    }
    let mut scan = Scan::with_tombstones(view, offset)?;
    let found = scan.next_record().and_then(Result::ok).map(|record| record.offset);
    Ok(found.unwrap_or_else(|| scan.position()))
}

/// Like [`readable_time`]. For a record in a stored batch, it may return another time that lies on the same side of
/// `wanted_us`, so that only the batch with the result is expanded.
fn comparable_time(
    view: &Arc<View>,
    from: Offset,
    to: Offset,
    wanted_us: u64,
) -> Result<Option<(Offset, Option<u64>)>, LogError> {
    match view.stored_batch_at(from)? {
        Some(batch) if batch.last_timestamp_us() < wanted_us || wanted_us <= batch.timestamp_us => {
            Ok(Some((from, Some(batch.timestamp_us))))
        }
        _ => readable_time(view, from, to),
    }
}

/// The first readable record in `from..to`, and its timestamp.
fn readable_time(
    view: &Arc<View>,
    from: Offset,
    to: Offset,
) -> Result<Option<(Offset, Option<u64>)>, LogError> {
    match view.with_record(from, |record| record.timestamp_us) {
        Ok(timestamp_us) => return Ok(Some((from, timestamp_us))),
        Err(LogError::Corrupt(_) | LogError::Compacted { .. }) => {}
        Err(error) => return Err(error),
    }
    let mut scan = Scan::new(view, from)?;
    while scan.position() < to {
        match scan.next_record() {
            Some(Ok(record)) if record.offset < to => {
                return Ok(Some((record.offset, record.timestamp_us)));
            }
            Some(Ok(_)) | None => break,
            Some(Err(LogError::Corrupt(_))) => {
                scan.skip_corrupt()?;
            }
            Some(Err(error)) => return Err(error),
        }
    }
    Ok(None)
}
