//! Searches: a scan that returns only the records which match a filter. There is no index.

use std::sync::Arc;

use tokio::task::spawn_blocking;

use super::{Chunk, LogHandle, Offset, Record, ScanLimits, ServiceError};
use crate::text::filter::RecordFilter;

/// The memory of the records that one step of a search reads, unless its only record is longer.
pub(crate) const SEARCH_STEP_BYTES: usize = 1 << 20;

/// Scans, or with a filter takes one step of a search: its chunk may be empty before the end of the log, and says in
/// `next` how far it has come.
pub(crate) async fn search(
    log: &LogHandle,
    from: Offset,
    limits: ScanLimits,
    filter: Option<&Arc<RecordFilter>>,
) -> Result<Chunk, ServiceError> {
    let Some(filter) = filter.cloned() else { return log.scan(from, limits).await };
    let step = ScanLimits { max_records: usize::MAX, max_bytes: SEARCH_STEP_BYTES, ..limits };
    let chunk = log.scan(from, step).await?;
    // A pattern may be slow, so it holds up neither a storage thread nor the runtime.
    let selected = spawn_blocking(move || select(chunk, &filter, &limits)).await;
    selected.map_err(|error| ServiceError::Internal { message: error.to_string() })
}

fn select(mut chunk: Chunk, filter: &RecordFilter, limits: &ScanLimits) -> Chunk {
    let (mut records, mut n_bytes) = (Vec::<Record>::new(), 0);
    for record in chunk.records.into_iter().filter(|record| filter.matches(&record.borrowed())) {
        n_bytes += record.memory_bytes();
        if !records.is_empty()
            && (records.len() >= limits.max_records || n_bytes > limits.max_bytes)
        {
            chunk.next = record.offset;
            chunk.missing.retain(|missing| missing.offsets.start < record.offset);
            break;
        }
        records.push(record);
    }
    Chunk { records, ..chunk }
}
