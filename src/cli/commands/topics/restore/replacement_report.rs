//! The output of `topics restore --replace`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use serde_json::{Value, json};

use super::report::{Report, describe_topic, print_settings};
use super::schema_imports;
use crate::backup::restore::{MissingSchema, ReplacedTopic, Replacement};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::place::Place;
use crate::decoding::DEFAULT_TOPIC;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Cursor, GroupSummary, LogEntry, Offset};
use crate::text::printable::printable;
use crate::text::words::{counted, named, named_up_to, offset_range};

/// Prints what became of the topics, or what would.
pub(super) fn print(
    report: &Report<'_>,
    run: &Replacement<'_>,
    missing: &[MissingSchema],
    place: &Place,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    let Replacement { topics: replaced, unchanged, groups, .. } = run;
    let mut document =
        report.document(&Vec::from_iter(replaced.iter().map(|it| to_json(it, groups))));
    document["unchanged_topics"] = unchanged.iter().map(|it| it.name.as_str()).collect();
    schema_imports::add_to(&mut document, missing);
    document["compacted_records"] = json!({});
    for topic in replaced.iter().chain(unchanged).filter(|it| it.n_superseded > 0) {
        document["compacted_records"][topic.name.as_str()] = topic.n_superseded.into();
        tracing::warn!(
            "topic {}: the backup has {} that compaction has removed, and would remove again; if --compact was a \
             mistake, run this command with --no-compact",
            topic.name,
            counted(topic.n_superseded, "record")
        );
    }

    let verb = if report.is_dry_run { "would replace" } else { "replaced" };
    let mut sentences =
        Vec::from_iter(replaced.iter().map(|it| format!("{verb} {}", describe(it))));
    let mut complete = Vec::new();
    for topic in unchanged {
        match describe_incomplete(topic, report, missing) {
            Some(sentence) => sentences.push(format!("topic {} {sentence}", topic.name)),
            None => complete.push(topic.name.as_str()),
        }
    }
    if let Some(topics) = named("topic", &complete) {
        sentences
            .push(format!("nothing to restore: no record of the backup is missing in {topics}"));
    }
    place.print_result(out, context.output, &report.with_state(sentences.join("; ")), &document)?;
    if context.is_json() {
        return Ok(());
    }
    for topic in replaced {
        print_cursors(topic, groups, out)?;
        if report.is_dry_run {
            print_settings(&topic.sent(), context, out)?;
        }
    }
    schema_imports::print(missing, out)
}

/// Why a topic stays as it is, unless it has all records of the backup. The text follows the topic's name.
fn describe_incomplete(
    topic: &ReplacedTopic<'_>,
    report: &Report<'_>,
    missing: &[MissingSchema],
) -> Option<String> {
    if topic.damage.is_some() {
        return Some("stays damaged: the backup lacks its damaged records".to_owned());
    }
    if topic.name.as_str() == DEFAULT_TOPIC && !missing.is_empty() {
        return Some("stays as it is".to_owned());
    }

    let mut lacking = Vec::new();
    if topic.n_superseded > 0 {
        lacking
            .push(format!("{} that compaction has removed", counted(topic.n_superseded, "record")));
    }
    if report.left_out.iter().any(|(log, _)| log.topic() == topic.name.as_str()) {
        lacking.push("records that retention would remove at once".to_owned());
    }
    let hides_deleted = |log: &SourceLog| {
        report.deleted.iter().any(|it| it.has_records_before(&log.entry.name, log.offsets().start))
    };
    let lacks_start = |(log, live): (&SourceLog, Offset)| live > Offset(0) && hides_deleted(log);
    if topic.sources.iter().zip(topic.live.iter().map(|it| it.found.lowest)).any(lacks_start) {
        lacking.push("records that a client has deleted".to_owned());
    }
    (!lacking.is_empty())
        .then(|| format!("stays as it is: it lacks only {}", lacking.join(", and ")))
}

/// Fails if a topic has damage that the backup can't mend.
pub(super) fn check_sound(run: Replacement<'_>) -> Result<(), Failure> {
    let damaged = run.unchanged.into_iter().find_map(|topic| Some((topic.name, topic.damage?)));
    let Some((topic, damage)) = damaged else { return Ok(()) };
    let failure = Failure::from(damage);
    let message = format!("damage remains in topic {topic}: {}", failure.message);
    Err(Failure { message, ..failure }.hint(format!(
        "try a backup that has these records. Without one, `proglog repair --topic={topic}` shows what a repair of a \
         standalone server would discard, and `proglog cluster status` what a cluster needs"
    )))
}

/// Warns of the records that are in neither place, and names the clients that need attention.
pub(super) fn warn(run: &Replacement<'_>) {
    for topic in &run.topics {
        warn_of_missing(topic);
        warn_of_partitions(topic);
        let successors = topic.as_permitted(&run.groups);
        let entries = topic.merged(&run.groups);
        let backed_up = successors.iter().flat_map(|log| log.entry.cursors());
        let backed_up = backed_up.filter(|cursor| !cursor.is_foreign);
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
    }
}

fn warn_of_partitions(topic: &ReplacedTopic<'_>) {
    let n_before = topic.live.len();
    let n_after = topic.sent().len();
    if n_before > 0 && n_before != n_after {
        tracing::warn!(
            "topic {} goes from {} to {n_after}. Running producers use the old number until they renew their metadata, so \
             restart them after the swap if the topic is compacted, or if the order of a key matters",
            topic.name,
            counted(n_before as u64, "partition")
        );
    }
}

fn warn_of_missing(topic: &ReplacedTopic<'_>) {
    if topic.has_deleted_files {
        tracing::warn!(
            "{}: the live topic has some records only in a deleted file that its server keeps open, so it has to be \
             written anew",
            topic.name
        );
    }
    if topic.n_emptied > 0 {
        tracing::warn!(
            "{}: no record is restored at {} in damaged parts of the topic, because the backup knows them as \
             compacted or aborted",
            topic.name,
            counted(topic.n_emptied, "offset")
        );
    }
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

fn describe(topic: &ReplacedTopic<'_>) -> String {
    let logs = topic.sent();
    let n_live = logs.iter().map(|sent| sent.n_newer).sum::<u64>();
    let n_records = logs.iter().map(|sent| sent.tally.n_records).sum::<u64>();
    format!(
        "topic {} with {}: {} from the backup, and {n_live} from the live topic {}",
        topic.name,
        counted(logs.len() as u64, "partition"),
        counted(n_records - n_live, "record"),
        if topic.keeps_offsets() { "at their offsets" } else { "behind them" }
    )
}

fn to_json(topic: &ReplacedTopic<'_>, groups: &[GroupSummary]) -> Value {
    let entries = topic.merged(groups);
    let cursors = entries.iter().flat_map(|log| log.cursors().map(move |cursor| (log, cursor)));
    let groups = entries.iter().flat_map(LogEntry::cursors).filter(|it| it.is_group);
    let groups = BTreeSet::from_iter(groups.map(|it| &it.name));
    let (_, mut document) = describe_topic(&topic.sent());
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
fn live_offset(topic: &ReplacedTopic<'_>, log: &LogEntry, cursor: &str) -> Option<u64> {
    let live = topic.live.get(log.name.partition_number() as usize)?;
    Some(live.listed.cursor(cursor)?.offset.0)
}

/// Prints a line for each group and cursor, with its live and its new offsets.
fn print_cursors(
    topic: &ReplacedTopic<'_>,
    groups: &[GroupSummary],
    out: &mut impl Write,
) -> io::Result<()> {
    let entries = topic.merged(groups);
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

// Names the groups of a restored topic that may skip records.

/// Names the groups that have yet to read some of the backup's records, for a restore that exceeds the retention. Each
/// log comes with the offset at which those records end.
pub(super) fn warn_of_retention<'a>(logs: impl Iterator<Item = (&'a LogEntry, Offset)>) {
    let behind = logs.flat_map(|(log, end)| log.cursors().filter(move |it| it.offset < end));
    if let Some(groups) = name_groups(behind) {
        tracing::warn!(
            "{groups}: retention may soon remove the records at the restored offsets. A consumer then skips to the \
             end, unless it has auto.offset.reset=earliest"
        );
    }
}

/// Names all groups that these cursors belong to. `None` if there is none.
fn name_groups<'a>(cursors: impl Iterator<Item = &'a Cursor>) -> Option<String> {
    let groups = BTreeSet::from_iter(cursors.filter(|it| it.is_group).map(|it| it.name.as_str()));
    named_up_to("group", &Vec::from_iter(groups), usize::MAX)
}
