//! Checks the replication factors and replica assignments in requests.
//!
//! Every node stores every partition. So of an assignment, a topic only remembers how many replicas it has, and
//! Metadata lists that many. Tools that compare the number with the one they asked for then see no difference.
//! The leader is listed first, and only voters are listed. A topic without a factor lists all voters.

use std::collections::BTreeSet;

use super::nodes::Nodes;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::NewTopic;

fn invalid(reason: impl Into<String>) -> Failure {
    code::INVALID_REPLICA_ASSIGNMENT.because(reason)
}

pub(super) fn different_numbers() -> Failure {
    invalid("all partitions of a topic must have the same number of replicas")
}

/// Checks the replicas of one partition, and returns their number.
pub(super) fn count(replicas: &[i32], nodes: &Nodes) -> Result<u16, Failure> {
    if let Some(id) = replicas.iter().find(|id| !nodes.ids.contains(id)) {
        return Err(invalid(format!("no broker has the id {id}")));
    }
    if replicas.is_empty() || BTreeSet::from_iter(replicas).len() < replicas.len() {
        return Err(invalid("a partition needs at least one replica, and each on another broker"));
    }
    let n_voters = nodes.voters.len();
    if replicas.len() > n_voters {
        return Err(invalid(format!("only {n_voters} nodes vote, and count as replicas")));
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
