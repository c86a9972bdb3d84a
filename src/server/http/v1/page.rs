//! Responds with a page of records: one JSON document, which is sent only if it is complete.

use std::time::{Duration, Instant};

use axum::body::Body;

use super::super::accept::JSON;
use super::super::app::App;
use super::super::problem::Problem;
use super::chunk::{text_bytes, write_missing, write_record};
use super::list_response::{Listed, response};
use super::range_reader::{RangeReader, ReadLimits};
use crate::service::{FoundRecords, LogHandle, Missing, Offset, ServiceError};

const START: &[u8] = b"{\"records\":[";

/// The default and the largest size of a page. All of a page is in memory.
const DEFAULT_RECORDS: u64 = 1000;
const MAX_RECORDS: u64 = 10_000;
const DEFAULT_BYTES: u64 = 1 << 20;
const MAX_BYTES: u64 = 4 << 20;

/// The most JSON of a page with more than one record. Escapes and headers can make it many times longer than its
/// records, and another server has to accept it as one batch.
pub(super) const MAX_JSON_BYTES: usize = 8 << 20;

/// When a search ends its page. Few responses are read at a time, so a long search would hold up other readers.
pub(super) const MAX_SEARCH_TIME: Duration = Duration::from_secs(1);

/// Applies defaults and limits to the size that a client asks for: records and bytes.
pub(super) fn size(limit: Option<u64>, max_bytes: Option<u64>) -> (u64, u64) {
    let max_records = limit.unwrap_or(DEFAULT_RECORDS).min(MAX_RECORDS);
    (max_records, max_bytes.unwrap_or(DEFAULT_BYTES).min(MAX_BYTES))
}

/// Responds with the records, and the offset of the next page.
pub(super) async fn respond(
    app: &App,
    log: &LogHandle,
    limits: ReadLimits,
) -> Result<Listed, Problem> {
    // Reserves memory for the whole page at once. Pages that hold some memory while they wait for more could deadlock.
    let budget = &app.response_budget;
    let read = || read(log, limits.clone(), budget.room());
    let ((page, empty_to), reservation) = budget.read(None, read, |(page, _)| page.len()).await?;
    Ok(Listed { response: response(JSON, Body::from(reservation.attach_to(page))), empty_to })
}

/// Returns the text of the page, and [`Listed::empty_to`].
async fn read(
    log: &LogHandle,
    limits: ReadLimits,
    room: usize,
) -> Result<(Vec<u8>, Option<Offset>), ServiceError> {
    let may_be_slow = limits.filter.is_some() || limits.decoder.is_some();
    let deadline = may_be_slow.then(|| Instant::now() + MAX_SEARCH_TIME);
    let has_tags = limits.has_tags;

    let mut reader = RangeReader::new(log, limits);
    let mut page = START.to_vec();
    let mut missing: Vec<Missing> = Vec::new();
    let next = loop {
        let from = reader.at();
        let found = reader.next(room).await?.filter(|found| found.chunk.next > from);
        let Some(mut found) = found else { break reader.at() };
        let left_out = write_records(&found, has_tags, room.min(MAX_JSON_BYTES), &mut page)?;
        missing.append(&mut found.chunk.missing);
        if let Some(next) = left_out {
            missing.retain(|missing| missing.offsets.start < next);
            reader.end_at(next, &found);
            break next;
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            break reader.at();
        }
    };

    let empty_to = (page.len() == START.len() && missing.is_empty()).then_some(next);
    page.extend_from_slice(b"],");
    write_all_missing(&missing, &mut page)?;
    let end = reader.end_of_search(next).unwrap_or_else(|| format!("\"next_offset\":{next}"));
    page.extend_from_slice(format!("{end}}}\n").as_bytes());
    page.shrink_to_fit();
    Ok((page, empty_to))
}

/// Adds records to a page. If one doesn't fit, stops and returns its offset.
fn write_records(
    FoundRecords { chunk, decoded, .. }: &FoundRecords,
    has_tags: bool,
    max_bytes: usize,
    page: &mut Vec<u8>,
) -> Result<Option<Offset>, ServiceError> {
    page.reserve(text_bytes(chunk));
    for record in &chunk.records {
        let before = page.len();
        let is_first = before == START.len();
        if !is_first {
            page.push(b',');
        }
        write_record(record, has_tags, decoded, page)?;
        if !is_first && page.len() > max_bytes {
            page.truncate(before);
            return Ok(Some(record.offset));
        }
    }
    Ok(None)
}

/// Writes the field `missing`, or nothing if no records are missing.
fn write_all_missing(missing: &[Missing], page: &mut Vec<u8>) -> Result<(), ServiceError> {
    for (n, missing) in missing.iter().enumerate() {
        page.extend_from_slice(if n == 0 { b"\"missing\":[" } else { b"," });
        write_missing(missing, None, page)?;
    }
    if !missing.is_empty() {
        page.extend_from_slice(b"],");
    }
    Ok(())
}
