//! Files and directories that vanish while a node runs are damage. The node repairs it, or is to be replaced.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;

use crate::servers::{NAMES, Servers};
use crate::waiting::until;

/// Three nodes with the log `orders`, whose two records have a segment each; a follower; and that log's directory there.
async fn with_orders() -> (Servers, usize, PathBuf) {
    let servers = Servers::start().await;
    let leader = servers.leader().await;
    servers.run(leader, "logs create orders --segment-bytes 1KiB").await.expect("a log");
    for _ in 0..2 {
        append(&servers, leader).await;
    }
    let hurt = (leader + 1) % 3;
    servers.wait_for_status(hurt, "/v1/logs/orders/records/1", 200).await;
    let mut entries = servers.log_dir(hurt).join("logs").read_dir().expect("a folder");
    let dir = entries.next().expect("a log").expect("a name").path();
    (servers, hurt, dir)
}

async fn append(servers: &Servers, number: usize) {
    until("an append", async || {
        let value = "x".repeat(900);
        let response = servers.call(number, "POST /v1/logs/orders/records", "", &value).await;
        response.filter(|(status, _)| *status == 201)
    })
    .await;
}

async fn wait_until_repaired(servers: &Servers, hurt: usize) {
    let has_note = |said: &String| said.contains("has repaired 1 damaged segment");
    let status = async || servers.run(hurt, "cluster status --check").await.ok().filter(has_note);
    until("the status passes after a repair", status).await;
}

async fn assert_is_damaged(servers: &Servers, hurt: usize, finding: &str) {
    let replace = format!("`proglog cluster replace {} --server ", NAMES[hurt]);
    for seen_by in [hurt, (hurt + 1) % 3] {
        let said = servers.wait_for_problem(seen_by, &replace).await;
        assert!(said.contains("is damaged") && said.contains(finding), "{said}");
    }
    assert!(!servers.said(hurt).contains("a bug"), "{}", servers.said(hurt));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_stops_if_the_directory_of_its_only_named_log_vanishes() {
    let (servers, hurt, dir) = with_orders().await;
    fs::rename(dir, servers.log_dir(hurt).with_extension("gone")).expect("moved away");
    assert_is_damaged(&servers, hurt, "log orders").await;
    append(&servers, (hurt + 1) % 3).await;
    servers.wait_for_status(hurt, "/readyz", 503).await;
    assert_is_damaged(&servers, hurt, "restart it").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn an_active_store_that_vanishes_comes_back_even_if_it_is_empty() {
    let (servers, hurt, dir) = with_orders().await;
    let stores = [servers.log_dir(hurt).join("0.store"), dir.join("1.store")];
    stores.iter().for_each(|store| fs::remove_file(store).expect("removed"));
    wait_until_repaired(&servers, hurt).await;
    assert!(stores.iter().all(|store| store.exists()));
    append(&servers, hurt).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_wal_that_vanishes_is_damage() {
    let (servers, hurt, _) = with_orders().await;
    fs::rename(servers.log_dir(hurt).join("wal"), servers.log_dir(hurt).join("gone"))
        .expect("moved");
    assert_is_damaged(&servers, hurt, "its WAL is missing").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_segment_that_a_read_misses_comes_back_from_a_peer_and_the_status_passes() {
    let (mut servers, hurt, dir) = with_orders().await;
    // The node has to open the segment again.
    assert!(servers.end(hurt, Signal::TERM));
    servers.start_one(hurt);
    servers.wait_for_status(hurt, "/readyz", 200).await;
    servers.wait_for_status(hurt, "/v1/logs/orders/records/1", 200).await;
    fs::remove_file(dir.join("0.store")).expect("removed");
    servers.wait_for_status(hurt, "/v1/logs/orders/records/0", 200).await;
    wait_until_repaired(&servers, hurt).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn damaged_outcomes_that_a_read_meets_are_a_finding_until_they_are_mended() {
    let (mut servers, hurt, dir) = with_orders().await;
    assert!(servers.end(hurt, Signal::TERM));
    fs::write(dir.join("outcomes"), "these are no outcomes").expect("written");
    servers.flags[hurt].push("--scrub-interval=2s".to_owned());
    servers.start_one(hurt);
    servers.wait_for_status(hurt, "/readyz", 200).await;
    servers.wait_for_status(hurt, "/v1/logs/orders/records/1", 200).await;
    assert_is_damaged(&servers, hurt, "outcomes").await;
    fs::remove_file(dir.join("outcomes")).expect("removed");
    until("the status passes", async || servers.run(hurt, "cluster status --check").await.ok())
        .await;
}
