//! CreateTopics, CreatePartitions, DeleteTopics and DeleteRecords.
//!
//! A topic has the partitions up to the first one whose log is missing. So new partitions appear at once, because the
//! first of them is created last. A deletion begins with the last partition. Either can be repeated if it is
//! interrupted. Only DeleteTopics deletes a log: one that seems left over may belong to a concurrent request.

use std::collections::BTreeSet;
use std::ops::Range;

use super::configs::to_settings;
use super::nodes::Nodes;
use crate::log::{Catalog, LogEntry, LogName, LogSettings, Offset};
use crate::server::admission::Action;
use crate::server::kafka::broker::MAX_PARTITIONS;
use crate::server::kafka::call::{Call, Resource, partition_entry, partitions};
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
    apply: impl Fn(&'a NewTopic) -> F,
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
        write(&new.name, apply(new).await);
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
    check_partitions(new, n_partitions, 0)?;
    if new.n_replicas != -1 && !(1..=nodes.voters.len()).contains(&(new.n_replicas as usize)) {
        let message =
            format!("every partition is on all voters, of which there are {}", nodes.voters.len());
        return Err(code::INVALID_REPLICATION_FACTOR.because(message));
    }
    let settings = to_settings(&new.configs, &nodes)?;
    add_partitions(call, &catalog, &topic, (0..n_partitions, settings), validate_only).await
}

fn check_partitions(new: &NewTopic, n_partitions: i32, n_existing: i32) -> Result<(), Failure> {
    if new.has_assignments {
        return Err(code::INVALID_REPLICA_ASSIGNMENT
            .because("every partition is on all nodes: leave out the assignment"));
    }
    if n_partitions <= n_existing || n_partitions > MAX_PARTITIONS {
        let message =
            format!("the topic has {n_existing} partitions: ask for more, up to {MAX_PARTITIONS}");
        return Err(code::INVALID_PARTITIONS.because(message));
    }
    Ok(())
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
    let logs = partitions(&catalog, &topic);
    let settings = logs.first().ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?.settings;
    check_partitions(new, new.n_partitions, logs.len() as i32)?;
    let indexes = logs.len() as i32..new.n_partitions;
    add_partitions(call, &catalog, &topic, (indexes, settings), validate_only).await
}

/// Creates the logs with these indexes, of which the first doesn't exist.
pub(super) async fn add_partitions(
    call: &Call<'_>,
    catalog: &Catalog,
    topic: &LogName,
    (indexes, settings): (Range<i32>, LogSettings),
    validate_only: bool,
) -> Result<(), Failure> {
    // An interrupted or a concurrent request may have created some.
    let existing =
        Vec::from_iter(indexes.clone().filter_map(|index| partition_entry(catalog, topic, index)));
    for log in &existing {
        let handle = call.set.handle(&log.name, Some(log.id)).await.map_err(of_controller)?;
        if log.settings != settings || handle.info().next > Offset(0) {
            return Err(conflict(log));
        }
    }
    if let Some(beyond) = partition_entry(catalog, topic, indexes.end) {
        return Err(conflict(beyond));
    }
    let max = call.broker.topics.max_logs;
    if catalog.n_named() + (indexes.len() - existing.len()) as u64 > max {
        let message = format!("each partition is a log, and --max-logs allows {max} in all");
        return Err(code::POLICY_VIOLATION.because(message));
    }
    if validate_only {
        return Ok(());
    }
    let names: Option<Vec<_>> = indexes.map(|index| topic.partition(index)).collect();
    let (first, others) = names
        .as_deref()
        .and_then(<[_]>::split_first)
        .ok_or(code::INVALID_PARTITIONS.because("the default log has one partition"))?;
    call.set.create_missing(others, settings).await.map_err(of_controller)?;
    call.set.create(first, settings).await.map(drop).map_err(of_controller)
}

/// The failure for a log that would become a partition, but isn't what the request asks for.
fn conflict(LogEntry { name, .. }: &LogEntry) -> Failure {
    code::INVALID_PARTITIONS.because(format!(
        "log {name} exists, though a partition before it is missing: repeat the request that created it, delete the \
         topic, or run `proglog logs delete {name} --yes`"
    ))
}

/// The cursors of a log go with it, so a topic that is created again has no offsets.
pub(super) async fn delete(call: &Call<'_>, names: BTreeSet<String>, out: &mut Writer) {
    out.throttle(0).count(names.len());
    for name in names {
        let deleted = async {
            let topic = call.existing_topic(&name, Action::Admin)?;
            let catalog = call.set.backend.read_barrier().await.map_err(of_controller)?;
            let mut logs = Vec::from_iter(catalog.logs_of_topic(&topic));
            logs.first().ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
            // Sort by partition index: the catalog sorts by name, which puts `~10` before `~2`.
            logs.sort_by_key(|log| log.name.as_str().len());
            let logs = Vec::from_iter(logs.iter().rev().map(|log| (log.name.clone(), log.id)));
            // The lowest partition goes only after all others, so that a failure leaves the topic visible.
            let (others, lowest) = logs.split_at(logs.len() - 1);
            call.set.delete_all(others).await.map_err(of_controller)?;
            call.set.delete_all(lowest).await.map_err(of_controller)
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
