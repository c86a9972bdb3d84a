//! Tells a search by time of records that were appended out of order. The log's timestamps never decrease, so such a
//! record is stored under a later time than its own, and the search sees only the stored one.

use std::ops::Range;

use super::args::ReadArgs;
use crate::cli::reporting::context::Context;
use crate::cli::target::{ScanRequest, Scanner};
use crate::log::{Offset, RecordRef, Reserved};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::display_time;

/// The sample has this many offsets from the start of the search, and as many at the end of the log.
const SAMPLE_OFFSETS: u64 = 100;

/// Each of the two parts ends after this many bytes, since records may be large.
const SAMPLE_BYTES: u32 = 1 << 20;

/// The clocks of producers differ, so a record that is less late than this isn't worth a note.
const MAX_DELAY_US: u64 = 60_000_000;

/// Prints the note if a sample has a late record. The search starts at `from`, in a log with these offsets.
pub(super) fn note(
    args: &ReadArgs,
    scanner: Scanner<'_>,
    from: Offset,
    offsets: Range<Offset>,
    context: &Context,
) {
    if context.quiet || !matches!(args.offset, OffsetSpec::Times { .. }) {
        return;
    }
    let newest = Offset(offsets.end.0.saturating_sub(SAMPLE_OFFSETS)).max(offsets.start);
    let find = |start: Offset| find_late(scanner, start, offsets.end);
    if let Some(late) = find(from).or_else(|| find(newest)) {
        context.note(&format!(
            "the result may miss or add records, because some were appended out of order: {late}, and a search sees \
             only that time. --format json shows a record's own time as created_ms. To sort an export for a new log, \
             use `jq -sc 'sort_by(.timestamp)[]' FILE | proglog --dir NEW_DIR append --format json`"
        ));
    }
}

/// Describes the first late record of the sample that begins at `start`.
fn find_late(scanner: Scanner<'_>, start: Offset, end: Offset) -> Option<String> {
    let offsets = start..start.plus(SAMPLE_OFFSETS).min(end);
    if offsets.is_empty() {
        return None;
    }
    let request =
        ScanRequest { offsets, filter: None, skips_corrupt: true, max_bytes: SAMPLE_BYTES };
    let mut late = None;
    let mut n_bytes = 0;
    // The read itself reports what is wrong with the log.
    let _ = scanner(&request, &mut |record| {
        late = describe_if_late(record);
        n_bytes += record.value.len();
        late.is_none() && n_bytes < SAMPLE_BYTES as usize
    });
    late
}

fn describe_if_late(record: &RecordRef<'_>) -> Option<String> {
    let mut headers = Vec::from_iter(record.headers.iter());
    let created_ms = Reserved::take(record.value, &mut headers).created_ms?;
    let created_us = u64::try_from(created_ms).ok()?.saturating_mul(1000);
    let stored_us = record.timestamp_us?;
    (created_us > 0 && stored_us.saturating_sub(created_us) > MAX_DELAY_US).then(|| {
        format!("one of {} is stored under {}", display_time(created_us), display_time(stored_us))
    })
}
