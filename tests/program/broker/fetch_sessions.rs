//! Fetch sessions: an incremental fetch tells a client all that a full one does, and nothing that it knows already.

use std::collections::BTreeMap;

use fastrand::Rng;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse};

use super::support::{Broker, Guarded, TOPIC, until};
use super::wire::{Wire, text};
use crate::kafka::{Batch, Connection, LATEST, Outcome, Record, code, decode};

const SESSION_ID_NOT_FOUND: i16 = 70;
const INVALID_SESSION_EPOCH: i16 = 71;

/// A topic's name, and the index of a partition.
type Partition = (String, i32);

/// The offsets from which partitions are fetched.
type Positions = BTreeMap<Partition, i64>;

/// The three offsets that a response has for a partition, and the offsets of its records.
type Told = Outcome<([i64; 3], Vec<i64>)>;

fn positions(topic: &str, n_partitions: i32) -> Positions {
    (0..n_partitions).map(|index| ((topic.to_owned(), index), 0)).collect()
}

fn produce(connection: &mut Connection, topic: &str) -> Outcome<i64> {
    connection.produce(topic, &Batch::of(&[Record::of(&[7; 100])]).encode())
}

fn request(positions: &Positions) -> FetchRequest {
    let topics = positions.iter().map(|((name, index), offset)| {
        let partition = FetchPartition::default().with_partition(*index).with_fetch_offset(*offset);
        let partitions = vec![partition.with_partition_max_bytes(1 << 20)];
        FetchTopic::default().with_topic(text(name)).with_partitions(partitions)
    });
    FetchRequest::default().with_min_bytes(1).with_topics(topics.collect())
}

fn told(response: &FetchResponse) -> BTreeMap<Partition, Told> {
    let mut all = BTreeMap::new();
    for topic in &response.responses {
        assert!(!topic.partitions.is_empty(), "{response:?}");
        for it in &topic.partitions {
            let records = decode(it.records.as_deref().unwrap_or_default());
            let offsets = records.into_iter().map(|(offset, _)| offset).collect();
            let bounds = [it.high_watermark, it.last_stable_offset, it.log_start_offset];
            let told = if it.error_code == 0 { Ok((bounds, offsets)) } else { Err(it.error_code) };
            all.insert((topic.topic.to_string(), it.partition_index), told);
        }
    }
    all
}

/// A client that sends only what has changed since its last fetch.
struct Client {
    wire: Wire,
    id: i32,
    epoch: i32,
    sent: Positions,
    max_bytes: i32,
    max_wait_ms: i32,
}

impl Client {
    fn new(connection: Connection, version: i16) -> Client {
        let wire = Wire::new(connection, version);
        Client { wire, id: 0, epoch: 0, sent: Positions::new(), max_bytes: 1 << 20, max_wait_ms: 0 }
    }

    fn fetch(&mut self, wanted: &Positions) -> Outcome<BTreeMap<Partition, Told>> {
        let mut changed = wanted.clone();
        changed.retain(|partition, offset| self.sent.get(partition) != Some(offset));
        let forgotten = self.sent.keys().filter(|it| !wanted.contains_key(*it));
        let forgotten = forgotten.map(|(name, index)| {
            ForgottenTopic::default().with_topic(text(name)).with_partitions(vec![*index])
        });
        let request = request(&changed)
            .with_forgotten_topics_data(forgotten.collect())
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_max_bytes(self.max_bytes)
            .with_max_wait_ms(self.max_wait_ms);
        let response = self.wire.call(&request);
        self.id = response.session_id;
        self.epoch = if self.id == 0 { 0 } else { self.epoch + 1 };
        self.sent = if self.id == 0 { Positions::new() } else { wanted.clone() };
        if response.error_code == 0 { Ok(told(&response)) } else { Err(response.error_code) }
    }

    /// Returns what the response says about each partition that it names, without the names.
    fn news(&mut self, wanted: &Positions) -> Vec<Told> {
        self.fetch(wanted).expect("no error").into_values().collect()
    }
}

/// Changes a topic, or what the client wants of it.
fn change(random: &mut Rng, admin: &mut Connection, wanted: &mut Positions) {
    let topic = ["a", "b", "c"][random.usize(..3)];
    let partition = (topic.to_owned(), random.i32(0..2));
    // Most of these fail while the topic doesn't exist.
    match random.u8(..20) {
        0 => drop(admin.delete_topic(topic)),
        1..=3 => drop(admin.create_topic(topic, random.i32(1..=2), &[])),
        4 => drop(admin.offset_at(topic, LATEST).and_then(|end| admin.delete_records(topic, end))),
        5..=9 => drop(produce(admin, topic)),
        10 | 11 => drop(wanted.remove(&partition)),
        12..=15 => drop(wanted.insert(partition, random.i64(0..3))),
        _ => {}
    }
}

#[test]
fn an_incremental_fetch_has_exactly_what_is_new_in_a_full_one() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let reference = Wire::new(broker.connect(), 12);
    for version in [7, 11, 12] {
        let random = &mut Rng::with_seed(version as u64);
        let mut client = Client::new(broker.connect(), version);
        let mut wanted = positions(TOPIC, 3);
        let mut known = BTreeMap::new();
        for step in 0..100 {
            change(random, &mut admin, &mut wanted);
            let full = told(&reference.call(&request(&wanted)));
            let mut news = full.clone();
            news.retain(|partition, told| told.is_err() || known.get(partition) != Some(told));
            assert_eq!(client.fetch(&wanted), Ok(news), "version {version}, step {step}");
            known = full;
            for (partition, told) in &mut known {
                let Ok((_, offsets)) = told else { continue };
                // A client that doesn't move on has to get the same records again.
                if let Some(last) = std::mem::take(offsets).pop()
                    && random.bool()
                {
                    wanted.insert(partition.clone(), last + 1);
                }
            }
        }
    }
}

#[test]
fn a_record_wakes_a_fetch_that_names_no_partition() {
    let broker = Broker::start();
    let mut client = Client::new(broker.connect(), 12);
    let wanted = positions(TOPIC, 3);
    assert_eq!(client.news(&wanted).len(), 3);
    client.max_wait_ms = 20;
    assert_eq!(client.news(&wanted), []);
    client.max_wait_ms = 30_000;
    let mut producer = broker.connect();
    let producing = std::thread::spawn(move || produce(&mut producer, TOPIC));
    assert_eq!(client.news(&wanted), [Ok(([1, 1, 0], vec![0]))]);
    assert_eq!(producing.join().expect("no panic"), Ok(0));
}

#[test]
fn a_client_that_has_lost_its_session_is_told_so_and_starts_another() {
    let mut broker = Broker::start();
    produce(&mut broker.connect(), TOPIC).expect("stored");
    let wanted = positions(TOPIC, 3);
    let mut client = Client::new(broker.connect(), 12);
    let all = client.news(&wanted);
    let start_again = |client: &mut Client, error: i16| {
        assert_eq!(client.fetch(&wanted), Err(error));
        assert_eq!(client.news(&wanted), all);
        assert_eq!(client.news(&wanted), all[..1]);
    };
    for wrong_by in [1, -1] {
        client.epoch += wrong_by;
        start_again(&mut client, INVALID_SESSION_EPOCH);
    }
    // A fetch outside of any session ends the session.
    client.wire.call(&request(&wanted).with_session_id(client.id));
    start_again(&mut client, SESSION_ID_NOT_FOUND);

    // The session of another connection is at the same epoch.
    let mut other = Client::new(broker.connect(), 12);
    for _ in 0..2 {
        other.news(&wanted);
    }
    client.wire = other.wire;
    start_again(&mut client, SESSION_ID_NOT_FOUND);

    broker.kill_and_restart();
    client.wire = Wire::new(broker.connect(), 12);
    start_again(&mut client, SESSION_ID_NOT_FOUND);
}

#[test]
fn sessions_share_a_budget_and_a_fetch_without_room_is_served_in_full() {
    let broker = Broker::start();
    // Each of these takes 102 KiB of the budget, which has 64 MiB. Partitions that don't exist count, too.
    let long_names = |numbers: std::ops::Range<usize>| -> Positions {
        numbers.map(|number| ((format!("{number:x<25600}"), 0), 0)).collect()
    };
    let mut first = Client::new(broker.connect(), 12);
    assert_eq!(first.news(&long_names(0..400)).len(), 400);
    let mut second = Client::new(broker.connect(), 12);
    assert_eq!(second.news(&long_names(0..400)).len(), 400);
    assert_eq!((first.id != 0, second.id), (true, 0));

    assert_eq!(first.fetch(&long_names(0..800)), Err(SESSION_ID_NOT_FOUND), "it can't grow");
    second.news(&long_names(0..400));
    assert_ne!(second.id, 0, "the memory is free again");
}

#[test]
fn the_partitions_of_a_session_take_turns() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    let mut wanted = Positions::new();
    for topic in ["a", "b", "c"] {
        admin.create_topic(topic, 1, &[]).expect("created");
        produce(&mut admin, topic).expect("stored");
        wanted.extend(positions(topic, 1));
    }
    // A response has room for one record, and the client never moves on.
    let mut client = Client { max_bytes: 200, ..Client::new(broker.connect(), 12) };
    let mut served = Vec::new();
    for _ in 0..6 {
        let mut told = client.fetch(&wanted).expect("no error");
        told.retain(|_, told| told.as_ref().is_ok_and(|(_, offsets)| !offsets.is_empty()));
        served.extend(told.into_keys().map(|(topic, _)| topic));
    }
    assert_eq!(served, ["a", "b", "c", "a", "b", "c"]);
}

#[test]
fn idle_partitions_of_a_session_leave_room_for_records() {
    let broker = Broker::start();
    let mut admin = broker.connect();
    admin.create_topic("wide", 30, &[]).expect("created");
    let wanted = positions("wide", 30);
    // The fields of all partitions would exceed the first limit, and nearly fill the second.
    let mut clients =
        [1000, 1500].map(|max_bytes| Client { max_bytes, ..Client::new(broker.connect(), 12) });
    for client in &mut clients {
        assert_eq!(client.news(&wanted).len(), 30);
    }
    for _ in 0..3 {
        produce(&mut admin, "wide").expect("stored");
    }
    for client in &mut clients {
        assert_eq!(client.news(&wanted), [Ok(([3, 3, 0], vec![0, 1, 2]))]);
    }
}

#[test]
fn a_session_gets_no_records_once_its_permission_is_revoked() {
    let admin_policy = "p, admin, *, produce\np, admin, *, admin\n";
    let guarded = Guarded::start(&format!("{admin_policy}p, reader, *, consume\n"));
    let mut admin = guarded.login("admin");
    admin.create_topic(TOPIC, 1, &[]).expect("created");
    produce(&mut admin, TOPIC).expect("stored");
    let wanted = positions(TOPIC, 1);
    let mut client = Client::new(guarded.login("reader"), 12);
    assert_eq!(client.news(&wanted), [Ok(([1, 1, 0], vec![0]))]);
    let id = client.id;
    guarded.set_policy(&format!("{admin_policy}p, reader, other, consume\n"));
    let denied = [Err(code::TOPIC_AUTHORIZATION_FAILED)];
    until("the ACL is read", || (client.news(&wanted) == denied).then_some(()));
    assert_eq!((client.news(&wanted), client.id), (denied.to_vec(), id));
}
