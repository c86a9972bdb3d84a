//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use std::collections::BTreeMap;

use super::nodes::Nodes;
use super::topics::apply;
use crate::log::{DefinitionChange, LogEntry, LogName, SettingsChange, TopicAction, TopicChange};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::kafka::failure::of_controller;
use crate::service::kafka_settings::topic_settings::{Config, DEFAULT};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::repeated;
use crate::wire::kafka::request::{ConfigChange, ConfigResource};
use crate::wire::kafka::writer::Writer;

/// The types of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Serves DescribeConfigs. The settings that are shown for a topic are those of its first partition.
pub(super) async fn describe(
    call: &Call<'_>,
    resources: Vec<ConfigResource<String>>,
    with_synonyms: bool,
    out: &mut Writer,
) {
    let catalog = call.catalog().await.map_err(of_controller);
    let nodes = Nodes::of(call);
    let table = nodes.topic_settings(call);
    // Ids are compared as text. If they were parsed, a request could name one broker as `1`, `01`, `001` and so on, and
    // get all settings each time.
    let brokers = Vec::from_iter(nodes.ids.iter().map(i32::to_string));

    let of_topic = |name: &str| {
        let catalog = catalog.as_ref().map_err(Failure::clone)?;
        let topic = call.topic(name, Need::SeeSettings)?;
        if catalog.is_restoring(&topic) {
            return Err(code::UNKNOWN_TOPIC_OR_PARTITION.because(code::BEING_RESTORED));
        }
        let log = catalog.get(&topic).map_err(|_| code::UNKNOWN_TOPIC_OR_PARTITION)?;
        Ok(table.of_log(log))
    };

    let resources = resources.into_iter().map(|it| ((it.kind, it.name), it.configs));
    out.throttle(0).array(BTreeMap::from_iter(resources), |out, ((kind, name), wanted)| {
        let configs = match kind {
            TOPIC => of_topic(&name),
            // The empty name stands for the defaults of all brokers.
            BROKER if name.is_empty() || brokers.contains(&name) => Ok(table.of_broker()),
            BROKER => Err(code::INVALID_REQUEST.because("no broker has this id")),
            _ => Err(code::INVALID_REQUEST.because("only topics and brokers have settings")),
        };

        write_result(out, (kind, &name), &configs);
        let mut configs = configs.unwrap_or_default();
        configs.retain(|config| wanted.is_empty() || wanted.iter().any(|it| it == config.name));
        configs.sort_by_key(|config| config.name);
        out.array(&configs, |out, config| write_config(out, config, with_synonyms))
    });
}

fn write_result<'a, T>(
    out: &'a mut Writer,
    (kind, name): (i8, &str),
    result: &Result<T, Failure>,
) -> &'a mut Writer {
    match kind {
        TOPIC => out.outcome(FailedResource::Topic(name), result),
        _ => out.outcome(name, result),
    };
    out.message(result).i8(kind).string(name)
}

fn write_config<'a>(out: &'a mut Writer, config: &Config, with_synonyms: bool) -> &'a mut Writer {
    let is_sensitive = false;
    out.string(config.name).string(&config.value).bool(config.is_read_only);
    out.i8(if out.version == 0 { (config.source == DEFAULT).into() } else { config.source });
    // The synonyms are the values that could apply, in the order of their precedence.
    let fallback = config.fallback.as_deref();
    let own = fallback.is_none_or(|fallback| fallback.source != config.source).then_some(config);
    let synonyms = Vec::from_iter(own.into_iter().chain(fallback).filter(|_| with_synonyms));
    out.bool(is_sensitive).since(1, |out| {
        out.array(synonyms, |out, it| out.string(it.name).string(&it.value).i8(it.source))
    });
    out.since(3, |out| out.i8(config.kind as i8).nullable_string(None))
}

async fn first_log(call: &Call<'_>, topic: &LogName) -> Result<LogEntry, Failure> {
    let catalog = call.catalog().await.map_err(of_controller)?;
    Ok(catalog.get(topic).map_err(|_| code::UNKNOWN_TOPIC_OR_PARTITION)?.clone())
}

/// Serves AlterConfigs and IncrementalAlterConfigs. Either all partitions of a topic are changed, or none. A resource
/// that the request names more than once gets a single rejection.
pub(super) async fn alter(
    call: &Call<'_>,
    resources: &[ConfigResource<ConfigChange>],
    is_incremental: bool,
    validate_only: bool,
    out: &mut Writer,
) {
    let table = Nodes::of(call).topic_settings(call);
    let keyed = resources.iter().map(|it| ((it.kind, &*it.name), &it.configs));
    let repeated = repeated(keyed.clone().map(|(key, _)| key));
    let resources = BTreeMap::from_iter(keyed);

    out.throttle(0).count(resources.len());
    for (key @ (kind, name), configs) in resources {
        let altered = async {
            if repeated.contains(&key) {
                return Err(code::INVALID_REQUEST.because("the request names the resource twice"));
            }
            if kind != TOPIC {
                let reason = "only the settings of topics can be changed: \
                              all others are command-line flags of the server";
                return Err(code::INVALID_REQUEST.because(reason));
            }

            let topic = call.existing_topic(name, Need::Configure)?;
            let own = first_log(call, &topic).await?;
            let accepted = match is_incremental {
                true => table.accept(configs, Some(&own))?,
                false => table.accept_over_defaults(configs, &own.definition)?,
            };

            let settings = accepted.settings;
            let action = TopicAction::Configure { n_partitions: None, settings };
            let definition = accepted.definition.clone();
            let only_checks = validate_only
                || (settings == SettingsChange::default()
                    && definition == DefinitionChange::default());
            let change = TopicChange { definition, ..TopicChange::new(&topic, action) };
            apply(call, change, only_checks).await?;
            if !only_checks {
                accepted.warn_if_capped(&topic);
            }
            Ok(())
        };

        let altered = altered.await;
        write_result(out, key, &altered).end();
    }
}
