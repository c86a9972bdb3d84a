//! Fetches on one connection, which keeps their logs and waiters between requests.

use crate::broker::support::{Broker, TOPIC};
use crate::kafka::{Batch, Connection, Outcome, Record, code};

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
