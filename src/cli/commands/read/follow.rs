//! `read --follow` without an open scan: looks for new records and partitions, and for logs that have lost records.

use std::collections::BTreeMap;

use super::merge::Partition;
use super::source::Source;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::{Target, entry_of};
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, Offset};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::SpanEnd;

/// Remembers the last record of each partition, so that [`poll`] notices a log that has lost it.
pub(super) fn prepare(target: &Target, partitions: &mut [Partition]) -> Result<(), Failure> {
    for partition in partitions {
        partition.last_tag = tag_before(&partition.log, partition.unread.end, target)?;
    }
    Ok(())
}

/// Adds the new records, and the new partitions of a topic. Fails if a log that was being read is gone or replaced.
pub(super) fn poll(source: &Source<'_>, partitions: &mut Vec<Partition>) -> Result<(), Failure> {
    if let Some(topic) = &source.args.topic {
        return poll_topic(source, topic, partitions);
    }
    for partition in partitions {
        let end = current_end(source, partition)?;
        advance(partition, end, &source.target)?;
    }
    Ok(())
}

fn poll_topic(
    source: &Source<'_>,
    topic: &LogName,
    partitions: &mut Vec<Partition>,
) -> Result<(), Failure> {
    let target = &source.target;
    let topic = target.topic(topic)?;
    let mut known = BTreeMap::from_iter(partitions.drain(..).map(|it| (it.log.id, it)));
    for log in &topic.logs {
        let offsets = target.offsets(log)?;
        let new = || Partition::new(source, entry_of(log), offsets.start..offsets.start);
        let mut partition = known.remove(&log.id).unwrap_or_else(new);
        partition.stop = target.stop(log);
        let end = end_at(source, &mut partition, offsets.end)?;
        advance(&mut partition, end, target)?;
        partitions.push(partition);
    }
    let Some(gone) = known.into_values().next() else { return Ok(()) };
    let message = format!("log {} was deleted while it was followed", gone.log.name);
    Err(Failure::new(StableCode::LogReplaced, message)
        .hint("run it again, for the logs that the topic has now"))
}

/// The offset up to which a log is to be read now.
pub(super) fn current_end(
    source: &Source<'_>,
    partition: &mut Partition,
) -> Result<Offset, Failure> {
    let log = source.target.resolve_as(&partition.log, OffsetSpec::Start, SpanEnd::Search, 0)?;
    partition.stop = log.stop;
    end_at(source, partition, log.stable_offset)
}

/// Like [`Partition::end_at`], but first looks whether a new record has reached the `--until` of a cursor or a group.
fn end_at(
    source: &Source<'_>,
    partition: &mut Partition,
    stable_offset: Offset,
) -> Result<Offset, Failure> {
    let args = source.args;
    let is_open = args.commits() && args.end_time_us().is_some() && partition.limit.is_none();
    if is_open && stable_offset > partition.unread.end {
        let range = source.target.resolve(&partition.log, args.offset_without_start())?;
        partition.limit = range.to.filter(|to| *to < stable_offset);
    }
    Ok(partition.end_at(stable_offset))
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

/// Rewords the failure for a directory that is removed while it is followed. It gets the code of a log that was
/// replaced, because if a directory is removed and created again, either may be noticed first.
pub(super) fn if_removed(failure: Failure) -> Failure {
    let dir = failure.fields.get("dir").and_then(|dir| dir.as_str());
    match dir {
        Some(dir) if failure.code == StableCode::NoSuchLog => Failure::new(
            StableCode::LogReplaced,
            format!("{dir} was removed while it was followed"),
        )
        .field("dir", dir)
        .hint("run it again once there is a log; `--offset start` begins with its first record"),
        _ => failure,
    }
}
