//! Metadata and FindCoordinator: which topics exist, and where the leader is.

use std::collections::BTreeSet;

use super::nodes::Nodes;
use super::produce::no_transactions;
use super::topics::apply;
use crate::log::{Catalog, LogName, LogSettings, TopicAction};
use crate::server::admission::Action;
use crate::server::kafka::call::{Call, Resource, partitions, topics};
use crate::server::kafka::protocol::error_code::{self as code, Failure};
use crate::server::kafka::protocol::writer::Writer;

/// Says that the operations which a caller may use aren't listed.
pub(super) const NO_OPERATIONS: i32 = i32::MIN;

/// `None` if this node can't reach a quorum. A client would keep asking it, whatever the error.
pub(super) async fn describe(
    call: &Call<'_>,
    names: Option<BTreeSet<String>>,
    may_create: bool,
    out: &mut Writer,
) -> Option<()> {
    let catalog = call.set.backend.read_barrier().await.ok()?;
    let mut described = Vec::new();
    match names {
        Some(names) => {
            for name in names {
                let n_partitions = count_or_create(call, &catalog, &name, may_create).await;
                described.push((name, n_partitions));
            }
        }
        None => {
            let visible = topics(&catalog).filter(|name| call.caller.may_see(name));
            described.extend(
                visible.map(|name| (name.to_string(), Ok(partitions(&catalog, name).len()))),
            );
        }
    }
    let nodes = Nodes::of(call);
    let leader = nodes.leader.unwrap_or(-1);
    let partition_error =
        if nodes.leader.is_some() { code::NONE } else { code::LEADER_NOT_AVAILABLE };
    let offline = &nodes.voters - &nodes.available_voters;
    out.throttle(3).array(nodes.addresses.keys(), |out, id| {
        nodes.write(out, Some(*id)).since(1, |rack| rack.nullable_string(None))
    });
    out.since(2, |out| out.string(&nodes.cluster_id)).since(1, |controller| controller.i32(leader));
    out.array(described, |out, (name, n_partitions)| {
        out.outcome(Resource::Topic(&name), &n_partitions)
            .string(&name)
            .since(1, |is_internal| is_internal.bool(false));
        out.array(0..n_partitions.unwrap_or(0), |out, index| {
            out.error(partition_error)
                .i32(index as i32)
                .i32(leader)
                .since(7, |epoch| epoch.i32(-1));
            out.array(&nodes.voters, |out, id| out.i32(*id))
                .array(&nodes.available_voters, |out, id| out.i32(*id));
            out.since(5, |out| out.array(&offline, |out, id| out.i32(*id)))
        });
        out.since(8, |out| out.i32(NO_OPERATIONS))
    });
    out.since(8, |out| out.i32(NO_OPERATIONS));
    Some(())
}

async fn count_or_create(
    call: &Call<'_>,
    catalog: &Catalog,
    name: &str,
    may_create: bool,
) -> Result<usize, Failure> {
    let topic = call.visible_topic(name)?;
    let unknown = code::UNKNOWN_TOPIC_OR_PARTITION;
    match partitions(catalog, &topic).len() {
        0 if !may_create => Err(unknown.unlogged()),
        0 if !call.broker.topics.auto_create => {
            Err(unknown.because("it isn't created, because of --no-kafka-auto-create"))
        }
        0 if !call.caller.may(&topic, Action::Produce) => {
            Err(unknown.because("creating it needs the permission `produce`"))
        }
        0 => create(call, &topic).await,
        n_partitions => Ok(n_partitions),
    }
}

async fn create(call: &Call<'_>, topic: &LogName) -> Result<usize, Failure> {
    let n_partitions = call.broker.topics.n_partitions.cast_unsigned();
    let action = TopicAction::Create { n_partitions, settings: LogSettings::default() };
    let Err(failure) = apply(call, topic, action, false).await else {
        return Ok(n_partitions as usize);
    };
    // After `LEADER_NOT_AVAILABLE` the client asks again: another one may have created the topic.
    Err(match failure.code {
        code::POLICY_VIOLATION => failure,
        code::TOPIC_ALREADY_EXISTS => code::LEADER_NOT_AVAILABLE.unlogged(),
        _ => Failure { code: code::LEADER_NOT_AVAILABLE, ..failure },
    })
}

pub(super) fn find_coordinator(call: &Call<'_>, key: &str, is_for_group: bool, out: &mut Writer) {
    let nodes = Nodes::of(call);
    let (resource, checked) = if is_for_group {
        (Resource::Group(key), call.check_group(key))
    } else {
        (Resource::TransactionalId(key), Err(no_transactions()))
    };
    let leader = checked.and_then(|()| nodes.leader.ok_or(code::COORDINATOR_NOT_AVAILABLE.into()));
    out.throttle(1).outcome(resource, &leader).since(1, |out| out.message(&leader));
    nodes.write(out, leader.ok());
}
