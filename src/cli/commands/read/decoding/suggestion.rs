//! Suggests `--decode` for a search among records that have the id of a schema.
//!
//! A server sends only the matches of a search, so this looks at a sample: the newest and the oldest records.

use std::ops::Range;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::{ScanRequest, Target, entry_of};
use crate::decoding::{Framed, Side};
use crate::log::{LogEntry, LogName, Offset, RecordRef};
use crate::records::filter::RecordFilter;
use crate::text::decoded_record::framed;

/// The size of the sample: the partitions, and the offsets at each end of one.
const MAX_PARTITIONS: usize = 4;
const OFFSETS_PER_END: u64 = 16;

/// Prints the note if the topic, or without one the context's log, has records into which the filter can't see.
pub(in crate::cli::commands::read) fn suggest(
    target: &Target,
    topic: Option<&LogName>,
    filter: &RecordFilter,
    context: &Context,
) {
    if !filter.has_pattern() && filter.key.is_none() {
        return;
    }
    // The suggestion is only a note, so failures are ignored.
    let logs = sampled_logs(target, topic, &context.log).unwrap_or_default();
    if logs.iter().any(|log| has_encoded(target, log, filter).unwrap_or(false)) {
        context.note(
            "records here have the id of a schema, and the search sees only their bytes; \
             --decode searches them as JSON",
        );
    }
}

fn sampled_logs(
    target: &Target,
    topic: Option<&LogName>,
    log: &LogName,
) -> Result<Vec<LogEntry>, Failure> {
    match topic {
        Some(topic) => {
            let logs = target.topic(topic)?.logs;
            let filled = logs.iter().filter(|log| log.lowest < log.next);
            Ok(filled.take(MAX_PARTITIONS).map(entry_of).collect())
        }
        None if log.is_default() => Ok(vec![LogEntry::default()]),
        None => target.logs(Some(log)),
    }
}

fn has_encoded(target: &Target, log: &LogEntry, filter: &RecordFilter) -> Result<bool, Failure> {
    let Range { start, end } = target.bounds(log, Offset(0))?.offsets;
    let newest = Offset(end.0.saturating_sub(OFFSETS_PER_END)).max(start)..end;
    let oldest = start..start.plus(OFFSETS_PER_END).min(newest.start);
    let mut is_found = false;
    for offsets in [newest, oldest] {
        if is_found || offsets.is_empty() {
            break;
        }
        let request = ScanRequest { offsets, filter: None, skips_corrupt: true, max_bytes: 0 };
        target.scan(log, &request, &mut |record| {
            is_found = is_encoded_for(filter, record);
            !is_found
        })?;
    }
    Ok(is_found)
}

/// Whether a part of the record at which the filter looks has the id of a schema.
fn is_encoded_for(filter: &RecordFilter, record: &RecordRef<'_>) -> bool {
    let has_id = |side| matches!(framed(record, side), Ok(Some(it)) if !it.may_be_number);
    // A user who types the id with the key knows the encoding.
    let is_plain = |key: &[u8]| !matches!(Framed::of(key, Side::Key, []), Ok(Some(_)));
    (filter.has_pattern() && has_id(Side::Value))
        || (filter.key.as_deref().is_some_and(is_plain) && has_id(Side::Key))
}
