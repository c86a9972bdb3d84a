//! CreateTopics, CreatePartitions, DeleteTopics and DeleteRecords.

use std::collections::BTreeSet;

use super::configs::to_settings;
use super::nodes::Nodes;
use crate::log::{LogName, MAX_PARTITIONS, Offset, SettingsChange, TopicAction, TopicChange};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, Resource, partitions};
use crate::server::kafka::failure::of_controller;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::reader::{Topics, repeated};
use crate::server::kafka::protocol::request::NewTopic;
use crate::server::kafka::protocol::writer::Writer;

pub(super) async fn create(
    call: &Call<'_>,
    topics: Vec<NewTopic>,
    validate_only: bool,
    out: &mut Writer,
) {
    respond_to_each(&topics, out, |new| create_one(call, new, validate_only)).await;
}

/// Responds to CreateTopics or CreatePartitions. A topic that is named twice gets one response, a rejection.
async fn respond_to_each<'a, F: Future<Output = Result<(), Failure>>>(
    topics: &'a [NewTopic],
    out: &mut Writer,
    handle: impl Fn(&'a NewTopic) -> F,
) {
    let repeated = repeated(topics.iter().map(|new| &new.name));
    let others = Vec::from_iter(topics.iter().filter(|new| !repeated.contains(&new.name)));
    out.throttle(0).count(repeated.len() + others.len());
    let mut write = |name: &str, result: Result<(), Failure>| {
        out.string(name).outcome(Resource::Topic(name), &result).message(&result);
    };
    for name in repeated {
        write(name, Err(code::INVALID_REQUEST.because("the request names the topic twice")));
    }
    for new in others {
        write(&new.name, handle(new).await);
    }
}

async fn create_one(call: &Call<'_>, new: &NewTopic, validate_only: bool) -> Result<(), Failure> {
    let topic = call.topic(&new.name, Action::Admin)?;
    let catalog = call.set.backend.read_barrier().await.map_err(of_controller)?;
    // Checked first, as in Kafka: programs that create their topics at each start ignore only this error.
    if catalog.get(&topic).is_ok() {
        return Err(code::TOPIC_ALREADY_EXISTS.because(format!("topic {topic} exists already")));
    }
    let nodes = Nodes::of(call);
    let n_partitions =
        if new.n_partitions == -1 { call.broker.topics.n_partitions } else { new.n_partitions };
    let n_partitions = check_partitions(new, n_partitions, 0)?;
    if new.n_replicas != -1 && !(1..=nodes.voters.len()).contains(&(new.n_replicas as usize)) {
        let message =
            format!("every partition is on all voters, of which there are {}", nodes.voters.len());
        return Err(code::INVALID_REPLICATION_FACTOR.because(message));
    }
    let settings = to_settings(&new.configs, &nodes)?;
    apply(call, &topic, TopicAction::Create { n_partitions, settings }, validate_only).await
}

fn check_partitions(new: &NewTopic, n_partitions: i32, n_existing: u32) -> Result<u32, Failure> {
    if new.has_assignments {
        return Err(code::INVALID_REPLICA_ASSIGNMENT
            .because("every partition is on all nodes: leave out the assignment"));
    }
    let is_valid = |number: &u32| (n_existing + 1..=MAX_PARTITIONS).contains(number);
    u32::try_from(n_partitions).ok().filter(is_valid).ok_or_else(|| {
        let message =
            format!("the topic has {n_existing} partitions: ask for more, up to {MAX_PARTITIONS}");
        code::INVALID_PARTITIONS.because(message)
    })
}

pub(super) async fn grow(
    call: &Call<'_>,
    topics: Vec<NewTopic>,
    validate_only: bool,
    out: &mut Writer,
) {
    respond_to_each(&topics, out, |new| grow_one(call, new, validate_only)).await;
}

async fn grow_one(call: &Call<'_>, new: &NewTopic, validate_only: bool) -> Result<(), Failure> {
    let topic = call.existing_topic(&new.name, Action::Admin)?;
    let catalog = call.set.backend.read_barrier().await.map_err(of_controller)?;
    catalog.get(&topic).map_err(|_| code::UNKNOWN_TOPIC_OR_PARTITION)?;
    let n_existing = partitions(&catalog, &topic).len() as u32;
    let n_partitions = Some(check_partitions(new, new.n_partitions, n_existing)?);
    let action = TopicAction::Configure { n_partitions, settings: SettingsChange::default() };
    apply(call, &topic, action, validate_only).await
}

/// Changes a topic, or only checks that it could.
pub(super) async fn apply(
    call: &Call<'_>,
    topic: &LogName,
    action: TopicAction,
    validate_only: bool,
) -> Result<(), Failure> {
    let change = TopicChange::new(topic, action);
    if validate_only {
        return call.set.check_topic_change(&change).await.map_err(of_controller);
    }
    call.set.change_topic(change).await.map_err(of_controller)
}

/// The cursors of a log go with it, so a topic that is created again has no offsets.
pub(super) async fn delete(call: &Call<'_>, names: BTreeSet<String>, out: &mut Writer) {
    out.throttle(0).count(names.len());
    for name in names {
        let deleted = async {
            let topic = call.existing_topic(&name, Action::Admin)?;
            apply(call, &topic, TopicAction::Delete, false).await
        };
        let deleted = deleted.await;
        out.string(&name).outcome(Resource::Topic(&name), &deleted);
    }
}

/// Only whole segments are removed, so the response has the lowest offset that is really kept.
pub(super) async fn delete_records(call: &Call<'_>, topics: Topics<(i32, i64)>, out: &mut Writer) {
    out.throttle(0).count(topics.len());
    for (name, partitions) in topics {
        let topic = call.led_topic(&name, Action::Admin);
        out.string(&name).count(partitions.len());
        for (index, offset) in partitions {
            let lowest = async {
                let log = call.partition(&topic, index).await?;
                let before = match offset {
                    -1 => log.latest_info().await?.next,
                    _ => Offset(u64::try_from(offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?),
                };
                Ok::<_, Failure>(log.truncate_before(before).await?.0.cast_signed())
            };
            let lowest = lowest.await;
            out.i32(index)
                .i64(*lowest.as_ref().unwrap_or(&-1))
                .outcome(Resource::Partition(&name, index), &lowest);
        }
    }
}
