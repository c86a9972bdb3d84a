//! The requests of admin tools beside members, under an ACL, and through a follower.

use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{DeleteTopicsRequest, MetadataRequest};

use crate::broker::conformance::settings::Change::Set;
use crate::broker::conformance::settings::{TOPIC_RESOURCE, assert_own, change, codes, replace};
use crate::broker::conformance::{delete_offsets, describe_cluster, log_dirs, reassign};
use crate::broker::support::{Broker, Consumer, GROUP, Guarded, TOPIC, block_on, until};
use crate::broker::wire::{Wire, message, only, text};
use crate::kafka::{Batch, Commit, Connection, Member, Record, code};
use crate::servers::Servers;

const DAY: (&str, &str) = ("retention.ms", "86400000");

#[test]
fn the_offsets_of_a_topic_that_members_subscribe_to_are_not_deleted() {
    let mut broker = Broker::start();
    let mut client = broker.connect();
    client.create_topic("old", 2, &[]).expect("created");
    let member = client.join_alone(GROUP, TOPIC, &[0]);
    // Partition 1 isn't assigned: the subscription counts.
    let commits = [Commit::new("old", 0, 0), Commit::new("old", 1, 0), Commit::new(TOPIC, 1, 0)];
    assert_eq!(client.send_commit(&member, &commits).commit_outcomes(), [Ok(()); 3]);
    let delete = |broker: &Broker, index| {
        delete_offsets(&Wire::new(broker.connect(), 0), GROUP, &[(TOPIC, &[1]), ("old", &[index])])
    };
    let subscribed = Ok(vec![code::GROUP_SUBSCRIBED_TO_TOPIC, 0]);
    assert_eq!(delete(&broker, 0), subscribed, "the subscription is ignored");
    assert_eq!(client.heartbeat(&member), Ok(()));

    broker.kill_and_restart();
    let mut client = broker.connect();
    assert_eq!(client.all_committed(GROUP), Ok(commits[1..].to_vec()));
    assert_eq!(delete(&broker, 1), subscribed);
    assert_eq!(client.heartbeat(&member), Ok(()));
    assert_eq!(client.leave(&member), Ok(()));
    assert_eq!(delete(&broker, 1), Ok(vec![0, 0]));
    assert_eq!(client.all_committed(GROUP), Ok(Vec::new()));
}

#[test]
fn a_group_whose_members_are_no_consumers_keeps_all_offsets() {
    let broker = Broker::start();
    let mut worker = Consumer::new(broker.address());
    worker.settings.protocol_type = "connect";
    worker.settle_alone();
    assert_eq!(worker.commit(3), Ok(()));
    let deleted = delete_offsets(&Wire::new(broker.connect(), 0), GROUP, &[(TOPIC, &[0])]);
    assert_eq!(deleted, Err(code::NON_EMPTY_GROUP));
    assert_eq!(worker.committed(), 3);
}

const POLICY: &str = "p, root, *, admin\np, root, *, consume\np, ann, t, admin\n\
                      p, bob, t, consume\np, bob, t, produce\np, bob, group:bob, consume\n";

/// Starts a server with [`POLICY`], and the topics [`TOPIC`] and "secret".
fn guarded() -> Guarded {
    let server = Guarded::start(POLICY);
    for topic in [TOPIC, "secret"] {
        server.login("root").create_topic(topic, 1, &[]).expect("created");
    }
    server
}

#[test]
fn changing_settings_needs_the_permission_admin_on_the_topic() {
    let server = guarded();
    let mut root = server.login("root");
    let denied = code::TOPIC_AUTHORIZATION_FAILED;
    let topics = [TOPIC, "secret", "absent"];
    let settings = topics.map(|topic| (TOPIC_RESOURCE, topic, &[DAY][..]));
    let changes = topics.map(|topic| (TOPIC_RESOURCE, topic, &[Set(DAY.0, DAY.1)][..]));
    for (who, error, own) in [("bob", denied, &[][..]), ("ann", 0, &[DAY])] {
        let wire = Wire::new(server.login(who), 1);
        for validate_only in [true, false] {
            assert_eq!(codes(replace(&wire, &settings, validate_only)), [error, denied, denied]);
            assert_eq!(codes(change(&wire, &changes, validate_only)), [error, denied, denied]);
        }
        assert_own(&mut root, TOPIC, own);
        assert_own(&mut root, "secret", &[]);
    }
}

#[test]
fn the_authorized_operations_of_a_topic_follow_the_acl() {
    const DELETE: i32 = 1 << 6;
    const DESCRIBE: i32 = 1 << 8;
    let server = guarded();
    let request =
        MetadataRequest::default().with_topics(None).with_include_topic_authorized_operations(true);
    for (who, expected) in [("bob", DESCRIBE), ("ann", DESCRIBE | DELETE)] {
        let topics = Wire::new(server.login(who), 12).call(&request).topics;
        assert_eq!(only(&topics).topic_authorized_operations & (DESCRIBE | DELETE), expected);
    }
}

#[test]
fn a_reassignment_needs_the_permission_admin_on_the_topic() {
    let server = guarded();
    let denied = code::TOPIC_AUTHORIZATION_FAILED;
    for (who, topic, error) in
        [("bob", TOPIC, denied), ("ann", "secret", denied), ("ann", TOPIC, 0)]
    {
        assert_eq!(reassign(&Wire::new(server.login(who), 0), topic, &[(0, Some(&[1]))]), [error]);
    }
}

#[test]
fn deleting_an_offset_needs_the_permissions_of_its_group_and_its_topic() {
    let server = guarded();
    let mut root = server.login("root");
    let commits = [Commit::new("secret", 0, 0), Commit::new(TOPIC, 0, 0)];
    for group in ["bob", "other"] {
        assert_eq!(
            root.send_commit(&Member::outside(group), &commits).commit_outcomes(),
            [Ok(()); 2]
        );
    }
    let bob = Wire::new(server.login("bob"), 0);
    let delete = |group| delete_offsets(&bob, group, &[("secret", &[0]), (TOPIC, &[0])]);
    assert_eq!(delete("other"), Err(code::GROUP_AUTHORIZATION_FAILED));
    assert_eq!(delete("bob"), Ok(vec![code::TOPIC_AUTHORIZATION_FAILED, 0]));
    assert_eq!(root.all_committed("other"), Ok(commits.to_vec()));
    assert_eq!(root.all_committed("bob"), Ok(commits[..1].to_vec()));
}

#[test]
fn neither_a_size_nor_an_id_reveals_a_topic_that_the_caller_may_not_see() {
    let server = guarded();
    let listed = |who, topics| {
        Vec::from_iter(log_dirs(&Wire::new(server.login(who), 2), topics).into_keys())
    };
    assert_eq!(listed("root", None), ["secret-0", "t-0"]);
    assert_eq!(listed("ann", None), ["t-0"]);
    assert_eq!(listed("ann", Some(&[("secret", &[0]), (TOPIC, &[0])])), ["t-0"]);

    let root = Wire::new(server.login("root"), 10);
    let secret = message!(root, MetadataRequestTopic { name: Some(text("secret")) });
    let request = message!(root, MetadataRequest { topics: Some(vec![secret]) });
    let id = only(&root.call(&request).topics).topic_id;
    assert!(only(&Wire::new(server.login("ann"), 10).call(&request).topics).topic_id.is_nil());
    let ann = Wire::new(server.login("ann"), 6);
    let by_id = message!(ann, DeleteTopicState { name: None, topic_id: id });
    let response = ann.call(&message!(ann, DeleteTopicsRequest { topics: vec![by_id] }));
    let result = only(&response.responses);
    assert!(result.error_code != 0 && !format!("{result:?}").contains("secret"), "{result:?}");
    assert_eq!(server.login("root").topics(), ["secret", TOPIC]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_serves_admin_tools_but_leaves_groups_to_the_coordinator() {
    let servers = block_on(Servers::with_kafka(3, &["--election-timeout=4s"]));
    let leader = block_on(servers.leader());
    let follower = (leader + 1) % 3;
    let connect = |node: usize| Connection::to(&servers.kafka[node]);
    let wire = |node, version| Wire::new(connect(node), version);
    connect(leader).create_topic(TOPIC, 2, &[]).expect("created");

    let size = ("segment.bytes", "1048576");
    let replaced = replace(&wire(follower, 2), &[(TOPIC_RESOURCE, TOPIC, &[size])], false);
    assert_eq!(codes(replaced), [0]);
    let changes =
        [(TOPIC_RESOURCE, TOPIC, &[Set(DAY.0, DAY.1)][..]), (TOPIC_RESOURCE, "absent", &[])];
    for (validate_only, own) in [(true, &[size][..]), (false, &[size, DAY])] {
        let changed = change(&wire(follower, 1), &changes, validate_only);
        assert_eq!(codes(changed), [0, code::UNKNOWN_TOPIC_OR_PARTITION]);
        (0..3).for_each(|node| assert_own(&mut connect(node), TOPIC, own));
    }

    let mut addresses = servers.kafka.clone();
    addresses.sort();
    let expected = (describe_cluster(&wire(leader, 0)).0, servers.kafka[leader].clone(), addresses);
    until("all are listed", || (describe_cluster(&wire(follower, 0)) == expected).then_some(()));

    connect(leader).produce(TOPIC, &Batch::of(&[Record::of(&[7; 5000])]).encode()).expect("stored");
    until("the follower has the record", || {
        (log_dirs(&wire(follower, 2), None)["t-0"] >= 5000).then_some(())
    });

    assert_eq!(connect(leader).commit(&Member::outside(GROUP), Commit::new(TOPIC, 0, 1)), Ok(()));
    let delete = |node| delete_offsets(&wire(node, 0), GROUP, &[(TOPIC, &[0])]);
    assert_eq!(delete(follower), Err(code::NOT_COORDINATOR));
    assert_eq!(connect(leader).all_committed(GROUP), Ok(vec![Commit::new(TOPIC, 0, 1)]));
    assert_eq!(delete(leader), Ok(vec![0]));
    assert_eq!(connect(leader).all_committed(GROUP), Ok(Vec::new()));
}
