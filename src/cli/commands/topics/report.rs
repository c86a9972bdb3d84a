//! The output of `topics`.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::log_rows::{log_row, settings_cell};
use crate::cli::reporting::output::{binary_bytes, counted, print_json, print_table};
use crate::log::{LogSettings, LogSummary, SettingKey, TopicCompression, TopicSummary};
use crate::text::applied_settings::AppliedSettings;
use crate::text::catalog_json::SizeLimit;
use crate::text::printable::printable;
use crate::text::topic_json::TopicDocument;

/// Prints a table, or one object for each topic.
pub(super) fn print_list(
    topics: &[TopicSummary],
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if context.is_json() {
        return topics.iter().try_for_each(|topic| print_json(out, &document(topic)));
    }
    let row = |topic: &TopicSummary| {
        [
            topic.name.to_string(),
            topic.partitions().len().to_string(),
            topic.n_records().to_string(),
            binary_bytes(topic.size_bytes()),
            settings_cell(topic.settings(), topic.waiting_retention()),
        ]
    };
    // A summary can't tell which offsets are lost, aborted or compacted.
    let headings = ["NAME", " PARTITIONS", " OFFSETS", " SIZE", "SETTINGS"];
    print_table(out, headings, topics.iter().map(row))?;
    topics.iter().for_each(|topic| note_problem(topic, context));
    Ok(())
}

/// Prints a topic with a row for each of its logs. `flags` are the settings of its server, if they are known.
pub(super) fn describe(
    topic: &TopicSummary,
    flags: Option<LogSettings>,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    let applied = AppliedSettings::of(topic.settings(), flags);
    if context.is_json() {
        let mut document = json!(TopicDocument::whole(topic, None));
        document["applied_settings"] = json!(applied);
        return print_json(out, &document);
    }

    let partitions = counted(topic.partitions().len() as u64, "partition");
    let amount = counted(topic.n_records(), "offset");
    let size = binary_bytes(topic.size_bytes());
    writeln!(out, "topic {}: {partitions}, {amount}, {size}", topic.name)?;

    let row = |log: &LogSummary| {
        let [name, lowest, next, size, settings] = log_row(log);
        [log.name.partition_number().to_string(), name, lowest, next, size, settings]
    };
    let headings = [" PARTITION", "LOG", " LOWEST", " NEXT", " SIZE", "SETTINGS"];
    print_table(out, headings, topic.logs.iter().map(row))?;

    for (label, settings) in applied.rows() {
        writeln!(out, "{label}: {settings}")?;
    }
    for log in &topic.logs {
        if let Some(limit) = log.size_limit {
            writeln!(out, "size limit of {}: {}", log.name, SizeLimit::from(limit))?;
        }
        if let Some(backlog) = &log.backlog {
            writeln!(out, "backlog of {}: {}", log.name, printable(backlog))?;
        }
    }

    writeln!(out, "compression: {}", compression_text(topic.compression(), &applied))?;
    let definition = topic.definition();
    if let Some(n_replicas) = definition.n_replicas {
        writeln!(out, "Kafka's replication factor: {n_replicas}")?;
    }
    for (name, value) in definition.texts() {
        writeln!(out, "Kafka's setting {}={}", printable(name), printable(value))?;
    }
    note_problem(topic, context);
    Ok(())
}

/// Says whether a topic is stored compressed, and why.
fn compression_text(compression: TopicCompression, applied: &AppliedSettings) -> String {
    let TopicCompression { setting, follows_producers, codec } = compression;
    match (setting, codec.map(|codec| codec.name())) {
        (Some(false), _) => "off, by the topic's setting".to_owned(),
        (Some(true), None) => "on, by the topic's setting".to_owned(),
        (Some(true), Some(codec)) => format!("on, by the topic's setting; its codec is {codec}"),
        (None, Some(codec)) => format!("on, because its producers use {codec}"),
        (None, None) if applied.is_of_server(SettingKey::Compress) => {
            "on, by the server's --compress".to_owned()
        }
        (None, None) if follows_producers => {
            "off until a Kafka producer compresses, unless the server has --compress".to_owned()
        }
        (None, None) => "off, unless the server has --compress".to_owned(),
    }
}

fn note_problem(topic: &TopicSummary, context: &Context) {
    if let Some(problem) = topic.problem() {
        context.note(&format!("topic {}: {problem}", topic.name));
    }
}

/// The fields of `GET /v1/topics`, sorted by name.
pub(super) fn document(topic: &TopicSummary) -> Value {
    json!(TopicDocument::listed(topic, None))
}
