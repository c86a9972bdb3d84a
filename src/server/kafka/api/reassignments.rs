//! AlterPartitionReassignments and ListPartitionReassignments. A reassignment changes only the replication factor.

use std::collections::{BTreeMap, BTreeSet};

use super::nodes::Nodes;
use super::replicas::{count, different_numbers};
use super::topics::apply;
use crate::log::{DefinitionChange, LogName, SettingsChange, TopicAction, TopicChange};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource, partition_entry};
use crate::server::kafka::failure::of_controller;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::Reassignment;
use crate::wire::kafka::writer::Writer;

/// Serves AlterPartitionReassignments. No record has to move, so a reassignment is complete at once.
pub(super) async fn reassign(call: &Call<'_>, topics: Topics<Reassignment>, out: &mut Writer) {
    let mut by_name = BTreeMap::<String, Vec<Reassignment>>::new();
    for (name, partitions) in topics {
        by_name.entry(name).or_default().extend(partitions);
    }
    let nodes = Nodes::of(call);
    let mut outcomes = Vec::with_capacity(by_name.len());
    for (name, partitions) in &by_name {
        outcomes.push(reassign_topic(call, name, partitions, &nodes).await);
    }
    // Java's client looks for the controller again only if the whole response has this code.
    let mut codes = outcomes.iter().filter_map(|outcome| Some(outcome.as_ref().err()?.code));
    let error = codes.find(|error| *error == code::NOT_CONTROLLER).unwrap_or(code::NONE);
    out.throttle(0).error(error).nullable_string(None).count(by_name.len());
    for ((name, partitions), results) in by_name.into_iter().zip(outcomes) {
        let results = results.unwrap_or_else(|failure| vec![Err(failure); partitions.len()]);
        out.string(&name).array(partitions.iter().zip(results), |out, ((index, _), result)| {
            out.i32(*index)
                .outcome(FailedResource::Partition(&name, *index), &result)
                .message(&result)
        });
        out.end();
    }
}

/// Gives a topic the number of replicas that its valid reassignments have. Returns the result of each partition.
async fn reassign_topic(
    call: &Call<'_>,
    name: &str,
    partitions: &[Reassignment],
    nodes: &Nodes,
) -> Result<Vec<Result<u16, Failure>>, Failure> {
    let topic = call.existing_topic(name, Need::Reassign)?;
    let catalog = call.catalog().await.map_err(of_controller)?;
    let check = |(index, replicas): &Reassignment| {
        partition_entry(&catalog, &topic, *index).ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
        count(replicas.as_deref().ok_or(code::NO_REASSIGNMENT_IN_PROGRESS)?, nodes)
    };
    let results = Vec::from_iter(partitions.iter().map(check));
    let counts = BTreeSet::from_iter(results.iter().flatten().copied());
    if counts.len() > 1 {
        return Err(different_numbers());
    }
    if let Some(n_replicas) = counts.first() {
        set_factor(call, &topic, *n_replicas).await?;
    }
    Ok(results)
}

async fn set_factor(call: &Call<'_>, topic: &LogName, n_replicas: u16) -> Result<(), Failure> {
    let action = TopicAction::Configure { n_partitions: None, settings: SettingsChange::default() };
    let mut change = TopicChange::new(topic, action);
    let n_replicas = Some(n_replicas);
    change.definition = DefinitionChange { n_replicas, is_required: true, ..Default::default() };
    apply(call, change, false).await
}

/// Serves ListPartitionReassignments. None is ever in progress.
pub(super) fn list(out: &mut Writer) {
    out.throttle(0).error(code::NONE).nullable_string(None).count(0);
}
