//! Asks every broker for the groups that it coordinates, and for their members and offsets. This is one attempt.
//!
//! A group whose coordinator is down or moving is in no broker's list. So the coordinators have to be known, and to
//! be the same before and after.
//!
//! Azure Event Hubs lists a group only while it has members. So a group that the caller knows is also asked for by name.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;

use super::brokers::Brokers;
use super::config::Address;
use super::error::{KafkaError, KafkaErrorKind, check_code, unavailable};
use super::layout::Layout;
use super::types::{CommittedOffset, Group, Groups, PartitionId};
use crate::wire::kafka::error_code::GROUP_ID_NOT_FOUND;
use crate::wire::kafka::queries::groups::{
    ConsumerGroupDescribe, DescribeGroups, FindCoordinator, ListGroups, ListedGroup, OffsetFetch,
};
use crate::wire::kafka::queries::topics::{Metadata, PartitionMetadata};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

const PERMISSION: &str = "Describe on the group";

pub(super) async fn groups(
    brokers: &Brokers,
    known: &BTreeSet<String>,
) -> Result<Groups, KafkaError> {
    let topics = [OFFSETS_TOPIC.to_owned()];
    let query = Metadata { topics: Some(&topics), with_permissions: true };
    let layout = brokers.describe(&query).await?;
    let before = coordinators(&layout)?;
    let lists = try_join_all(layout.brokers.values().map(|it| groups_at(brokers, it))).await?;
    if coordinators(&brokers.describe(&query).await?)? != before {
        return Err(unavailable("the coordinators of the groups are moving"));
    }

    let listed = lists.into_iter().flatten().map(|group| (group.name.clone(), group));
    let mut by_name = BTreeMap::from_iter(listed);
    for name in known {
        if !by_name.contains_key(name)
            && let Some(group) = unlisted(brokers, name).await?
        {
            by_name.insert(name.clone(), group);
        }
    }

    let maybe_hidden = (layout.may_describe == Some(false)).then(|| {
        let message =
            "Kafka lists only the groups that this user may describe, and there may be others";
        let hint = "allow Describe on the cluster for this user, with kafka-acls.sh";
        KafkaErrorKind::Denied.because(message).hint(hint)
    });
    Ok(Groups { groups: by_name.into_values().collect(), maybe_hidden })
}

/// Asks for a group that no broker lists. Returns `None` if it has no offsets, or if the user may not see it.
async fn unlisted(brokers: &Brokers, name: &str) -> Result<Option<Group>, KafkaError> {
    let group = Group { name: name.to_owned(), ..Group::default() };
    match offsets_by_name(brokers, name).await {
        Ok(offsets) if offsets.is_empty() => Ok(None),
        Ok(offsets) => Ok(Some(Group { offsets, ..group })),
        Err(error) if error.kind == KafkaErrorKind::Denied => Ok(None),
        Err(error) if error.is_transient() => Err(error),
        Err(error) => Ok(Some(Group { error: Some(error), ..group })),
    }
}

async fn offsets_by_name(
    brokers: &Brokers,
    group: &str,
) -> Result<Vec<CommittedOffset>, KafkaError> {
    let (_, found) = brokers.ask_any(&FindCoordinator { group }).await?;
    if found.error == GROUP_ID_NOT_FOUND.number {
        return Ok(Vec::new());
    }
    check_code(found.error, PERMISSION)?;
    let port = u16::try_from(found.port).map_err(|_| unavailable("a group has no coordinator"))?;
    offsets(brokers, &Address { host: found.host, port }, group).await
}

/// The brokers that coordinate groups.
#[derive(Debug, PartialEq)]
enum Coordinators<'a> {
    /// proglog's leader, which it names as the controller. Kafka names a random broker there.
    Leader(i32),
    /// The partitions of the offsets topic. There are none if no group has ever existed, or if the ACL hides the topic.
    Partitions(&'a [PartitionMetadata]),
}

fn coordinators(layout: &Layout) -> Result<Coordinators<'_>, KafkaError> {
    let partitions = layout.topics.get(OFFSETS_TOPIC).map_or(&[][..], |topic| &topic.partitions);
    let have_leaders = partitions.iter().all(|it| layout.brokers.contains_key(&it.leader));
    match layout.controller {
        Some(leader) if layout.is_of_proglog() => Ok(Coordinators::Leader(leader)),
        Some(_) if have_leaders => Ok(Coordinators::Partitions(partitions)),
        _ => Err(unavailable("some groups have no coordinator")),
    }
}

async fn groups_at(brokers: &Brokers, broker: &Address) -> Result<Vec<Group>, KafkaError> {
    let (code, listed) = brokers.ask(broker, &ListGroups).await?;
    check_code(code, "Describe on the cluster")?;
    let mut groups = Vec::with_capacity(listed.len());
    for listed in listed {
        match details(brokers, broker, &listed).await {
            Ok(group) => groups.extend(group),
            // The broker's other groups would fail in the same way, each perhaps after a timeout.
            Err(error) if error.is_transient() => return Err(error),
            Err(error) => {
                let ListedGroup { name, group_type, .. } = listed;
                groups.push(Group { name, group_type, error: Some(error), ..Group::default() });
            }
        }
    }
    Ok(groups)
}

/// Asks for a group's members and offsets. Returns `None` if it has been deleted since it was listed.
async fn details(
    brokers: &Brokers,
    broker: &Address,
    listed: &ListedGroup,
) -> Result<Option<Group>, KafkaError> {
    // The members come first: the offsets of a group that was empty then include its members' last commits.
    let n_members = count_members(brokers, broker, listed).await?;
    let offsets = offsets(brokers, broker, &listed.name).await?;
    let name = listed.name.clone();
    let group_type = listed.group_type.clone();
    match n_members {
        Some(n_members) => Ok(Some(Group { name, group_type, n_members, offsets, error: None })),
        None if offsets.is_empty() => Ok(None),
        None => Err(unavailable(format!("the group {name} is changing its protocol"))),
    }
}

/// Returns `None` if the broker has no such group of the listed type.
async fn count_members(
    brokers: &Brokers,
    broker: &Address,
    listed: &ListedGroup,
) -> Result<Option<usize>, KafkaError> {
    let group = &listed.name;
    let described = match listed.group_type.as_str() {
        _ if listed.state == "Empty" => return Ok(Some(0)),
        "" | "classic" => brokers.ask(broker, &DescribeGroups { group }).await?,
        "consumer" => brokers.ask(broker, &ConsumerGroupDescribe { group }).await?,
        _ => return Ok(Some(1)),
    };
    if described.error == GROUP_ID_NOT_FOUND.number || described.state == "Dead" {
        return Ok(None);
    }
    check_code(described.error, PERMISSION).map(|()| Some(described.n_members))
}

async fn offsets(
    brokers: &Brokers,
    broker: &Address,
    group: &str,
) -> Result<Vec<CommittedOffset>, KafkaError> {
    let (topics, code) = brokers.ask(broker, &OffsetFetch { group }).await?;
    // The group has been deleted, or is a share group, which has no offsets of this kind.
    if code != GROUP_ID_NOT_FOUND.number {
        check_code(code, PERMISSION)?;
    }
    let mut offsets = Vec::new();
    for (topic, partitions) in topics {
        for fetched in partitions {
            check_code(fetched.error, "Describe on a topic of the group")?;
            if let (Ok(partition), Ok(offset)) =
                (fetched.index.try_into(), fetched.offset.try_into())
            {
                let partition = PartitionId { topic: topic.clone(), partition };
                offsets.push(CommittedOffset { partition, offset, metadata: fetched.metadata });
            }
        }
    }
    offsets.sort_by(|a, b| a.partition.cmp(&b.partition));
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_controller_spoils_a_listing_of_proglog_but_not_one_of_kafka() {
        for (id, has_moved) in [("0123456789abcdef", true), ("MkU3OEVBNTcwNTJENDM2Qg", false)] {
            let [first, same, other, leaderless] =
                [Some(1), Some(1), Some(2), None].map(|controller| Layout {
                    cluster_id: Some(id.to_owned()),
                    controller,
                    may_describe: None,
                    brokers: BTreeMap::new(),
                    topics: BTreeMap::new(),
                });
            let before = coordinators(&first).expect("a controller");
            assert_eq!(coordinators(&same).expect("a controller"), before);
            assert_eq!(coordinators(&other).expect("a controller") != before, has_moved, "{id}");
            assert!(coordinators(&leaderless).is_err());
        }
    }
}
