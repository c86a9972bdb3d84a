//! Every node describes groups and returns their offsets, because admin clients keep asking a former coordinator.
//! Only the leader lists groups and transactions.

use kafka_protocol::messages::{ConsumerGroupDescribeRequest, DescribeGroupsRequest};
use rustix::process::Signal;

use crate::broker::consumer_protocol::Worker;
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Consumer, GROUP, Guarded, TOPIC, block_on, until};
use crate::broker::wire::{Wire, find, text};
use crate::kafka::{Commit, Connection, Fields, Member, Transactional, api, code};
use crate::servers::{NAMES, Servers, proglog};

/// Keeps the leader in its place on a busy machine.
const NO_ELECTIONS: &str = "--election-timeout=4s";

/// Ann may use all groups but `classic`, and no topic.
const POLICY: &str = "p, root, *, admin\np, root, *, consume\np, root, group:g, consume\n\
    p, root, group:classic, consume\np, root, group:idle, consume\np, root, group:absent, consume\n\
    p, ann, group:g, consume\np, ann, group:idle, consume\np, ann, group:absent, consume\n";

fn send_offset_fetch(connection: &mut Connection) -> &mut Connection {
    connection.send(api::OFFSET_FETCH, 1, &Fields::default().string(GROUP).partition(TOPIC, 0))
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_describes_groups_of_both_protocols_as_the_leader_does_under_an_acl() {
    let guarded = Guarded::start_by(POLICY, |flags| {
        block_on(Servers::with_kafka(3, &[flags, &[NO_ELECTIONS]].concat()))
    });
    let create = format!("topics create {TOPIC} --partitions 2 {}", guarded.flags("root"));
    until("a topic", || block_on(proglog(&Vec::from_iter(create.split(' ')))).ok());
    let login = |node: usize, who| guarded.login_at(&guarded.servers.kafka[node], who);
    let coordinator = until("a coordinator", || login(0, "root").find_coordinator(GROUP).ok());
    let leader = guarded.servers.kafka.iter().position(|it| *it == coordinator).expect("a node");
    let follower = (leader + 1) % 3;

    let commit = Commit::new(TOPIC, 0, 1);
    assert_eq!(login(leader, "root").commit(&Member::outside("idle"), commit.clone()), Ok(()));
    login(leader, "root").join_alone("classic", TOPIC, &[0, 1]);
    let mut first = Worker::try_join(login(leader, "root"), "first").expect("joined");
    assert_eq!(first.list(&[0, 1]), Ok(vec![0, 1]));
    let mut second = Worker::try_join(login(leader, "root"), "second").expect("joined");
    assert_eq!([first.list(&[0, 1]), first.list(&[0])], [Ok(vec![0]), Ok(vec![0])]);
    assert_eq!([second.list(&[]), second.list(&[1])], [Ok(vec![1]), Ok(vec![1])]);

    let names = ["absent", "classic", GROUP, "idle"];
    let describe = |node, who| {
        let old = DescribeGroupsRequest::default().with_groups(names.map(text).to_vec());
        let new = ConsumerGroupDescribeRequest::default().with_group_ids(names.map(text).to_vec());
        let old = Wire::new(login(node, who), 5).call(&old);
        (old.groups, Wire::new(login(node, who), 0).call(&new).groups)
    };
    let denied = code::GROUP_AUTHORIZATION_FAILED;
    for (who, classic, n_partitions) in [("root", (0, "Stable", 1), 2), ("ann", (denied, "", 0), 0)]
    {
        let (old, new) = describe(follower, who);
        let shown = old.iter().map(|it| (it.error_code, it.group_state.as_str(), it.members.len()));
        let expected = [(0, "Dead", 0), classic, (0, "Stable", 2), (0, "Empty", 0)];
        assert_eq!(Vec::from_iter(shown), expected, "{who}");
        let members = find(&new, |group| group.error_code == 0).members.iter();
        let assigned = members.flat_map(|member| &member.assignment.topic_partitions);
        assert_eq!(assigned.flat_map(|topic| &topic.partitions).count(), n_partitions, "{who}");
        assert_eq!((old, new), describe(leader, who), "{who}");
    }

    assert_eq!(login(follower, "root").all_committed("idle"), Ok(vec![commit]));
    let mut ann = login(follower, "ann");
    assert_eq!(ann.all_committed("idle"), Ok(Vec::new()));
    assert_eq!(ann.committed("idle", TOPIC, 0), Err(code::TOPIC_AUTHORIZATION_FAILED));
    assert_eq!(ann.all_committed("classic"), Err(denied));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_knows_all_that_was_acknowledged_and_without_a_quorum_closes_the_connection() {
    let (mut servers, leader) = start_cluster(&[NO_ELECTIONS]);
    let follower = (leader + 1) % 3;
    let mut monitor = Connection::to(&servers.kafka[follower]);
    let mut consumer = Consumer::new(&servers.kafka[leader]);
    for offset in 1..=10 {
        // The follower finds the request when it wakes up, and hasn't applied the commit by then.
        servers.signal(follower, Signal::STOP);
        assert_eq!(consumer.commit(offset), Ok(()));
        send_offset_fetch(&mut monitor);
        servers.signal(follower, Signal::CONT);
        assert_eq!(monitor.receive().skip_partition().i64(), offset, "a STALE offset");
    }

    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    producer.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 11)).expect("pending");
    assert_eq!(monitor.stable_offset_of(GROUP, TOPIC, 0), Err(code::UNSTABLE_OFFSET_COMMIT));
    assert_eq!(monitor.committed(GROUP, TOPIC, 0), Ok(Commit::new(TOPIC, 0, 10)));
    producer.commit().expect("committed");
    assert_eq!(monitor.stable_offset_of(GROUP, TOPIC, 0), Ok(11));

    consumer.join();
    let rebalancing = consumer.connection.describe_group(GROUP).expect("a description");
    assert_eq!(rebalancing.state, "CompletingRebalance");
    assert_eq!(monitor.describe_group(GROUP), Ok(rebalancing));

    // First the leader is left alone, and then the follower.
    servers.end(3 - leader - follower, Signal::KILL);
    servers.signal(follower, Signal::STOP);
    assert!(send_offset_fetch(&mut consumer.connection).try_receive().is_none());
    servers.end(leader, Signal::KILL);
    servers.signal(follower, Signal::CONT);
    let mut describer = Connection::to(&servers.kafka[follower]);
    describer.send(api::DESCRIBE_GROUPS, 0, &Fields::default().i32(1).string(GROUP));
    assert!(send_offset_fetch(&mut monitor).try_receive().is_none());
    assert!(describer.try_receive().is_none());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_returns_an_empty_listing_only_to_a_client_that_can_know_the_leader() {
    const LIST_TRANSACTIONS: i16 = 66;
    // The header's tagged fields, two empty filters, and the request's tagged fields.
    let no_filters = Fields::default().raw(&[0, 1, 1, 0]);
    let listings = [(api::LIST_GROUPS, Fields::default()), (LIST_TRANSACTIONS, no_filters)];
    let are_served = |connections: &mut [Connection; 2]| {
        [0, 1].map(|it| {
            connections[it].send(listings[it].0, 0, &listings[it].1).try_receive().is_some()
        })
    };
    let (mut servers, old) = start_cluster(&[NO_ELECTIONS]);
    let addresses = servers.kafka.clone();
    let connect = |node: usize| [(); 2].map(|()| Connection::to(&addresses[node]));
    let new = (old + 1) % 3;
    let follower = (old + 2) % 3;
    let mut early = [old, follower].map(connect);
    for connections in &mut early {
        assert_eq!(are_served(connections), [true; 2]);
    }

    block_on(servers.run(old, &format!("cluster lead {}", NAMES[new]))).expect("a new leader");
    assert_eq!(find_coordinator(&servers, None), new);
    for connections in &mut early {
        assert_eq!(are_served(connections), [false; 2], "the connections are older than the term");
    }
    assert_eq!(are_served(&mut connect(old)), [true; 2]);
    assert_eq!(Connection::to(&addresses[follower]).groups(), Ok(Vec::new()));

    servers.end(old, Signal::KILL);
    servers.end(new, Signal::KILL);
    until("it has no leader", || (are_served(&mut connect(follower)) == [false; 2]).then_some(()));
}
