//! Searches: a scan that returns only the records which match a filter. There is no index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use super::schemas::{Decoder, PreparedDecoder};
use crate::records::filter::RecordFilter;
use crate::service::types::chunk;
use crate::service::{Chunk, LogHandle, Offset, Record, ScanLimits, ServiceError};
use crate::text::decoded_record::DecodedRecord;

/// The memory of the records that one step of a search reads, unless its only record is longer.
pub(crate) const SEARCH_STEP_BYTES: usize = 1 << 20;

/// The least that a step reads at a time.
const MIN_SCAN_BYTES: usize = 8 << 10;

/// When a step with a slow pattern ends early. A step can't be cancelled, and other readers may wait for it.
const MAX_STEP_TIME: Duration = Duration::from_millis(250);

/// The memory of the records that are matched between two looks at the clock.
const CLOCK_BYTES: usize = 8 << 10;

/// The fields `decoded` and `match` of each record's JSON, each after a comma, for the records that have one.
pub(crate) type DecodedFields = BTreeMap<Offset, Vec<u8>>;

/// Records, and what was decoded of them.
#[derive(Debug, Default)]
pub(crate) struct FoundRecords {
    pub(crate) chunk: Chunk,
    pub(crate) decoded: DecodedFields,
    /// The records that a filter has seen as bytes because they couldn't be decoded, in order, whether they match or not.
    pub(crate) undecoded: Vec<Offset>,
}

impl FoundRecords {
    /// How many of the records before `end` couldn't be decoded. Those from there on will be searched again.
    pub(crate) fn n_undecoded_before(&self, end: Offset) -> usize {
        self.undecoded.partition_point(|offset| *offset < end)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        memory_bytes(&self.chunk) + self.decoded.values().map(Vec::len).sum::<usize>()
    }
}

/// Scans, or with a filter takes one step of a search: its chunk may be empty before the end of the log, and says in
/// `next` how far it has come.
pub(crate) async fn search(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: Option<&Arc<RecordFilter>>,
) -> Result<Chunk, ServiceError> {
    Ok(search_decoded(log, from, limits, filter, None).await?.chunk)
}

/// Like [`search`]. With a decoder, the filter matches decoded records, and their JSON counts towards the limits.
pub(crate) async fn search_decoded(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: Option<&Arc<RecordFilter>>,
    decoder: Option<&Decoder>,
) -> Result<FoundRecords, ServiceError> {
    let Some(filter) = filter else {
        let scanned = log.scan(from, limits).await?;
        return match prepare(decoder, &scanned).await? {
            None => Ok(FoundRecords { chunk: scanned, ..FoundRecords::default() }),
            decoder => {
                select_apart(FoundRecords::default(), scanned, Arc::default(), decoder, limits)
                    .await
            }
        };
    };

    // A pattern's cache grows to megabytes. A clone has its own, so a tailing reader keeps none between steps.
    let filter = Arc::new(RecordFilter::clone(filter));
    let deadline = Instant::now() + MAX_STEP_TIME;
    if decoder.is_none()
        && filter.is_quick()
        && let Some(found) = search_in_place(log, from, limits, &filter).await?
    {
        return Ok(found);
    }

    let mut found = FoundRecords::default();
    found.chunk.next = first_candidate(log, from, limits, &filter).await;
    if found.chunk.next > from {
        return Ok(found);
    }
    let mut read_bytes = 0;

    loop {
        // Whatever follows a full chunk is read again, so scans start at the chunk's size and double.
        let max_bytes = limits.max_bytes.max(MIN_SCAN_BYTES).max(read_bytes);
        let max_bytes = max_bytes.min(SEARCH_STEP_BYTES - read_bytes);
        let scan = ScanLimits { max_records: usize::MAX, max_bytes, ..limits };
        let scanned = match log.scan(found.chunk.next, scan).await {
            // The next step meets the error again.
            Err(_) if found.chunk.next > from => return Ok(found),
            scanned => scanned?,
        };
        read_bytes += max_bytes.max(memory_bytes(&scanned));
        let scanned_to = scanned.next;

        let decoder = prepare(decoder, &scanned).await?;
        found = select_apart(found, scanned, Arc::clone(&filter), decoder, limits).await?;

        let next = found.chunk.next;
        let is_full = next < scanned_to
            || found.chunk.records.len() >= limits.max_records
            || found.memory_bytes() > limits.max_bytes / 2;
        let is_at_end = next >= log.info().next || limits.end.is_some_and(|end| next >= end);
        if is_full || is_at_end || read_bytes >= SEARCH_STEP_BYTES || Instant::now() >= deadline {
            return Ok(found);
        }
    }
}

/// The first offset from `from` on that the log's time index doesn't exclude, also among evicted records.
async fn first_candidate(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: &RecordFilter,
) -> Offset {
    let Some(until_us) = filter.span.until_us else { return from };
    // The scan reports a log that can't be read.
    let first = log.copy.query(move |log| Ok(log.first_candidate(from, until_us))).await;
    let first = first.unwrap_or(from).min(log.info().next);
    limits.end.map_or(first, |end| first.min(end)).max(from)
}

/// Takes a step in this server's own copy, and copies only the matches. Returns `None` if that begins with an error.
/// [`LogHandle::scan`] then reports it, or gets the records from a peer or from the bucket.
async fn search_in_place(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: &Arc<RecordFilter>,
) -> Result<Option<FoundRecords>, ServiceError> {
    let meter = log.meter();
    let started = meter.start();
    log.read_barrier(Some(from)).await?;
    let log = log.clone();
    let filter = Arc::clone(filter);
    let step = move || {
        // The scan runs without the log's lock, so that a slow pattern holds up nobody.
        let mut scan = log.blocking_scan(from, Ok)?;
        scan.limit_skipping(SEARCH_STEP_BYTES as u64);
        let limits = ScanLimits { skips_corrupt: false, ..limits };
        let deadline = Instant::now() + MAX_STEP_TIME;
        let chunk = chunk::read_matching(scan, &limits, &filter, deadline).ok()?;
        let field = |record: &Record| (record.offset, match_field(&filter, &record.value));
        let decoded = chunk.records.iter().map(field).filter(|(_, it)| !it.is_empty()).collect();
        Some(FoundRecords { chunk, decoded, ..FoundRecords::default() })
    };
    let found = spawn_blocking(step).await.map_err(ServiceError::internal)?;
    if let Some(FoundRecords { chunk, .. }) = &found {
        let n_bytes = chunk.records.iter().map(Record::content_bytes).sum();
        meter.count_read(started, chunk.records.len() as u64, n_bytes);
    }
    Ok(found)
}

fn memory_bytes(chunk: &Chunk) -> usize {
    chunk.records.iter().map(Record::memory_bytes).sum()
}

async fn prepare(
    decoder: Option<&Decoder>,
    scanned: &Chunk,
) -> Result<Option<PreparedDecoder>, ServiceError> {
    let Some(decoder) = decoder else { return Ok(None) };
    decoder.prepare(&scanned.records).await
}

/// Patterns and decoding may be slow, so they hold up neither a storage thread nor the runtime.
async fn select_apart(
    found: FoundRecords,
    scanned: Chunk,
    filter: Arc<RecordFilter>,
    decoder: Option<PreparedDecoder>,
    limits: ScanLimits,
) -> Result<FoundRecords, ServiceError> {
    let run = move || select(found, scanned, &filter, decoder.as_ref(), &limits, MAX_STEP_TIME);
    spawn_blocking(run).await.map_err(ServiceError::internal)
}

/// A comma and the field that says where the pattern matches a value, if the filter asks for that.
fn match_field(filter: &RecordFilter, value: &[u8]) -> Vec<u8> {
    if filter.locates_match
        && let Some(found) = filter.grep.as_ref().and_then(|pattern| pattern.find(value))
    {
        return format!(r#","match":[{},{}]"#, found.start, found.end).into_bytes();
    }
    Vec::new()
}

/// If a record matches: its [fields](DecodedFields), which may be empty. Adds to [`FoundRecords::undecoded`].
fn matched(
    record: &Record,
    filter: &RecordFilter,
    decoder: Option<&PreparedDecoder>,
    undecoded: &mut Vec<Offset>,
) -> Option<Vec<u8>> {
    let stored = record.borrowed();
    let Some(decoder) = decoder else {
        return filter.matches(&stored).then(|| match_field(filter, stored.value));
    };
    let decoded = &decoder.decode(record);
    let shown = DecodedRecord { stored, decoded };
    if shown.is_undecoded_for(filter) {
        undecoded.push(record.offset);
    }
    if !shown.matches(filter) {
        return None;
    }
    let mut field = match_field(filter, decoded.value.json().unwrap_or(stored.value));
    decoded.write_field(decoder.embedding, &mut field);
    Some(field)
}

/// Adds the matches in `scanned` to those that were found earlier, up to the limits.
fn select(
    earlier: FoundRecords,
    scanned: Chunk,
    filter: &RecordFilter,
    decoder: Option<&PreparedDecoder>,
    limits: &ScanLimits,
    max_time: Duration,
) -> FoundRecords {
    let deadline = Instant::now() + max_time;
    let mut selected_bytes = earlier.memory_bytes();
    let FoundRecords { chunk: mut found, mut decoded, mut undecoded } = earlier;
    let mut untimed_bytes = 0;
    found.next = scanned.next;
    found.missing.extend(scanned.missing);

    for record in scanned.records {
        let is_late = untimed_bytes >= CLOCK_BYTES && Instant::now() >= deadline;
        let n_bytes = record.memory_bytes();
        untimed_bytes = n_bytes + if untimed_bytes >= CLOCK_BYTES { 0 } else { untimed_bytes };
        // Even a short record can be slow to decode.
        if decoder.is_some() {
            untimed_bytes = CLOCK_BYTES;
        }

        let field = if is_late {
            Some(Vec::new())
        } else {
            matched(&record, filter, decoder, &mut undecoded)
        };
        let Some(field) = field else { continue };

        selected_bytes += n_bytes + field.len();
        let is_full =
            found.records.len() >= limits.max_records || selected_bytes > limits.max_bytes;
        if is_late || (is_full && !found.records.is_empty()) {
            found.next = record.offset;
            found.missing.retain(|missing| missing.offsets.start < record.offset);
            undecoded.retain(|offset| *offset < record.offset);
            break;
        }

        if !field.is_empty() {
            decoded.insert(record.offset, field);
        }
        found.records.push(record);
    }
    FoundRecords { chunk: found, decoded, undecoded }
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
            let chunk =
                select(FoundRecords::default(), chunk, &filter, None, &limits, max_time).chunk;
            assert_eq!((chunk.records.len() as u64, chunk.next.0), (n_records, n_records));
        }
    }
}
