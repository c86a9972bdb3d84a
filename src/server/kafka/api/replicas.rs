//! Replication factors, replica assignments, AlterPartitionReassignments and ListPartitionReassignments.
//!
//! Every node stores every partition. So of an assignment, a topic only remembers how many replicas it has, and
//! Metadata lists that many. Tools that compare the number with the one they asked for then see no difference.

use std::collections::{BTreeMap, BTreeSet};

use super::nodes::Nodes;
use super::topics::apply;
use crate::log::{DefinitionChange, LogName, SettingsChange, TopicAction, TopicChange};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, Resource, partition_entry};
use crate::server::kafka::failure::of_controller;
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::reader::Topics;
use crate::server::kafka::protocol::request::{NewTopic, Reassignment};
use crate::server::kafka::protocol::writer::Writer;

fn invalid(reason: impl Into<String>) -> Failure {
    code::INVALID_REPLICA_ASSIGNMENT.because(reason)
}

fn different_numbers() -> Failure {
    invalid("all partitions of a topic must have the same number of replicas")
}

/// Checks the replicas of one partition, and returns their number.
fn count(replicas: &[i32], nodes: &Nodes) -> Result<u16, Failure> {
    if let Some(id) = replicas.iter().find(|id| !nodes.ids.contains(id)) {
        return Err(invalid(format!("no broker has the id {id}")));
    }
    if replicas.is_empty() || BTreeSet::from_iter(replicas).len() < replicas.len() {
        return Err(invalid("a partition needs at least one replica, and each on another broker"));
    }
    Ok(replicas.len() as u16)
}

/// The number of partitions that CreateTopics asks for, and the replication factor. Either is `None` for the default.
pub(super) fn of_new_topic(
    new: &NewTopic,
    nodes: &Nodes,
) -> Result<(Option<i32>, Option<u16>), Failure> {
    if new.assignments.is_empty() {
        let n_partitions = (new.n_partitions != -1).then_some(new.n_partitions);
        return Ok((n_partitions, check_factor(new.n_replicas, nodes)?));
    }
    if (new.n_partitions, new.n_replicas) != (-1, -1) {
        return Err(code::INVALID_REQUEST.because(
            "with an assignment, the number of partitions and the replication factor must be -1",
        ));
    }
    let n_partitions = new.assignments.len() as i32;
    let indexes = BTreeSet::from_iter(new.assignments.iter().map(|(index, _)| *index));
    if !indexes.into_iter().eq(0..n_partitions) {
        return Err(invalid("the assignment must name each partition once, from 0 on"));
    }
    let counts = new.assignments.iter().map(|(_, replicas)| count(replicas, nodes));
    let counts = counts.collect::<Result<BTreeSet<_>, _>>()?;
    if counts.len() > 1 {
        return Err(different_numbers());
    }
    Ok((Some(n_partitions), counts.first().copied()))
}

fn check_factor(factor: i16, nodes: &Nodes) -> Result<Option<u16>, Failure> {
    let n_voters = nodes.voters.len();
    match factor {
        -1 => Ok(None),
        1.. if factor as usize <= n_voters => Ok(Some(factor.cast_unsigned())),
        _ => Err(code::INVALID_REPLICATION_FACTOR.because(format!(
            "the replication factor must be from 1 to {n_voters}, the number of voters; \
             every partition is stored on all of them"
        ))),
    }
}

/// Checks the assignment of CreatePartitions, if there is one. The topic keeps its replication factor.
pub(super) fn check_growth(new: &NewTopic, n_added: u32, nodes: &Nodes) -> Result<(), Failure> {
    let n_assigned = new.assignments.len();
    if n_assigned != 0 && n_assigned != n_added as usize {
        return Err(invalid(format!(
            "the request adds {n_added} partitions, but assigns {n_assigned}"
        )));
    }
    new.assignments.iter().try_for_each(|(_, replicas)| count(replicas, nodes).map(drop))
}

/// Serves AlterPartitionReassignments. No record has to move, so a reassignment is complete at once.
pub(super) async fn reassign(call: &Call<'_>, topics: Topics<Reassignment>, out: &mut Writer) {
    let mut by_name = BTreeMap::<String, Vec<Reassignment>>::new();
    for (name, partitions) in topics {
        by_name.entry(name).or_default().extend(partitions);
    }
    let nodes = Nodes::of(call);
    out.throttle(0).error(code::NONE).nullable_string(None).count(by_name.len());
    for (name, partitions) in by_name {
        let results = reassign_topic(call, &name, &partitions, &nodes).await;
        let results = results.unwrap_or_else(|failure| vec![Err(failure); partitions.len()]);
        out.string(&name).array(partitions.iter().zip(results), |out, ((index, _), result)| {
            out.i32(*index).outcome(Resource::Partition(&name, *index), &result).message(&result)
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
    let topic = call.existing_topic(name, Action::Admin)?;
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
pub(super) fn list_reassignments(out: &mut Writer) {
    out.throttle(0).error(code::NONE).nullable_string(None).count(0);
}
