//! `proglog topics`: lists, describes, creates, configures and deletes topics, in a directory or on a server.
//! `restore` brings topics from a directory into a server.

mod args;
#[cfg(feature = "program")]
mod restore;

use std::cmp::Reverse;
use std::io::{self, Write};

use serde_json::{Value, json};

use self::args::{ShapeArgs, TopicOrder, TopicsCommand};
use super::logs::forecast;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_rows::{log_row, settings_cell};
use crate::cli::reporting::output::{binary_bytes, counted, print_json, print_result, print_table};
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::{
    CatalogError, LogError, LogName, LogSettings, LogSummary, MAX_PARTITIONS, SettingKey,
    TopicCompression, TopicSummary,
};
use crate::text::applied_settings::AppliedSettings;
use crate::text::catalog_json::SizeLimit;
use crate::text::printable::printable;
use crate::text::topic_json::TopicDocument;

pub(crate) use self::args::TopicsArgs;

const MOVED_KEYS: &str = "each partition is compacted on its own: a key that moves to another one keeps its old value, \
    also after it is deleted. See \"Settings\" in docs/compaction.md";

/// Does what the subcommand says, and prints the topics that it is about.
pub(crate) fn run(
    mut args: TopicsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    check(&args.command)?;
    let target = args.server_mut().target(&context.root)?;

    match &args.command {
        TopicsCommand::List { pattern, sort, .. } => {
            let mut topics = target.topics()?;
            topics
                .retain(|topic| pattern.as_ref().is_none_or(|it| it.matches(topic.name.as_str())));
            topics.sort_by_cached_key(|topic| Reverse(sort_key(topic, *sort)));
            print_list(&topics, context, out)?;
        }
        #[cfg(feature = "program")]
        TopicsCommand::Restore(args) => {
            restore::run(args, context, out).map_err(|error| args.name_topics(error))?
        }
        TopicsCommand::Describe { name, .. } => {
            let topic = target.topic_with_size_limits(name)?;
            let flags = target.server_settings(topic.logs.first().map_or(name, |log| &log.name))?;
            describe(&topic, flags, context, out)?
        }
        TopicsCommand::Create(ShapeArgs { name, partitions, settings, max_logs, .. }) => {
            let n_partitions = partitions.unwrap_or(1);
            let topic = target
                .create_topic(name, n_partitions, settings.change().settings(), *max_logs)
                .map_err(|failure| advise(failure, name))?;
            let partitions = counted(n_partitions.into(), "partition");
            let sentence = format!("created topic {name} with {partitions}");
            print_result(out, context.output, &sentence, &document(&topic))?;
        }
        TopicsCommand::Set { shape, dry_run: true, .. } => preview(&target, shape, context, out)?,
        TopicsCommand::Set { shape, yes, .. } => set(&target, shape, *yes, context, out)?,
        TopicsCommand::Delete { name, .. } => {
            target.delete_topic(name)?;
            let document = json!({"name": name.as_str(), "deleted": true});
            let sentence = format!("deleted topic {name}");
            target.place().print_result(out, context.output, &sentence, &document)?;
        }
    }
    Ok(Exit::Done)
}

/// Changes a topic, and says what that is going to remove.
fn set(
    target: &Target,
    ShapeArgs { name, partitions, settings, max_logs, .. }: &ShapeArgs,
    is_confirmed: bool,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let forecast =
        forecast::approve(target, &name.clone().into(), settings.change(), is_confirmed)?;
    // The change reports a topic that can't be found.
    let before = if partitions.is_some() { target.topic(name).ok() } else { None };
    let topic = target
        .configure_topic(name, *partitions, settings.change(), *max_logs)
        .map_err(|failure| advise(failure, name))?;

    let has_grown = before.is_some_and(|it| it.logs.len() < topic.logs.len());
    let is_compacted = topic.logs.iter().any(|log| log.settings.compact);
    if has_grown && is_compacted && topic.n_records() > 0 {
        context.note(MOVED_KEYS);
    }
    if context.is_json() {
        return Ok(forecast::print_with(&forecast, document(&topic), out)?);
    }
    print_list(&[topic], context, out)?;
    forecast::note(&forecast, context);
    Ok(())
}

/// Says what a change would remove.
fn preview(
    target: &Target,
    ShapeArgs { name, partitions, settings, .. }: &ShapeArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    if let Some(requested) = *partitions {
        let min = (target.topic(name)?.partitions().len() as u32).max(1);
        if !(min..=MAX_PARTITIONS).contains(&requested) {
            let error = CatalogError::BadPartitions { requested, min, max: MAX_PARTITIONS };
            return Err(LogError::from(error).into());
        }
    }
    forecast::preview(target, &name.clone().into(), settings.change(), context, out)
}

/// The number by which a topic is sorted. Topics with the same number stay in the order of their names.
fn sort_key(topic: &TopicSummary, order: TopicOrder) -> u64 {
    match order {
        TopicOrder::Name => 0,
        TopicOrder::Partitions => topic.partitions().len() as u64,
        TopicOrder::Records => topic.n_records(),
        TopicOrder::Size => topic.size_bytes(),
    }
}

/// Rejects a change that would do nothing, and a deletion without consent.
fn check(command: &TopicsCommand) -> Result<(), Failure> {
    match command {
        TopicsCommand::Set {
            shape: ShapeArgs { name, partitions: None, settings, .. }, ..
        } if settings.change() == Default::default() => {
            let hint = format!("such as `proglog topics set {name} --retain-age 7d`");
            Err(Failure::usage("neither --partitions nor a setting is given").hint(hint))
        }
        TopicsCommand::Delete { name, yes: false, .. } => {
            let loss = "removes the records and cursors of all its partitions for good";
            Err(Failure::usage(format!("deleting topic `{name}` {loss}"))
                .hint("add --yes to do it"))
        }
        _ => Ok(()),
    }
}

/// Adds the commands that get a hole out of the way.
fn advise(failure: Failure, topic: &LogName) -> Failure {
    let missing = || topic.partition(failure.fields.get("partition")?.as_i64()?.try_into().ok()?);
    match missing().filter(|_| failure.code == StableCode::TopicHasHole) {
        Some(log) => failure.hint(format!(
            "`proglog topics describe {topic}` shows them, and `proglog logs create {}` fills the hole",
            log.alone()
        )),
        None => failure,
    }
}

/// Prints a table, or one object for each topic.
fn print_list(topics: &[TopicSummary], context: &Context, out: &mut impl Write) -> io::Result<()> {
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
fn describe(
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
fn document(topic: &TopicSummary) -> Value {
    json!(TopicDocument::listed(topic, None))
}
