//! Fetches on one connection, which keeps their logs and waiters between requests.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{ApiKey, FetchRequest, FetchResponse, MetadataRequest};

use crate::broker::support::{Broker, TOPIC};
use crate::broker::wire::{Wire, only, text};
use crate::kafka::{
    Batch, Connection, Outcome, Record, Transactional, code, decode, position_after,
};

fn produce(connection: &mut Connection, value: &[u8]) -> i64 {
    connection.produce(TOPIC, &Batch::of(&[Record::of(value)]).encode()).expect("stored")
}

fn offsets(fetched: Outcome<Vec<(i64, Record)>>) -> Vec<i64> {
    fetched.expect("no error").iter().map(|(offset, _)| *offset).collect()
}

#[test]
fn a_waiter_of_an_earlier_fetch_neither_hides_nor_invents_a_record() {
    let broker = Broker::start();
    let mut consumer = broker.connect();
    let mut producer = broker.connect();
    for next in [0, 2, 4] {
        consumer.send_fetch(TOPIC, next, 20);
        assert!(offsets(consumer.fetched()).is_empty());
        produce(&mut producer, b"skipped");
        consumer.send_fetch(TOPIC, next + 1, 30_000);
        produce(&mut producer, b"awaited");
        assert_eq!(offsets(consumer.fetched()), [next + 1]);
    }
}

#[test]
fn a_connection_sees_that_its_topic_was_deleted_or_created_again() {
    let broker = Broker::start();
    let mut consumer = broker.connect();
    let mut admin = broker.connect();
    assert!(offsets(consumer.fetch(TOPIC, 0)).is_empty());
    admin.delete_topic(TOPIC).expect("deleted");
    admin.create_topic(TOPIC, 1, &[]).expect("created");
    produce(&mut admin, b"new");
    assert_eq!(offsets(consumer.fetch(TOPIC, 0)), [0]);
    admin.delete_topic(TOPIC).expect("deleted");
    assert_eq!(consumer.fetch(TOPIC, 1).err(), Some(code::UNKNOWN_TOPIC_OR_PARTITION));
}

/// Fetches partition 0 of each topic from its start, and returns how many records each has got.
fn counts(
    wire: &Wire,
    names: &[&str],
    max_bytes: i32,
    partition_bytes: i32,
) -> Vec<Outcome<usize>> {
    let partition = FetchPartition::default().with_partition_max_bytes(partition_bytes);
    let topics = names.iter().map(|name| {
        FetchTopic::default().with_topic(text(name)).with_partitions(vec![partition.clone()])
    });
    let request = FetchRequest::default().with_max_bytes(max_bytes).with_topics(topics.collect());
    let topics = wire.call(&request).responses;
    assert_eq!(Vec::from_iter(topics.iter().map(|it| it.topic.as_str())), names);
    let counts = topics.iter().map(|topic| only(&topic.partitions)).map(|it| match it.error_code {
        0 => Ok(decode(it.records.as_deref().unwrap_or_default()).len()),
        code => Err(code),
    });
    counts.collect()
}

#[test]
fn each_partition_gets_its_turn_beside_a_backlog() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    // A few records of `small` fit behind those of `a` or `b`, and one of `huge` exceeds all limits.
    let topics = [("a", 3000, 3), ("b", 3000, 3), ("small", 200, 30), ("huge", 20_000, 1)];
    for (name, n_bytes, _) in topics {
        admin.create_topic(name, 1, &[]).expect("created");
        let records = vec![Record::of(&vec![0; n_bytes]); 40];
        admin.produce(name, &Batch::of(&records).encode()).expect("stored");
    }
    for (max_bytes, rotation) in [(10_000, 0), (10_000, 1), (10_000, 3), (1 << 20, 0)] {
        let wire = Wire::new(broker.connect(), 12);
        let mut order = topics;
        let mut starved = topics.to_vec();
        for _ in topics {
            let fetched = counts(&wire, &order.map(|(name, ..)| name), max_bytes, 10_000);
            for (topic @ (.., n_fitting), n_records) in order.into_iter().zip(fetched) {
                starved.retain(|it| *it != topic || n_records.expect("no error") < n_fitting);
            }
            order.rotate_left(rotation);
            assert_eq!(counts(&wire, &[TOPIC], max_bytes, 10_000), [Ok(0)]);
        }
        assert!(starved.is_empty(), "{starved:?} starve at {max_bytes} bytes, rotation {rotation}");
    }
}

/// Fetches the first `n_partitions` of a topic from 0 to `end`. Returns the length of the longest response.
fn longest_response(wire: &Wire, topic: &str, n_partitions: usize, end: i64, limit: i32) -> usize {
    // The correlation id, and in the flexible versions the header's tagged fields.
    let header_bytes = if wire.version < 12 { 4 } else { 5 };
    let mut positions = vec![0; n_partitions];
    let mut longest = 0;
    while positions.iter().any(|position| *position < end) {
        let partitions = (0..).zip(&positions).map(|(index, position)| {
            let partition = FetchPartition::default().with_partition(index);
            partition.with_fetch_offset(*position).with_partition_max_bytes(1 << 20)
        });
        let topic = FetchTopic::default().with_topic(text(topic));
        let topics = vec![topic.with_partitions(partitions.collect())];
        let request = FetchRequest::default().with_max_bytes(limit).with_topics(topics);
        let body = wire.exchange(ApiKey::Fetch, &request).expect("a response");
        longest = longest.max(header_bytes + body.len());

        let response: FetchResponse = wire.decode(ApiKey::Fetch, body);
        let before = positions.clone();
        for (position, fetched) in positions.iter_mut().zip(&only(&response.responses).partitions) {
            let batches = fetched.records.as_deref().unwrap_or_default();
            *position = position_after(batches).unwrap_or(*position);
        }
        assert_ne!(positions, before, "the consumer is STUCK");
    }
    longest
}

#[test]
fn the_limit_of_a_fetch_covers_the_whole_response_but_lets_a_first_batch_pass() {
    const N_PARTITIONS: usize = 24;
    let broker = Broker::start();
    let value = "v".repeat(100);
    let topic = &"long".repeat(50);
    broker.connect().create_topic(topic, N_PARTITIONS as i32, &[]).expect("created");
    let partitions = Vec::from_iter((0..N_PARTITIONS as i32).map(|index| (&**topic, index)));
    let mut producer = Transactional::start(broker.address(), "app");
    // A consumer gets past aborted records by markers, which take room, too.
    for (is_commit, end) in [(true, 3), (false, 6)] {
        producer.add_all(&partitions);
        for (topic, index) in &partitions {
            let batch = Batch::of(&vec![Record::of(value.as_bytes()); 3]);
            producer.produce(topic, *index, batch).expect("stored");
        }
        assert_eq!(producer.try_end(is_commit), Some(Ok(())));
        for (version, limit) in [(4, 2000), (11, 2000), (12, 2000), (12, 5000)] {
            let wire = Wire::new(broker.connect(), version);
            let longest = longest_response(&wire, topic, N_PARTITIONS, end, limit);
            assert!((limit / 2..=limit).contains(&(longest as i32)), "{longest} of {limit} bytes");
        }
    }
    assert!(longest_response(&Wire::new(broker.connect(), 12), topic, N_PARTITIONS, 6, 1) < 2000);
}

#[test]
fn the_id_of_a_topic_serves_as_its_name_unless_another_topic_has_that_name() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    produce(&mut admin, b"old");
    let wire = Wire::new(broker.connect(), 12);
    let metadata = wire.call(&MetadataRequest::default().with_topics(None));
    let id = &*only(&metadata.topics).topic_id.to_string();
    assert_eq!(counts(&wire, &[id], 1000, 1000), [Ok(1)]);
    admin.create_topic(id, 1, &[]).expect("created");
    assert_eq!(counts(&wire, &[id], 1000, 1000), [Ok(0)]);
    admin.delete_topic(id).and_then(|()| admin.delete_topic(TOPIC)).expect("deleted");
    admin.create_topic(TOPIC, 1, &[]).expect("created");
    assert_eq!(counts(&wire, &[id], 1000, 1000), [Err(code::UNKNOWN_TOPIC_OR_PARTITION)]);
}
