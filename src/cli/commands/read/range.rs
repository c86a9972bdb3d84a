//! Finds the offsets that the flags select in each partition. A log is read like a topic with one partition.

use std::ops::Range;

use super::buffer::Surroundings;
use super::merge::{Merge, MergedPartition};
use super::source::{MergePlace, ReadSource};
use super::tail::{self, TailSearch};
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure::REMOVED;
use crate::cli::target::{Resolved, entry_of};
use crate::error::StableCode;
use crate::log::{GapList, LogEntry, LogSummary, Offset};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;

/// Resolves `spec` in a log. `follows` says whether the read will wait for more records.
pub(super) fn of_log(
    source: &ReadSource<'_>,
    log: LogEntry,
    spec: OffsetSpec,
    follows: bool,
) -> Result<MergedPartition, Failure> {
    let args = source.args;
    let resolved = source.target.resolve_as(&log, spec, args.span_end(), now_us());
    let Resolved { range, stable_offset, stop, lost_start } = resolved.map_err(|failure| {
        source.in_log(&log, if args.commits() { failure } else { advise(failure) })
    })?;

    // Before a time has passed, more records may get it. Its position is known once a record has reached it.
    let is_final = |to: &Offset| {
        !follows || args.end_time_us().is_none() || (args.commits() && *to < stable_offset)
    };
    let mut partition = MergedPartition::new(source, log, range.from..stable_offset);
    partition.limit = range.to.filter(is_final);
    partition.unread.end = partition.end_at(stable_offset);
    partition.stop = stop;
    if let Some(lost) = lost_start
        && reports_lost_start(source)
        && selects(source, &partition, spec, &lost)?
    {
        partition.lost_start = Some(lost);
    }
    Ok(partition)
}

/// Like [`of_log`], for a log of a topic. Its summary spares a request for each partition.
pub(super) fn of_summary(
    source: &ReadSource<'_>,
    log: &LogSummary,
    spec: OffsetSpec,
    follows: bool,
) -> Result<MergedPartition, Failure> {
    let Range { start, end } = source.target.offsets(log)?;
    let may_have_loss = log.problem.is_some() && reports_lost_start(source);
    if may_have_loss || matches!(spec, OffsetSpec::Times { .. }) {
        return of_log(source, entry_of(log), spec, follows);
    }
    let start = match spec {
        OffsetSpec::End => end,
        OffsetSpec::Newest(n_records) => log.gaps.go_back(end, n_records).max(start),
        _ => start,
    };
    let mut partition = MergedPartition::new(source, entry_of(log), start..end);
    partition.stop = source.target.stop(log);
    Ok(partition)
}

/// Whether the read is a search that has to fail if a log has lost records that it asks for.
fn reports_lost_start(ReadSource { args, .. }: &ReadSource<'_>) -> bool {
    args.filter.is_search() && !args.commits() && args.count != Some(0)
}

/// Whether `spec` would have selected some of the offsets that a log has `lost` before its oldest segment.
fn selects(
    source: &ReadSource<'_>,
    partition: &MergedPartition,
    spec: OffsetSpec,
    lost: &Range<Offset>,
) -> Result<bool, Failure> {
    let n_wanted = match spec {
        OffsetSpec::End | OffsetSpec::From(_) | OffsetSpec::Range { from: Some(_), .. } => {
            return Ok(false);
        }
        OffsetSpec::Newest(n_records) => n_records,
        OffsetSpec::Start | OffsetSpec::Range { .. } | OffsetSpec::Times { .. } => u64::MAX,
    };
    let gaps = source.target.summary(&partition.log)?.gaps;
    let begins_at_start = partition.unread.start <= gaps.skip(lost.end);
    let wants_more = gaps.n_records(partition.unread.clone()) < n_wanted;
    Ok(!lost.is_empty() && begins_at_start && wants_more)
}

/// Adds a hint with values of `--offset` that work.
fn advise(failure: Failure) -> Failure {
    if failure.code != StableCode::OffsetOutOfRange {
        return failure;
    }
    let [offset, lowest, next] = ["offset", "lowest", "next"]
        .map(|name| failure.fields.get(name).and_then(|it| it.as_u64()));
    if offset < lowest {
        failure.hint(format!("{REMOVED}; `--offset start` begins at the oldest one that is left"))
    } else if lowest == next {
        failure.hint("the log is empty; `--offset start --follow` waits for its next record")
    } else {
        failure.hint("`--offset start` and `--offset -10` (the newest 10) work with any log")
    }
}

/// Leaves the newest `n_records` of all partitions unread; filters select among those. `gaps` has those of each
/// partition. Returns a place before which no record is among them.
pub(super) fn keep_newest(
    source: &ReadSource<'_>,
    partitions: &mut [MergedPartition],
    gaps: &[GapList],
    n_records: u64,
) -> anyhow::Result<MergePlace> {
    let count = |index: usize, offsets: Range<Offset>| u128::from(gaps[index].n_records(offsets));
    let mut starts = Vec::from_iter(partitions.iter().map(|partition| partition.unread.start));
    let mut n_kept: u128 =
        partitions.iter().enumerate().map(|(index, it)| count(index, it.unread.clone())).sum();
    let mut first_wanted = MergePlace::default();
    if n_kept > n_records.into() {
        Merge { source, only_orders: true }.run(partitions, |index, record, _| {
            let offset = record.offset.next();
            n_kept -= count(index, starts[index]..offset);
            starts[index] = offset;
            first_wanted = MergePlace { time_us: record.time_us, index, offset };
            Ok(n_kept > n_records.into())
        })?;
    }
    for (partition, start) in partitions.iter_mut().zip(starts) {
        partition.start_at(start);
    }
    Ok(first_wanted)
}

/// Leaves only the last `n_matches` of all partitions unread, with their context. Returns a place before which no
/// record could be among those matches.
pub(super) fn keep_last_matches(
    source: &ReadSource<'_>,
    partitions: &mut [MergedPartition],
    n_matches: u64,
) -> Result<MergePlace, Failure> {
    let filters = &source.args.filter;
    let mut search = TailSearch::new(source, filters.stored(), n_matches);
    for MergedPartition { log, unread, renderer, .. } in &*partitions {
        search.add_log(log, unread.clone(), renderer.decoder.as_deref())?;
    }

    let first_wanted = search.first_wanted();
    let mut overtaken = None;
    for (partition, start) in partitions.iter_mut().zip(search.starts()) {
        let mut offset = start.offset;
        if let Some(size) = filters.context() {
            partition.surroundings = Some(Surroundings::new(size, offset));
            let before = partition.unread.start..offset;
            offset = tail::start_of_last(source, &partition.log, before, size.n_before)?;
        }
        partition.start_at(offset);
        partition.searched_from = start.searched_from;
        if start.is_overtaken {
            overtaken = Some(partition.log.name.clone());
        }
    }

    if let Some(log) = overtaken
        && filters.is_search()
    {
        let what = format!("the oldest records of {log} were removed before it got to them");
        source.miss(what, "run it again to search the records that are left");
    }
    Ok(first_wanted)
}
