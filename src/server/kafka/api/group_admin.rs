//! DescribeGroups, ListGroups and DeleteGroups. A group exists while it has members, cursors or pending cursors, and
//! for some minutes after its last use.

use std::collections::{BTreeMap, BTreeSet};

use super::consumer_groups::visible_part;
use super::offsets::check_none_pending;
use super::operations;
use crate::log::{CONSUMER, Catalog, GroupProtocol, OffsetUpdate};
use crate::server::admission::{Action, Need};
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::kafka::failure::of_coordinator;
use crate::server::kafka::groups::any::{AnyGroup, GroupListing};
use crate::server::kafka::groups::consumer::Description;
use crate::server::kafka::groups::partitions::{encode_assignment, encode_subscription};
use crate::server::kafka::groups::state::{Group, Phase};
use crate::service::audit::Event;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::{GroupFilter, GroupsToDescribe, Membership};
use crate::wire::kafka::writer::Writer;

/// The state of a group without members.
const EMPTY: &str = "Empty";

/// Serves DescribeGroups, on any node, because librdkafka's admin client keeps asking a former coordinator. Returns
/// `None` if this node can't confirm its catalog, which closes the connection.
pub(super) async fn describe(
    call: &Call<'_>,
    groups: GroupsToDescribe,
    out: &mut Writer,
) -> Option<()> {
    let catalog = call.catalog().await.ok()?;
    out.throttle(1).count(groups.names.len());
    for name in groups.names {
        let operations = operations::of_group(call, &name, groups.with_operations);
        if let failed @ Err(_) = call.check_group(&name, Need::SeeGroup) {
            out.outcome(FailedResource::Group(&name), &failed);
            out.string(&name).string("").string("").string("").count(0);
        } else {
            describe_group(call, &catalog, &name, out).await;
        }
        out.since(3, |out| out.i32(operations)).end();
    }
    Some(())
}

async fn describe_group(call: &Call<'_>, catalog: &Catalog, name: &str, out: &mut Writer) {
    let exists = catalog.logs_with_cursor(name).next().is_some()
        || catalog.has_pending_cursors(name)
        || call.broker.groups.is_recent(name, catalog);
    let converted = call.broker.groups.inspect(name, catalog, |group| match group {
        AnyGroup::Classic(group) => {
            write_group(out, name, group, exists);
            None
        }
        AnyGroup::Consumer(group) => Some(group.describe()),
    });
    if let Some(group) = converted.await {
        write_converted(out, name, &visible_part(call, group));
    }
}

fn write_group<T>(out: &mut Writer, name: &str, group: &Group<T>, exists: bool) {
    let (state, protocol_type, protocol) = match group.phase {
        _ if group.members.is_empty() && exists => (EMPTY, CONSUMER, None),
        _ if group.members.is_empty() => ("Dead", "", None),
        Phase::Stable => (group.phase.name(), &*group.protocol_type, Some(&*group.protocol)),
        rebalancing => (rebalancing.name(), &*group.protocol_type, None),
    };
    out.error(code::NONE).string(name).string(state);
    out.string(protocol_type).string(protocol.unwrap_or_default());
    out.array(&group.members, |out, (id, member)| {
        let metadata = &member.metadata;
        out.string(id).since(4, |out| out.nullable_string(metadata.instance.as_deref()));
        out.string(&metadata.client_id).string(&metadata.host);
        let subscription = protocol.and_then(|protocol| metadata.subscription(protocol));
        out.bytes(subscription.unwrap_or_default());
        out.bytes(protocol.map_or(&[], |_| &member.assignment))
    });
}

/// Describes a group with the consumer protocol as a classic one, for the tools that know no other.
fn write_converted(out: &mut Writer, name: &str, group: &Description) {
    let state =
        if group.state == Phase::Stable.name() { group.state } else { "PreparingRebalance" };
    out.error(code::NONE).string(name).string(state).string(CONSUMER).string(group.assignor);
    out.array(&group.members, |out, member| {
        out.string(&member.id).since(4, |out| out.nullable_string(member.instance.as_deref()));
        out.string(&member.client_id).string(&member.host);
        out.bytes(&encode_subscription(&member.named)).bytes(&encode_assignment(&member.assignment))
    });
}

/// Serves ListGroups. Returns `None` if an empty list would mislead the client, which closes the connection.
pub(super) async fn list(call: &Call<'_>, filter: &GroupFilter, out: &mut Writer) -> Option<()> {
    let admits = |wanted: &[String], value: &str| {
        wanted.is_empty() || wanted.iter().any(|it| it.trim().eq_ignore_ascii_case(value))
    };

    let listed = async {
        let mut groups = call.broker.groups.list().await?;
        let catalog = call.catalog().await.map_err(of_coordinator)?;
        let open = catalog.open_transactions().filter_map(|(_, state)| state.open.as_ref());
        let pending = open.flat_map(|open| open.cursors.keys().map(|(group, _)| group.as_str()));
        let recent = call.broker.groups.recent(&catalog);
        for name in catalog.cursor_names().chain(pending).chain(recent.iter().map(String::as_str)) {
            groups.entry(name.to_owned()).or_insert_with(|| GroupListing {
                protocol_type: CONSUMER.to_owned(),
                state: EMPTY,
                group_type: GroupProtocol::Classic.name(),
            });
        }

        // A filter may be long, so it is evaluated once for each state and type, and not for each group.
        let mut kinds = BTreeSet::from_iter(groups.values().map(|it| (it.state, it.group_type)));
        kinds.retain(|(state, kind)| admits(&filter.states, state) && admits(&filter.types, kind));
        groups.retain(|name, it| {
            // The right to list all groups doesn't reveal the names of plain cursors.
            let is_plain_cursor = catalog.find_group(name).is_err()
                && catalog.logs_with_cursor(name).next().is_some();
            let need = if is_plain_cursor { Need::SeeGroup } else { Need::ListGroup };
            kinds.contains(&(it.state, it.group_type)) && call.caller.may_in_group(name, need)
        });
        Ok::<_, Failure>(groups)
    };
    let listed = match listed.await {
        Err(failure) if failure.code == code::NOT_COORDINATOR => {
            if !call.may_leave_listing_to_leader() {
                return None;
            }
            Ok(BTreeMap::new())
        }
        listed => listed,
    };

    out.throttle(1).outcome("all groups", &listed);
    out.array(listed.unwrap_or_default(), |out, (name, group)| {
        out.string(&name).string(&group.protocol_type);
        out.since(4, |out| out.string(group.state)).since(5, |out| out.string(group.group_type))
    });
    Some(())
}

pub(super) async fn delete(call: &Call<'_>, groups: BTreeSet<String>, out: &mut Writer) {
    out.throttle(0).count(groups.len());
    for name in groups {
        let deleted = delete_cursors(call, &name).await;
        if deleted.is_ok() {
            call.broker.groups.note_deletion(&name);
            call.actor().log(&Event::group_deleted(&name));
        }
        out.string(&name).outcome(FailedResource::Group(&name), &deleted).end();
    }
}

/// Deletes a group's offsets. This is done as a commit from outside the group, so it succeeds only while the group has
/// no members.
async fn delete_cursors(call: &Call<'_>, group: &str) -> Result<(), Failure> {
    call.check_group(group, Need::DeleteGroup)?;
    let claim = (&Membership { generation: -1, ..Membership::default() }, &Vec::new());
    match call.broker.groups.commit(group, Some(claim), |_| deletion(call, group)).await {
        Err(failure) if failure.code == code::UNKNOWN_MEMBER_ID => {
            Err(code::NON_EMPTY_GROUP.into())
        }
        deleted => deleted,
    }
}

/// Returns the cursor deletions that remove a group.
///
/// A log that the caller may not consume can have a cursor with the group's name. If that cursor is one of the group's
/// offsets, the request is rejected. If it is an ordinary cursor, it belongs to someone else and is left alone, unless
/// the caller has nothing else to delete, in which case the request is rejected too.
async fn deletion(call: &Call<'_>, group: &str) -> Result<Vec<OffsetUpdate>, Failure> {
    let confirmed = call.catalog().await.map_err(of_coordinator)?;
    // The cached catalog may be newer, because this group may have committed while the request deleted other groups.
    let catalog = call.set.backend.cached_catalog().unwrap_or(confirmed);
    check_none_pending(&catalog, group)?;
    let (allowed, others): (Vec<_>, Vec<_>) = catalog.logs_with_cursor(group).partition(|log| {
        call.caller.may(&log.name, Need::InFile(Action::Consume))
            || (log.cursor(group).is_some_and(|cursor| cursor.is_group)
                && call.caller.may_delete_with_group(group, &log.name))
    });
    let mut needed =
        others.iter().filter(|log| allowed.is_empty() || catalog.is_group_offset(&log.name, group));
    if needed.any(|log| call.caller.require(&log.name, Need::InFile(Action::Consume)).is_err()) {
        return Err(code::GROUP_AUTHORIZATION_FAILED
            .because("deleting a group needs the permission `consume` on all its topics"));
    }
    if allowed.is_empty() && !call.broker.groups.is_recent(group, &catalog) {
        return Err(code::GROUP_ID_NOT_FOUND.into());
    }
    let mut held = allowed.iter().filter(|log| log.is_held_by(group));
    if held.any(|log| call.caller.require(&log.name, Need::InFile(Action::Admin)).is_err()) {
        return Err(code::GROUP_AUTHORIZATION_FAILED
            .because("deleting a group with a hold needs the permission `admin` on that topic"));
    }
    Ok(allowed.iter().map(|log| (log.name.clone(), log.id, None)).collect())
}
