//! A node repairs its damaged segments without a command. Where it can't, the status names the next step.
//!
//! `tests/simulation/repairs` has the rules for compacted logs, and the faults during a repair.

use std::path::Path;

use rustix::process::Signal;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::scrub::{NEVER, OFTEN, first_store, flip, position_of, wait_for_damaged_files};
use super::support::{metric, start};
use crate::kafka::{Batch, Connection, Record, Transactional};
use crate::servers::{NAMES, Servers, proglog};
use crate::waiting::until;

const VALUES: [&str; 4] = ["first", "second", "third", "fourth"];

fn damage(store: &Path, bytes: &[u8]) {
    flip(store, position_of(store, bytes).expect("the record"));
}

/// Damages a record of the default log on each of these nodes, before any of them can notice.
fn damage_at_once(servers: &Servers, values: &[(usize, &str)]) {
    values.iter().for_each(|(number, _)| servers.signal(*number, Signal::STOP));
    for (number, value) in values {
        damage(&servers.log_dir(*number).join("0.store"), value.as_bytes());
    }
    values.iter().for_each(|(number, _)| servers.signal(*number, Signal::CONT));
}

/// Appends the values to the default log, and waits until all nodes have them.
async fn fill(servers: &Servers) {
    servers.append(&VALUES).await;
    for number in 0..servers.peers.len() {
        servers.wait_for_status(number, "/v1/records/3", 200).await;
    }
}

async fn wait_for_repairs(servers: &Servers, number: usize, count: u8) {
    let series = "proglog_repaired_segments_total";
    let has_count =
        async || metric(servers, number, series).await.filter(|it| *it == f64::from(count));
    until(&format!("{} has made {count} repairs", NAMES[number]), has_count).await;
    wait_for_damaged_files(servers, number, 0).await;
}

async fn append_with_key(servers: &Servers, number: usize) -> String {
    let key = "Idempotency-Key: order-1\r\n";
    let append = async || servers.call(number, "POST /v1/records", key, "paid").await;
    until("an append", async || append().await.filter(|(status, _)| *status == 201)).await.1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn three_nodes_repair_one_segment_from_each_other_unless_none_has_a_record() {
    let mut servers = Servers::start_with(&[OFTEN]).await;
    fill(&servers).await;
    append_with_key(&servers, 0).await;
    servers.wait_for_status(0, "/v1/records/4", 200).await;
    damage_at_once(&servers, &[(0, "paid"), (1, "first"), (2, "third")]);
    for number in 0..3 {
        wait_for_repairs(&servers, number, 1).await;
        let values = servers.values(number).await.concat();
        assert_eq!(String::from_utf8_lossy(&values), VALUES.concat() + "paid");
    }
    let has_notes = |said: &String| said.matches("has repaired 1 damaged segment").count() == 3;
    let status = async || servers.run(0, "cluster status --check").await.ok().filter(has_notes);
    until("the status passes, with a note for each node", status).await;

    servers.end(0, Signal::KILL);
    start(&mut servers, 0).await;
    until("the repaired node leads", async || servers.run(0, "cluster lead a").await.ok()).await;
    let body = append_with_key(&servers, 0).await;
    assert!(body.contains(r#""duplicate":true"#), "TWICE: {body}");

    damage_at_once(&servers, &[(0, "second"), (1, "second"), (2, "second")]);
    let said = servers.wait_for_problem(0, "every node has lost offset 0").await;
    assert!(said.contains("restore the cluster from there"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_repairs_what_a_read_has_found_but_only_three_times() {
    let servers = Servers::with_kafka(2, &[NEVER]).await;
    let hurt = servers.leader().await;
    fill(&servers).await;
    for count in 1..=4 {
        damage(&servers.log_dir(hurt).join("0.store"), b"second");
        let (status, body) = servers.get(hurt, "/v1/records/1").await.expect("a response");
        assert!(status == 200 && body.contains("second"), "{body}");
        if count <= 3 {
            wait_for_repairs(&servers, hurt, count).await;
        }
    }
    servers.wait_for_problem(1 - hurt, "it has repaired that segment 3 times").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_follower_repairs_a_stored_batch_and_the_records_of_transactions() {
    let mut servers = Servers::with_kafka(2, &[OFTEN, "--election-timeout=4s"]).await;
    let leader = servers.leader().await;
    let hurt = 1 - leader;
    for command in ["topics create stored --compress", "topics create paid"] {
        servers.run(leader, command).await.expect("a topic");
    }
    let value = |seed| format!("{:x<100}", fastrand::Rng::with_seed(seed).u128(..));
    let records = Vec::from_iter(
        (0..100).map(|seed| Record { timestamp: 1, ..Record::of(value(seed).as_bytes()) }),
    );
    let compressed = compress_to_vec(&Batch::of(&records).records[..], CompressionLevel::Fastest);
    let batch = Batch { attributes: 4, records: compressed.clone(), ..Batch::of(&records) };
    Connection::to(&servers.kafka[leader]).produce("stored", &batch.encode()).expect("stored");
    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    for (value, end) in [("aborted", Some(false)), ("committed", Some(true)), ("open", None)] {
        producer.send_records("paid", 0, &[Record::of(value.as_bytes())]).expect("an append");
        if let Some(is_commit) = end {
            assert_eq!(producer.try_end(is_commit), Some(Ok(())));
        }
    }
    let read = async |topic: &str| servers.run(hurt, &format!("--log {topic} read")).await;
    assert_eq!(read("paid").await.expect("records"), "committed\n");
    let stored = read("stored").await.expect("records");

    let store = |topic| first_store(&servers, hurt, topic).expect("a log");
    servers.signal(hurt, Signal::STOP);
    damage(&store("stored"), &compressed[50..]);
    damage(&store("paid"), b"aborted");
    damage(&store("paid"), b"open");
    servers.signal(hurt, Signal::CONT);
    wait_for_repairs(&servers, hurt, 2).await;
    assert_eq!(read("stored").await, Ok(stored));
    assert!(store("stored").metadata().expect("a pack").len() < 2 * compressed.len() as u64);
    assert_eq!(read("paid").await.expect("records"), "committed\n");
    assert_eq!(producer.try_end(true), Some(Ok(())));
    assert_eq!(read("paid").await.expect("records"), "committed\nopen\n");

    assert!(servers.end(hurt, Signal::TERM));
    let dir = servers.log_dir(hurt).display().to_string();
    proglog(&["-d", &dir, "verify"]).await.expect("a sound directory");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn without_repairs_only_one_of_two_damaged_nodes_is_to_be_replaced() {
    let servers = Servers::start_with(&[OFTEN, "--no-repair"]).await;
    fill(&servers).await;
    damage_at_once(&servers, &[(0, "first"), (1, "third")]);
    let said = servers.wait_for_problem(2, "keep its directory until a is sound").await;
    assert!(said.contains("--no-repair") && said.contains("cluster replace a"), "{said}");
    assert!(!said.contains("cluster replace b"), "{said}");
}
