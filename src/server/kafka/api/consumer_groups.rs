//! ConsumerGroupHeartbeat and ConsumerGroupDescribe, the requests of the consumer protocol (KIP-848).

use std::time::Duration;

use regex::bytes::{Regex, RegexBuilder};
use tokio::time::Instant;

use super::membership::{ask, member_metadata, new_member_id};
use super::operations;
use super::topic_ids::{first_log_of, id_of_log};
use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource, topics};
use crate::server::kafka::groups::any::AnyGroup;
use crate::server::kafka::groups::assignors::{RANGE, UNIFORM};
use crate::server::kafka::groups::consumer::{DescribedMember, Description, Heartbeat};
use crate::server::kafka::groups::partitions::{TopicNames, by_topic};
use crate::server::kafka::groups::state::{HeartbeatProgress, Reply};
use crate::service::blocking::spawn_blocking;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::pattern::translate;
use crate::wire::kafka::request::{ConsumerHeartbeat, GroupsToDescribe};
use crate::wire::kafka::writer::Writer;

/// The time between the heartbeats of a member that has its target, and of one that doesn't.
const IDLE_INTERVAL: Duration = Duration::from_secs(3);
const BUSY_INTERVAL: Duration = Duration::from_millis(500);

/// The byte before a structure that may be null.
const NULL: i8 = -1;
const PRESENT: i8 = 1;

pub(super) async fn heartbeat(
    call: &Call<'_>,
    group: &str,
    mut request: ConsumerHeartbeat,
    out: &mut Writer,
) {
    if out.version == 0 && request.member.id.is_empty() {
        request.member.id = new_member_id(call.client_id);
    }
    let id = request.member.id.clone();
    let has_joined = request.epoch > 0;

    let reply = send(call, group, request).await;
    let is_unknown = reply.as_ref().is_err_and(|failure| failure.code == code::UNKNOWN_MEMBER_ID);
    if is_unknown || reply.is_ok() {
        call.broker.groups.note_heartbeat(group, &id, has_joined && is_unknown);
    }

    out.throttle(0).outcome(FailedResource::Group(group), &reply).message(&reply);
    let Ok(Reply::Progress(HeartbeatProgress { epoch, assignment, has_target, missed_topic })) =
        reply
    else {
        out.nullable_string(None).i32(0).i32(0).i8(NULL);
        return;
    };
    if let Some(topic) = missed_topic {
        tracing::warn!(
            group,
            member = id.as_str(),
            topic = topic.as_str(),
            "a member doesn't read its partitions of a topic that its pattern matches: restart that member"
        );
    }

    let interval = if has_target { IDLE_INTERVAL } else { BUSY_INTERVAL };
    let interval = interval.min(call.broker.group_session_timeout / 3);
    out.string(&id).i32(epoch).i32(interval.as_millis() as i32);
    let Some(assignment) = assignment else {
        out.i8(NULL);
        return;
    };
    out.i8(PRESENT).array(by_topic(&assignment), |out, (topic, numbers)| {
        out.uuid(id_of_log(topic.id)).values(numbers, Writer::i32)
    });
    out.end();
}

async fn send(call: &Call<'_>, group: &str, request: ConsumerHeartbeat) -> Result<Reply, Failure> {
    check(&request)?;
    call.check_group(group, Need::UseGroup)?;
    let ConsumerHeartbeat { member, epoch, rebalance_timeout_ms, .. } = request;

    let due =
        |group: &mut AnyGroup<_>| group.as_consumer()?.due_pattern(&member.id, Instant::now());
    let due = call.broker.groups.with(group, due).await?;
    // A member that joins again has only the subscription that it sends.
    let pattern = if epoch > 0 { request.pattern.or(due) } else { request.pattern };

    let session_timeout = call.broker.group_session_timeout;
    let mut heartbeat = Heartbeat {
        id: member.id,
        epoch,
        connection: call.connection.number,
        metadata: member_metadata(call, member.instance, session_timeout, rebalance_timeout_ms),
        is_full: rebalance_timeout_ms >= 0,
        assignor: request.assignor,
        listed: request.partitions.map(|topics| {
            let topics = topics.iter();
            topics.flat_map(|(id, all)| all.iter().map(|it| (first_log_of(*id), *it))).collect()
        }),
        ..Heartbeat::default()
    };

    // A member may always leave, whatever its subscription is.
    if epoch >= 0 {
        heartbeat.named = request.topics.map(|names| permitted(call, names)).transpose()?;
        if let Some(pattern) = pattern {
            let topics = matching_topics(call, &pattern).await?;
            heartbeat.matched = Some((pattern, topics));
        }
    }

    let catalog = call.set.backend.cached_catalog().ok_or(code::COORDINATOR_NOT_AVAILABLE)?;
    let send = |group: &mut AnyGroup<_>, room, waiter| {
        group.consumer_heartbeat(heartbeat, &*catalog, room, waiter, Instant::now())
    };
    ask(call, group, send).await
}

fn check(request: &ConsumerHeartbeat) -> Result<(), Failure> {
    let is_join = request.epoch == ConsumerHeartbeat::JOIN;
    if request.assignor.as_deref().is_some_and(|name| ![UNIFORM, RANGE].contains(&name)) {
        return Err(code::UNSUPPORTED_ASSIGNOR.into());
    }

    let problem = if request.member.id.is_empty() || request.member.instance.as_deref() == Some("")
    {
        "neither the member id nor the instance id may be empty"
    } else if request.epoch < ConsumerHeartbeat::RESTART {
        "the member's epoch must be at least -2"
    } else if is_join && request.rebalance_timeout_ms < 0 {
        "a member that joins must send its rebalance timeout"
    } else if is_join && request.topics.is_none() && request.pattern.is_none() {
        "a member that joins must subscribe to topics or to a pattern"
    } else if is_join && request.partitions.iter().flatten().any(|(_, all)| !all.is_empty()) {
        "a member that joins must first give up its partitions"
    } else {
        return Ok(());
    };
    Err(code::INVALID_REQUEST.because(problem))
}

/// Checks that the caller may subscribe to these topics. A name that no topic can have is left out.
fn permitted(call: &Call<'_>, mut names: Vec<String>) -> Result<TopicNames, Failure> {
    names.retain(|name| call.topic_name(name).is_ok());
    names.into_iter().map(|name| call.topic(&name, Need::Subscribe).map(|_| name)).collect()
}

/// Removes the topics that the caller may not know of.
pub(super) fn visible_part(call: &Call<'_>, mut group: Description) -> Description {
    group.retain_topics(|name| call.topic_name(name).is_ok_and(|it| call.caller.may_see(&it)));
    group
}

/// Serves ConsumerGroupDescribe, on any node, like DescribeGroups. Returns `None` if this node can't confirm its
/// catalog, which closes the connection.
pub(super) async fn describe(
    call: &Call<'_>,
    groups: GroupsToDescribe,
    out: &mut Writer,
) -> Option<()> {
    let catalog = call.catalog().await.ok()?;
    out.throttle(0).count(groups.names.len());
    for name in groups.names {
        let operations = operations::of_group(call, &name, groups.with_operations);
        let described = async {
            call.check_group(&name, Need::SeeGroup)?;
            let found = call.broker.groups.inspect(&name, &catalog, |group| match group {
                AnyGroup::Classic(_) => None,
                AnyGroup::Consumer(group) => Some(group.describe()),
            });
            // This error makes clients describe a classic or empty group with DescribeGroups.
            found.await.ok_or_else(|| code::GROUP_ID_NOT_FOUND.unlogged())
        };

        let described = described.await.map(|group| visible_part(call, group));
        out.outcome(FailedResource::Group(&name), &described).message(&described).string(&name);
        match described {
            Ok(Description { state, epoch, assignor, members }) => out
                .string(state)
                .i32(epoch)
                .i32(epoch)
                .string(assignor)
                .array(members, write_member),
            Err(_) => out.string("").i32(0).i32(0).string("").count(0),
        };
        out.i32(operations).end();
    }
    Some(())
}

fn write_member(out: &mut Writer, member: DescribedMember) -> &mut Writer {
    let rack = None;
    out.string(&member.id).nullable_string(member.instance.as_deref()).nullable_string(rack);
    out.i32(member.epoch).string(&member.client_id).string(&member.host);
    out.values(&member.named, |out, name| out.string(name));
    out.nullable_string(Some(&*member.pattern).filter(|pattern| !pattern.is_empty()));
    for partitions in [&member.assignment, &member.target] {
        out.array(by_topic(partitions), |out, (topic, numbers)| {
            out.uuid(id_of_log(topic.id)).string(&topic.name).values(numbers, Writer::i32)
        });
        out.end();
    }
    out.since(1, |member_type| member_type.bool(!member.is_classic))
}

// Finds the topics that match a member's regular expression.

/// The most memory that a compiled pattern may take.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Returns the topics whose whole name matches, among those that the caller may subscribe to.
async fn matching_topics(call: &Call<'_>, pattern: &str) -> Result<TopicNames, Failure> {
    if pattern.is_empty() {
        return Ok(TopicNames::new());
    }
    let catalog = call.set.backend.cached_catalog().ok_or(code::COORDINATOR_NOT_AVAILABLE)?;
    let caller = call.caller.clone();
    let pattern = pattern.to_owned();
    let search = move || {
        let regex = compile(&pattern)?;
        let matching = topics(&catalog).filter(|name| regex.is_match(name.as_str().as_bytes()));
        let allowed = matching.filter(|name| caller.may(name, Need::Subscribe));
        let names: TopicNames = allowed.map(ToString::to_string).collect();
        // The member must not lose the topics that only stored rules allow.
        if caller.lacked_trust() {
            return Err(Failure::from(code::COORDINATOR_NOT_AVAILABLE));
        }
        Ok(names)
    };
    spawn_blocking(search).await.map_err(|_| code::COORDINATOR_NOT_AVAILABLE)?
}

fn compile(pattern: &str) -> Result<Regex, Failure> {
    let rejected = |reason: &str| {
        code::INVALID_REGULAR_EXPRESSION.because(format!(
            "correct or shorten the subscription's pattern, which has RE2's syntax: {reason}"
        ))
    };
    let translated = translate(pattern).map_err(|reason| rejected(&reason))?;
    // A translated pattern is valid, so only the limits on its size and its depth can reject it.
    let built =
        RegexBuilder::new(&translated).unicode(false).size_limit(MAX_COMPILED_BYTES).build();
    built.map_err(|_| rejected("it is too large, or its groups are nested too deeply"))
}
