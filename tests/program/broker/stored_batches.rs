//! Batches that are stored as their producers have compressed them: every interface, copies and retries.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::batches::{Codec, zstd};
use super::fetcher::{Fetcher, TOPIC, batch_of, compressible, create_topic, n_stored_records, set};
use super::support::{Broker, block_on, until, uses_feature};
use crate::kafka::{Batch, Connection, LATEST, Record};
use crate::servers::{Servers, proglog};

const ZSTD: Codec = (4, zstd);

pub(super) fn run_in(dir: &Path, command: &str) -> String {
    let args = ["-d", dir.to_str().expect("a path")].into_iter().chain(command.split(' '));
    block_on(proglog(&Vec::from_iter(args))).expect(command)
}

/// The files of [`TOPIC`] in a server's directory or a backup.
pub(super) fn files_in(dir: &Path) -> Vec<PathBuf> {
    let list = |dir: &Path| {
        std::fs::read_dir(dir).expect("a directory").map(|it| it.expect("an entry").path())
    };
    let folder = format!("/logs/{TOPIC}@");
    let topic = list(&dir.join("logs")).find(|path| path.to_string_lossy().contains(&folder));
    list(&topic.expect("the topic")).collect()
}

/// Looks for the record type of their frames.
pub(super) fn has_stored_batches(dir: &Path) -> bool {
    let has_type =
        |bytes: Vec<u8>| bytes.windows(6).any(|bytes| bytes == b"\x20\xC8\x86\xD1\x92\x04");
    let mut stores =
        files_in(dir).into_iter().filter(|path| path.extension().is_some_and(|it| it == "store"));
    stores.any(|path| has_type(std::fs::read(path).expect("a store")))
}

/// Batches with nulls, headers, and timestamps that go back.
pub(super) fn batches(seed: u64, n_records: usize) -> Vec<Vec<Record>> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut vary = |record: Record| Record {
        timestamp: 1_700_000_000_000 + random.i64(0..1000),
        key: record.key.filter(|key| key != b"key-0"),
        value: if random.u8(..10) == 0 { None } else { record.value },
        headers: (0..random.usize(..3))
            .map(|n| ("h".repeat(n), random.bool().then(|| vec![b'v'; n])))
            .collect(),
    };
    (0..4).map(|_| compressible(n_records).into_iter().map(&mut vary).collect()).collect()
}

#[test]
fn the_first_batch_sets_the_mark_for_columns_unless_a_rollback_has_to_stay_possible() {
    for flags in [&[][..], &["--compatible-with=0.1.9"]] {
        let broker = Broker::start_with(flags);
        let mut producer = broker.connect();
        producer.create_topic(TOPIC, 1, &[]).expect("created");
        producer.produce(TOPIC, &batch_of(&batches(1, 20)[0], ZSTD).encode()).expect("stored");
        let dir = broker.0.log_dir(0);
        assert!(has_stored_batches(&dir));
        assert_eq!(uses_feature(&dir, "ColumnBlocks"), flags.is_empty());
    }
}

#[test]
fn every_interface_and_a_backup_have_the_same_records_as_without_stored_batches() {
    let views = [&[][..], &["--no-kafka-fetch-compression"][..]].map(|flags| {
        let broker = Broker::start_with(flags);
        let stores_batches = flags.is_empty();
        let mut producer = broker.connect();
        producer.create_topic(TOPIC, 1, &[]).expect("created");
        for records in batches(1, 20) {
            producer.produce(TOPIC, &batch_of(&records, ZSTD).encode()).expect("stored");
        }
        let dir = broker.0.log_dir(0);
        assert_eq!(has_stored_batches(&dir), stores_batches);
        if stores_batches {
            assert_eq!(producer.delete_records(TOPIC, 5), Ok(5));
            assert!(
                Fetcher::new(broker.address(), "kgo").fetch(0).is_err(),
                "DELETED records are sent"
            );
        }
        let scratch = tempfile::tempdir().expect("a directory");
        let copy = scratch.path().join("copy");
        run_in(&dir, &format!("backup {}", copy.display()));
        assert!(!has_stored_batches(&copy), "a COPY has batches that are too small for a pack");
        assert!(!uses_feature(&copy, "CompressedBatches"), "a COPY has the mark");
        let read = format!("read --offset 5: --log {TOPIC} --output json");
        let http = |path: &str| {
            block_on(broker.0.get(0, &format!("/v1/logs/{TOPIC}/{path}"))).expect("a response")
        };
        let view = [
            run_in(&dir, &read),
            run_in(&copy, &read),
            block_on(broker.0.run(0, &read)).expect("records"),
            format!("{:?}", http("records/27")),
            format!("{:?}", Fetcher::new(broker.address(), "kgo").read_from(5)),
        ];
        assert!(view[0].lines().count() == 75 && view[3].starts_with("(200"), "{view:?}");
        view
    });
    assert_eq!(views[0], views[1]);
}

#[test]
fn a_batch_with_a_time_far_ahead_is_stored_record_by_record() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    let mut records = compressible(20);
    records[3].timestamp = 1 << 45;
    producer.produce(TOPIC, &batch_of(&records, ZSTD).encode()).expect("stored");
    assert!(!has_stored_batches(&broker.0.log_dir(0)), "a FUTURE time is stored");
}

#[test]
fn a_batch_that_only_the_listener_can_decompress_is_stored_record_by_record() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    let mut batch = batch_of(&compressible(20), ZSTD);
    // The C library of zstd rejects this reserved bit of a frame's header, and the listener's second decoder ignores it.
    batch.records[4] |= 0x08;
    producer.produce(TOPIC, &batch.encode()).expect("stored");
    assert!(!has_stored_batches(&broker.0.log_dir(0)), "an UNREADABLE batch is stored");
}

#[test]
fn a_stored_batch_is_expanded_for_a_consumer_that_gets_another_codec() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    producer.produce(TOPIC, &batch_of(&compressible(20), ZSTD).encode()).expect("stored");
    set(&mut producer, "compression.type", "gzip");
    let batch = Fetcher::new(broker.address(), "kgo").fetch(1).expect("records").remove(0);
    assert_eq!((batch.codec, batch.records.len()), (1, 20), "a FORBIDDEN codec is sent");
}

fn idempotent(sequence: i32) -> Vec<u8> {
    Batch { producer: (7, 0, sequence), ..batch_of(&compressible(20), ZSTD) }.encode()
}

#[test]
fn a_retry_after_a_kill_is_not_stored_again() {
    let mut broker = Broker::start();
    create_topic(&mut broker.connect(), 4);
    for sequence in [0, 20] {
        assert_eq!(
            broker.connect().produce(TOPIC, &idempotent(sequence)),
            Ok(1 + i64::from(sequence))
        );
    }
    broker.kill_and_restart();
    assert_eq!(broker.connect().produce(TOPIC, &idempotent(20)), Ok(21), "stored TWICE");
    assert!(has_stored_batches(&broker.0.log_dir(0)));
}

/// Makes a node the leader, and connects to it.
pub(super) fn lead(servers: &Servers, number: usize) -> Connection {
    until("the leader responds", || {
        block_on(servers.run(number, &format!("cluster lead {}", ["a", "b", "c"][number]))).ok()?;
        Connection::to(&servers.kafka[number]).offset_at(TOPIC, LATEST).ok()
    });
    // A connection from an earlier term would be closed at its first append.
    Connection::to(&servers.kafka[number])
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_stores_batches_and_each_node_knows_their_producers() {
    let servers = block_on(Servers::with_kafka(3, &["--no-repair"]));
    create_topic(&mut Connection::to(&servers.kafka[block_on(servers.leader())]), 4);
    let first = 1;
    assert_eq!(lead(&servers, 0).produce(TOPIC, &idempotent(0)), Ok(first));
    assert!(has_stored_batches(&servers.log_dir(0)));
    assert_eq!(lead(&servers, 1).produce(TOPIC, &idempotent(0)), Ok(first), "stored TWICE");
    let fetched = Fetcher::new(&servers.kafka[1], "kgo").read_from(first).expect("records");
    assert_eq!((fetched.len(), n_stored_records(&servers)), (20, 20));

    // A follower whose copy of the batch is damaged gets the records from a peer.
    let read = format!("read --log {TOPIC} --output json");
    let records = block_on(servers.run(2, &read)).expect("records");
    let path = files_in(&servers.log_dir(2))
        .into_iter()
        .find(|it| it.ends_with("0.store"))
        .expect("a store");
    let store = std::fs::read(&path).expect("a store");
    let magic = store.windows(4).rposition(|bytes| bytes == b"\x28\xB5\x2F\xFD").expect("a batch");
    let file = OpenOptions::new().write(true).open(path).expect("a store");
    file.write_all_at(b"damage", magic as u64).expect("written");
    assert_eq!(block_on(servers.run(2, &read)), Ok(records));
}
