//! A server whose scrub has nothing to report survives its next restart.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use super::scrub::{flip, position_of, wait_for_damaged_files};
use super::support::{dir_of, json, metric, single_node, start};
use crate::kafka::Transactional;
use crate::servers::Servers;
use crate::waiting::until;

const OFTEN: &str = "--scrub-interval=1s";

async fn wait_for_line(servers: &Servers, words: &str) {
    until(words, async || servers.said(0).contains(words).then_some(())).await;
}

async fn wait_for_rewrite(servers: &Servers, file: &Path) {
    let line = format!("{} is damaged on the disk, so it was written anew", file.display());
    wait_for_line(servers, &line).await;
}

async fn append(servers: &Servers, value: &str) {
    assert_eq!(servers.call(0, "POST /v1/records", "", value).await.expect("a response").0, 201);
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_writes_its_damaged_files_anew_and_drops_a_damaged_segment_of_its_wal() {
    let mut servers = single_node(&[OFTEN]).await.start_first(1).await;
    for value in ["early", "late"] {
        append(&servers, value).await;
    }
    let end_of_pass = async || metric(&servers, 0, "proglog_scrub_completed_seconds").await;
    until("a pass has ended", async || end_of_pass().await.filter(|end| *end > 0.0)).await;
    assert!(!servers.said(0).contains("damaged"));
    let files = ["raft/id", "raft/checkpoint", "wal/raft/id", "wal/raft/control", "wal/raft/vote"];
    let files = files.map(|name| servers.log_dir(0).join(name));
    let [flipped @ .., removed] = &files;
    flipped.iter().for_each(|file| flip(file, 6));
    fs::remove_file(removed).expect("removed");
    for file in &files {
        wait_for_rewrite(&servers, file).await;
    }

    let store = servers.log_dir(0).join("wal/0.store");
    flip(&store, position_of(&store, b"early").expect("an entry"));
    wait_for_line(&servers, "don't restart this node").await;
    wait_for_line(&servers, "wal/0.store was damaged, and is now sound or gone").await;
    servers.end(0, Signal::KILL);
    assert_eq!(servers.said(0).matches("written anew").count(), files.len());
    start(&mut servers, 0).await;
    assert_eq!(servers.values(0).await, [&b"early"[..], b"late"]);
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_file_that_cannot_be_written_anew_fails_the_status_until_it_is() {
    let servers = single_node(&[OFTEN]).await.start_first(1).await;
    let obstacle = servers.log_dir(0).join("raft/id.new");
    fs::create_dir(&obstacle).expect("created");
    flip(&servers.log_dir(0).join("raft/id"), 6);
    servers.wait_for_problem(0, "raft/id is damaged, and can't be written anew").await;
    wait_for_damaged_files(&servers, 0, 1).await;
    fs::remove_dir(&obstacle).expect("removed");
    until("the status passes", async || servers.run(0, "cluster status --check").await.ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_standalone_server_writes_its_catalog_and_outcomes_anew_and_reports_what_is_gone() {
    let mut servers = Servers::standalone(&[OFTEN]).await;
    for topic in ["orders", "idle"] {
        servers.run(0, &format!("topics create {topic}")).await.expect("a topic");
    }
    let mut producer = Transactional::start(&servers.kafka[0], "app");
    producer.send("orders", 0, &["one"]).and_then(|_| producer.commit()).expect("committed");
    let catalog = servers.log_dir(0).join("logs/catalog");
    for file in [&catalog, &dir_of(&servers.log_dir(0), "orders").join("outcomes")] {
        flip(file, 6);
        wait_for_rewrite(&servers, file).await;
    }
    servers.end(0, Signal::KILL);
    fs::remove_dir_all(dir_of(&servers.log_dir(0), "idle")).expect("removed");
    start(&mut servers, 0).await;
    assert_eq!(servers.run(0, "read --topic orders").await.expect("the records"), "one\n");
    wait_for_line(&servers, "log idle is damaged").await;

    fs::remove_file(&catalog).expect("removed");
    wait_for_damaged_files(&servers, 0, 2).await;
    let info = json(&servers, 0, "info").await;
    assert!(info["damage"][0].to_string().contains("put the file back"), "{info}");
}
