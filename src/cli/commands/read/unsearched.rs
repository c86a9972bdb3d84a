//! Finds the records at which a search can't look: those that are only in a bucket, and those that need `--decode`.

use std::ops::RangeInclusive;

use super::decoding::EncodedRecords;
use super::merge::Partition;
use super::source::{Place, Source, raised_start};
use crate::cli::reporting::failure::Failure;
use crate::cli::target::ScanRequest;
use crate::log::{LogEntry, Offset};
use crate::text::offset_spec::OffsetSpec;

/// Reports evicted records that a read of a directory would leave out silently. `logs` is the directory's catalog, and
/// no record before `first_wanted` is asked for.
pub(super) fn check_evicted(
    source: &Source<'_>,
    logs: &[LogEntry],
    partitions: &[Partition],
    first_wanted: Place,
) {
    let args = source.args;
    // A read with a start fails if it needs an evicted record.
    let has_start = match args.offset {
        OffsetSpec::Start | OffsetSpec::Newest(_) => false,
        spec => spec != args.offset_without_start(),
    };
    if has_start || args.commits() || args.count == Some(0) {
        return;
    }

    for log in logs.iter().filter(|log| log.eviction.has_records()) {
        let Some(index) = partitions.iter().position(|it| it.log.id == log.id) else { continue };
        let unread = &partitions[index].unread;
        let is_enough =
            matches!(args.offset, OffsetSpec::Newest(n) if unread.end.since(unread.start) >= n);
        let newest = Place { time_us: log.eviction.last_timestamp_us, index, offset: Offset(0) };
        if is_enough || newest < first_wanted {
            continue;
        }

        let what = format!(
            "the records of {} before offset {} are only in the server's bucket",
            log.name, log.eviction.end
        );
        let hint = "--server reads them, too";
        if args.filter.is_search() {
            return source.miss(what, hint);
        }
        return source.context.note(&format!("{what}; {hint}"));
    }
}

/// Looks for an encoded record among those that were searched since the last call. A scan yields only matches, so this
/// takes a scan of its own. Returns whether it has found one.
pub(super) fn check_encoded(
    source: &Source<'_>,
    encoded: &mut EncodedRecords,
    partitions: &mut [Partition],
    wanted: &RangeInclusive<Place>,
) -> Result<bool, Failure> {
    let filter = encoded.candidates();
    for (index, partition) in partitions.iter_mut().enumerate() {
        let offsets = partition.searched_from..partition.position();
        partition.searched_from = partition.searched_from.max(offsets.end);
        let mut request =
            ScanRequest { offsets, filter: Some(&filter), skips_corrupt: true, max_bytes: 0 };
        let mut found = None;
        while found.is_none() && !request.offsets.is_empty() {
            let scanned = source.scan(&partition.log, &request, &mut |record| {
                let time_us = record.timestamp_us.unwrap_or(0);
                let place = Place { time_us, index, offset: record.offset };
                if wanted.contains(&place) && encoded.hides_match(record) {
                    found = Some(record.offset);
                }
                found.is_none()
            });
            request.offsets.start = match scanned {
                Ok(scanned) if scanned.stop.is_some() => break,
                Ok(scanned) => scanned.next,
                Err(failure) => raised_start(&failure, request.offsets.start).ok_or(failure)?,
            };
        }

        if let Some(offset) = found {
            let what = format!(
                "it has seen only the bytes of records in Avro or Protobuf, such as offset {offset} of {}",
                partition.log.name
            );
            source
                .miss(what, "--decode searches them as JSON, and --no-decode accepts their bytes");
            return Ok(true);
        }
    }
    Ok(false)
}
