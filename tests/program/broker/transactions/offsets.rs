//! A group's offsets move with the records of their transaction.

use super::{ID, visible};
use crate::broker::conformance::delete_offsets;
use crate::broker::support::{Broker, Consumer, GROUP, TOPIC};
use crate::broker::wire::Wire;
use crate::kafka::{Commit, EARLIEST, Member, Transactional, code};

fn at(offset: i64) -> Commit {
    Commit::new(TOPIC, 0, offset)
}

#[test]
fn an_offset_is_unstable_until_its_transaction_ends() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let outside = Member::outside(GROUP);
    client.commit(&outside, at(1)).expect("committed");
    let mut producer = Transactional::start(broker.address(), ID);
    let pending = Commit { metadata: "note".to_owned(), ..at(5) };
    for (is_commit, after) in [(false, at(1)), (true, pending.clone())] {
        producer.send_offset(&outside, &pending).expect("pending");
        let stable = client.stable_offset_of(GROUP, TOPIC, 0);
        assert_eq!(stable, Err(code::UNSTABLE_OFFSET_COMMIT), "the offset counts as stable");
        assert_eq!(client.stable_offset_of(GROUP, TOPIC, 1), Ok(-1));
        assert_eq!(client.stable_offset_of("other", TOPIC, 0), Ok(-1));
        assert_eq!(client.committed(GROUP, TOPIC, 0), Ok(at(1)));
        assert_eq!(producer.try_end(is_commit), Some(Ok(())));
        assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Ok(after.offset));
        assert_eq!(client.committed(GROUP, TOPIC, 0), Ok(after));
    }
}

#[test]
fn a_member_is_checked_only_if_it_is_named_and_a_rebalance_is_no_error() {
    let broker = Broker::start();
    let mut member = Consumer::new(broker.address());
    member.settle_alone();
    let outdated = member.member.clone();
    // The group now waits for its assignments, so that OffsetCommit is rejected.
    member.admit(&mut Consumer::new(broker.address()));
    assert_eq!(member.commit(1), Err(code::REBALANCE_IN_PROGRESS));
    let stranger = Member { id: "stranger".to_owned(), ..member.member.clone() };
    let mut producer = Transactional::start(broker.address(), ID);
    assert_eq!(producer.send_offset(&Member::outside(GROUP), &at(2)), Ok(()));
    assert_eq!(producer.send_offset(&member.member, &at(3)), Ok(()));
    let sent = producer.send_offset(&outdated, &at(4));
    assert_eq!(sent, Err(code::ILLEGAL_GENERATION), "an old generation commits");
    assert_eq!(producer.send_offset(&stranger, &at(5)), Err(code::UNKNOWN_MEMBER_ID));
    producer.commit().expect("committed");
    assert_eq!(member.committed(), 3);
}

#[test]
fn an_offset_that_no_cursor_can_have_is_rejected() {
    let broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    for (commit, error) in [
        (at(-1), code::OFFSET_OUT_OF_RANGE),
        (Commit::new(TOPIC, 7, 1), code::UNKNOWN_TOPIC_OR_PARTITION),
        (Commit::new("@default", 0, 1), code::INVALID_TOPIC_EXCEPTION),
    ] {
        assert_eq!(producer.send_offset(&Member::outside(GROUP), &commit), Err(error));
    }
    assert_eq!(producer.add_offsets(""), Err(code::INVALID_GROUP_ID));
    producer.commit().expect("committed");
    assert_eq!(broker.connect().groups(), Ok(Vec::new()));
}

#[test]
fn a_group_with_pending_offsets_exists_and_cannot_be_deleted() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send_offset(&Member::outside(GROUP), &at(5)).expect("pending");
    assert_eq!(admin.groups(), Ok(vec![GROUP.to_owned()]));
    assert_eq!(admin.describe_group(GROUP).map(|group| group.state).as_deref(), Ok("Empty"));
    admin.commit(&Member::outside(GROUP), Commit::new(TOPIC, 1, 9)).expect("committed");
    assert_eq!(admin.delete_group(GROUP), Err(code::NON_EMPTY_GROUP));
    let deleted = delete_offsets(&Wire::new(broker.connect(), 0), GROUP, &[(TOPIC, &[0])]);
    assert_eq!(deleted, Err(code::NON_EMPTY_GROUP));
    producer.commit().expect("committed");
    assert_eq!(admin.committed(GROUP, TOPIC, 0), Ok(at(5)));
    assert_eq!(admin.delete_group(GROUP), Ok(()));
}

#[test]
fn an_open_transaction_and_its_offsets_survive_a_kill() {
    let mut broker = Broker::start();
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send(TOPIC, 0, &["x"]).and_then(|_| producer.abort()).expect("aborted");
    producer.send(TOPIC, 0, &["a"]).expect("stored");
    producer.send_offset(&Member::outside(GROUP), &at(5)).expect("pending");
    broker.kill_and_restart();
    let mut client = broker.connect();
    assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Err(code::UNSTABLE_OFFSET_COMMIT));
    assert_eq!(visible(broker.address()), "");
    let mut producer = producer.reconnected(broker.address());
    producer.send(TOPIC, 0, &["b"]).and_then(|_| producer.commit()).expect("committed");
    assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Ok(5));
    assert_eq!(visible(broker.address()), "1:a 2:b");
}

#[test]
fn a_later_offset_is_not_undone_by_the_commit_of_a_transaction() {
    let mut broker = Broker::start();
    let outside = Member::outside(GROUP);
    // The second reset names the offset that the group has already, and the third one deletes it.
    for (pending, reset) in [(7, 2), (8, 2), (9, -1)] {
        let mut producer = Transactional::start(broker.address(), ID);
        for partition in [0, 1] {
            producer
                .send_offset(&outside, &Commit::new(TOPIC, partition, pending))
                .expect("pending");
        }
        broker.connect().commit(&outside, at(reset)).expect("reset");
        broker.kill_and_restart();
        producer.reconnected(broker.address()).commit().expect("committed");
        let offsets = [0, 1].map(|it| broker.connect().stable_offset_of(GROUP, TOPIC, it));
        assert_eq!(offsets, [Ok(reset), Ok(pending)], "the reset is undone");
    }
}

#[test]
fn the_earliest_offset_is_stored_as_the_start_with_and_without_a_transaction() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let mut producer = Transactional::start(broker.address(), ID);
    producer.send(TOPIC, 0, &["a", "b", "c"]).and_then(|_| producer.commit()).expect("committed");
    assert_eq!(admin.delete_records(TOPIC, 2), Ok(2));
    admin.commit(&Member::outside("plain"), at(EARLIEST)).expect("committed");
    producer.send_offset(&Member::outside(GROUP), &at(EARLIEST)).expect("pending");
    producer.commit().expect("committed");
    for group in ["plain", GROUP] {
        assert_eq!(admin.committed(group, TOPIC, 0), Ok(at(2)));
    }
}
