//! CreateTopics, CreatePartitions and DeleteTopics.

use std::collections::BTreeSet;

use super::nodes::Nodes;
use super::replicas;
use super::topic_ids::{TopicIds, topic_id};
use crate::log::{
    Definition, DefinitionChange, LogName, LogSettings, MAX_PARTITIONS, SettingsChange,
    TopicAction, TopicChange,
};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource, partitions};
use crate::server::kafka::failure::of_controller;
use crate::service::audit::Event;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::repeated;
use crate::wire::kafka::request::{NewTopic, TopicRef};
use crate::wire::kafka::writer::Writer;

/// A topic that was created, or that could be created if the request only validates.
struct Created {
    topic: LogName,
    n_partitions: u32,
    settings: LogSettings,
    definition: Definition,
}

pub(super) async fn create(
    call: &Call<'_>,
    topics: Vec<NewTopic>,
    validate_only: bool,
    out: &mut Writer,
) {
    let results = handle_each(&topics, |new| create_one(call, new, validate_only)).await;
    let has_created = !validate_only && results.iter().any(|(_, result)| result.is_ok());
    // The topics exist now, so a failure here only leaves their ids out.
    let catalog = if has_created { call.set.backend.read_barrier().await.ok() } else { None };

    let nodes = Nodes::of(call);
    let table = nodes.topic_settings(call);
    out.throttle(2).values(results, |out, (name, result)| {
        let created = result.as_ref().ok();
        let log = created.and_then(|created| catalog.as_ref()?.get(&created.topic).ok());
        out.string(name).since(7, |out| out.uuid(log.map_or(0, topic_id)));
        out.outcome(FailedResource::Topic(name), &result).message(&result);

        // As in Kafka, the right to create a topic doesn't include seeing its settings. The tagged field 0 says so.
        let is_hidden = |it: &Created| !call.caller.may(&it.topic, Need::SeeSettings);
        if out.version >= 5 && created.is_some_and(is_hidden) {
            out.i32(-1).i16(-1).count(0);
            return out.end_with_tagged_error(0, code::TOPIC_AUTHORIZATION_FAILED);
        }
        out.since(5, |out| {
            let Some(created) = created else { return out.i32(-1).i16(-1).count(0) };
            // A leader of 0.1.9 leaves the definition out until it has heard from all members.
            let definition = log.map_or(&created.definition, |log| &log.definition);
            let n_replicas = nodes.replicas(definition.n_replicas).len();
            out.i32(created.n_partitions.cast_signed()).i16(n_replicas as i16);
            out.array(table.of_topic(created.settings, definition), |out, config| {
                let is_sensitive = false;
                out.string(config.name).string(&config.value).bool(config.is_read_only);
                out.i8(config.source).bool(is_sensitive)
            })
        });
        out.end()
    });
}

/// Calls `handle` for each topic of CreateTopics or CreatePartitions. A topic that the request names more than once
/// isn't handled, and gets a single rejection.
async fn handle_each<'a, T, F: Future<Output = Result<T, Failure>>>(
    topics: &'a [NewTopic],
    handle: impl Fn(&'a NewTopic) -> F,
) -> Vec<(&'a str, Result<T, Failure>)> {
    let repeated = repeated(topics.iter().map(|new| &*new.name));
    let rejection = code::INVALID_REQUEST.because("the request names the topic twice");
    let mut results = Vec::from_iter(repeated.iter().map(|name| (*name, Err(rejection.clone()))));
    for new in topics {
        if !repeated.contains(&*new.name) {
            results.push((&new.name, handle(new).await));
        }
    }
    results
}

async fn create_one(
    call: &Call<'_>,
    new: &NewTopic,
    validate_only: bool,
) -> Result<Created, Failure> {
    let topic = call.topic(&new.name, Need::CreateTopic)?;
    let catalog = call.catalog().await.map_err(of_controller)?;
    // As in Kafka, this is checked before the other arguments. Programs that create their topics at each start ignore
    // only this error.
    if catalog.get(&topic).is_ok() {
        return Err(code::TOPIC_ALREADY_EXISTS.because(format!("topic {topic} exists already")));
    }
    let nodes = Nodes::of(call);
    let (n_partitions, n_replicas) = replicas::of_new_topic(new, &nodes)?;
    let n_partitions =
        check_partitions(n_partitions.unwrap_or(call.broker.topics.n_partitions), 0)?;
    let accepted = nodes.topic_settings(call).accept(&new.configs, None)?;
    let settings = accepted.settings.settings();
    let mut change = TopicChange::new(&topic, TopicAction::Create { n_partitions, settings });
    change.definition = DefinitionChange { n_replicas, ..accepted.definition.clone() };
    let definition = Definition::default().changed(&change.definition);
    apply(call, change, validate_only).await?;
    if !validate_only {
        accepted.warn_if_capped(&topic);
    }
    Ok(Created { topic, n_partitions, settings, definition })
}

fn check_partitions(n_partitions: i32, n_existing: u32) -> Result<u32, Failure> {
    let is_valid = |number: &u32| (n_existing + 1..=MAX_PARTITIONS).contains(number);
    u32::try_from(n_partitions).ok().filter(is_valid).ok_or_else(|| {
        let message = match n_existing {
            0 => format!("the number of partitions must be from 1 to {MAX_PARTITIONS}"),
            _ => format!(
                "the topic has {n_existing} partitions: the new number must be greater, \
                 and at most {MAX_PARTITIONS}"
            ),
        };
        code::INVALID_PARTITIONS.because(message)
    })
}

pub(super) async fn grow(
    call: &Call<'_>,
    topics: Vec<NewTopic>,
    validate_only: bool,
    out: &mut Writer,
) {
    let results = handle_each(&topics, |new| grow_one(call, new, validate_only)).await;
    out.throttle(0).array(results, |out, (name, result)| {
        out.string(name).outcome(FailedResource::Topic(name), &result).message(&result)
    });
}

async fn grow_one(call: &Call<'_>, new: &NewTopic, validate_only: bool) -> Result<(), Failure> {
    let topic = call.existing_topic(&new.name, Need::Grow)?;
    let catalog = call.catalog().await.map_err(of_controller)?;
    catalog.get(&topic).map_err(|_| code::UNKNOWN_TOPIC_OR_PARTITION)?;
    let n_existing = partitions(&catalog, &topic).len() as u32;
    let n_partitions = check_partitions(new.n_partitions, n_existing)?;
    replicas::check_growth(new, n_partitions - n_existing, &Nodes::of(call))?;
    let n_partitions = Some(n_partitions);
    let action = TopicAction::Configure { n_partitions, settings: SettingsChange::default() };
    apply(call, TopicChange::new(&topic, action), validate_only).await
}

/// Changes a topic, or only checks that it could.
pub(super) async fn apply(
    call: &Call<'_>,
    change: TopicChange,
    validate_only: bool,
) -> Result<(), Failure> {
    let changed = if validate_only {
        let catalog = call.catalog().await.map_err(of_controller)?;
        call.set.check_topic_change(&catalog, &change)
    } else {
        call.actor().record(Event::of_topic_change(&change), call.set.change_topic(change)).await
    };
    changed.map_err(of_controller)
}

/// Serves DeleteTopics. A log's cursors are deleted with it, so a topic that is created again has no offsets.
pub(super) async fn delete(call: &Call<'_>, topics: BTreeSet<TopicRef>, out: &mut Writer) {
    let catalog = call.catalog().await.map_err(of_controller);
    let ids = catalog.as_deref().map(TopicIds::new);
    out.throttle(0).count(topics.len());
    for topic in topics {
        let is_known =
            |log: &LogName| call.caller.may_see(log) || call.caller.may(log, Need::DeleteTopic);
        let by_id = (topic.id != 0)
            .then(|| ids.as_ref().map_err(|it| (*it).clone())?.find_if(&topic, is_known));
        let found = by_id.as_ref().and_then(|found| found.as_ref().ok());
        let name = found.map_or(&*topic.name, |log| log.name.as_str());
        let deleted = async {
            let id = by_id.clone().transpose()?.map(|log| log.id);
            let topic = call.existing_topic(name, Need::DeleteTopic)?;
            call.check_deletion(&topic)?;
            apply(call, TopicChange { id, ..TopicChange::new(&topic, TopicAction::Delete) }, false)
                .await
        };
        let deleted = deleted.await;
        let first_partition = || catalog.as_ref().ok()?.get(&LogName::new(name).ok()?).ok();
        let id = first_partition().filter(|_| deleted.is_ok()).map_or(topic.id, topic_id);
        out.nullable_string((!name.is_empty() || id == 0).then_some(name));
        out.since(6, |out| out.uuid(id)).outcome(FailedResource::Topic(name), &deleted);
        out.since(5, |out| out.message(&deleted)).end();
    }
}
