//! The output of `topics restore --replace`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use serde_json::{Value, json};

use super::super::groups::{name_groups, warn_of_retention};
use super::super::report::{Report, describe_topic, print_settings};
use super::topic::Topic;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::place::Place;
use crate::log::{LogEntry, LogName, Successor};
use crate::text::printable::printable;
use crate::text::words::{counted, named, offset_range};

/// Prints what became of the `requested` topics, or what would. Those that aren't `replaced` lack no record.
pub(super) fn print(
    report: &Report<'_>,
    replaced: &[Topic<'_>],
    requested: &[LogName],
    place: &Place,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    let is_unchanged = |name: &&LogName| replaced.iter().all(|topic| topic.name != **name);
    let unchanged = Vec::from_iter(requested.iter().filter(is_unchanged).map(LogName::as_str));
    let mut document = report.document(&Vec::from_iter(replaced.iter().map(to_json)));
    document["unchanged_topics"] = json!(unchanged);

    let verb = if report.is_dry_run { "would replace" } else { "replaced" };
    let mut sentences =
        Vec::from_iter(replaced.iter().map(|it| format!("{verb} {}", describe(it))));
    if let Some(topics) = named("topic", &unchanged) {
        sentences
            .push(format!("nothing to restore: no record of the backup is missing in {topics}"));
    }
    place.print_result(out, context.output, &sentences.join("; "), &document)?;
    if context.is_json() {
        return Ok(());
    }
    for topic in replaced {
        print_cursors(topic, out)?;
        if report.is_dry_run {
            print_settings(&topic.logs, context, out)?;
        }
    }
    Ok(())
}

/// Warns of the records that are in neither place, and names the groups that may skip restored ones.
pub(super) fn warn(topics: &[Topic<'_>], loses_records: bool) {
    for topic in topics {
        warn_of_missing(topic);
        let successors = topic.successors();
        let entries = merged(topic);
        let backed_up = successors.iter().flat_map(|log| log.entry.cursors());
        let backed_up = BTreeSet::from_iter(backed_up.map(|cursor| cursor.name.as_str()));
        let restored =
            entries.iter().zip(&successors).filter(|(_, it)| it.offsets.start < it.first_live);
        let beyond = restored
            .flat_map(|(entry, log)| entry.cursors().filter(move |it| it.offset >= log.first_live));
        if let Some(groups) = name_groups(beyond.filter(|it| !backed_up.contains(it.name.as_str())))
        {
            tracing::warn!(
                "{groups}: the backup has no offset in {}, so only the live records will be read. `groups reset` \
                 moves a group back to the restored ones",
                topic.name
            );
        }
        if loses_records {
            warn_of_retention(entries.iter().zip(successors.iter().map(|log| log.first_live)));
        }
    }
}

fn warn_of_missing(topic: &Topic<'_>) {
    if topic.n_dropped_lost > 0 {
        let lost = counted(topic.n_dropped_lost, "offset");
        tracing::warn!("{}: the live topic marks {lost} as lost", topic.name);
    }
    if !topic.keeps_offsets() {
        return;
    }
    for (source, live) in topic.sources.iter().zip(&topic.live) {
        let missing = source.end..live.found.lowest;
        if !missing.is_empty() {
            tracing::warn!(
                "{}: neither the backup nor the live topic has {}",
                source.entry.name,
                offset_range(&missing)
            );
        }
    }
}

/// The new logs with the cursors that the swap gives them, unless a consumer commits just before it.
fn merged(topic: &Topic<'_>) -> Vec<LogEntry> {
    let live = Vec::from_iter(topic.live.iter().map(|log| &log.listed));
    let consumers = Vec::from_iter(topic.consumers.iter().map(String::as_str));
    Successor::merge_cursors(&topic.successors(), &live, &consumers)
}

fn describe(topic: &Topic<'_>) -> String {
    let n_live = topic.logs.iter().map(|sent| sent.n_newer).sum::<u64>();
    let n_records = topic.logs.iter().map(|sent| sent.tally.n_records).sum::<u64>();
    format!(
        "topic {} with {}: {} from the backup, and {n_live} from the live topic {}",
        topic.name,
        counted(topic.logs.len() as u64, "partition"),
        counted(n_records - n_live, "record"),
        if topic.keeps_offsets() { "at their offsets" } else { "behind them" }
    )
}

fn to_json(topic: &Topic<'_>) -> Value {
    let entries = merged(topic);
    let cursors = entries.iter().flat_map(|log| log.cursors().map(move |cursor| (log, cursor)));
    let groups = entries.iter().flat_map(LogEntry::cursors).filter(|it| it.is_group);
    let groups = BTreeSet::from_iter(groups.map(|it| &it.name));
    let (_, mut document) = describe_topic(&topic.logs);
    document["keeps_offsets"] = topic.keeps_offsets().into();
    document["groups"] = json!(groups);
    document["cursors"] = cursors
        .map(|(log, cursor)| {
            json!({
                "log": log.name.as_str(),
                "name": cursor.name,
                "offset": cursor.offset.0,
                "live_offset": live_offset(topic, log, &cursor.name),
                "group": cursor.is_group,
            })
        })
        .collect();
    document
}

/// The offset that a cursor has in the live partition of the same number as this new log.
fn live_offset(topic: &Topic<'_>, log: &LogEntry, cursor: &str) -> Option<u64> {
    let live = topic.live.get(log.name.partition_number() as usize)?;
    Some(live.listed.cursor(cursor)?.offset.0)
}

/// Prints a line for each group and cursor, with its live and its new offsets.
fn print_cursors(topic: &Topic<'_>, out: &mut impl Write) -> io::Result<()> {
    let entries = merged(topic);
    let mut places = BTreeMap::<_, Vec<String>>::new();
    for (partition, log) in entries.iter().enumerate() {
        for cursor in log.cursors() {
            let kind = if cursor.is_group { "group" } else { "cursor" };
            let place = match live_offset(topic, log, &cursor.name) {
                Some(live) => format!("partition {partition} from {live} to {}", cursor.offset),
                None => format!("partition {partition} at {}", cursor.offset),
            };
            places.entry((kind, &cursor.name)).or_default().push(place);
        }
    }
    for ((kind, name), places) in places {
        writeln!(out, "{kind} {} in {}: {}", printable(name), topic.name, places.join(", "))?;
    }
    Ok(())
}
