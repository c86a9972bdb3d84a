//! FindCoordinator, the requests of a group's members, DescribeGroups and ListGroups.

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::*;

use super::Case;
use crate::broker::wire::{CLIENT_ID, Wire, bytes, find, message, only, text};
use crate::kafka::{Commit, Connection, Join, Member, code};

const INSTANCE: &str = "worker";

/// Joins as the static and only member, which then has to send its assignment.
fn join_static(client: &mut Connection, group: &str) -> Member {
    let member = Member { instance: Some(INSTANCE.to_owned()), ..Member::outside(group) };
    let joined = client.send_join(&member, Join::default()).joined();
    assert_eq!(joined.outcome, Ok(()));
    Member { id: joined.id, generation: joined.generation, ..member }
}

/// Like [`join_static`], with the assignment "all".
fn settle_static(client: &mut Connection, group: &str) -> Member {
    let member = join_static(client, group);
    client.send_sync(&member, &[(&member.id, "all")]).synced().expect("an assignment");
    member
}

pub(super) fn find_coordinator(&Case { broker, name, wire }: &Case, _: &mut Connection) {
    let request = message!(wire, FindCoordinatorRequest {
        [..4] key: text(name),
        [4..] coordinator_keys: vec![text("other"), text(name)],
    });
    let found = |request: &FindCoordinatorRequest| {
        let response = wire.call(request);
        if wire.version < 4 {
            return (
                response.error_code,
                response.node_id.0,
                format!("{}:{}", response.host, response.port),
            );
        }
        assert_eq!(response.coordinators.len(), 2);
        let own = find(&response.coordinators, |coordinator| coordinator.key == *name);
        (own.error_code, own.node_id.0, format!("{}:{}", own.host, own.port))
    };
    assert_eq!(found(&request), (0, 1, broker.address().to_owned()));
    if wire.version >= 1 {
        assert_eq!(found(&request.clone().with_key_type(1)), found(&request));
        assert_eq!(found(&request.with_key_type(2)), (code::INVALID_REQUEST, -1, ":-1".to_owned()));
    }
}

pub(super) fn join_group(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let subscription = "s".repeat(200);
    let protocol = |name, metadata| {
        message!(wire, JoinGroupRequestProtocol { name: text(name), metadata: bytes(metadata) })
    };
    let mut request = message!(wire, JoinGroupRequest {
        group_id: text(name),
        session_timeout_ms: 600_000,
        [1..] rebalance_timeout_ms: 300_000,
        protocol_type: text("connect"),
        protocols: vec![protocol("sticky", &subscription), protocol("range", "other")],
        [8..] reason: Some(text("a test")),
    });
    let rejected = wire.call(&request.clone().with_session_timeout_ms(1));
    assert_eq!((rejected.error_code, rejected.generation_id), (code::INVALID_SESSION_TIMEOUT, -1));
    // The name of the protocol may be null only from version 7 on.
    assert!(wire.version >= 7 || rejected.protocol_name.is_some());
    if wire.version >= 4 {
        let first = wire.call(&request);
        assert_eq!(first.error_code, code::MEMBER_ID_REQUIRED);
        request.member_id = first.member_id;
    }
    let joined = wire.call(&request);
    assert_eq!((joined.error_code, joined.skip_assignment), (0, false));
    assert_eq!(joined.protocol_name.as_deref(), Some("sticky"));
    assert_eq!(joined.protocol_type.as_deref(), (wire.version >= 7).then_some("connect"));
    assert!(joined.member_id.starts_with(CLIENT_ID), "{joined:?}");
    let listed = only(&joined.members);
    assert_eq!([&joined.leader, &listed.member_id], [&joined.member_id; 2]);
    assert_eq!((&listed.group_instance_id, &listed.metadata), (&None, &bytes(&subscription)));
    let member = Member {
        id: joined.member_id.to_string(),
        generation: joined.generation_id,
        ..Member::outside(name)
    };
    assert_eq!(client.send_sync(&member, &[(&member.id, "all")]).synced().as_deref(), Ok("all"));
    assert_eq!(client.leave(&member), Ok(()));
    if wire.version >= 5 {
        let request = request.with_member_id(text("")).with_group_instance_id(Some(text(INSTANCE)));
        join_and_restart_static(wire, client, &request);
    }
}

/// A restarted leader keeps the assignments. From version 9 on it is told so, and that it leads.
fn join_and_restart_static(wire: &Wire, client: &mut Connection, request: &JoinGroupRequest) {
    let first = wire.call(request);
    assert_eq!(only(&first.members).group_instance_id.as_deref(), Some(INSTANCE));
    let member = Member {
        id: first.member_id.to_string(),
        generation: first.generation_id,
        ..Member::outside(&request.group_id)
    };
    client.send_sync(&member, &[(&member.id, "all")]).synced().expect("an assignment");
    let second = wire.call(request);
    assert_eq!((second.error_code, second.generation_id), (0, first.generation_id));
    assert_eq!(second.skip_assignment, wire.version >= 9);
    assert_eq!(second.leader == second.member_id, second.skip_assignment);
}

pub(super) fn sync_group(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let member = join_static(client, name);
    let assigned = "a".repeat(200);
    let assignment = |id, assigned| {
        message!(
            wire,
            SyncGroupRequestAssignment { member_id: text(id), assignment: bytes(assigned) }
        )
    };
    let request = message!(wire, SyncGroupRequest {
        group_id: text(name),
        generation_id: member.generation,
        member_id: text(&member.id),
        [3..] group_instance_id: Some(text(INSTANCE)),
        [5..] protocol_type: Some(text("consumer")),
        [5..] protocol_name: Some(text("range")),
        assignments: vec![assignment("other", "nothing"), assignment(&member.id, &assigned)],
    });
    assert_eq!(
        wire.call(&request.clone().with_generation_id(9)).error_code,
        code::ILLEGAL_GENERATION
    );
    let synced = wire.call(&request);
    assert_eq!((synced.error_code, synced.assignment), (0, bytes(&assigned)));
    assert_eq!(
        (synced.protocol_type, synced.protocol_name),
        (request.protocol_type, request.protocol_name)
    );
    assert_eq!(client.send_sync(&member, &[]).synced(), Ok(assigned));
}

pub(super) fn heartbeat(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let member = settle_static(client, name);
    let request = message!(wire, HeartbeatRequest {
        group_id: text(name),
        generation_id: member.generation,
        member_id: text(&member.id),
        [3..] group_instance_id: Some(text(INSTANCE)),
    });
    assert_eq!(wire.call(&request).error_code, 0);
    assert_eq!(
        wire.call(&request.clone().with_generation_id(9)).error_code,
        code::ILLEGAL_GENERATION
    );
    let expected =
        if wire.version >= 3 { code::FENCED_INSTANCE_ID } else { code::UNKNOWN_MEMBER_ID };
    assert_eq!(wire.call(&request.with_member_id(text("other"))).error_code, expected);
}

pub(super) fn leave_group(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let member = settle_static(client, name);
    let identity = |id, instance: Option<&str>| {
        message!(wire, MemberIdentity {
            member_id: text(id),
            group_instance_id: instance.map(text),
            [5..] reason: Some(text("a test")),
        })
    };
    let response = wire.call(&message!(wire, LeaveGroupRequest {
        group_id: text(name),
        [..3] member_id: text(&member.id),
        [3..] members: vec![identity("other", None), identity(&member.id, Some(INSTANCE))],
    }));
    assert_eq!(response.error_code, 0);
    if wire.version >= 3 {
        let members = response.members.iter();
        let results =
            members.map(|it| (&*it.member_id, it.group_instance_id.as_deref(), it.error_code));
        let expected = [("other", None, code::UNKNOWN_MEMBER_ID), (&*member.id, Some(INSTANCE), 0)];
        assert_eq!(Vec::from_iter(results), expected);
    }
    assert_eq!(client.heartbeat(&member), Err(code::UNKNOWN_MEMBER_ID));
}

pub(super) fn describe_groups(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let member = settle_static(client, name);
    let response = wire.call(&message!(wire, DescribeGroupsRequest {
        groups: vec![text("absent"), text(""), text(name)],
        [3..] include_authorized_operations: true,
    }));
    let named = |name: &str| find(&response.groups, |group| group.group_id.as_str() == name);
    assert_eq!((named("absent").error_code, &*named("absent").group_state), (0, "Dead"));
    assert_eq!(named("").error_code, code::INVALID_GROUP_ID);
    let group = named(name);
    assert_eq!((group.error_code, &*group.group_state), (0, "Stable"));
    assert_eq!((&*group.protocol_type, &*group.protocol_data), ("consumer", "range"));
    // These are the bits for reading, deleting and describing.
    assert_eq!(group.authorized_operations, if wire.version >= 3 { 328 } else { i32::MIN });
    let shown = only(&group.members);
    assert_eq!((&*shown.member_id, &*shown.client_id), (&*member.id, "test"));
    assert_eq!(shown.group_instance_id.as_deref(), (wire.version >= 4).then_some(INSTANCE));
    assert!(shown.client_host.contains("127."), "{shown:?}");
    assert_eq!(
        [&shown.member_metadata, &shown.member_assignment],
        [&bytes("topics"), &bytes("all")]
    );
}

pub(super) fn list_groups(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let groups =
        ["CompletingRebalance", "Empty", "Stable"].map(|state| (format!("{name}.{state}"), state));
    join_static(client, &groups[0].0);
    assert_eq!(client.commit(&Member::outside(&groups[1].0), Commit::new(name, 0, 0)), Ok(()));
    settle_static(client, &groups[2].0);
    let list = |states: &[&str], types: &[&str]| {
        let response = wire.call(&message!(
            wire,
            ListGroupsRequest {
                states_filter: states.iter().copied().map(text).collect(),
                types_filter: types.iter().copied().map(text).collect(),
            }
        ));
        assert_eq!(response.error_code, 0);
        let own = response.groups.into_iter();
        Vec::from_iter(own.filter(|group| group.group_id.starts_with(&format!("{name}."))))
    };
    let all = list(&[], &[]);
    assert_eq!(all.len(), groups.len());
    for (listed, (name, state)) in all.iter().zip(&groups) {
        assert_eq!((listed.group_id.as_str(), &*listed.protocol_type), (&**name, "consumer"));
        assert_eq!(&*listed.group_state, if wire.version >= 4 { state } else { "" });
        assert_eq!(&*listed.group_type, if wire.version >= 5 { "classic" } else { "" });
    }
    if wire.version >= 4 {
        assert_eq!(list(&["Stable", "empty"], &[]), all[1..]);
        assert_eq!(list(&["Dead"], &[]), []);
    }
    if wire.version >= 5 {
        assert_eq!(list(&[], &["Classic"]), all);
        assert_eq!(list(&[], &["consumer"]), []);
    }
}

fn consumer_join(wire: &Wire, name: &str) -> ConsumerGroupHeartbeatRequest {
    message!(
        wire,
        ConsumerGroupHeartbeatRequest {
            group_id: text(name),
            instance_id: Some(text(INSTANCE)),
            rack_id: Some(text("rack")),
            rebalance_timeout_ms: 300_000,
            subscribed_topic_names: Some(vec![text(name)]),
            server_assignor: Some(text("range")),
            topic_partitions: Some(Vec::new()),
        }
    )
}

pub(super) fn consumer_group_heartbeat(&Case { name, wire, .. }: &Case, _: &mut Connection) {
    let join = || consumer_join(wire, name);
    let joined = wire.call(&join());
    assert_eq!((joined.error_code, joined.heartbeat_interval_ms), (0, 3000));
    assert_eq!(
        only(&joined.assignment.expect("an assignment").topic_partitions).partitions,
        [0, 1]
    );
    let known = |epoch| {
        join().with_member_id(joined.member_id.clone().expect("an id")).with_member_epoch(epoch)
    };
    for (request, error) in [
        (join(), code::UNRELEASED_INSTANCE_ID),
        (join().with_server_assignor(Some(text("sticky"))), code::UNSUPPORTED_ASSIGNOR),
        (join().with_subscribed_topic_names(None), code::INVALID_REQUEST),
        (join().with_member_epoch(1).with_instance_id(None), code::UNKNOWN_MEMBER_ID),
        (known(joined.member_epoch + 1), code::FENCED_MEMBER_EPOCH),
    ] {
        let response = wire.call(&request);
        assert_eq!((response.error_code, response.error_message.is_some()), (error, true));
    }
    assert_eq!(wire.call(&known(-2)).member_epoch, -2);
    let successor = wire.call(&join()).assignment.expect("an assignment");
    assert_eq!(only(&successor.topic_partitions).partitions, [0, 1]);
}

pub(super) fn consumer_group_describe(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    let request = message!(wire, ConsumerGroupDescribeRequest { group_ids: vec![text(name)] });
    let classic = settle_static(client, name);
    assert_eq!(only(&wire.call(&request).groups).error_code, code::GROUP_ID_NOT_FOUND);
    assert_eq!(client.leave(&classic), Ok(()));
    let joined = wire.call(&consumer_join(wire, name));
    let response = wire.call(&request);
    let group = only(&response.groups);
    assert_eq!((&*group.group_state, &*group.assignor_name), ("Stable", "range"));
    let member = only(&group.members);
    assert_eq!((member.member_epoch, &*member.client_id), (joined.member_epoch, CLIENT_ID));
    assert_eq!(member.assignment, member.target_assignment);
    let assigned = only(&member.assignment.topic_partitions);
    assert_eq!((assigned.topic_name.as_str(), &*assigned.partitions), (name, &[0, 1][..]));
}
