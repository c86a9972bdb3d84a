//! Named logs and cursors are the same on all nodes, over HTTP and by the command line.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::nodes::noise;
use crate::servers::{NAMES, Servers, proglog};
use crate::waiting::until;

const JSON: &str = "Content-Type: application/json\r\n";

async fn expect(servers: &Servers, number: usize, line: &str, body: &str, status: u16) -> String {
    let headers = if body.starts_with('{') { JSON } else { "" };
    let response = servers.call(number, line, headers, body).await.expect("a response");
    assert_eq!(response.0, status, "{line} at {}: {}", NAMES[number], response.1);
    response.1
}

fn n_log_dirs(dir: &Path) -> usize {
    let entries = fs::read_dir(dir.join("logs")).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn each_change_is_seen_at_once_through_every_other_node() {
    let servers = Servers::start().await;
    for (one, other, third) in [(0, 1, 2), (1, 2, 0), (2, 0, 1)] {
        expect(&servers, one, "PUT /v1/logs/orders", "", 201).await;
        expect(&servers, other, "PUT /v1/logs/orders", "", 409).await;
        let appended = expect(&servers, other, "POST /v1/logs/orders/records", "first", 201).await;
        assert!(appended.contains(r#""first_offset":0"#), "a deleted log came back: {appended}");
        let read = "--log orders read --cursor report";
        assert_eq!(servers.run(third, read).await, Ok("first\n".to_owned()));
        assert_eq!(servers.run(one, read).await, Ok(String::new()));
        let cursor = "PUT /v1/logs/orders/cursors/report?expect_offset=";
        expect(&servers, other, &format!("{cursor}0"), r#"{"offset":0}"#, 412).await;
        expect(&servers, other, &format!("{cursor}1"), r#"{"offset":0}"#, 200).await;
        let cursors = expect(&servers, third, "GET /v1/logs/orders/cursors", "", 200).await;
        assert!(cursors.contains(r#""lag":1"#), "{cursors}");
        servers.run(one, "logs set orders --max-record-bytes 1KiB").await.expect("a change");
        expect(&servers, other, "POST /v1/logs/orders/records", &"x".repeat(2000), 413).await;
        servers.run(third, "logs delete orders --yes").await.expect("a deletion");
        expect(&servers, one, "GET /v1/logs/orders/records/0", "", 404).await;
    }
    let are_gone =
        async || (0..3).all(|node| n_log_dirs(&servers.log_dir(node)) == 0).then_some(());
    until("the directories are removed", are_gone).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_missed_a_deletion_serves_the_log_only_by_its_id() {
    let mut servers = Servers::start().await;
    let created = expect(&servers, 0, "PUT /v1/logs/orders", "", 201).await;
    let created: serde_json::Value = serde_json::from_str(&created).expect("JSON");
    let by_id =
        format!("/v1/logs/orders/records/0?log_id={}", created["log_id"].as_str().expect("an id"));
    expect(&servers, 0, "POST /v1/logs/orders/records", "secret", 201).await;
    expect(&servers, 2, "GET /v1/logs/orders/records/0", "", 200).await;
    servers.end(2, Signal::TERM);
    until("a deletion", async || servers.run(0, "logs delete orders --yes").await.ok()).await;
    for number in 0..2 {
        servers.end(number, Signal::TERM);
    }
    servers.start_one(2);
    servers.wait_for_status(2, &by_id, 200).await;
    let by_name = servers.get(2, "/v1/logs/orders/records/0").await.expect("a response");
    assert_eq!(by_name.0, 503, "DELETED, and still read: {}", by_name.1);
    servers.start_one(0);
    servers.wait_for_status(2, &by_id, 404).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn each_log_has_its_own_retention_and_holds() {
    let servers = Servers::start().await;
    for log in ["brief", "held", "kept"] {
        expect(&servers, 0, &format!("PUT /v1/logs/{log}"), "", 201).await;
        expect(&servers, 1, &format!("POST /v1/logs/{log}/records"), "a record", 201).await;
    }
    servers.run(2, "--log held cursors set slow 0 --hold").await.expect("a cursor");
    for log in ["held", "brief"] {
        servers.run(2, &format!("logs set {log} --retain-age 1s --yes")).await.expect("a change");
    }
    for number in 0..3 {
        servers.wait_for_status(number, "/v1/logs/brief/records/0", 410).await;
        expect(&servers, number, "GET /v1/logs/held/records/0", "", 200).await;
        expect(&servers, number, "GET /v1/logs/kept/records/0", "", 200).await;
    }
    let appended = expect(&servers, 0, "POST /v1/logs/brief/records", "next", 201).await;
    assert!(appended.contains(r#""first_offset":1"#), "{appended}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_replaced_node_copies_all_logs_whatever_its_own_limits_are() {
    let mut servers = Servers::start_with(&["--wal-bytes=1MiB", "--vote"]).await;
    let value = noise(200 << 10);
    for log in ["a", "b", "c"] {
        expect(&servers, 0, &format!("PUT /v1/logs/{log}"), "", 201).await;
        for _ in 0..4 {
            expect(&servers, 0, &format!("POST /v1/logs/{log}/records"), &value, 201).await;
        }
        servers.run(0, &format!("--log {log} cursors set reader 3")).await.expect("a cursor");
    }
    let is_purged = |number| !servers.log_dir(number).join("wal/0.store").exists();
    until("the WALs are purged", async || (0..3).all(is_purged).then_some(())).await;
    let lost = (servers.leader().await + 1) % 3;
    servers.end(lost, Signal::KILL);
    fs::remove_dir_all(servers.log_dir(lost)).expect("a directory");
    servers.flags[lost].extend(["--max-logs=1", "--max-record-bytes=1KiB"].map(String::from));
    servers.start_one(lost);
    servers.wait_for_status(lost, "/readyz", 200).await;
    assert!(servers.said(lost).contains("a snapshot was installed"));
    let leader = servers.leader().await;
    expect(&servers, leader, "PUT /v1/logs/d", "", 201).await;
    expect(&servers, leader, "POST /v1/logs/d/records", &value, 201).await;
    for command in ["--log a read", "--log c read", "--log d read", "--log b cursors list"] {
        let expected = servers.run(leader, command).await.expect("output");
        assert!(servers.run(lost, command).await == Ok(expected), "DIFFERENT: {command}");
    }
    // The commands fail over from a node that stops serving because it differs. A request over HTTP doesn't.
    let path = "/v1/logs/d/records/0";
    let expected = servers.wait_for_status(leader, path, 200).await;
    assert!(servers.get(lost, path).await == Some((200, expected)), "DIFFERENT: {path}");
    servers.end(lost, Signal::TERM);
    let dir = servers.log_dir(lost);
    proglog(&["-d", dir.to_str().expect("text"), "verify", "--all"]).await.expect("intact logs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn info_calls_a_named_log_of_a_stopped_node_damaged_only_if_it_has_lost_records() {
    let mut servers = Servers::start().await;
    expect(&servers, 0, "PUT /v1/logs/orders", "", 201).await;
    expect(&servers, 0, "POST /v1/logs/orders/records", "first", 201).await;
    servers.wait_for_status(0, "/v1/logs/orders/records/0", 200).await;
    servers.end(0, Signal::TERM);
    let dir = servers.log_dir(0);
    let command = ["-d", dir.to_str().expect("text"), "--log=orders", "--output=json", "info"];
    let info = |exit| {
        let output = std::process::Command::new(crate::servers::program())
            .args(command)
            .output()
            .expect("a run");
        assert_eq!(output.status.code(), Some(exit));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).expect("JSON")
    };
    let intact = info(0);
    assert_eq!(intact["damaged"], 0, "{intact}");
    for file in ["0.store", "0.index"] {
        let log_dir = Path::new(intact["dir"].as_str().expect("a path"));
        fs::write(log_dir.join(file), "").expect("an emptied file");
    }
    assert_eq!(info(3)["state"], "damaged");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_log_is_deleted_on_a_nearly_full_disk() {
    let mut servers = Servers::start().await;
    expect(&servers, 0, "PUT /v1/logs/large", "", 201).await;
    for number in 0..3 {
        servers.end(number, Signal::TERM);
        servers.flags[number] = ["--disk-high=2", "--disk-low=1"].map(String::from).into();
        servers.start_one(number);
    }
    for number in 0..3 {
        let is_rejected = async || {
            let response = servers.call(number, "POST /v1/logs/large/records", "", "x").await?;
            response.1.contains("disk_nearly_full").then_some(())
        };
        until("appends are rejected", is_rejected).await;
    }
    let leader = servers.leader().await;
    let deleted = servers.run(leader, "logs delete large --yes").await;
    assert!(deleted.is_ok(), "NOT DELETED: {deleted:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_standalone_directory_becomes_a_cluster_and_survives_its_recovery() {
    let mut servers = Servers::stopped(&["--vote"]);
    let dir = servers.log_dir(0);
    let input = servers.log_dir(0).with_extension("txt");
    fs::write(&input, "1\n2\n3\n").expect("a file");
    let offline = async |dir: &Path, command: &str| {
        let dir = ["-d", dir.to_str().expect("text")].into_iter();
        proglog(&Vec::from_iter(dir.chain(command.split(' ')))).await.expect(command)
    };
    offline(&dir, "logs create orders --retain-age 7d").await;
    offline(&dir, &format!("append {}", input.display())).await;
    offline(&dir, &format!("--log orders append {}", input.display())).await;
    offline(&dir, "--log orders read --cursor report --count 2").await;
    offline(&dir, "cluster init --node-name a").await;
    servers.start_one(0);
    for number in 1..3 {
        servers.flags[number].push(format!("--join={}", servers.peers[0]));
        servers.start_one(number);
        servers.wait_for_status(number, "/readyz", 200).await;
    }
    expect(&servers, 1, "POST /v1/logs/orders/records", "4", 201).await;
    assert_eq!(servers.run(2, "--log orders read").await, Ok("1\n2\n3\n4\n".to_owned()));
    for number in 0..3 {
        servers.end(number, Signal::KILL);
    }

    offline(&servers.log_dir(2), "cluster recover --accept-loss --yes").await;
    servers.start_one(2);
    servers.wait_for_status(2, "/readyz", 200).await;
    assert_eq!(servers.run(2, "read").await, Ok("1\n2\n3\n".to_owned()));
    assert_eq!(servers.run(2, "--log orders read --cursor report").await, Ok("3\n4\n".to_owned()));
    assert!(servers.run(2, "logs list").await.expect("a list").contains("7d"));
}
