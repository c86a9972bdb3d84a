//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::server::admission::Need;
use crate::server::kafka::call::{Call, FailedResource};
use crate::server::kafka::groups::any::AnyGroup;
use crate::server::kafka::groups::coordinator::Waiter;
use crate::server::kafka::groups::member::MemberMetadata;
use crate::server::kafka::groups::state::{Joined, Joiner, Reply, Room};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::{Join, MemberId, Membership};
use crate::wire::kafka::writer::Writer;

/// The session timeouts that a member may ask for: from one second to half an hour.
const SESSION_TIMEOUTS_MS: RangeInclusive<i32> = 1000..=1_800_000;

/// The most assignors that a member may have, and the most bytes of the client id with which a member id begins.
const MAX_PROTOCOLS: usize = 32;
const MAX_PREFIX_BYTES: usize = 128;

/// Passes a request to its group, and waits for the reply. There is none if `send` fails.
pub(super) async fn ask(
    call: &Call<'_>,
    group: &str,
    send: impl FnOnce(&mut AnyGroup<Waiter>, Room, Waiter) -> Result<(), Failure>,
) -> Result<Reply, Failure> {
    let (waiter, reply) = oneshot::channel();
    call.check_group(group, Need::UseGroup)?;
    call.broker.groups.change(group, |group, room| send(group, room, waiter)).await??;
    // If this node stops being the leader, it drops its groups, and with them the sender of this reply.
    match reply.await.map_err(|_| code::NOT_COORDINATOR)? {
        Reply::Rejected(error) => Err(error.into()),
        reply => Ok(reply),
    }
}

pub(super) async fn join(call: &Call<'_>, group: &str, mut request: Join, out: &mut Writer) {
    let is_new = request.member.id.is_empty();
    let id = if is_new { new_member_id(call.client_id) } else { request.member.id.clone() };
    let protocol_type = request.protocol_type.clone();
    let reply = match metadata(call, &mut request) {
        Ok(metadata) => {
            let joiner = Joiner {
                id: id.clone(),
                connection: call.connection.number,
                is_new,
                requires_known_id: out.version >= 4,
                can_skip_assignment: out.version >= 9,
                protocol_type: request.protocol_type,
                metadata,
            };
            let send = |group: &mut AnyGroup<_>, room, waiter| {
                group.join(joiner, room, waiter, Instant::now())
            };
            ask(call, group, send).await
        }
        Err(failure) => Err(failure),
    };

    out.throttle(2).outcome(FailedResource::Group(group), &reply);
    let has_id =
        reply.as_ref().err().is_none_or(|failure| failure.code == code::MEMBER_ID_REQUIRED);
    let joined = match reply {
        Ok(Reply::Joined(joined)) => joined,
        _ => Joined { generation: -1, ..Joined::default() },
    };
    let has_joined = joined.generation >= 0;

    out.i32(joined.generation)
        .since(7, |out| out.nullable_string(has_joined.then_some(&protocol_type)));
    out.nullable_string((has_joined || out.version < 7).then_some(&joined.protocol));
    out.string(&joined.leader).since(9, |out| out.bool(joined.skips_assignment));
    out.string(if has_id { &id } else { &request.member.id });
    out.array(&joined.members, |out, (member, subscription)| {
        out.string(&member.id)
            .since(5, |out| out.nullable_string(member.instance.as_deref()))
            .bytes(subscription)
    });
}

pub(super) fn new_member_id(client_id: &str) -> String {
    // The hashes are random, because `RandomState` is seeded by the operating system.
    let [high, low] = [0, 1].map(|half| RandomState::new().hash_one(half));
    let prefix = &client_id[..client_id.floor_char_boundary(MAX_PREFIX_BYTES)];
    format!("{prefix}-{high:016x}{low:016x}")
}

fn metadata(call: &Call<'_>, request: &mut Join) -> Result<MemberMetadata, Failure> {
    if !SESSION_TIMEOUTS_MS.contains(&request.session_timeout_ms) {
        return Err(code::INVALID_SESSION_TIMEOUT.into());
    }
    if request.protocols.len() > MAX_PROTOCOLS {
        return Err(code::INCONSISTENT_GROUP_PROTOCOL
            .because(format!("a member may have at most {MAX_PROTOCOLS} assignors")));
    }
    let session_timeout = at_least_a_second(request.session_timeout_ms);
    let instance = request.member.instance.clone();
    Ok(MemberMetadata {
        protocols: std::mem::take(&mut request.protocols),
        ..member_metadata(call, instance, session_timeout, request.rebalance_timeout_ms)
    })
}

/// The metadata that members of both protocols have.
pub(super) fn member_metadata(
    call: &Call<'_>,
    instance: Option<String>,
    session_timeout: Duration,
    rebalance_timeout_ms: i32,
) -> MemberMetadata {
    MemberMetadata {
        instance,
        client_id: call.client_id.to_owned(),
        host: format!("/{}", call.client.address.ip().to_canonical()),
        session_timeout,
        rebalance_timeout: at_least_a_second(rebalance_timeout_ms),
        protocols: Vec::new(),
    }
}

fn at_least_a_second(ms: i32) -> Duration {
    Duration::from_millis(ms.max(1000) as u64)
}

pub(super) async fn sync(
    call: &Call<'_>,
    claim: &Membership,
    assignments: Vec<(String, Vec<u8>)>,
    out: &mut Writer,
) {
    let mut protocol = None;
    let send = |group: &mut AnyGroup<_>, room, waiter| {
        let now = Instant::now();
        protocol =
            Some(group.sync(&claim.member, claim.generation, assignments, room, waiter, now)?);
        Ok(())
    };
    let reply = ask(call, &claim.group, send).await;
    let assignment =
        if let Ok(Reply::Assigned(assignment)) = &reply { &assignment[..] } else { &[] };
    let (protocol_type, protocol) = protocol.filter(|_| reply.is_ok()).unzip();
    out.throttle(1).outcome(FailedResource::Group(&claim.group), &reply);
    out.since(5, |out| {
        out.nullable_string(protocol_type.as_deref()).nullable_string(protocol.as_deref())
    });
    out.bytes(assignment);
}

pub(super) async fn heartbeat(call: &Call<'_>, claim: &Membership, out: &mut Writer) {
    let group = &claim.group;
    let renewed = async {
        call.check_group(group, Need::UseGroup)?;
        let renew = |group: &mut AnyGroup<_>| group.heartbeat(claim, Instant::now());
        call.broker.groups.with(group, renew).await?.map_err(Failure::from)
    };
    out.throttle(1).outcome(FailedResource::Group(group), &renewed.await);
}

pub(super) async fn leave(call: &Call<'_>, group: &str, members: &[MemberId], out: &mut Writer) {
    let (waiter, stored) = oneshot::channel();
    let leave_all = |group: &mut AnyGroup<_>, _| {
        group.flush(waiter);
        Vec::from_iter(
            members.iter().map(|it| group.leave(it, Instant::now()).map_err(Failure::from)),
        )
    };
    let left = async move {
        call.check_group(group, Need::UseGroup)?;
        call.broker.groups.change(group, leave_all).await
    };
    let left = left.await;

    // The response waits until the group is stored. Otherwise a reset of its offsets right after the response could
    // still find the last member in the catalog. An error is ignored, because the members have left either way.
    drop(stored.await);

    let group = FailedResource::Group(group);
    if out.throttle(1).version < 3 {
        out.outcome(group, &left.and_then(|each| each.into_iter().collect::<Result<(), _>>()));
        return;
    }
    out.outcome(group, &left);
    let results = members.iter().zip(left.unwrap_or_default());
    out.array(results, |out, (member, result)| {
        out.string(&member.id).nullable_string(member.instance.as_deref()).outcome(group, &result)
    });
}
