//! Prints how a copy compares with Kafka: a table of topics and one of groups, or one JSON document.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::backup::kafka::{ComparedGroup, ComparedPartition, ComparedTopic, Comparison};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{named, print_json, print_table};

pub(super) fn print(
    comparison: &Comparison,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if let Some(error) = &comparison.maybe_hidden {
        context.note(&format!("Kafka may have more groups than it has listed: {error}"));
    }
    let unreadable = comparison.topics.iter().filter(|(_, topic)| topic.error.is_some());
    if let Some(topics) = named("topic", &Vec::from_iter(unreadable.map(|(name, _)| name))) {
        tracing::warn!("{topics}: the copy can't be compared with Kafka, and may be out of date");
    }
    let earlier = comparison.topics.iter().filter(|(_, topic)| topic.begins_earlier());
    if let Some(topics) = named("topic", &Vec::from_iter(earlier.map(|(name, _)| name))) {
        context.note(&format!(
                "{topics}: the copy begins before Kafka's log start offset, so a server would deliver records that \
                 Kafka has deleted. A run with --prune --final removes them"
            ));
    }

    if context.is_json() {
        let topics = comparison.topics.iter().map(|(name, topic)| topic_document(name, topic));
        let groups = Vec::from_iter(comparison.groups.iter().map(group_document));
        let mut summary = json!({ "topics": Vec::from_iter(topics), "groups": groups });
        if comparison.maybe_hidden.is_some() {
            summary["may_lack_groups"] = true.into();
        }
        return print_json(out, &json!({ "summary": summary }));
    }

    writeln!(out)?;
    let headings = ["TOPIC", " PARTITIONS", " END IN KAFKA", " END IN COPY", "STATE"];
    let rows = comparison.topics.iter().map(|(name, topic)| topic_row(name, topic));
    print_table(out, headings, rows)?;

    if comparison.groups.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    let headings = ["GROUP", " MEMBERS", " LAG IN KAFKA", " LAG IN COPY", "STATE"];
    print_table(out, headings, comparison.groups.iter().map(group_row))
}

fn topic_state(topic: &ComparedTopic) -> &'static str {
    match topic.error {
        Some(_) => "unreadable",
        None if !topic.has_same_ends() => "differs",
        None if topic.has_open_transaction() => "open transaction",
        None => "same",
    }
}

fn topic_row(name: &str, topic: &ComparedTopic) -> [String; 5] {
    let sum = |end: fn(&ComparedPartition) -> u64| {
        topic.partitions.values().map(end).fold(0, u64::saturating_add).to_string()
    };
    let source_end = sum(|it| it.source.high_watermark);
    let copy_end = sum(|it| it.copy_end().unwrap_or(0));
    let n_partitions = topic.partitions.len().to_string();
    [name.to_owned(), n_partitions, source_end, copy_end, topic_state(topic).to_owned()]
}

fn topic_document(name: &str, topic: &ComparedTopic) -> Value {
    let partitions = topic.partitions.iter().map(|(number, it)| {
        json!({
            "partition": number,
            "log_start_offset": it.source.log_start,
            "last_stable_offset": it.source.last_stable,
            "high_watermark": it.source.high_watermark,
            "lowest_offset": it.copy.as_ref().map(|copy| copy.start.0),
            "next_offset": it.copy_end(),
        })
    });
    json!({ "topic": name, "state": topic_state(topic), "partitions": Vec::from_iter(partitions) })
}

const fn group_state(group: &ComparedGroup) -> &'static str {
    match group.error {
        Some(_) => "unreadable",
        None if group.differs => "differs",
        None => "same",
    }
}

fn group_row(group: &ComparedGroup) -> [String; 5] {
    let [n_members, source_lag, copy_lag] =
        [group.n_members as u64, group.source_lag, group.copy_lag].map(|it| it.to_string());
    [group.name.clone(), n_members, source_lag, copy_lag, group_state(group).to_owned()]
}

fn group_document(group: &ComparedGroup) -> Value {
    json!({
        "group": group.name,
        "state": group_state(group),
        "members": group.n_members,
        "kafka_lag": group.source_lag,
        "copy_lag": group.copy_lag,
    })
}
