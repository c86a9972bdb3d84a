//! Metadata and FindCoordinator: which topics exist, and where the leader is.

use std::collections::BTreeSet;

use super::nodes::Nodes;
use super::operations::{self, NO_OPERATIONS};
use super::topic_ids::{TopicIds, topic_id};
use super::topics::apply;
use crate::log::{Catalog, LogName, LogSettings, TopicAction, TopicChange};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource, partitions, topics};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::{TopicRef, WantedOperations};
use crate::wire::kafka::writer::Writer;

/// A topic of a response.
struct Described {
    name: String,
    /// The topic's id, or 0 if it isn't known.
    id: u128,
    n_partitions: Result<usize, Failure>,
    /// The replication factor that was asked for, if any.
    n_replicas: Option<u16>,
}

impl Described {
    /// `None` if the topic doesn't exist.
    fn of(catalog: &Catalog, topic: &LogName) -> Option<Described> {
        let logs = partitions(catalog, topic);
        let id = topic_id(logs.first()?);
        let n_replicas = logs[0].definition.n_replicas;
        Some(Described { name: topic.to_string(), id, n_partitions: Ok(logs.len()), n_replicas })
    }
}

/// A topic that a request has named.
enum NamedTopic {
    Existing(Described),
    Created(LogName),
}

/// Serves Metadata. Returns `None` if this node can't reach a quorum, which closes the connection. After any error
/// code, the client would keep asking this node instead of another one.
pub(super) async fn describe(
    call: &Call<'_>,
    wanted: Option<BTreeSet<TopicRef>>,
    may_create: bool,
    listed: WantedOperations,
    out: &mut Writer,
) -> Option<()> {
    let catalog = call.catalog().await.ok()?;
    let described = match wanted {
        Some(wanted) => describe_named(call, &catalog, wanted, may_create).await,
        None => {
            let visible = topics(&catalog).filter(|name| call.caller.may_see(name));
            visible.filter_map(|name| Described::of(&catalog, name)).collect()
        }
    };

    let mut nodes = Nodes::of(call);
    // A single response without a node makes librdkafka drop its connection to it. But it keeps that node as a group's
    // coordinator, and then waits for it for good: https://github.com/confluentinc/librdkafka/issues/5511
    if call.forgets_brokers {
        nodes.include_unavailable();
    }
    let leader = nodes.leader.unwrap_or(-1);
    let partition_error =
        if nodes.leader.is_some() { code::NONE } else { code::LEADER_NOT_AVAILABLE };

    nodes.write_all(out.throttle(3), 1);
    out.since(2, |out| out.string(&nodes.cluster_id)).since(1, |controller| controller.i32(leader));

    out.array(described, |out, Described { name, id, n_partitions, n_replicas }| {
        let replicas = nodes.replicas(n_replicas);
        let (in_sync, offline): (Vec<i32>, Vec<i32>) =
            replicas.iter().partition(|id| nodes.available_voters.contains(id));
        let has_name = !name.is_empty() || id == 0 || out.version < 12;
        out.outcome(FailedResource::Topic(&name), &n_partitions)
            .nullable_string(has_name.then_some(&name))
            .since(10, |out| out.uuid(id))
            .since(1, |is_internal| is_internal.bool(false));
        out.array(0..n_partitions.unwrap_or(0), |out, index| {
            out.error(partition_error)
                .i32(index as i32)
                .i32(leader)
                .since(7, |epoch| epoch.i32(-1));
            out.values(&replicas, |out, id| out.i32(*id)).values(&in_sync, |out, id| out.i32(*id));
            out.since(5, |out| out.values(&offline, |out, id| out.i32(*id)))
        });
        out.since(8, |out| {
            out.i32(if listed.of_topics {
                operations::of_topic(call, &name)
            } else {
                NO_OPERATIONS
            })
        })
    });

    if (8..=10).contains(&out.version) {
        out.i32(if listed.of_cluster { operations::of_cluster(call) } else { NO_OPERATIONS });
    }
    Some(())
}

async fn describe_named(
    call: &Call<'_>,
    catalog: &Catalog,
    wanted: BTreeSet<TopicRef>,
    may_create: bool,
) -> Vec<Described> {
    let ids = TopicIds::new(catalog);
    let mut results = Vec::new();
    for topic in wanted {
        let found = match topic.id {
            0 => find_or_create(call, catalog, &topic.name, may_create).await,
            _ => ids
                .find(call, &topic)
                .and_then(|log| existing(catalog, &log.name))
                .map(NamedTopic::Existing),
        };
        results.push((topic, found));
    }

    let has_created = results.iter().any(|(_, found)| matches!(found, Ok(NamedTopic::Created(_))));
    let after = if has_created { call.set.backend.read_barrier().await.ok() } else { None };
    let describe = |(TopicRef { name, id }, found): (_, Result<NamedTopic, Failure>)| {
        let described = found.and_then(|found| match found {
            NamedTopic::Existing(described) => Ok(described),
            NamedTopic::Created(topic) => {
                let described = after.as_ref().and_then(|after| Described::of(after, &topic));
                described.ok_or_else(|| code::LEADER_NOT_AVAILABLE.into())
            }
        });
        described.unwrap_or_else(|failure| Described {
            name,
            id,
            n_partitions: Err(failure),
            n_replicas: None,
        })
    };
    results.into_iter().map(describe).collect()
}

fn existing(catalog: &Catalog, topic: &LogName) -> Result<Described, Failure> {
    Described::of(catalog, topic).ok_or_else(|| code::UNKNOWN_TOPIC_OR_PARTITION.unlogged())
}

async fn find_or_create(
    call: &Call<'_>,
    catalog: &Catalog,
    name: &str,
    may_create: bool,
) -> Result<NamedTopic, Failure> {
    let topic = call.topic(name, Need::SeeTopic)?;
    let unknown = code::UNKNOWN_TOPIC_OR_PARTITION;
    match existing(catalog, &topic) {
        found if found.is_ok() || !may_create => found.map(NamedTopic::Existing),
        _ if catalog.is_restoring(&topic) => Err(unknown.because(code::BEING_RESTORED)),
        _ if !call.broker.topics.auto_create => {
            Err(unknown.because("it isn't created, because of --no-kafka-auto-create"))
        }
        _ if call.caller.may_by_file(&topic, Need::SeeTopic)
            && !call.caller.may(&topic, Need::CreateByProducing) =>
        {
            Err(unknown
                .because("the topic doesn't exist, and creating it needs the permission `produce`"))
        }
        _ => {
            // As in Kafka, a caller that sees the topic through stored rules is denied its creation.
            let topic = call.topic(name, Need::CreateByProducing)?;
            // `LEADER_NOT_AVAILABLE` makes the client ask again, and by then another client may have created the topic.
            create(call, topic).await.map_err(|failure| match failure.code {
                code::POLICY_VIOLATION => failure,
                code::INVALID_TOPIC_EXCEPTION => Failure { code: unknown, ..failure },
                code::TOPIC_ALREADY_EXISTS => code::LEADER_NOT_AVAILABLE.unlogged(),
                _ => Failure { code: code::LEADER_NOT_AVAILABLE, ..failure },
            })
        }
    }
}

async fn create(call: &Call<'_>, topic: LogName) -> Result<NamedTopic, Failure> {
    let n_partitions = call.broker.topics.n_partitions.cast_unsigned();
    let action = TopicAction::Create { n_partitions, settings: LogSettings::default() };
    apply(call, TopicChange::new(&topic, action), false).await?;
    Ok(NamedTopic::Created(topic))
}

/// Checks the key of FindCoordinator, which names a group or a transactional id.
fn check_key<'a>(
    call: &Call<'_>,
    key: &'a str,
    key_type: i8,
) -> (FailedResource<'a>, Result<(), Failure>) {
    const GROUP: i8 = 0;
    const TRANSACTION: i8 = 1;
    match key_type {
        GROUP => (FailedResource::Group(key), call.check_group(key, Need::SeeGroup)),
        TRANSACTION => (
            FailedResource::TransactionalId(key),
            call.check_transactional_id(key, Need::FindTransaction),
        ),
        _ => {
            let reason = "only consumer groups and transactions have coordinators";
            (FailedResource::Group(key), Err(code::INVALID_REQUEST.because(reason)))
        }
    }
}

pub(super) fn find_coordinator(call: &Call<'_>, keys: &[String], key_type: i8, out: &mut Writer) {
    let nodes = Nodes::of(call);
    let find = |key| {
        let (resource, checked) = check_key(call, key, key_type);
        let unavailable = || code::COORDINATOR_NOT_AVAILABLE.into();
        (resource, checked.and_then(|()| nodes.leader.ok_or_else(unavailable)))
    };
    out.throttle(1);
    if let (..4, [key]) = (out.version, keys) {
        let (resource, leader) = find(key);
        out.outcome(resource, &leader).since(1, |out| out.message(&leader));
        nodes.write(out, leader.ok());
        return;
    }
    out.array(keys, |out, key| {
        let (resource, leader) = find(key);
        let out = nodes.write(out.string(key), leader.as_ref().ok().copied());
        out.outcome(resource, &leader).message(&leader)
    });
}
