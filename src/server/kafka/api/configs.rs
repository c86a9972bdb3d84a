//! The settings of a topic under Kafka's names: what CreateTopics accepts, and what DescribeConfigs shows.

use std::collections::BTreeMap;

use super::nodes::Nodes;
use crate::log::{Catalog, LogSettings};
use crate::server::kafka::call::{Call, Resource};
use crate::server::kafka::failure::of_controller;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::writer::Writer;

/// The settings of a log, in the order of their fields: their names for a topic, and for a broker.
const NAMES: [[&str; 2]; 4] = [
    ["retention.ms", "log.retention.ms"],
    ["retention.bytes", "log.retention.bytes"],
    ["segment.bytes", "log.segment.bytes"],
    ["max.message.bytes", "message.max.bytes"],
];

/// The settings that can't be changed, with the values that say what the server does. The first one is shown.
const FIXED: [(&str, &[&str]); 4] = [
    ("cleanup.policy", &["delete"]),
    ("compression.type", &["uncompressed", "producer"]),
    ("message.timestamp.type", &["CreateTime"]),
    ("unclean.leader.election.enable", &["false"]),
];

const MIN_IN_SYNC: &str = "min.insync.replicas";

/// The types of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// The sources of a value.
const SET_FOR_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

/// A setting's name, its value and its source.
type Config = (&'static str, String, i8);

fn quorum(nodes: &Nodes) -> usize {
    nodes.voters.len() / 2 + 1
}

/// Rejects any setting that wouldn't be honoured.
pub(super) fn to_settings(
    configs: &[(String, Option<String>)],
    nodes: &Nodes,
) -> Result<LogSettings, Failure> {
    let mut numbers = [None; 4];
    for (name, value) in
        configs.iter().filter_map(|(name, value)| Some((&**name, value.as_deref()?.trim())))
    {
        let reject = |reason: &str| {
            code::INVALID_CONFIG.because(format!("{name}={value} isn't supported: {reason}"))
        };
        if let Some(position) = NAMES.iter().position(|[known, _]| *known == name) {
            let unlimited = (value == "-1" && name.starts_with("retention")).then_some(u64::MAX);
            numbers[position] = Some(
                unlimited.or(value.parse().ok()).ok_or_else(|| reject("use a positive number"))?,
            );
        } else if let Some((_, values)) = FIXED.iter().find(|(known, _)| *known == name) {
            let reason =
                if value.contains("compact") { "proglog has no compaction; use " } else { "use " };
            values
                .contains(&value)
                .then_some(())
                .ok_or_else(|| reject(&[reason, values[0]].concat()))?;
        } else if name == MIN_IN_SYNC {
            let is_honoured = value.parse().is_ok_and(|count: usize| count <= quorum(nodes));
            is_honoured
                .then_some(())
                .ok_or_else(|| reject(&format!("an append waits for {} nodes", quorum(nodes))))?;
        } else {
            return Err(reject(&format!(
                "proglog has only {}",
                NAMES.map(|[name, _]| name).join(", ")
            )));
        }
    }
    let settings = LogSettings::from_numbers(numbers);
    settings.validate().map_err(|error| code::INVALID_CONFIG.because(error.to_string()))?;
    Ok(settings)
}

pub(super) async fn describe(
    call: &Call<'_>,
    resources: Vec<(i8, String, Vec<String>)>,
    out: &mut Writer,
) {
    let catalog = call.set.backend.read_barrier().await.map_err(of_controller);
    let nodes = Nodes::of(call);
    let resources = BTreeMap::from_iter(
        resources.into_iter().map(|(kind, name, wanted)| ((kind, name), wanted)),
    );
    out.throttle(0).array(resources, |out, ((kind, name), wanted)| {
        let configs = match kind {
            TOPIC => catalog.clone().and_then(|catalog| of_topic(call, &catalog, &name, &nodes)),
            BROKER => Ok(of_broker(call, &nodes)),
            _ => Err(code::INVALID_REQUEST.because("only topics and brokers have settings")),
        };
        match kind {
            TOPIC => out.outcome(Resource::Topic(&name), &configs),
            _ => out.outcome(&name, &configs),
        };
        out.message(&configs).i8(kind).string(&name);
        let mut configs = configs.unwrap_or_default();
        configs
            .retain(|(name, ..)| wanted.is_empty() || wanted.iter().any(|wanted| wanted == name));
        out.array(configs, |out, (name, value, source)| {
            let is_read_only = true;
            let is_sensitive = false;
            out.string(name).string(&value).bool(is_read_only);
            out.i8(if out.version == 0 { (source == DEFAULT).into() } else { source });
            out.bool(is_sensitive).since(1, |synonyms| synonyms.count(0))
        })
    });
}

/// The settings of a log, by the names in this column of [`NAMES`].
fn of_log(call: &Call<'_>, own: LogSettings, column: usize) -> Vec<Config> {
    let values = own.to_numbers().into_iter().zip(call.broker.topics.settings.to_numbers());
    let config = |(names, (own, default)): ([&'static str; 2], (Option<u64>, Option<u64>))| {
        let value = own.or(default).and_then(|value| i64::try_from(value).ok()).unwrap_or(-1);
        (names[column], value.to_string(), if own.is_some() { SET_FOR_TOPIC } else { DEFAULT })
    };
    NAMES.into_iter().zip(values).map(config).collect()
}

/// A topic shows the settings of its first partition.
fn of_topic(
    call: &Call<'_>,
    catalog: &Catalog,
    name: &str,
    nodes: &Nodes,
) -> Result<Vec<Config>, Failure> {
    let topic = call.visible_topic(name)?;
    let mut configs = of_log(
        call,
        catalog.get(&topic).map_err(|_| code::UNKNOWN_TOPIC_OR_PARTITION)?.settings,
        0,
    );
    configs.extend(FIXED.map(|(name, values)| (name, values[0].to_owned(), DEFAULT)));
    configs.push((MIN_IN_SYNC, quorum(nodes).to_string(), DEFAULT));
    Ok(configs)
}

fn of_broker(call: &Call<'_>, nodes: &Nodes) -> Vec<Config> {
    let mut configs = of_log(call, LogSettings::default(), 1);
    let topics = call.broker.topics;
    configs.extend([
        ("num.partitions", topics.n_partitions.to_string(), DEFAULT),
        ("auto.create.topics.enable", topics.auto_create.to_string(), DEFAULT),
        ("default.replication.factor", nodes.voters.len().to_string(), DEFAULT),
        (MIN_IN_SYNC, quorum(nodes).to_string(), DEFAULT),
    ]);
    configs
}
