//! `read --topic`: prints the records of all logs of a topic, merged by time, from a directory or a server.

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::time::Duration;

use super::args::ReadArgs;
use super::latest::Latest;
use super::merge::{Merge, Partition};
use super::setup::{render, start_time};
use super::tail::TailSearch;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::is_reader_gone;
use crate::cli::system::stop::Stop;
use crate::cli::target::{Scanner, Target, entry_of};
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, Offset, RecordRef, TopicSummary};
use crate::text::format::RecordFormat;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::SpanEnd;
use crate::text::time::now_us;

/// The pause before `--follow` looks for new records and partitions.
const PAUSE: Duration = Duration::from_millis(200);

/// Prints the requested records.
pub(super) fn print(
    name: &LogName,
    args: &ReadArgs,
    format: &RecordFormat,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    with_merge(name, args, format, context, |merge, now_us| {
        let printed = print_merged(name, args, now_us, merge, out);
        out.flush()?;
        // A signal is the usual end of `--follow`, whatever it has broken off.
        merge.stop.check()?;
        printed
    })
}

/// Calls `read` with a merge that follows the flags, and with the time from which `--offset` counts.
pub(super) fn with_merge(
    name: &LogName,
    args: &ReadArgs,
    format: &RecordFormat,
    context: &Context,
    read: impl FnOnce(&mut Merge<'_>, u64) -> anyhow::Result<()>,
) -> anyhow::Result<Exit> {
    if matches!(args.offset, OffsetSpec::From(_) | OffsetSpec::Range { .. }) {
        let hint = "use --tail N, --since, or --offset with start, end, -N or @TIME; or read one partition, as with \
                    --partition 0";
        return Err(Failure::usage("each partition of a topic has its own offsets")
            .hint(hint)
            .into());
    }

    let stop = &if args.follow { Stop::watch()? } else { Stop::default() };
    let target =
        &mut args.server.lasting_target(&context.root, name, args.follow, stop)?.keeping_readers();
    if args.only_prints() {
        target.ignore_damaged_catalog();
    }

    let render = |record: &RecordRef<'_>, partition: u32, text: &mut Vec<u8>| {
        render(args, format, record, Some(partition), text)
    };
    let now_us = now_us();
    let mut merge = Merge {
        target: &*target,
        context,
        stop,
        render: &render,
        filter: args.filter.to_filter(),
        start_time_us: start_time(args.offset, now_us),
        skips_corrupt: args.skip_corrupt,
        has_skipped: false,
    };

    if let Err(error) = read(&mut merge, now_us)
        && error
            .downcast_ref::<Failure>()
            .is_none_or(|failure| failure.code != StableCode::Interrupted)
    {
        return Err(error);
    }
    Ok(if merge.has_skipped { Exit::Damaged } else { Exit::Done })
}

fn print_merged(
    name: &LogName,
    args: &ReadArgs,
    now_us: u64,
    merge: &mut Merge<'_>,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let mut topic = describe(name, merge)?;
    let mut partitions = select(&topic, args.offset, now_us, merge)?;
    keep_last_matches(args, &mut partitions, merge)?;
    let mut remaining = args.count.unwrap_or(u64::MAX);

    if args.latest {
        let mut latest = Latest::new(args, merge.context, merge.render);
        for partition in &mut partitions {
            let end = latest.scan(merge.target, &partition.log);
            let end =
                end.map_err(|it| merge.context.of_log(&partition.log.name).complete_hint(it))?;
            partition.unread = end..end;
        }
        merge.has_skipped = latest.has_skipped;
        remaining -= latest.print(out)?;
    }

    let follows = !args.ends_at_stable_offset();
    if follows {
        prepare_to_follow(&mut partitions, merge.target)?;
    }

    while remaining > 0 {
        merge.run(&mut partitions, |_, _, text| {
            out.write_all(text)?;
            remaining -= 1;
            Ok(remaining > 0)
        })?;
        out.flush()?;
        if remaining > 0 {
            note_stops(&topic, merge);
        }
        if !follows || remaining == 0 || is_reader_gone() {
            break;
        }
        partitions = poll(&mut topic, partitions, merge)?;
    }
    Ok(())
}

/// With `--tail`, leaves only the newest matches of all partitions unread.
fn keep_last_matches(
    args: &ReadArgs,
    partitions: &mut [Partition],
    merge: &Merge<'_>,
) -> Result<(), Failure> {
    let Some(mut search) = TailSearch::new(args) else { return Ok(()) };
    for Partition { log, unread, .. } in &*partitions {
        let scanner: Scanner<'_> = &|request, take| {
            merge.stop.check()?;
            merge.target.scan(log, request, take)
        };
        search.add_log(scanner, unread.clone()).map_err(|failure| merge.in_log(log, failure))?;
    }
    for (partition, start) in partitions.iter_mut().zip(search.starts()) {
        partition.unread.start = start;
    }
    Ok(())
}

/// Looks the topic up, and says if it has a hole.
pub(super) fn describe(name: &LogName, merge: &Merge<'_>) -> Result<TopicSummary, Failure> {
    let topic = merge.target.topic(name)?;
    if let Some(hole) = topic.hole() {
        merge.context.note(&format!("{hole}; all logs are read"));
    }
    Ok(topic)
}

/// Says in which logs reading stops before the end.
pub(super) fn note_stops(topic: &TopicSummary, merge: &Merge<'_>) {
    for log in &topic.logs {
        note_stop(merge.context, &log.name, merge.target.stop(log));
    }
}

/// Remembers the last record of each partition, so that [`poll`] notices a log that has lost it.
pub(super) fn prepare_to_follow(
    partitions: &mut [Partition],
    target: &Target,
) -> Result<(), Failure> {
    for partition in partitions {
        partition.last_tag = tag_before(&partition.log, partition.unread.end, target)?;
    }
    Ok(())
}

/// Pauses, looks the topic up again, and returns the partitions with what is new.
pub(super) fn poll(
    topic: &mut TopicSummary,
    partitions: Vec<Partition>,
    merge: &Merge<'_>,
) -> Result<Vec<Partition>, Failure> {
    merge.stop.sleep(PAUSE)?;
    *topic = merge.target.topic(&topic.name)?;
    extend(partitions, topic, merge.target)
}

/// Resolves `--offset` in each partition.
pub(super) fn select(
    topic: &TopicSummary,
    spec: OffsetSpec,
    now_us: u64,
    merge: &Merge<'_>,
) -> anyhow::Result<Vec<Partition>> {
    let mut partitions = Vec::new();
    for log in &topic.logs {
        let entry = entry_of(log);
        let Range { start, end } = merge.target.offsets(log)?;
        let unread = match spec {
            OffsetSpec::End => end..end,
            OffsetSpec::Newest(n_records) => log.gaps.go_back(end, n_records).max(start)..end,
            OffsetSpec::Times { .. } => {
                let is_search = merge.filter.as_ref().is_some_and(|it| it.span.is_limited());
                let span_end = if is_search { SpanEnd::Search } else { SpanEnd::Position };
                let range = merge.target.resolve_as(&entry, spec, span_end, now_us)?;
                let from = range.from.max(start);
                from..range.to.unwrap_or(end).max(from)
            }
            _ => start..end,
        };
        partitions.push(Partition::new(entry, unread));
    }
    if let OffsetSpec::Newest(n_records) = spec {
        return keep_newest(topic, partitions, n_records, merge);
    }
    Ok(partitions)
}

/// Leaves the newest `n_records` of all partitions unread. As for one log, filters select among those.
fn keep_newest(
    topic: &TopicSummary,
    mut partitions: Vec<Partition>,
    n_records: u64,
    merge: &Merge<'_>,
) -> anyhow::Result<Vec<Partition>> {
    let mut kept = Vec::from_iter(partitions.iter().map(|partition| partition.unread.clone()));
    let count = |index: usize, offsets: Range<Offset>| {
        u128::from(topic.logs[index].gaps.n_records(offsets))
    };
    let mut n_kept: u128 =
        kept.iter().enumerate().map(|(index, range)| count(index, range.clone())).sum();
    if n_kept > n_records.into() {
        // Damage is reported only if it is among the records that are printed.
        let context = &Context { quiet: true, ..merge.context.clone() };
        let render = &|_: &RecordRef<'_>, _: u32, _: &mut Vec<u8>| Ok(true);
        let mut skipping = Merge { context, render, filter: None, skips_corrupt: true, ..*merge };
        skipping.run(&mut partitions, |index, offset, _| {
            n_kept -= count(index, kept[index].start..offset.next());
            kept[index].start = offset.next();
            Ok(n_kept > n_records.into())
        })?;
    }
    let logs = partitions.into_iter().map(|partition| partition.log);
    Ok(logs.zip(kept).map(|(log, unread)| Partition::new(log, unread)).collect())
}

/// Adds the new records and the new partitions of a topic. Fails if a log that was being read is gone or replaced.
fn extend(
    partitions: Vec<Partition>,
    topic: &TopicSummary,
    target: &Target,
) -> Result<Vec<Partition>, Failure> {
    let mut known = BTreeMap::from_iter(partitions.into_iter().map(|it| (it.log.id, it)));
    let mut extended = Vec::new();
    for log in &topic.logs {
        let offsets = target.offsets(log)?;
        let new = || Partition::new(entry_of(log), offsets.start..offsets.start);
        let mut partition = known.remove(&log.id).unwrap_or_else(new);
        advance(&mut partition, offsets.end, target)?;
        extended.push(partition);
    }
    let Some(gone) = known.into_values().next() else { return Ok(extended) };
    let message = format!("log {} was deleted while it was followed", gone.log.name);
    Err(Failure::new(StableCode::LogReplaced, message)
        .hint("run it again, for the logs that the topic has now"))
}

/// Moves the end of a partition. Fails if its log has lost records, as by a restore: new ones reuse their offsets.
fn advance(partition: &mut Partition, end: Offset, target: &Target) -> Result<(), Failure> {
    let log = &partition.log;
    let seen = partition.unread.end;
    if end < seen {
        // A writer hides the last records while it recovers them, and this call waits for that.
        let bounds = target.bounds(log, seen)?;
        if bounds.offsets.end < seen {
            return Err(bounds.damage.unwrap_or_else(|| replaced(log, seen)));
        }
    } else if end > seen {
        // The new tag comes first, so that a restore between the two calls is noticed.
        let last_tag = tag_before(log, end, target)?;
        if partition
            .last_tag
            .zip(tag_before(log, seen, target)?)
            .is_some_and(|(old, new)| old != new)
        {
            return Err(replaced(log, seen));
        }
        partition.last_tag = last_tag;
        partition.unread.end = end;
    }
    Ok(())
}

/// The tag of the record before `end`. `None` if that was removed or is damaged, which is for a scan to report.
fn tag_before(log: &LogEntry, end: Offset, target: &Target) -> Result<Option<u64>, Failure> {
    if end == Offset(0) {
        return Ok(None);
    }
    match target.frames(log, end..end) {
        Ok(frames) => Ok(frames.previous_tag),
        Err(failure)
            if failure.code == StableCode::OffsetOutOfRange || failure.exit == Exit::Damaged =>
        {
            Ok(None)
        }
        Err(failure) => Err(failure),
    }
}

fn replaced(log: &LogEntry, seen: Offset) -> Failure {
    let last = seen.0 - 1;
    let message = format!(
        "log {} has lost record {last} while it was followed, as after a restore",
        log.name
    );
    Failure::new(StableCode::LogReplaced, message)
        .field("log", log.name.as_str())
        .hint("new records reuse the lost offsets: run it again, from the time that you need")
}
