//! Searches: a scan that returns only the records which match a filter. There is no index.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::service::{Chunk, LogHandle, Offset, Record, ScanLimits, ServiceError};
use crate::text::filter::RecordFilter;

/// The memory of the records that one step of a search reads, unless its only record is longer.
pub(crate) const SEARCH_STEP_BYTES: usize = 1 << 20;

/// The least that a step reads at a time.
const MIN_SCAN_BYTES: usize = 8 << 10;

/// When a step with a slow pattern ends early. A step can't be cancelled, and other readers may wait for it.
const MAX_STEP_TIME: Duration = Duration::from_millis(250);

/// The memory of the records that are matched between two looks at the clock.
const CLOCK_BYTES: usize = 8 << 10;

/// Scans, or with a filter takes one step of a search: its chunk may be empty before the end of the log, and says in
/// `next` how far it has come.
pub(crate) async fn search(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: Option<&Arc<RecordFilter>>,
) -> Result<Chunk, ServiceError> {
    let Some(filter) = filter else { return log.scan(from, limits).await };
    // A pattern's cache grows to megabytes. A clone has its own, so a tailing reader keeps none between steps.
    let filter = Arc::new(RecordFilter::clone(filter));
    let deadline = Instant::now() + MAX_STEP_TIME;
    let mut found = Chunk { next: from, ..Chunk::default() };
    let mut read_bytes = 0;
    loop {
        // Whatever follows a full chunk is read again, so scans start at the chunk's size and double.
        let max_bytes = limits.max_bytes.max(MIN_SCAN_BYTES).max(read_bytes);
        let max_bytes = max_bytes.min(SEARCH_STEP_BYTES - read_bytes);
        let scan = ScanLimits { max_records: usize::MAX, max_bytes, ..limits };
        let scanned = match log.scan(found.next, scan).await {
            // The next step meets the error again.
            Err(_) if found.next > from => return Ok(found),
            scanned => scanned?,
        };
        read_bytes += max_bytes.max(memory_bytes(&scanned));
        let scanned_to = scanned.next;
        let filter = Arc::clone(&filter);
        // A pattern may be slow, so it holds up neither a storage thread nor the runtime.
        let selected =
            spawn_blocking(move || select(found, scanned, &filter, &limits, MAX_STEP_TIME));
        found = selected
            .await
            .map_err(|error| ServiceError::Internal { message: error.to_string() })?;
        let is_full = found.next < scanned_to
            || found.records.len() >= limits.max_records
            || memory_bytes(&found) > limits.max_bytes / 2;
        let is_at_end =
            found.next >= log.info().next || limits.end.is_some_and(|end| found.next >= end);
        if is_full || is_at_end || read_bytes >= SEARCH_STEP_BYTES || Instant::now() >= deadline {
            return Ok(found);
        }
    }
}

fn memory_bytes(chunk: &Chunk) -> usize {
    chunk.records.iter().map(Record::memory_bytes).sum()
}

/// Adds the matches in `scanned` to `found`, up to the limits.
fn select(
    mut found: Chunk,
    scanned: Chunk,
    filter: &RecordFilter,
    limits: &ScanLimits,
    max_time: Duration,
) -> Chunk {
    let deadline = Instant::now() + max_time;
    let mut selected_bytes = memory_bytes(&found);
    let mut untimed_bytes = 0;
    found.next = scanned.next;
    found.missing.extend(scanned.missing);
    for record in scanned.records {
        let is_late = untimed_bytes >= CLOCK_BYTES && Instant::now() >= deadline;
        let n_bytes = record.memory_bytes();
        untimed_bytes = n_bytes + if untimed_bytes >= CLOCK_BYTES { 0 } else { untimed_bytes };
        if !is_late && !filter.matches(&record.borrowed()) {
            continue;
        }
        selected_bytes += n_bytes;
        let is_full =
            found.records.len() >= limits.max_records || selected_bytes > limits.max_bytes;
        if is_late || (is_full && !found.records.is_empty()) {
            found.next = record.offset;
            found.missing.retain(|missing| missing.offsets.start < record.offset);
            break;
        }
        found.records.push(record);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_step_ends_early_and_skips_no_record() {
        let record = |offset| Record {
            offset: Offset(offset),
            value: vec![b'x'; CLOCK_BYTES].into(),
            key: None,
            headers: Vec::new(),
            timestamp_us: None,
            term: 0,
            record_type: 0,
        };
        let limits =
            ScanLimits { end: None, max_records: 9, max_bytes: 1 << 20, skips_corrupt: false };
        let filter = RecordFilter::default().grep("x").expect("a pattern");
        for (max_time, n_records) in [(Duration::ZERO, 1), (Duration::from_secs(3600), 5)] {
            let records = (0..5).map(record).collect();
            let chunk = Chunk { records, missing: Vec::new(), next: Offset(5) };
            let chunk = select(Chunk::default(), chunk, &filter, &limits, max_time);
            assert_eq!((chunk.records.len() as u64, chunk.next.0), (n_records, n_records));
        }
    }
}
