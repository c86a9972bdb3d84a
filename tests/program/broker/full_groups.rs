//! A group at its size limit, or beside a full catalog, rejects newcomers and keeps its members.

use crate::broker::support::{Broker, Consumer, stable_pair};
use crate::kafka::{Commit, Join, Member, code};

const MIB: usize = 1 << 20;

fn subscription(n_bytes: usize) -> &'static str {
    "x".repeat(n_bytes).leak()
}

fn try_join(consumer: &mut Consumer, n_bytes: usize) -> Result<(), i16> {
    let settings = Join { subscription: subscription(n_bytes), ..consumer.settings };
    consumer.connection.send_join(&consumer.member, settings).joined().outcome
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_full_group_rejects_only_newcomers() {
    let broker = Broker::start();
    let mut leader = Consumer::with_instance(broker.address(), "static");
    leader.settings.subscription = subscription(7 * MIB);
    leader.settle_alone();
    let mut newcomer = Consumer::new(broker.address());
    assert_eq!(try_join(&mut newcomer, MIB), Err(code::GROUP_MAX_SIZE_REACHED));
    assert_eq!(leader.heartbeat(), Ok(()));

    // A member joins again with a longer subscription, and assigns beyond the limit.
    leader.settings.subscription = subscription(9 * MIB);
    leader.join();
    let assignment = subscription(MIB);
    let synced = leader.connection.send_sync(&leader.member, &[(&leader.member.id, assignment)]);
    assert_eq!(synced.synced().map(|own| own.len()), Ok(MIB));
    let mut restarted = Consumer::with_instance(broker.address(), "static");
    restarted.settings = leader.settings;
    restarted.join();

    // Members are bounded, too.
    assert_eq!(try_join(&mut restarted, 16 * MIB), Err(code::GROUP_MAX_SIZE_REACHED));
    restarted.join();
    let too_long = [(&*restarted.member.id, subscription(8 * MIB))];
    let synced = restarted.connection.send_sync(&restarted.member, &too_long).synced();
    assert_eq!(synced, Err(code::GROUP_MAX_SIZE_REACHED));
}

#[test]
fn a_rebalance_does_not_wait_for_a_rejected_newcomer_that_has_an_id() {
    let broker = Broker::start();
    let mut leader = Consumer::new(broker.address());
    leader.settle_alone();
    let mut newcomer = Consumer::new(broker.address());
    newcomer.member.id =
        newcomer.connection.send_join(&newcomer.member, Join::default()).joined().id;
    leader.send_join();
    assert_eq!(try_join(&mut newcomer, 8 * MIB), Err(code::GROUP_MAX_SIZE_REACHED));
    assert_eq!(leader.joined().members.len(), 1);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_newcomer_that_the_catalog_has_no_room_for_disturbs_nobody() {
    const N_PARTITIONS: i32 = 100;
    let broker = Broker::start();
    let (mut leader, _other) = stable_pair(broker.address());
    let mut connection = broker.connect();
    connection.create_topic("wide", N_PARTITIONS, &[]).expect("created");
    let commit = |index| Commit { metadata: "x".repeat(4096), ..Commit::new("wide", index, 0) };
    let commits = Vec::from_iter((0..N_PARTITIONS).map(commit));
    // These leave less than 7 MiB.
    for number in 0..64 {
        connection.send_commit(&Member::outside(&format!("g{number}")), &commits);
        assert!(connection.commit_outcomes().iter().all(Result::is_ok));
    }
    let mut newcomer = Consumer::new(broker.address());
    assert_eq!(try_join(&mut newcomer, 7 * MIB), Err(code::GROUP_MAX_SIZE_REACHED));
    assert_eq!(leader.heartbeat(), Ok(()));
    assert_eq!(try_join(&mut newcomer, MIB), Err(code::MEMBER_ID_REQUIRED));
}

#[test]
fn groups_that_grow_at_once_share_the_room_in_the_catalog() {
    let broker = Broker::start();
    let consumer = |group: usize, instance| {
        let mut consumer = Consumer::with_instance(broker.address(), instance);
        consumer.member.group = format!("g{group}");
        consumer
    };
    let mut leaders = Vec::from_iter((0..4).map(|group| consumer(group, "leader")));
    leaders.iter_mut().for_each(Consumer::settle_alone);
    // These take 24 of the catalog's 32 MiB, but aren't stored until their leaders have joined again.
    let mut newcomers = Vec::from_iter((0..3).map(|group| consumer(group, "newcomer")));
    for (newcomer, leader) in newcomers.iter_mut().zip(&mut leaders) {
        newcomer.settings.subscription = subscription(8 * MIB - 8192);
        newcomer.send_join();
        leader.wait_for_rebalance();
    }
    let mut dynamic = Consumer::new(broker.address());
    dynamic.member = Member::outside("g3");
    let rejected = try_join(&mut dynamic, 7 * MIB);
    assert_eq!(rejected, Err(code::GROUP_MAX_SIZE_REACHED));
    assert_eq!(leaders[3].heartbeat(), Ok(()));

    // A stored newcomer counts only once.
    assert_eq!(leaders[0].join().members.len(), 2);
    assert_eq!(try_join(&mut dynamic, 5 * MIB), Err(code::MEMBER_ID_REQUIRED));
}
