//! A backup, a restore and a snapshot keep the producers' compressed batches as they are.

use std::path::Path;

use rustix::process::Signal;

use super::batches::{Codec, lz4, zstd};
use super::fetcher::{Fetcher, TOPIC, batch_of, create_topic};
use super::replicated_transactions::{STEADY, purge_wal};
use super::stored_batches::{batches, lead, run_in};
use super::support::{Broker, block_on, until, uses_feature};
use crate::cli::support::promote;
use crate::kafka::{Batch, Connection};
use crate::servers::Servers;

const N_RECORDS: i32 = 100;

/// The batches of an idempotent producer. Each is large enough to stay whole in a pack.
fn idempotent_batches(codec: Codec) -> Vec<Batch> {
    let numbered = (0..).zip(batches(1, N_RECORDS as usize));
    Vec::from_iter(numbered.map(|(number, records)| Batch {
        producer: (7, 0, number * N_RECORDS),
        ..batch_of(&records, codec)
    }))
}

fn produce(producer: &mut Connection, batches: &[Batch]) {
    for batch in batches {
        producer.produce(TOPIC, &batch.encode()).expect("stored");
    }
}

/// Asserts that a consumer gets the producer's own bytes, and that a retry of the last batch is recognized.
fn assert_served_whole(address: &str, sent: &[Batch]) {
    let fetched = Fetcher::new(address, "kgo").fetch(1).expect("records");
    let is_whole = fetched.iter().map(|it| &it.sent).eq(sent.iter().map(|it| &it.records));
    assert!(is_whole, "the batches were EXPANDED");
    let last = sent.last().expect("a batch");
    let retried = Connection::to(address).produce(TOPIC, &last.encode());
    assert_eq!(retried, Ok(1 + i64::from(last.producer.2)), "stored TWICE");
}

fn records_in(dir: &Path) -> String {
    run_in(dir, "verify --all");
    run_in(dir, &format!("read --log {TOPIC} --output json"))
}

#[test]
fn a_restored_backup_serves_the_producers_bytes_and_recognizes_a_retry() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    let sent = idempotent_batches((4, zstd));
    let scratch = tempfile::tempdir().expect("a directory");
    let backup = format!("backup {}", scratch.path().display());
    // Each run compares the copy's last record, which is inside a batch.
    produce(&mut producer, &sent[..2]);
    block_on(broker.0.run(0, &backup)).expect("a backup");
    produce(&mut producer, &sent[2..]);
    let said = run_in(&broker.0.log_dir(0), &backup);
    assert!(said.contains("200 records copied"), "{said}");

    let restored = Servers::stopped_standalone(&[]);
    run_in(&restored.log_dir(0), &format!("restore {}", scratch.path().display()));
    promote(restored.log_dir(0));
    assert_eq!(records_in(&restored.log_dir(0)), records_in(&broker.0.log_dir(0)));
    let restored = block_on(restored.start_first(1));
    assert_served_whole(&restored.kafka[0], &sent);
    assert!(uses_feature(&restored.log_dir(0), "CompressedBatches"), "the copy lacks the MARK");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_gets_a_snapshot_serves_the_producers_bytes_and_recognizes_a_retry() {
    let mut servers = block_on(Servers::with_kafka(3, &[STEADY, "--wal-bytes=32KiB"]));
    let leader = block_on(servers.leader());
    let late = (leader + 1) % 3;
    let mut producer = Connection::to(&servers.kafka[leader]);
    create_topic(&mut producer, 3);
    assert!(servers.end(late, Signal::TERM));
    let sent = idempotent_batches((3, lz4));
    produce(&mut producer, &sent);
    purge_wal(&servers, leader);

    servers.start_one(late);
    until("a snapshot", || servers.said(late).contains("a snapshot was installed").then_some(()));
    lead(&servers, late);
    assert_served_whole(&servers.kafka[late], &sent);
    let read = format!("read --log {TOPIC} --output json");
    let of_leader = block_on(servers.run(leader, &read)).expect("records");
    assert!(servers.end(late, Signal::TERM));
    assert_eq!(records_in(&servers.log_dir(late)), of_leader);
}
