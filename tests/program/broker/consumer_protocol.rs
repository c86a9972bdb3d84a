//! Groups with the consumer protocol (KIP-848), one heartbeat at a time.

use std::time::{Duration, Instant};

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{
    ApiKey, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
};

use crate::broker::support::{Broker, Consumer, GROUP, Guarded, TOPIC, block_on, until};
use crate::broker::wire::{Wire, text};
use crate::kafka::{Commit, Connection, Fields, Member, Outcome, Transactional, code};

/// A member of [`GROUP`] that subscribes to [`TOPIC`].
pub(super) struct Worker {
    wire: Wire,
    member: Member,
    /// The last assignment that it has got.
    assigned: TopicPartitions,
}

impl Worker {
    pub(super) fn try_join(connection: Connection, id: &str) -> Outcome<Worker> {
        let member = Member { id: id.to_owned(), generation: 0, ..Member::outside(GROUP) };
        let mut worker =
            Worker { wire: Wire::new(connection, 0), member, assigned: TopicPartitions::default() };
        worker.list(&[]).map(|_| worker)
    }

    /// Joins, and acknowledges the first assignment.
    fn join(broker: &Broker, id: &str) -> Worker {
        let mut worker = Worker::try_join(broker.connect(), id).expect("joined");
        worker.list(&worker.assigned.partitions.clone()).expect("acknowledged");
        worker
    }

    fn request(&self, partitions: &[i32]) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(GROUP))
            .with_member_id(text(&self.member.id))
            .with_member_epoch(self.member.generation)
            .with_rebalance_timeout_ms(600_000)
            .with_subscribed_topic_names(Some(vec![text(TOPIC)]))
            .with_topic_partitions(Some(vec![
                self.assigned.clone().with_partitions(partitions.to_vec()),
            ]))
    }

    /// Sends a heartbeat that lists these partitions, and returns the assignment.
    pub(super) fn list(&mut self, partitions: &[i32]) -> Outcome<Vec<i32>> {
        let response = self.wire.call(&self.request(partitions));
        if response.error_code != 0 {
            return Err(response.error_code);
        }
        self.member.generation = response.member_epoch;
        self.assigned.partitions.clear();
        if let Some(topic) = response.assignment.expect("an assignment").topic_partitions.pop() {
            self.assigned.topic_id = topic.topic_id;
            self.assigned.partitions = topic.partitions;
        }
        Ok(self.assigned.partitions.clone())
    }

    fn leave(self) {
        assert_eq!(self.wire.call(&self.request(&[]).with_member_epoch(-1)).error_code, 0);
    }
}

fn commit(broker: &Broker, member: &Member, partition: i32) -> Outcome<()> {
    broker.connect().commit(member, Commit::new(TOPIC, partition, 1))
}

/// Lets a second member join, and hands partition 2 over to it.
fn hand_over(broker: &Broker, first: &mut Worker) -> Worker {
    let mut second = Worker::join(broker, "second");
    assert_eq!(first.list(&[0, 1, 2]), Ok(vec![0, 1]));
    assert_eq!(second.list(&[]), Ok(vec![]));
    assert_eq!(first.list(&[0, 1]), Ok(vec![0, 1]));
    assert_eq!(second.list(&[]), Ok(vec![2]));
    second
}

#[test]
fn an_earlier_list_releases_no_partition_that_the_member_is_about_to_read() {
    let mut broker = Broker::start();
    let mut first = Worker::join(&broker, "first");
    hand_over(&broker, &mut first).leave();
    assert_eq!(first.list(&[0, 1]), Ok(vec![0, 1, 2]));
    broker.kill_and_restart();
    first.wire = Wire::new(broker.connect(), 0);
    let mut third = Worker::join(&broker, "third");
    for _ in 0..2 {
        first.list(&[0, 1]).expect("a member");
    }
    assert_eq!(third.list(&[]), Ok(vec![]), "a partition has TWO READERS");
    assert_eq!(first.list(&[0, 1, 2]), Ok(vec![0, 1]));
    let overtaken = std::mem::replace(&mut first.wire, Wire::new(broker.connect(), 0));
    first.list(&[0, 1, 2]).expect("a member");
    assert_eq!(overtaken.exchange(ApiKey::ConsumerGroupHeartbeat, &first.request(&[0, 1])), None);
    assert_eq!(third.list(&[]), Ok(vec![]));
}

#[test]
fn a_large_group_is_stored_at_most_four_times_a_second() {
    let broker = Broker::start();
    let first = Worker::join(&broker, "first");
    let topics = (0..3000).map(|number| text(&format!("{number:0100}"))).collect();
    let request = first.request(&[0, 1, 2]).with_subscribed_topic_names(Some(topics));
    assert_eq!(first.wire.call(&request).error_code, 0);
    let began = Instant::now();
    for id in ["a", "b", "c", "d", "e"] {
        Worker::try_join(broker.connect(), id).expect("joined");
    }
    assert!(began.elapsed() >= Duration::from_secs(1), "five writes took {:?}", began.elapsed());
}

#[test]
fn a_commit_needs_a_partition_that_was_held_throughout() {
    let broker = Broker::start();
    let mut first = Worker::join(&broker, "first");
    let earlier = first.member.clone();
    let second = hand_over(&broker, &mut first);
    assert_eq!(commit(&broker, &earlier, 0), Ok(()));
    assert_eq!(commit(&broker, &earlier, 2), Err(code::STALE_MEMBER_EPOCH));
    assert_eq!(commit(&broker, &Member::outside(GROUP), 0), Err(code::UNKNOWN_MEMBER_ID));
    let mut producer = Transactional::start(broker.address(), "app");
    let mut send =
        |partition| producer.send_offset(&first.member, &Commit::new(TOPIC, partition, 1));
    assert_eq!([send(0), send(2)], [Ok(()), Err(code::ILLEGAL_GENERATION)], "a STALE COMMIT");
    second.leave();
    assert_eq!(first.list(&[0, 1]), Ok(vec![0, 1, 2]));
    assert_eq!(commit(&broker, &earlier, 2), Err(code::STALE_MEMBER_EPOCH), "a STALE COMMIT");
}

#[test]
fn a_topic_that_is_created_again_gets_no_offset_of_its_predecessor() {
    let broker = Broker::start();
    let mut worker = Worker::join(&broker, "first");
    broker.connect().delete_topic(TOPIC).expect("deleted");
    broker.connect().create_topic(TOPIC, 1, &[]).expect("created");
    let mut producer = Transactional::start(broker.address(), "app");
    let pending = producer.send_offset(&worker.member, &Commit::new(TOPIC, 0, 1));
    let outcomes = [commit(&broker, &worker.member, 0), pending];
    assert_eq!(outcomes, [Err(code::UNKNOWN_TOPIC_OR_PARTITION); 2], "an offset of a FORMER TOPIC");
    until("the old topic is revoked", || worker.list(&[0, 1, 2]).ok().filter(Vec::is_empty));
    assert_eq!(worker.list(&[]), Ok(vec![0]));
    assert_eq!(commit(&broker, &worker.member, 0), Ok(()));
}

#[test]
fn operators_see_each_protocol_and_a_forced_reset_removes_all_members() {
    let broker = Broker::start();
    let run = |command: &str| block_on(broker.0.run(0, command));
    let classic = broker.connect().join_alone(GROUP, TOPIC, &[0, 1, 2]);
    let mut worker = Worker::join(&broker, "first");
    assert_eq!(broker.connect().heartbeat(&classic), Err(code::REBALANCE_IN_PROGRESS));
    assert_eq!(commit(&broker, &classic, 2), Ok(()));
    let over_http = block_on(broker.0.get(0, "/v1/groups/g")).expect("a group").1;
    for json in [over_http, run("groups describe g --output json").expect("a group")] {
        let group: serde_json::Value = serde_json::from_str(&json).expect("JSON");
        assert_eq!(
            [0, 1].map(|it| group["assignments"][it]["protocol"].clone()),
            ["consumer", "classic"]
        );
    }
    assert_eq!(broker.connect().delete_group(GROUP), Err(code::NON_EMPTY_GROUP));
    run("groups reset g --topic t --to start --yes").expect_err("the group has members");
    run("groups reset g --topic t --to start --yes --force").expect("reset");
    assert_eq!(commit(&broker, &worker.member, 0), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(worker.list(&[]), Err(code::UNKNOWN_MEMBER_ID));
    // Java's consumer forgets its epoch before it gives up its partitions.
    worker.member.generation = -1;
    assert_eq!(commit(&broker, &worker.member, 0), Err(code::UNKNOWN_MEMBER_ID));
    assert!(!run("info").expect("printed").contains("group.protocol=consumer"));
}

#[test]
fn a_custom_assignor_shares_no_group_with_the_consumer_protocol() {
    let broker = Broker::start();
    let mut streams = Consumer::with_instance(broker.address(), "streams");
    streams.settings.assignors = &["stream"];
    // A valid subscription, without topics.
    streams.settings.subscription = "\0\0\0\0\0\0";
    streams.settle_alone();
    assert_eq!(Worker::try_join(broker.connect(), "first").err(), Some(code::GROUP_ID_NOT_FOUND));
    assert_eq!(streams.heartbeat(), Ok(()));
    assert_eq!(streams.connection.leave(&streams.member), Ok(()));
    Worker::join(&broker, "first");
    streams.member.id.clear();
    streams.send_join();
    assert_eq!(streams.connection.joined().outcome, Err(code::INCONSISTENT_GROUP_PROTOCOL));
}

#[test]
fn a_silent_member_expires_and_an_oversized_one_is_rejected() {
    let broker = Broker::start_with(&["--group-session-timeout=1s"]);
    let worker = Worker::try_join(broker.connect(), "first").expect("joined");
    until("it expires", || {
        broker.connect().describe_group(GROUP).ok().filter(|it| it.state == "Empty")
    });
    let names = (0..70_000).map(|number| text(&format!("t{number}"))).collect();
    let join = worker.request(&[]).with_member_epoch(0).with_subscribed_topic_names(Some(names));
    assert_eq!(worker.wire.call(&join).error_code, code::GROUP_MAX_SIZE_REACHED);
}

#[test]
fn no_pattern_or_description_reveals_a_forbidden_topic() {
    let guarded = Guarded::start(
        "p, root, *, admin\np, root, *, consume\np, root, group:g, consume\n\
         p, ann, open, consume\np, ann, group:g, consume\n",
    );
    for topic in [TOPIC, "open"] {
        guarded.login("root").create_topic(topic, 1, &[]).expect("created");
    }
    let join = |who| Worker::try_join(guarded.login(who), who).err();
    assert_eq!(join("bob"), Some(code::GROUP_AUTHORIZATION_FAILED));
    assert_eq!(join("ann"), Some(code::TOPIC_AUTHORIZATION_FAILED));
    // Version 1 has the pattern. Each zero byte is a null, or the end of a structure.
    let member = Fields::default().i8(0).compact(GROUP).compact("ann").i32(0).raw(&[0, 0]);
    let request = member.i32(600_000).i8(0).compact(".*").raw(&[0, 0, 0]);
    let mut response =
        guarded.login("ann").call(ApiKey::ConsumerGroupHeartbeat as i16, 1, &request);
    assert_eq!(response.skip(1).skip_throttle_time().outcome(), Ok(()));
    let shown_to = |who| {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(GROUP)]);
        let group = Wire::new(guarded.login(who), 0).call(&request).groups.remove(0);
        let topics = group.members.into_iter().flat_map(|it| it.assignment.topic_partitions);
        Vec::from_iter(topics.map(|topic| topic.topic_name.to_string()))
    };
    assert_eq!(shown_to("root"), ["open"]);
    assert_eq!(join("root"), None);
    assert_eq!(shown_to("root"), ["open", TOPIC]);
    assert_eq!(shown_to("ann"), ["open"]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn members_with_equal_subscriptions_fit_as_in_a_classic_group() {
    let broker = Broker::start();
    let worker = Worker::join(&broker, "first");
    let names = (0..10_000).map(|number| text(&format!("t{number}"))).collect();
    let join = worker.request(&[]).with_member_epoch(0).with_subscribed_topic_names(Some(names));
    for id in "abcdefgh".chars() {
        let join = join.clone().with_member_id(text(&id.to_string()));
        assert_eq!(worker.wire.call(&join).error_code, 0);
    }
}
