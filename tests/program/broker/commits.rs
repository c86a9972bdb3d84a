//! Offsets of groups: who may commit them, what is stored, and when they are dropped.

use crate::broker::support::{Broker, Consumer, GROUP, TOPIC, stable_pair};
use crate::kafka::{Commit, Member, code};

#[test]
fn only_a_member_of_the_current_generation_commits() {
    let broker = Broker::start();
    let (mut leader, other) = stable_pair(broker.address());
    assert_eq!(leader.commit(1), Ok(()));
    let own = other.member;
    let mut commit = |claim: Member| leader.connection.commit(&claim, Commit::new(TOPIC, 0, 2));
    let old = Member { generation: own.generation - 1, ..own.clone() };
    assert_eq!(commit(old), Err(code::ILLEGAL_GENERATION), "an old generation commits");
    assert_eq!(commit(Member { id: "stranger".to_owned(), ..own }), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(leader.committed(), 1);
}

#[test]
fn a_member_commits_before_it_joins_again_but_not_before_it_has_its_assignment() {
    let broker = Broker::start();
    let mut leader = Consumer::new(broker.address());
    let mut other = Consumer::new(broker.address());
    leader.settle_alone();
    other.send_join();
    leader.wait_for_rebalance();
    assert_eq!(leader.commit(1), Ok(()), "it saves its position before it gives partitions up");
    leader.join();
    other.joined();
    assert_eq!(leader.commit(2), Err(code::REBALANCE_IN_PROGRESS));
    leader.share_with(&mut other);
    assert_eq!(other.committed(), 1);
    assert_eq!(other.commit(3), Ok(()));
}

#[test]
fn a_simple_consumer_commits_only_while_the_group_has_no_members() {
    let broker = Broker::start();
    let mut simple = Consumer::new(broker.address());
    let mut member = Consumer::new(broker.address());
    assert_eq!(simple.committed(), -1);
    assert_eq!(simple.commit(1), Ok(()));
    member.settle_alone();
    assert_eq!(simple.commit(2), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(member.committed(), 1);
    assert_eq!(member.connection.leave(&member.member), Ok(()));
    assert_eq!(member.commit(3), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(simple.commit(4), Ok(()));
    assert_eq!(simple.committed(), 4);
}

#[test]
fn each_partition_of_a_commit_has_its_own_outcome() {
    let broker = Broker::start();
    let mut connection = broker.connect();
    connection.create_topic("u", 1, &[]).expect("created");
    let with_metadata = |partition, n_bytes| Commit {
        metadata: "x".repeat(n_bytes),
        ..Commit::new(TOPIC, partition, 10 + i64::from(partition))
    };
    let (commits, outcomes): (Vec<_>, Vec<_>) = [
        (with_metadata(0, 4096), Ok(())),
        (with_metadata(1, 4097), Err(code::OFFSET_METADATA_TOO_LARGE)),
        (with_metadata(2, 0), Ok(())),
        (with_metadata(3, 0), Err(code::UNKNOWN_TOPIC_OR_PARTITION)),
        (with_metadata(-1, 0), Err(code::UNKNOWN_TOPIC_OR_PARTITION)),
        (Commit::new("absent", 0, 1), Err(code::UNKNOWN_TOPIC_OR_PARTITION)),
        (Commit::new("u", 0, i64::MAX), Ok(())),
    ]
    .into_iter()
    .unzip();
    assert_eq!(
        connection.send_commit(&Member::outside(GROUP), &commits).commit_outcomes(),
        outcomes
    );
    let stored = [0, 2, 6].map(|number| commits[number].clone());
    assert_eq!(connection.all_committed(GROUP), Ok(stored.to_vec()));
    for (topic, partition) in [(TOPIC, 1), (TOPIC, 3), ("absent", 0)] {
        let none = Commit::new(topic, partition, -1);
        assert_eq!(connection.committed(GROUP, topic, partition), Ok(none));
    }
    assert_eq!(connection.all_committed("another"), Ok(Vec::new()));
}

#[test]
fn a_negative_offset_drops_only_its_own_partition() {
    let broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    let kept = Commit::new(TOPIC, 1, 7);
    assert_eq!(member.connection.commit(&member.member, kept.clone()), Ok(()));
    assert_eq!([member.commit(5), member.commit(-1)], [Ok(()); 2]);
    assert_eq!(member.connection.all_committed(GROUP), Ok(vec![kept]));
}

#[test]
fn offsets_go_with_their_topic() {
    let broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    assert_eq!(member.commit(5), Ok(()));
    assert_eq!(broker.connect().delete_topic(TOPIC), Ok(()));
    assert_eq!(member.commit(6), Err(code::UNKNOWN_TOPIC_OR_PARTITION));
    assert_eq!(member.connection.all_committed(GROUP), Ok(Vec::new()));
    assert_eq!(broker.connect().create_topic(TOPIC, 1, &[]), Ok(()));
    assert_eq!(member.committed(), -1);
    assert_eq!(member.commit(5), Ok(()));
    assert_eq!(member.committed(), 5, "the same offset as in the old topic is stored");
}

#[test]
fn a_group_is_deleted_once_it_has_no_members() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let mut member = Consumer::new(broker.address());
    assert_eq!(admin.delete_group(GROUP), Err(code::GROUP_ID_NOT_FOUND));
    let commits = [Commit::new(TOPIC, 0, 1), Commit::new(TOPIC, 2, 2)];
    for group in [GROUP, "kept"] {
        assert_eq!(
            admin.send_commit(&Member::outside(group), &commits).commit_outcomes(),
            [Ok(()); 2]
        );
    }
    member.settle_alone();
    assert_eq!(admin.delete_group(GROUP), Err(code::NON_EMPTY_GROUP));
    assert_eq!(admin.leave(&member.member), Ok(()));
    assert_eq!(admin.describe_group(GROUP).map(|group| group.state).as_deref(), Ok("Empty"));
    assert_eq!(admin.all_committed(GROUP), Ok(commits.to_vec()));

    assert_eq!(admin.delete_group(GROUP), Ok(()));
    assert_eq!(admin.all_committed(GROUP), Ok(Vec::new()));
    assert_eq!(admin.groups(), Ok(vec!["kept".to_owned()]));
    assert_eq!(admin.all_committed("kept"), Ok(commits.to_vec()));
}

#[test]
fn a_group_is_deleted_after_its_topic() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    assert_eq!(admin.commit(&Member::outside(GROUP), Commit::new(TOPIC, 0, 1)), Ok(()));
    assert_eq!(admin.delete_topic(TOPIC), Ok(()));
    assert_eq!(admin.groups(), Ok(vec![GROUP.to_owned()]));
    assert_eq!(admin.describe_group(GROUP).map(|group| group.state).as_deref(), Ok("Empty"));
    assert_eq!(admin.delete_group(GROUP), Ok(()));
    assert_eq!(admin.delete_group(GROUP), Err(code::GROUP_ID_NOT_FOUND));
}
