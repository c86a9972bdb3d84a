//! The membership of a group: joining, syncing, heartbeats, leaving, static members and timeouts.

use crate::broker::support::{Broker, Consumer, GROUP, stable_pair, until};
use crate::kafka::{Join, Member, code};

/// The shortest timeout that a server accepts.
const SHORT_MS: i32 = 1000;

fn state(broker: &Broker, group: &str) -> String {
    broker.connect().describe_group(group).expect("a description").state
}

#[test]
fn a_rebalance_gives_the_leader_all_subscriptions_and_each_member_its_assignment() {
    let broker = Broker::start();
    assert_eq!(broker.connect().find_coordinator(GROUP).as_deref(), Ok(broker.address()));
    let mut leader = Consumer::new(broker.address());
    let mut other = Consumer::new(broker.address());
    leader.settings.assignors = &["sticky", "range"];
    other.settings.subscription = "other topics";
    leader.settle_alone();
    let before = leader.member.generation;

    let [mut of_leader, of_other] = leader.admit(&mut other);
    for joined in [&of_leader, &of_other] {
        assert_eq!(joined.generation, before + 1);
        assert_eq!(joined.leader, leader.member.id);
        assert_eq!(joined.assignor, "range", "the only one that both have");
    }
    of_leader.members.sort_by_key(|(id, _)| *id != leader.member.id);
    let subscriptions = [
        (leader.member.id.clone(), "topics".to_owned()),
        (other.member.id.clone(), "other topics".to_owned()),
    ];
    assert_eq!(of_leader.members, subscriptions);
    assert_eq!(of_other.members, []);
    assert_eq!(state(&broker, GROUP), "CompletingRebalance");

    leader.share_with(&mut other);
    assert_eq!([leader.heartbeat(), other.heartbeat()], [Ok(()); 2]);
    assert_eq!(other.sync().as_deref(), Ok("second"), "a retry gets the same");
    let described = broker.connect().describe_group(GROUP).expect("a description");
    assert_eq!((&*described.state, described.members.len()), ("Stable", 2));
    assert!(described.members.contains(&(other.member.id.clone(), "second".to_owned())));
    assert_eq!(broker.connect().groups(), Ok(vec![GROUP.to_owned()]));
}

#[test]
fn a_repeated_join_causes_a_rebalance_only_with_a_new_subscription() {
    let broker = Broker::start();
    let (mut leader, mut other) = stable_pair(broker.address());
    assert_eq!(other.join().generation, leader.member.generation);
    assert_eq!(leader.heartbeat(), Ok(()));
    other.settings.subscription = "more topics";
    let before = leader.member.generation;
    assert_eq!(leader.admit(&mut other).map(|joined| joined.generation), [before + 1; 2]);
}

#[test]
fn a_member_that_leaves_causes_a_rebalance_and_the_last_one_empties_the_group() {
    let broker = Broker::start();
    let (mut leader, mut other) = stable_pair(broker.address());
    assert_eq!(leader.connection.leave(&leader.member), Ok(()));
    assert_eq!(leader.heartbeat(), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(other.heartbeat(), Err(code::REBALANCE_IN_PROGRESS));
    assert_eq!(other.sync(), Err(code::REBALANCE_IN_PROGRESS));
    assert_eq!(state(&broker, GROUP), "PreparingRebalance");
    other.settle_alone();
    assert_eq!(other.connection.leave(&other.member), Ok(()));
    assert_eq!(state(&broker, GROUP), "Empty");
    assert_eq!(broker.connect().delete_group(GROUP), Ok(()));
    assert_eq!(state(&broker, GROUP), "Dead");
    assert_eq!(broker.connect().groups(), Ok(Vec::new()));
}

#[test]
fn a_member_that_waits_for_its_assignment_learns_that_the_leader_has_left() {
    let broker = Broker::start();
    let mut leader = Consumer::new(broker.address());
    let mut other = Consumer::new(broker.address());
    leader.settle_alone();
    leader.admit(&mut other);
    other.connection.send_sync(&other.member, &[]);
    assert_eq!(leader.connection.leave(&leader.member), Ok(()));
    assert_eq!(other.connection.synced(), Err(code::REBALANCE_IN_PROGRESS));
}

#[test]
fn another_generation_or_an_unknown_member_is_rejected_and_disturbs_nobody() {
    let broker = Broker::start();
    let (mut leader, other) = stable_pair(broker.address());
    let own = &other.member;
    let stranger = Member { id: "stranger".to_owned(), ..own.clone() };
    let mut connection = broker.connect();
    for (claim, code) in [
        (Member { generation: own.generation - 1, ..own.clone() }, code::ILLEGAL_GENERATION),
        (Member { generation: own.generation + 1, ..own.clone() }, code::ILLEGAL_GENERATION),
        (stranger.clone(), code::UNKNOWN_MEMBER_ID),
        (Member { group: "absent".to_owned(), ..own.clone() }, code::UNKNOWN_MEMBER_ID),
    ] {
        assert_eq!(connection.heartbeat(&claim), Err(code), "{claim:?}");
        assert_eq!(connection.send_sync(&claim, &[]).synced(), Err(code), "{claim:?}");
    }
    assert_eq!(connection.leave(&stranger), Err(code::UNKNOWN_MEMBER_ID));
    let joined = connection.send_join(&stranger, Join::default()).joined();
    assert_eq!(joined.outcome, Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(leader.heartbeat(), Ok(()));
}

#[test]
fn a_join_that_does_not_fit_is_rejected_and_disturbs_nobody() {
    let broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    let good = Join::default();
    for (group, join, code) in [
        (GROUP, Join { session_timeout_ms: SHORT_MS - 1, ..good }, code::INVALID_SESSION_TIMEOUT),
        (GROUP, Join { session_timeout_ms: 1_800_001, ..good }, code::INVALID_SESSION_TIMEOUT),
        (GROUP, Join { assignors: &["sticky"], ..good }, code::INCONSISTENT_GROUP_PROTOCOL),
        (GROUP, Join { assignors: &[], ..good }, code::INCONSISTENT_GROUP_PROTOCOL),
        (GROUP, Join { protocol_type: "connect", ..good }, code::INCONSISTENT_GROUP_PROTOCOL),
        ("", good, code::INVALID_GROUP_ID),
        ("__proglog_generation_floor", good, code::INVALID_GROUP_ID),
    ] {
        let joined = broker.connect().send_join(&Member::outside(group), join).joined();
        assert_eq!(joined.outcome, Err(code), "{group}: {join:?}");
    }
    assert_eq!(member.heartbeat(), Ok(()));
}

#[test]
fn a_restarted_static_member_keeps_its_assignment_and_fences_its_predecessor() {
    let broker = Broker::start();
    let mut leader = Consumer::new(broker.address());
    let mut old = Consumer::with_instance(broker.address(), "worker-1");
    leader.settle_alone();
    leader.admit(&mut old);
    leader.share_with(&mut old);

    let mut new = Consumer::with_instance(broker.address(), "worker-1");
    assert_eq!(new.join().generation, old.member.generation);
    assert_eq!(new.sync().as_deref(), Ok("second"));
    assert_eq!(old.heartbeat(), Err(code::FENCED_INSTANCE_ID), "the predecessor isn't fenced");
    let outcomes = [
        old.sync().map(drop),
        old.commit(1),
        old.connection.send_join(&old.member, old.settings).joined().outcome,
        old.connection.leave(&old.member),
    ];
    assert_eq!(outcomes, [Err(code::FENCED_INSTANCE_ID); 4]);
    assert_eq!([leader.heartbeat(), new.heartbeat()], [Ok(()); 2]);

    // An administrator removes a static member by its instance alone.
    assert_eq!(broker.connect().leave(&Member { id: String::new(), ..new.member.clone() }), Ok(()));
    assert_eq!(new.heartbeat(), Err(code::UNKNOWN_MEMBER_ID));
}

#[test]
fn a_silent_member_is_removed_when_its_session_ends() {
    let broker = Broker::start();
    let mut leader = Consumer::new(broker.address());
    let mut silent = Consumer::new(broker.address());
    silent.settings.session_timeout_ms = SHORT_MS;
    leader.settle_alone();
    leader.admit(&mut silent);
    // On a slow machine the session may have ended already, and then this is rejected.
    let _ = leader.sync();
    until("the expired member is removed", || {
        let described = broker.connect().describe_group(GROUP).expect("a description");
        (described.members.len() == 1).then_some(())
    });
    assert_eq!(leader.heartbeat(), Err(code::REBALANCE_IN_PROGRESS));
    assert_eq!([silent.heartbeat(), silent.commit(1)], [Err(code::UNKNOWN_MEMBER_ID); 2]);
    leader.settle_alone();
}

#[test]
fn heartbeats_renew_a_session() {
    let broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    let mut witness = Consumer::new(broker.address());
    witness.member.group = "witness".to_owned();
    for consumer in [&mut member, &mut witness] {
        consumer.settings.session_timeout_ms = 6 * SHORT_MS;
        consumer.settle_alone();
    }
    until("a later session without heartbeats ends", || {
        let has_ended = state(&broker, "witness") == "Empty";
        assert_eq!(member.heartbeat(), Ok(()));
        has_ended.then_some(())
    });
}

#[test]
fn a_member_that_misses_a_rebalance_is_removed() {
    let broker = Broker::start();
    let mut late = Consumer::new(broker.address());
    let mut other = Consumer::new(broker.address());
    late.settings.rebalance_timeout_ms = SHORT_MS;
    other.settings.rebalance_timeout_ms = SHORT_MS;
    late.join();
    let joined = other.join();
    assert_eq!((joined.leader, joined.members.len()), (other.member.id, 1));
    assert_eq!(late.heartbeat(), Err(code::UNKNOWN_MEMBER_ID));
}

#[test]
fn a_static_member_changes_the_assignor_by_a_restart() {
    let broker = Broker::start();
    Consumer::with_instance(broker.address(), "worker").settle_alone();
    let mut restarted = Consumer::with_instance(broker.address(), "worker");
    restarted.settings.assignors = &["sticky", "range"];
    assert_eq!(restarted.join().assignor, "sticky");
}
