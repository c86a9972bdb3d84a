//! `proglog truncate`: removes the oldest segments.

use std::io::{self, Write};

use clap::Args;
use serde::Serialize;
use serde_json::json;

use crate::cli::parsing::local_time;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{OutputFormat, binary_bytes, counted, listed};
use crate::cli::reporting::place::Place;
use crate::cli::target::{Removal, RemovedSegments, Target, TruncatePoint, Truncation, entry_of};
use crate::error::StableCode;
use crate::log::{LogName, LogSummary, Offset};
use crate::text::time::now_us;
use crate::text::values::parse_bytes;

const DETAILS: &str = "\
Only whole segments are removed: one that holds a record at OFFSET or later stays as it is, so some
older records may stay, too. `end` empties the log, and offsets continue. Records that a
holding cursor hasn't read stay, and so do those from the oldest open transaction on.

Without --log or --topic, it truncates only the default log.

With --server it needs `admin`, and `consume` for a time. If PROGLOG_SERVER or the configuration
file names a server, and the directory holds a standalone log, add --server or --dir.

Examples:
  proglog truncate --before 100000 --dry-run
  proglog truncate --before @-30d
  proglog truncate --before @2026-11-01            local time
  proglog truncate --before @2026-11-01T00:00:00Z
  proglog --log orders truncate --before @-7d --server localhost:8400
  proglog truncate --topic orders --before end     empties all partitions";

/// Remove the oldest segments
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TruncateArgs {
    /// Remove segments whose records are all before this offset or @TIME; `end` removes all
    #[arg(long, env = "PROGLOG_BEFORE", value_name = "OFFSET|end|@TIME", value_parser = parse_point)]
    before: TruncatePoint,

    /// Truncate all partitions of this topic, before `end` or a time
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic)]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,

    /// Let holding cursors keep at most this much
    #[arg(long, env = "PROGLOG_HOLD_BYTES", value_name = "SIZE", default_value = "10GiB")]
    #[arg(value_parser = parse_bytes)]
    hold_bytes: u64,

    /// Only show what would be removed
    #[arg(short = 'n', long)]
    dry_run: bool,

    #[command(flatten)]
    pub(crate) server: ServerArgs,
}

fn parse_point(text: &str) -> Result<TruncatePoint, String> {
    match text.strip_prefix('@') {
        Some(time) => local_time::time_point(time).map(TruncatePoint::Time),
        None if text == "end" => Ok(TruncatePoint::End),
        None => text.parse().map(TruncatePoint::Offset).map_err(|_| {
            let is_time = local_time::time_point(text).is_ok();
            let example = if is_time { text } else { "-30d" };
            format!("`{text}` is neither an offset, nor `end`, nor a time such as @{example}")
        }),
    }
}

/// Removes segments, or shows which would be removed.
pub(crate) fn run(
    args: TruncateArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if let TruncatePoint::Time(time) = args.before {
        local_time::note(context, [time]);
    }
    let target = args.server.target(&context.root)?;
    let request =
        |before| Truncation { before, hold_bytes: args.hold_bytes, is_dry_run: args.dry_run };
    if let Some(topic) = &args.topic {
        return truncate(topic, args.before, request(Offset(0)), &target, context, out);
    }
    let (log, mut offsets) = target.describe(&context.log)?;
    let before = target.resolve_point(&log, &mut offsets, args.before, now_us())?;
    let removal = target.truncate(&log, &offsets, &request(before), context)?;
    target.note_left_out("--topic truncates one of them", context);
    print(&removal, &target.place(), args.dry_run, context.output, out)?;
    Ok(Exit::Done)
}

fn print(
    removal: &Removal,
    place: &Place,
    dry_run: bool,
    format: OutputFormat,
    out: &mut impl Write,
) -> io::Result<()> {
    let Removal { records, lowest: Offset(lowest), .. } = *removal;
    let amount = counted(records, removal.unit());

    match removal.segments {
        Some(RemovedSegments { count: segments, bytes }) => {
            let amount =
                format!("{}, {amount}, {}", counted(segments, "segment"), binary_bytes(bytes));
            let sentence = match (segments, dry_run) {
                // Evicted records are removed without any segment.
                (0, _) if records == 0 => {
                    "nothing to remove: no segment is wholly before it; the log starts".into()
                }
                (_, true) => format!("would remove {amount}; the log would start"),
                (_, false) => format!("removed {amount}; the log starts"),
            };
            let document =
                TruncateDocument { dry_run, segments, records, bytes, lowest_offset: lowest };
            place.print_result(out, format, &format!("{sentence} at offset {lowest}"), &document)
        }
        None if dry_run => {
            let sentence =
                format!("would remove up to {amount}: the whole segments before offset {lowest}");
            let document = json!({ "dry_run": true, "max_records": records, "before": lowest });
            place.print_result(out, format, &sentence, &document)
        }
        None => {
            let sentence = format!("removed {amount}; the log starts at offset {lowest}");
            let document = json!({ "dry_run": false, "records": records, "lowest_offset": lowest });
            place.print_result(out, format, &sentence, &document)
        }
    }
}

/// A removal from a directory, as JSON.
#[derive(Serialize)]
struct TruncateDocument {
    dry_run: bool,
    segments: u64,
    records: u64,
    bytes: u64,
    lowest_offset: u64,
}

// `truncate --topic`: truncates the logs of a topic, one after the other.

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
fn truncate(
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
        let keeps_older = removal.lowest < log.gaps.skip_back(before);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::time_point::TimePoint;

    #[test]
    fn sentences_say_how_much() {
        let segments = Some(RemovedSegments { count: 2, bytes: 224 });
        let removal = Removal { records: 20, lowest: Offset(30), segments, is_compacted: false };
        for (dry_run, sentence) in [
            (
                true,
                "would remove 2 segments, 20 records, 224 B; the log would start at offset 30 (directory d)\n",
            ),
            (
                false,
                "removed 2 segments, 20 records, 224 B; the log starts at offset 30 (directory d)\n",
            ),
        ] {
            let mut out = Vec::new();
            print(&removal, &Place::Dir("d".into()), dry_run, OutputFormat::Text, &mut out)
                .expect("memory");
            assert_eq!(String::from_utf8_lossy(&out), sentence);
        }
    }

    #[test]
    fn before_is_an_offset_or_a_time() {
        assert_eq!(parse_point("5"), Ok(TruncatePoint::Offset(5)));
        assert!(matches!(parse_point("@-30d"), Ok(TruncatePoint::Time(_))));
        assert!(matches!(
            parse_point("@2026-12-19"),
            Ok(TruncatePoint::Time(TimePoint::InZone(_)))
        ));
        assert!(parse_point("-5").is_err());
        assert!(parse_point("2026-12-19").expect_err("no @").ends_with("such as @2026-12-19"));
        assert!(parse_point("@soon").is_err());
    }
}
