//! A repair takes work in proportion to its segment, and one that has to wait names the step that lets it go on.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use rustix::process::Signal;

use super::scrub::{NEVER, OFTEN, flip, position_of, wait_for_damaged_files};
use super::support::{dir_of, metric, start};
use crate::servers::{Servers, proglog};
use crate::waiting::until;

const PATIENT: &str = "--election-timeout=4s";

async fn wait_for_repair(servers: &Servers, number: usize) {
    let series = "proglog_repaired_segments_total";
    until("a repair", async || metric(servers, number, series).await.filter(|it| *it > 0.0)).await;
    wait_for_damaged_files(servers, number, 0).await;
}

/// The bytes that a server has read from files.
fn read_bytes(servers: &Servers, number: usize) -> u64 {
    let counts = fs::read_to_string(format!("/proc/{}/io", servers.process_id(number)));
    let counts = counts.expect("the counters");
    counts.split_whitespace().nth(1).and_then(|it| it.parse().ok()).expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_repair_reads_a_zeroed_segment_only_a_few_times() {
    const N_RECORDS: u64 = 160;
    const RECORD_BYTES: u64 = 256 << 10;
    let servers = Servers::with_kafka(2, &[NEVER, PATIENT]).await;
    let leader = servers.leader().await;
    let hurt = 1 - leader;
    let value = "x".repeat(RECORD_BYTES as usize);
    for _ in 0..N_RECORDS {
        let response = servers.call(leader, "POST /v1/records", "", &value).await;
        assert_eq!(response.expect("a response").0, 201);
    }
    servers.wait_for_status(hurt, &format!("/v1/records/{}", N_RECORDS - 1), 200).await;

    // The first half stays intact, but no index leads into it.
    let zero = |name: &str, start: u64, end: u64| {
        let file = File::options().write(true).open(servers.log_dir(hurt).join(name));
        let zeros = vec![0; (end - start) as usize];
        file.and_then(|file| file.write_all_at(&zeros, start)).expect("written");
    };
    let size_bytes = N_RECORDS * RECORD_BYTES;
    zero("0.store", size_bytes / 2, size_bytes - RECORD_BYTES);
    zero("0.index", 0, N_RECORDS * 12);
    let before = read_bytes(&servers, hurt);
    servers.wait_for_status(hurt, &format!("/v1/records/{}", N_RECORDS / 2), 200).await;
    wait_for_repair(&servers, hurt).await;
    let times = (read_bytes(&servers, hurt) - before) / size_bytes;
    println!("the node has read the segment {times} times");
    assert!(times < 10, "SLOW: the node has read the segment {times} times");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_repair_that_needs_a_compaction_says_what_keeps_the_peers_from_it() {
    let mut servers = Servers::stopped_with_kafka(2, &[OFTEN, PATIENT]);
    servers.flags[0].push("--compact-delay=1h".to_owned());
    servers.flags[1].push("--compact-delay=1s".to_owned());
    let mut servers = servers.start_first(2).await;
    servers.leader().await;
    servers.run(0, "topics create users --compact").await.expect("a topic");
    // One batch has both values, since a node compacts a new log only once.
    let batch = ["old", "new"].map(|text| format!(r#"{{"key":"ann","text":"{text}"}}"#)).join("\n");
    let headers = "Content-Type: application/x-ndjson\r\n";
    let response = servers.call(0, "POST /v1/logs/users/records", headers, &batch).await;
    assert_eq!(response.expect("a response").0, 201);
    servers.wait_for_status(1, "/v1/logs/users/records/1", 200).await;
    let dir = servers.log_dir(1).display().to_string();
    let read = async || proglog(&["-d", &dir, "read", "--log=users"]).await.ok();
    until("a compaction", async || read().await.filter(|it| it == "new\n")).await;

    servers.run(0, "topics set users --compact=false").await.expect("a setting");
    let store = dir_of(&servers.log_dir(1), "users").join("0.store");
    flip(&store, position_of(&store, b"new").expect("a record"));
    let said = servers.wait_for_problem(0, "because compaction is off").await;
    assert!(!said.contains("next compaction"), "{said}");

    // A restart makes the node try again at once.
    assert!(said.contains("topics set users --compact --yes"), "{said}");
    servers
        .run(0, "topics set users --compact --compact-min-lag 1h --yes")
        .await
        .expect("a setting");
    assert!(servers.end(1, Signal::TERM));
    start(&mut servers, 1).await;
    servers.wait_for_problem(0, "older than the log's minimum compaction lag").await;

    assert!(servers.end(0, Signal::TERM));
    servers.flags[0] = servers.flags[1].clone();
    start(&mut servers, 0).await;
    servers.run(0, "topics set users --compact-min-lag default --yes").await.expect("a setting");
    wait_for_repair(&servers, 1).await;
}
