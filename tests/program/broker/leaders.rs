//! What clients are told when their leader stops, or loses its quorum.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Consumer, GROUP, TOPIC, block_on, until};
use crate::kafka::{Batch, Connection, Fields, Record, api, code};
use crate::servers::NAMES;

/// The longest wait that a fetch gets.
const MAX_WAIT_MS: i32 = 30_000;

fn send_metadata(connection: &mut Connection) -> &mut Connection {
    connection.send(api::METADATA, 1, &Fields::default().i32(0))
}

/// The address of the leader, in the response to [`send_metadata`].
fn named_leader(connection: &mut Connection) -> String {
    let mut response = connection.receive();
    let brokers = response.array(|broker| {
        let id = broker.i32();
        let address = format!("{}:{}", broker.string(), broker.i32());
        let _rack = broker.string();
        (id, address)
    });
    let leader = response.i32();
    brokers.into_iter().find(|(id, _)| *id == leader).expect("a leader").1
}

/// The sorted addresses of the brokers that a node lists for a client library.
pub(super) fn listed(address: &str, software: &str, version: &str) -> Vec<String> {
    let mut connection = Connection::of_software(address, software, version);
    let mut addresses = send_metadata(&mut connection).receive().array(|broker| {
        let address = format!("{}:{}", broker.skip(4).string(), broker.i32());
        let _rack = broker.string();
        address
    });
    addresses.sort();
    addresses
}

/// Begins an append over HTTP, and returns once the server waits for its one byte.
fn begin_upload(address: &str) -> TcpStream {
    let mut upload = TcpStream::connect(address).expect("connected");
    let head = "Content-Length: 1\r\nExpect: 100-continue\r\n\r\n";
    write!(upload, "POST /v1/records HTTP/1.1\r\nHost: {address}\r\n{head}").expect("sent");
    let mut response = [0; 25];
    upload.read_exact(&mut response).expect("a response");
    assert_eq!(&response, b"HTTP/1.1 100 Continue\r\n\r\n");
    upload
}

#[test]
fn a_follower_names_the_leader_on_the_connection_of_a_batch_that_it_has_rejected() {
    let (servers, leader) = start_cluster(&[]);
    let mut producer = Connection::to(&servers.kafka[(leader + 1) % 3]);
    let batch = Batch::of(&[Record::of(b"a")]).encode();
    for _ in 0..2 {
        assert_eq!(producer.produce(TOPIC, &batch), Err(code::NOT_LEADER_OR_FOLLOWER));
        send_metadata(&mut producer);
        assert_eq!(named_leader(&mut producer), servers.kafka[leader]);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_node_stays_listed_only_for_the_clients_that_would_forget_it() {
    let (mut servers, old) = start_cluster(&[]);
    servers.end(old, Signal::KILL);
    let new = find_coordinator(&servers, Some(old));
    let leader = servers.kafka[new].as_str();
    let follower = servers.kafka[3 - old - new].as_str();
    let mut running = [leader, follower];
    running.sort_unstable();
    for address in running {
        until("it has failed", || {
            (listed(address, "apache-kafka-java", "4.3.0") == running).then_some(())
        });
    }
    let mut with_stand_in = [leader, follower, follower];
    with_stand_in.sort_unstable();
    for address in running {
        assert_eq!(listed(address, "librdkafka", "2.16.0"), with_stand_in);
        assert_eq!(listed(address, "a-binding", "1.0-rdkafka-2.10.0"), with_stand_in);
        assert_eq!(listed(address, "librdkafka", "2.9.1"), running);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_leader_hands_over_and_names_its_successor_before_it_drains() {
    let (servers, old) = start_cluster(&["--grace=5m", "--body-timeout=5m"]);
    let mut upload = begin_upload(&servers.http[old]);
    let mut consumer = Connection::to(&servers.kafka[old]);
    assert_eq!(consumer.fetch(TOPIC, 0), Ok(Vec::new()));
    consumer.send_fetch(TOPIC, 0, MAX_WAIT_MS);
    send_metadata(&mut consumer);

    servers.signal(old, Signal::TERM);
    assert_eq!(consumer.fetched(), Err(code::NOT_LEADER_OR_FOLLOWER));
    assert_ne!(named_leader(&mut consumer), servers.kafka[old]);
    let new = find_coordinator(&servers, Some(old));
    let batch = Batch::of(&[Record::of(b"a")]).encode();
    assert_eq!(Connection::to(&servers.kafka[new]).produce(TOPIC, &batch), Ok(0));

    // It doesn't keep a leadership that it gets while it drains, so the command may fail.
    let _ = block_on(servers.run(new, &format!("cluster lead {}", NAMES[old])));
    find_coordinator(&servers, Some(old));

    let mut response = String::new();
    upload.write_all(b"x").and_then(|()| upload.read_to_string(&mut response)).expect("a response");
    assert!(response.starts_with("HTTP/1.1 201"), "{response}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_leader_without_a_quorum_ends_all_that_its_clients_wait_for() {
    /// Less than any timeout that would end these requests anyway.
    const SOON: Duration = Duration::from_secs(8);
    let (servers, leader) = start_cluster(&[]);
    let address = &servers.kafka[leader];
    let mut member = Consumer::new(address);
    member.settle_alone();
    let mut joining = Consumer::new(address);
    joining.send_join();
    member.wait_for_rebalance();
    let mut consumer = Connection::to(address);
    consumer.send_fetch(TOPIC, 0, MAX_WAIT_MS);

    (1..3).for_each(|step| servers.signal((leader + step) % 3, Signal::STOP));
    let begun = Instant::now();
    let batch = Batch::of(&[Record::of(b"a")]).encode();
    let produced = Connection::to(address).produce(TOPIC, &batch);
    let retriable = [Err(code::REQUEST_TIMED_OUT), Err(code::NOT_LEADER_OR_FOLLOWER)];
    assert!(retriable.contains(&produced), "{produced:?}");
    assert_eq!(consumer.fetched(), Err(code::NOT_LEADER_OR_FOLLOWER));
    let retriable = [Err(code::NOT_COORDINATOR), Err(code::COORDINATOR_NOT_AVAILABLE)];
    assert!(retriable.contains(&joining.connection.joined().outcome));
    assert!(send_metadata(&mut consumer).try_receive().is_none(), "it knows no leader");
    let mut asking = Connection::to(address);
    assert_eq!(asking.find_coordinator(GROUP), Err(code::COORDINATOR_NOT_AVAILABLE));
    assert!(asking.try_receive().is_none(), "the client would ask it again");
    assert!(begun.elapsed() < SOON, "{:?}", begun.elapsed());

    (1..3).for_each(|step| servers.signal((leader + step) % 3, Signal::CONT));
    until("appends continue", || {
        let leader = find_coordinator(&servers, None);
        Connection::to(&servers.kafka[leader]).produce(TOPIC, &batch).ok()
    });
}
