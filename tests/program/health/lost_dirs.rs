//! A node that lacks the directory of a log repairs it, unless a volume may be missing, or outcomes are lost.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;

use super::stopped_nodes::{
    append, assert_files_have, assert_serves, wait_until_repaired, with_orders,
};
use super::support::{dir_of, start};
use crate::kafka::Transactional;
use crate::servers::{Servers, proglog};
use crate::waiting::until;

const HURT: usize = 2;

/// Returns the directory of `orders` on the node that is to be damaged, which also has the empty log `other`.
async fn add_other_log(servers: &Servers) -> PathBuf {
    servers.run(HURT, "logs create other").await.expect("a log");
    servers.wait_for_status(HURT, "/v1/logs/other", 200).await;
    dir_of(&servers.log_dir(HURT), "orders")
}

/// Starts the damaged node, and returns its error.
async fn failed_start(servers: &Servers) -> String {
    let dir = servers.log_dir(HURT).display().to_string();
    let addresses = ["--http-addr", &servers.http[HURT], "--grpc-addr", &servers.grpc[HURT]];
    proglog(&[&["-d", &dir, "serve"], &addresses[..]].concat()).await.expect_err("no start")
}

/// Runs the `mkdir` that an error names after the mount.
fn follow(said: &str) {
    let (mount, rest) = said.split_once("`mkdir").unwrap_or_else(|| panic!("no mkdir: {said}"));
    assert!(mount.contains("mount that") && !said.contains("replace"), "{said}");
    let command = format!("mkdir{}", rest.split('`').next().expect("its end"));
    assert!(Command::new("sh").args(["-c", &command]).status().expect("a shell").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_removed_directory_is_repaired_whether_the_node_is_stopped_or_runs() {
    let mut servers = with_orders().await;
    let dir = add_other_log(&servers).await;
    assert!(servers.end(HURT, Signal::TERM));
    fs::remove_dir_all(&dir).expect("removed");
    start(&mut servers, HURT).await;
    wait_until_repaired(&servers, HURT).await;
    assert_files_have(&mut servers, HURT, 6).await;

    start(&mut servers, HURT).await;
    append(&servers, HURT, 6).await;
    assert_serves(&servers, HURT, [6]).await;
    fs::remove_dir_all(&dir).expect("removed");
    wait_until_repaired(&servers, HURT).await;
    append(&servers, HURT, 7).await;
    assert_serves(&servers, HURT, [7]).await;
    assert_files_have(&mut servers, HURT, 8).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_repaired_node_recognizes_a_retry_although_it_had_lost_the_producer_table() {
    let mut servers = with_orders().await;
    let dir = add_other_log(&servers).await;
    assert!(servers.end(HURT, Signal::TERM));
    fs::remove_dir_all(&dir).expect("removed");

    // Without repairs, the node is sure to scan for producers while it lacks their records.
    servers.flags[HURT].push("--no-repair".to_owned());
    start(&mut servers, HURT).await;
    append(&servers, HURT, 6).await;
    until("a table is saved", async || dir.join("producers").exists().then_some(())).await;
    assert!(servers.end(HURT, Signal::TERM));
    servers.flags[HURT].pop();
    start(&mut servers, HURT).await;
    wait_until_repaired(&servers, HURT).await;

    until("the repaired node leads", async || servers.run(0, "cluster lead c").await.ok()).await;
    let retried = append(&servers, HURT, 3).await;
    assert!(retried.contains(r#""duplicate":true"#), "TWICE: {retried}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_whose_volume_may_be_missing_starts_only_after_the_mkdir_that_it_names() {
    let mut servers = with_orders().await;
    let dir = add_other_log(&servers).await;
    let logs = servers.log_dir(HURT).join("logs");
    let volume = servers.log_dir(HURT).with_file_name("a volume");
    assert!(servers.end(HURT, Signal::TERM));

    for (removed, target) in
        [(&logs, None), (&dir, Some(volume.join("orders"))), (&logs, Some(volume.join("logs")))]
    {
        fs::remove_dir_all(removed).expect("removed");
        target.iter().for_each(|target| symlink(target, removed).expect("a link"));
        let said = failed_start(&servers).await;
        assert!(!removed.exists(), "{said}");
        follow(&said);
        start(&mut servers, HURT).await;
        wait_until_repaired(&servers, HURT).await;
        assert_files_have(&mut servers, HURT, 6).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_has_lost_the_outcomes_of_transactions_is_to_be_replaced() {
    let mut servers = Servers::with_kafka(3, &[]).await;
    servers.run(HURT, "topics create orders").await.expect("a topic");
    let dir = add_other_log(&servers).await;
    let mut producer = Transactional::start(&servers.kafka[servers.leader().await], "app");
    // So many aborts move from the catalog to the log's file.
    for _ in 0..64 {
        producer.send("orders", 0, &["x"]).and_then(|_| producer.abort()).expect("aborted");
    }
    until("the aborts are saved", async || dir.join("outcomes").exists().then_some(())).await;
    assert!(servers.end(HURT, Signal::TERM));
    fs::remove_dir_all(&dir).expect("removed");

    let said = failed_start(&servers).await;
    assert!(said.contains("cluster replace") && !said.contains("mkdir"), "{said}");
    assert!(!dir.exists());
}
