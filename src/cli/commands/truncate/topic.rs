//! `truncate --topic`: truncates the logs of a topic, one after the other.

use std::io::Write;

use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, listed};
use crate::cli::target::{Removal, Target, TruncatePoint, Truncation, entry_of};
use crate::error::StableCode;
use crate::log::{LogName, LogSummary};
use crate::text::time::now_us;

/// The truncation of a topic, as JSON.
#[derive(Serialize)]
struct TopicDocument {
    dry_run: bool,
    records: u64,
    partitions: Vec<TruncatedPartition>,
}

#[derive(Serialize)]
struct TruncatedPartition {
    partition: u32,
    records: u64,
    lowest_offset: u64,
}

/// Truncates each log at `point`, which replaces the offset of `request`.
pub(super) fn truncate(
    name: &LogName,
    point: TruncatePoint,
    request: Truncation,
    target: &Target,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if matches!(point, TruncatePoint::Offset(_)) {
        let hint = "use end or @TIME; or truncate one partition, as with --partition 0";
        return Err(Failure::usage("each partition of a topic has its own offsets")
            .hint(hint)
            .into());
    }

    // One note at the end replaces the notes of all partitions.
    let quiet = &Context { quiet: true, ..context.clone() };
    let now_us = now_us();
    let truncate = |log: &LogSummary| -> Result<(Removal, bool), Failure> {
        let entry = entry_of(log);
        let mut offsets = target.offsets(log)?;
        offsets.end = offsets.end.max(log.append_offset);
        let before = target.resolve_point(&entry, &mut offsets, point, now_us)?;
        let removal =
            target.truncate(&entry, &offsets, &Truncation { before, ..request }, quiet)?;
        let keeps_older = removal.lowest < before;
        Ok((removal, keeps_older))
    };

    let mut partitions = Vec::new();
    let mut keeping = Vec::new();
    let mut unit = "record";
    for log in &target.topic(name)?.logs {
        let partition = log.name.partition_number();
        let n_done = if request.is_dry_run { 0 } else { partitions.len() };
        let (removal, keeps_older) = truncate(log).map_err(|failure| {
            context.of_log(&log.name).complete_hint(in_partition(failure, partition, n_done))
        })?;
        keeping.extend(keeps_older.then_some(partition));
        unit = removal.unit();
        partitions.push(TruncatedPartition {
            partition,
            records: removal.records,
            lowest_offset: removal.lowest.0,
        });
    }

    if !keeping.is_empty() {
        context.note(&format!(
            "older records stay in {}: only whole segments are removed, and none that a cursor or an open transaction holds",
            listed("partition", &keeping)
        ));
    }

    let records = partitions.iter().map(|partition| partition.records).sum();
    let verb = match target.root() {
        _ if !request.is_dry_run => "removed",
        Some(_) => "would remove",
        None => "would remove up to",
    };
    let from = counted(partitions.len() as u64, "partition");
    let sentence = format!("{verb} {} from the {from} of topic {name}", counted(records, unit));
    let document = TopicDocument { dry_run: request.is_dry_run, records, partitions };
    target.place().print_result(out, context.output, &sentence, &document)?;
    Ok(Exit::Done)
}

/// Adds to a failure where it has happened, and how far the command has come.
fn in_partition(mut failure: Failure, partition: u32, n_done: usize) -> Failure {
    let done = match n_done {
        0 => "no other partition was truncated",
        _ => "the partitions before it were truncated, and those after it weren't",
    };
    failure.message = format!("partition {partition}: {}; {done}", failure.message);
    if failure.code == StableCode::InUse {
        failure.hint =
            Some("if a server has the directory, add --server HOST:PORT in place of --dir".into());
    }
    failure.field("partition", partition)
}
