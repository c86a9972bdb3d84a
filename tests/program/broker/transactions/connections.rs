//! A delayed request never acts on a later transaction, also after a change of the leader. A producer that hangs before
//! its offsets loses its connection.

use super::producers::{FENCED, errors_of};
use super::{ID, visible};
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Broker, GROUP, TOPIC, block_on};
use crate::kafka::{
    Batch, Commit, Connection, Fields, LONG_TIMEOUT_MS, Member, Record, Transactional, api, code,
};
use crate::servers::NAMES;

/// A connection that the broker has seen, as it has before a client sends anything but ApiVersions.
fn greeted(address: &str) -> Connection {
    let mut connection = Connection::to(address);
    connection.call(api::API_VERSIONS, 0, &Fields::default());
    connection
}

#[test]
fn a_delayed_commit_does_not_end_the_next_transaction() {
    let broker = Broker::start();
    let mut abandoned = Transactional::start(broker.address(), ID);
    abandoned.send(TOPIC, 0, &["a"]).expect("stored");
    let mut producer = abandoned.reconnected(broker.address());
    producer.commit().and_then(|()| producer.send(TOPIC, 0, &["x"])).expect("stored");
    assert_eq!(abandoned.try_end(true), None, "the delayed commit is served");
    assert_eq!(producer.abort(), Ok(()));
    assert_eq!(visible(broker.address()), "0:a");
}

#[test]
fn each_api_closes_a_connection_that_is_older_than_its_newest() {
    let broker = Broker::start();
    let first = Transactional::start(broker.address(), ID);
    let batch = Batch::of(&[Record::of(b"a")]);
    let offsets = Fields::default().string(ID).string(GROUP).i64(first.producer.0).i16(0);
    for (api, version, body) in [
        (api::ADD_PARTITIONS_TO_TXN, 0, first.claim().partition(TOPIC, 0)),
        (api::PRODUCE, 8, first.request_for(TOPIC, 0, batch)),
        (api::ADD_OFFSETS_TO_TXN, 0, first.claim().string(GROUP)),
        (api::TXN_OFFSET_COMMIT, 0, offsets.partition(TOPIC, 0).i64(1).string("")),
        (api::END_TXN, 0, first.claim().i8(1)),
        (api::INIT_PRODUCER_ID, 0, Fields::default().string(ID).i32(LONG_TIMEOUT_MS)),
    ] {
        let [mut older, mut newer] = [(); 2].map(|()| greeted(broker.address()));
        assert!(newer.send(api, version, &body).try_receive().is_some(), "API {api}");
        assert!(older.send(api, version, &body).try_receive().is_none(), "API {api}");
    }
    assert_eq!(visible(broker.address()), "0:a");
    broker.assert_no_panic();
}

#[test]
fn a_producer_may_use_another_connection_for_each_api() {
    let broker = Broker::start();
    let mut coordinator = Transactional::start(broker.address(), ID);
    let mut data = coordinator.reconnected(broker.address());
    Transactional::start(broker.address(), "other").add(TOPIC, 1).expect("added");
    for value in ["a", "b"] {
        coordinator.add(TOPIC, 0).expect("added");
        data.produce(TOPIC, 0, Batch::of(&[Record::of(value.as_bytes())])).expect("stored");
        coordinator.commit().expect("committed");
    }
    assert_eq!(visible(broker.address()), "0:a 1:b");
}

#[test]
fn a_zombie_does_not_close_the_connection_of_its_successor() {
    let broker = Broker::start();
    let zombie = Transactional::start(broker.address(), ID);
    let mut successor = Transactional::start(broker.address(), ID);
    assert_eq!(errors_of(&mut zombie.reconnected(broker.address())), FENCED);
    let ended = successor.try_end(true);
    assert_eq!(ended, Some(Err(code::INVALID_TXN_STATE)), "the successor's connection is closed");
    successor.send(TOPIC, 0, &["a"]).expect("stored");
    successor.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 1)).expect("pending");
    assert_eq!(successor.try_end(true), Some(Ok(())));
}

#[test]
fn only_a_producer_of_librdkafka_whose_offsets_stay_away_is_woken() {
    let broker = Broker::start();
    let start = |id| Transactional::start(broker.address(), id);
    let named = |producer: Transactional, name, version| Transactional {
        connection: Connection::of_software(broker.address(), name, version),
        ..producer
    };
    let offset = Commit::new(TOPIC, 0, 1);
    let mut with_offsets = start("with-offsets");
    with_offsets.send_offset(&Member::outside(GROUP), &offset).expect("pending");
    let mut spared = vec![
        named(with_offsets, "librdkafka", "2.16.0"),
        named(start("old"), "librdkafka", "2.9.1"),
        named(start("java"), "apache-kafka-java", "4.3.0"),
    ];
    spared.iter_mut().for_each(|producer| producer.add_offsets(GROUP).expect("added"));

    // This one is in its next transaction when the time is up. It sends all requests at once, so that none is late.
    let mut next = named(start("next"), "librdkafka", "2.16.0");
    let requests = [
        (api::ADD_OFFSETS_TO_TXN, next.claim().string(GROUP)),
        (api::END_TXN, next.claim().i8(0)),
        (api::ADD_PARTITIONS_TO_TXN, next.claim().partition(TOPIC, 0)),
    ];
    for (api, body) in &requests {
        next.connection.send(*api, 0, body);
    }
    for _ in requests {
        next.connection.receive();
    }
    spared.push(next);

    // The offsets of another group don't count.
    let mut hanging = start(ID);
    hanging.send(TOPIC, 1, &["a"]).expect("stored");
    hanging.send_offset(&Member::outside("other"), &offset).expect("pending");
    let mut hanging = named(hanging, "confluent-kafka-python", "2.16.0-rdkafka-2.16.0");
    hanging.add_offsets(GROUP).expect("added");
    assert!(hanging.connection.try_receive().is_none());

    // The time of the others was up earlier.
    for mut producer in spared {
        assert_eq!(producer.try_end(false), Some(Ok(())), "{}", producer.id);
    }
    let mut woken = hanging.reconnected(broker.address());
    woken.commit_offset(&Member::outside(GROUP), &offset).expect("pending");
    assert_eq!(woken.commit(), Ok(()));
    assert_eq!(broker.connect().stable_offset_of(GROUP, TOPIC, 0), Ok(1));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_new_leader_continues_a_transaction_but_closes_connections_from_before_its_term() {
    let (servers, old) = start_cluster(&["--election-timeout=4s"]);
    let new = (old + 1) % NAMES.len();
    let address = &servers.kafka[new];
    let mut producer = Transactional::start(&servers.kafka[old], ID);
    producer.send(TOPIC, 0, &["a"]).expect("stored");
    producer.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 5)).expect("pending");
    let mut early = producer.reconnected(address);
    assert_eq!(early.abort(), Err(code::NOT_COORDINATOR));
    let mut idle = greeted(address);
    let java = || Connection::of_software(address, "apache-kafka-java", "4.3.0");
    let no_topics = Fields::default().i32(0);
    let mut spared = Transactional { connection: java(), ..producer.reconnected(address) };
    spared.connection.call(api::METADATA, 1, &no_topics);
    let mut used = java();
    assert_eq!(used.fetch(TOPIC, 0), Err(code::NOT_LEADER_OR_FOLLOWER));

    block_on(servers.run(old, &format!("cluster lead {}", NAMES[new]))).expect("a new leader");
    assert_eq!(find_coordinator(&servers, None), new);
    assert_eq!(early.try_end(false), None, "the connection of an earlier term is served");
    assert!(idle.try_receive().is_none(), "an idle connection is closed without a request");
    assert!(used.try_receive().is_none(), "Java's client has asked for more than metadata");
    spared.connection.call(api::METADATA, 1, &no_topics);
    assert_eq!(spared.try_end(false), None, "the connection of an earlier term is served");
    assert_eq!(producer.abort(), Err(code::NOT_COORDINATOR));
    let mut client = Connection::to(address);
    assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Err(code::UNSTABLE_OFFSET_COMMIT));
    let mut producer = producer.reconnected(address);
    producer.send(TOPIC, 0, &["b"]).and_then(|_| producer.commit()).expect("committed");
    assert_eq!(client.stable_offset_of(GROUP, TOPIC, 0), Ok(5));
    assert_eq!(visible(address), "0:a 1:b");

    // Clients merge the lists of all nodes.
    let listed =
        [old, new].map(|it| super::permissions::listed(Connection::to(&servers.kafka[it])));
    assert_eq!(listed, ["", ID]);
}
