//! Finds the offsets in each partition that a read of a topic covers: by `offset`, or where an earlier page has ended.

use std::collections::{BTreeMap, BinaryHeap};
use std::fmt::Write;

use super::super::context::Context;
use super::offset_lookup;
use super::topic_merge::RemainingRange;
use crate::log::{CatalogError, GapList, LogError, LogId};
use crate::records::time_span::TimeSpan;
use crate::service::{LogInfo, Offset, ScanLimits, ServiceError};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::ReadRange;
use crate::text::time::now_us;

/// Where a read continues, written as `ID.PARTITION-OFFSET.PARTITION-OFFSET`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResumePoint {
    /// The id of the topic's first log, so that offsets never apply to a topic that was created again.
    id: LogId,
    offsets: BTreeMap<u32, Offset>,
}

impl ResumePoint {
    pub(super) fn parse(text: &str) -> Result<ResumePoint, String> {
        let position = |text: &str| {
            let (partition, offset) = text.split_once('-')?;
            Some((partition.parse().ok()?, Offset(offset.parse().ok()?)))
        };
        let mut fields = text.split('.');
        let id = fields.next().and_then(LogId::parse);
        let point =
            id.zip(fields.map(position).collect()).map(|(id, offsets)| ResumePoint { id, offsets });
        point.ok_or_else(|| "has to be the field `resume` of an earlier response".to_owned())
    }

    /// The text for the position of a reader.
    pub(super) fn text(partitions: &[RemainingRange]) -> String {
        let mut text = partitions.first().map(|first| first.log.id.to_string()).unwrap_or_default();
        for RemainingRange { number, unread, .. } in partitions {
            // Writing to a string never fails.
            let _ = write!(text, ".{number}-{}", unread.start);
        }
        text
    }
}

/// Parses the parameter `offset`.
pub(super) fn parse_offset(text: &str) -> Result<OffsetSpec, String> {
    match OffsetSpec::parse(text)? {
        OffsetSpec::From(_) | OffsetSpec::Range { .. } => {
            Err("each partition has its own offsets: use start, end, -N or @TIME".to_owned())
        }
        spec => Ok(spec),
    }
}

/// Resolves the range in each log of the topic. Records that are appended from now on are left to the next request.
pub(super) async fn find(
    context: &Context,
    spec: OffsetSpec,
    span: TimeSpan,
    resume: Option<&ResumePoint>,
) -> Result<Vec<RemainingRange>, ServiceError> {
    let logs = &context.app.logs;
    // After the barrier, this node's offsets cover all that was acknowledged before the request.
    let catalog = logs.set()?.backend.read_barrier().await?;
    let entries = catalog.topic(context.name())?;
    if resume.is_some_and(|resume| entries.iter().all(|entry| entry.id != resume.id)) {
        return Err(CatalogError::LogReplaced { name: context.name().to_string() }.into());
    }

    let now_us = now_us();
    let mut partitions = Vec::new();
    for entry in entries {
        let log = logs.get(&entry.name, Some(entry.id)).await?;
        let number = entry.name.partition_number();
        let LogInfo { lowest, next, .. } = log.info();

        let start = match (resume.and_then(|resume| resume.offsets.get(&number)), spec) {
            (Some(&offset), _) => offset,
            (None, OffsetSpec::Times { from: Some(time), .. }) => {
                log.offset_at_time(time.to_micros(now_us)).await?.min(next)
            }
            // A partition that an earlier page doesn't name was added since, so all of its records are new.
            (None, OffsetSpec::End) if resume.is_none() => next,
            (None, _) => lowest,
        };

        let unread = start..next;
        partitions.push(RemainingRange { number, log, unread, next_time_us: None, n_taken: 0 });
    }

    if let (OffsetSpec::Newest(n_records), None) = (spec, resume) {
        keep_newest(&mut partitions, n_records).await?;
    }
    // A start that has been removed since the earlier page must not move on silently.
    let span = if resume.is_some() { TimeSpan { since_us: None, ..span } } else { span };
    for RemainingRange { log, unread, .. } in &mut partitions {
        let range = ReadRange { from: unread.start, to: Some(unread.end) };
        let range = offset_lookup::narrow(log, range, span).await?;
        *unread = range.from..range.to.unwrap_or(unread.end);
    }
    Ok(partitions)
}

/// Fails if a partition no longer has the offset at which a read resumes, or doesn't have it yet.
pub(super) fn check_starts(partitions: &[RemainingRange]) -> Result<(), (ServiceError, u32)> {
    for RemainingRange { number, log, unread, .. } in partitions {
        let LogInfo { lowest, next, .. } = log.info();
        let offset = unread.start;
        if !(lowest..=log.append_offset()).contains(&offset) {
            return Err((LogError::OutOfRange { offset, lowest, next }.into(), *number));
        }
    }
    Ok(())
}

/// Leaves only the newest `n_records` offsets of all partitions unread, without gaps. Reads few records to find them.
///
/// Each partition's start begins at its end, and moves back in steps. Among the records that lie one step back in each
/// partition, take the newest. Fewer than `step` records of each partition are newer than that one. So while at least
/// `step` records for each partition are still wanted, its partition can move back by a whole step. The step shrinks
/// with the number that is still wanted, down to a single record.
async fn keep_newest(
    partitions: &mut [RemainingRange],
    n_records: u64,
) -> Result<(), ServiceError> {
    let lowest = Vec::from_iter(partitions.iter().map(|partition| partition.unread.start));
    let mut gaps = Vec::new();
    for partition in &*partitions {
        gaps.push(partition.log.gaps().await?);
    }
    let sizes = partitions.iter().zip(&gaps).map(|(it, gaps)| gaps.n_records(it.unread.clone()));
    if sizes.fold(0, u64::saturating_add) <= n_records {
        return Ok(());
    }
    partitions.iter_mut().for_each(|partition| partition.unread.start = partition.unread.end);
    let n_partitions = partitions.len() as u64;
    let mut n_wanted = n_records;
    while n_wanted > 0 {
        let step = (n_wanted / (2 * n_partitions)).max(1);
        let mut candidates = BinaryHeap::new();
        for (index, partition) in partitions.iter().enumerate() {
            let time = time_back(partition, &gaps[index], step, lowest[index]).await?;
            candidates.extend(time.map(|time| (time, index)));
        }
        while n_wanted >= if step == 1 { 1 } else { step * n_partitions } {
            let Some((_, index)) = candidates.pop() else { return Ok(()) };
            let partition = &mut partitions[index];
            partition.unread.start = gaps[index].go_back(partition.unread.start, step);
            n_wanted -= step;
            let time = time_back(partition, &gaps[index], step, lowest[index]).await?;
            candidates.extend(time.map(|time| (time, index)));
        }
    }
    Ok(())
}

/// The time of the record that lies `step` offsets before a partition's start, not counting gaps; `None` if that is
/// below `lowest`. An offset without a record has the time of the next record.
async fn time_back(
    partition: &RemainingRange,
    gaps: &GapList,
    step: u64,
    lowest: Offset,
) -> Result<Option<u64>, ServiceError> {
    let RemainingRange { log, unread, .. } = partition;
    if gaps.n_records(lowest..unread.start) < step {
        return Ok(None);
    }
    let offset = gaps.go_back(unread.start, step);
    let limits =
        ScanLimits { end: Some(unread.end), max_records: 1, max_bytes: 1, skips_corrupt: true };
    let chunk = log.scan(offset, limits).await?;
    Ok(Some(chunk.records.first().map_or(u64::MAX, |record| record.timestamp_us.unwrap_or(0))))
}
