//! Groups and offsets when the coordinator is killed, replaced, or comes back after it was deposed.

use rustix::process::Signal;

use crate::broker::support::{Broker, Consumer, GROUP, TOPIC, block_on, stable_pair, until};
use crate::kafka::{Batch, Commit, Connection, Fields, Member, Record, api, code};
use crate::servers::{NAMES, Servers};

/// Asserts that the members of a stable pair continue at this coordinator without a rebalance.
fn assert_continue(address: &str, members: [&mut Consumer; 2]) {
    for (consumer, assignment) in members.into_iter().zip(["first", "second"]) {
        consumer.connection = Connection::to(address);
        assert_eq!(consumer.heartbeat(), Ok(()), "the group is lost");
        assert_eq!(consumer.sync().as_deref(), Ok(assignment));
    }
}

/// Starts three nodes that have [`TOPIC`], and returns the number of the coordinator.
pub(crate) fn start_cluster(flags: &[&str]) -> (Servers, usize) {
    let servers = block_on(Servers::with_kafka(NAMES.len(), flags));
    let coordinator = find_coordinator(&servers, None);
    Connection::to(&servers.kafka[coordinator]).create_topic(TOPIC, 1, &[]).expect("created");
    (servers, coordinator)
}

/// Waits until all nodes but an absent one name the same coordinator, and that serves the group.
pub(crate) fn find_coordinator(servers: &Servers, absent: Option<usize>) -> usize {
    let present = Vec::from_iter((0..NAMES.len()).filter(|number| Some(*number) != absent));
    let connect = |number: usize| Connection::to(&servers.kafka[number]);
    // A node closes its connections when it becomes the leader, so the other requests wait until one has.
    let is_leading = |number: &usize| {
        // Only a coordinator that has a quorum says that there is no such group.
        let body = Fields::default().i32(1).string("absent");
        let response = connect(*number).send(api::DELETE_GROUPS, 1, &body).try_receive();
        response.is_some_and(|mut response| {
            let _group = response.skip_throttle_time().skip(4).string();
            response.outcome() == Err(code::GROUP_ID_NOT_FOUND)
        })
    };
    until("a coordinator", || {
        let leader = present.iter().copied().find(is_leading)?;
        let address = Ok(servers.kafka[leader].clone());
        let names_it = |asked: &usize| connect(*asked).find_coordinator(GROUP) == address;
        present.iter().all(names_it).then_some(leader)
    })
}

#[test]
fn a_stable_group_survives_a_kill() {
    let mut broker = Broker::start();
    let (mut leader, mut other) = stable_pair(broker.address());
    broker.kill_and_restart();
    assert_continue(broker.address(), [&mut leader, &mut other]);
}

#[test]
fn an_acknowledged_commit_survives_a_kill() {
    let mut broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    let commit = Commit { metadata: "note".to_owned(), ..Commit::new(TOPIC, 2, 7) };
    assert_eq!(member.connection.commit(&member.member, commit.clone()), Ok(()));
    broker.kill_and_restart();
    assert_eq!(broker.connect().all_committed(GROUP), Ok(vec![commit]), "the commit is lost");
}

#[test]
fn a_generation_is_not_used_again_after_a_kill_within_its_rebalance() {
    let mut broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    let before = member.join().generation;
    broker.kill_and_restart();
    member.connection = broker.connect();
    let after = member.join().generation;
    assert!(after > before, "the generation has gone back: {after} follows {before}");
}

#[test]
fn a_static_member_stays_fenced_after_a_kill() {
    let mut broker = Broker::start();
    let mut old = Consumer::with_instance(broker.address(), "worker-1");
    let mut new = Consumer::with_instance(broker.address(), "worker-1");
    old.settle_alone();
    new.join();
    broker.kill_and_restart();
    assert_eq!(broker.connect().heartbeat(&old.member), Err(code::FENCED_INSTANCE_ID));
    assert_eq!(broker.connect().heartbeat(&new.member), Ok(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn only_the_leader_coordinates_and_its_groups_survive_a_failover() {
    let (mut servers, old) = start_cluster(&[]);
    let (mut leader, mut other) = stable_pair(&servers.kafka[old]);
    assert_eq!(other.commit(5), Ok(()));

    let mut follower = Connection::to(&servers.kafka[(old + 1) % NAMES.len()]);
    let outcomes = [
        follower.send_join(&other.member, other.settings).joined().outcome,
        follower.send_sync(&other.member, &[]).synced().map(drop),
        follower.heartbeat(&other.member),
        follower.commit(&other.member, Commit::new(TOPIC, 0, 6)),
        follower.leave(&other.member),
        follower.delete_group(GROUP),
    ];
    assert_eq!(outcomes, [Err(code::NOT_COORDINATOR); 6]);
    assert_eq!(follower.delete_topic("@default"), Err(code::INVALID_TOPIC_EXCEPTION));
    assert_eq!(follower.fetch(TOPIC, 0), Err(code::NOT_LEADER_OR_FOLLOWER));
    let batch = Batch::of(&[Record::of(b"a")]).encode();
    assert_eq!(follower.produce(TOPIC, &batch), Err(code::NOT_LEADER_OR_FOLLOWER));

    servers.end(old, Signal::KILL);
    let new = find_coordinator(&servers, Some(old));
    assert_continue(&servers.kafka[new], [&mut leader, &mut other]);
    assert_eq!(leader.committed(), 5);
    assert_eq!(leader.commit(7), Ok(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_deposed_coordinator_overwrites_neither_offsets_nor_members() {
    let (mut servers, old) = start_cluster(&[]);
    let mut zombie = Consumer::new(&servers.kafka[old]);
    zombie.settle_alone();
    let mut second_connection = Connection::to(&servers.kafka[old]);
    assert_eq!(second_connection.heartbeat(&zombie.member), Ok(()));
    servers.signal(old, Signal::STOP);

    let new = find_coordinator(&servers, Some(old));
    assert_eq!(Connection::to(&servers.kafka[new]).leave(&zombie.member), Ok(()));
    let (mut leader, mut other) = stable_pair(&servers.kafka[new]);
    let simple = Member::outside("simple");
    assert_eq!(leader.connection.commit(&simple, Commit::new(TOPIC, 0, 9)), Ok(()));

    // The old coordinator finds these requests when it wakes up, and by its own state both are valid.
    zombie.connection.send_commit(&simple, &[Commit::new(TOPIC, 0, 1)]);
    second_connection.send_join(&zombie.member, zombie.settings);
    servers.signal(old, Signal::CONT);
    let retry = [Err(code::NOT_COORDINATOR), Err(code::COORDINATOR_NOT_AVAILABLE)];
    for outcome in [zombie.connection.commit_outcomes()[0], second_connection.joined().outcome] {
        assert!(retry.contains(&outcome), "{outcome:?}");
    }

    // Only another coordinator reads the stored group.
    let current = find_coordinator(&servers, None);
    assert!(servers.end(current, Signal::TERM));
    let next = find_coordinator(&servers, Some(current));
    assert_continue(&servers.kafka[next], [&mut leader, &mut other]);
    assert_eq!(leader.connection.all_committed("simple"), Ok(vec![Commit::new(TOPIC, 0, 9)]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_idle_group_expires_on_all_nodes_and_one_with_members_stays() {
    let (servers, coordinator) = start_cluster(&["--group-retention=1s", "--election-timeout=4s"]);
    let mut consumer = Consumer::new(&servers.kafka[coordinator]);
    consumer.settle_alone();
    let idle = Member::outside("idle");
    let status = |node, group| {
        let response = block_on(servers.get(node, &format!("/v1/logs/t/cursors/{group}")));
        response.expect("a response").0
    };
    // Only marked cursors expire, and a leader marks once it has heard from all nodes.
    until("the group is marked", || {
        assert_eq!(consumer.commit(0), Ok(()));
        let cursor = block_on(servers.get(coordinator, "/v1/logs/t/cursors/g"))?.1;
        cursor.contains(r#""group":true"#).then_some(())
    });
    assert_eq!(consumer.connection.commit(&idle, Commit::new(TOPIC, 0, 0)), Ok(()));
    for node in 0..NAMES.len() {
        until("the idle group expires", || (status(node, "idle") == 404).then_some(()));
        assert_eq!(status(node, GROUP), 200, "a group with members has EXPIRED");
    }
}
