//! What `cluster status` and `/readyz` say is true, and their advice is safe.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use proglog::client::{Client, ClientConfig};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::nodes::noise;
use crate::servers::{NAMES, Servers, own_address, proglog};
use crate::waiting::until;

fn restart(servers: &mut Servers, number: usize, flags: &[&str]) {
    servers.end(number, Signal::TERM);
    servers.flags[number] = flags.iter().map(ToString::to_string).collect();
    servers.start_one(number);
}

async fn wait_until_healthy(servers: &Servers, number: usize) {
    let status = ["cluster", "status", "--check", "--server", &servers.grpc[number]];
    until("there is no problem", async || proglog(&status).await.ok()).await;
}

fn flip(file: &Path, position: usize) {
    let mut bytes = std::fs::read(file).expect("a store");
    bytes[position] ^= 4;
    std::fs::write(file, bytes).expect("a damaged store");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn retention_that_differs_is_a_problem() {
    let mut servers = Servers::start().await;
    wait_until_healthy(&servers, 0).await;
    restart(&mut servers, 1, &["--retain-age=2h"]);
    let said = servers.wait_for_problem(0, "a, c: no limit").await;
    assert!(said.contains("retention differs (b: --retain-age 2h"), "{said}");
    restart(&mut servers, 1, &[]);
    wait_until_healthy(&servers, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_calls_but_can_not_be_called_is_a_problem() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    let cut = (leader + 1) % 3;
    let port = own_address().split(':').nth(1).map(|port| format!("localhost:{port}"));
    restart(&mut servers, cut, &["--advertise-peer", &port.expect("a port")]);
    let said = servers.wait_for_problem(leader, "can't reach it").await;
    assert!(said.contains("2 of 3 voters") && said.contains("127.0.0.1"), "{said}");
    servers.wait_for_problem(cut, "can't reach it").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_with_an_old_disk_says_itself_that_it_is_fenced() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    let restored = (leader + 1) % 3;
    servers.wait_for_status(restored, "/readyz", 200).await;
    servers.end(restored, Signal::TERM);
    let dir = servers.log_dir(restored);
    let backup = servers.log_dir(restored).with_extension("old");
    assert!(Command::new("cp").arg("-a").args([&dir, &backup]).status().expect("cp").success());
    servers.start_one(restored);
    servers.wait_for_status(restored, "/readyz", 200).await;
    servers.end(restored, Signal::TERM);
    std::fs::remove_dir_all(&dir).expect("a directory");
    std::fs::rename(&backup, &dir).expect("a backup");
    servers.start_one(restored);
    servers.wait_for_problem(restored, "is fenced").await;
    until("/readyz says so", async || {
        servers.get(restored, "/readyz").await.filter(|(_, body)| body.contains("fenced"))
    })
    .await;

    // The advice works.
    servers.wait_for_problem(leader, "move its directory aside").await;
    servers.end(restored, Signal::TERM);
    std::fs::rename(&dir, &backup).expect("a directory");
    servers.flags[restored] = vec!["--join".to_owned(), servers.peers[leader].clone()];
    servers.start_one(restored);
    servers.wait_for_problem(leader, "came back with an empty directory").await;
    let replace = ["cluster", "replace", NAMES[restored], "--server", &servers.grpc[leader]];
    proglog(&replace).await.expect("it has its vote back");
    wait_until_healthy(&servers, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_of_the_old_cluster_is_not_told_to_recover() {
    let mut servers = Servers::start().await;
    servers.append(&["x"]).await;
    for number in 0..3 {
        servers.wait_for_status(number, "/v1/records/0", 200).await;
    }
    for number in 0..3 {
        servers.end(number, Signal::KILL);
    }
    let dir = servers.log_dir(2);
    let recover =
        ["-d", dir.to_str().expect("text"), "cluster", "recover", "--accept-loss", "--yes"];
    proglog(&recover).await.expect("a new cluster");
    servers.start_one(2);
    servers.start_one(0);
    let said = servers.wait_for_problem(0, "belongs to another cluster").await;
    assert!(!said.contains("cluster recover"), "{said}");
    until("/readyz says so", async || {
        servers.get(0, "/readyz").await.filter(|(_, body)| body.contains("another cluster"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_that_reads_a_damaged_entry_sends_a_snapshot_instead() {
    let mut servers = Servers::start_with(&["--wal-bytes=1MiB"]).await;
    servers.end(1, Signal::TERM);
    let text = noise(100 * 200);
    let values = Vec::from_iter((0..100).map(|number| &text[number * 200..][..200]));
    for _ in 0..10 {
        servers.append(&values).await;
    }
    for number in [0, 2] {
        servers.wait_for_status(number, "/v1/records/999", 200).await;
    }
    for number in [0, 2] {
        servers.end(number, Signal::TERM);
    }
    // The third one has the only intact copy of this entry, which is too old for the start to read it.
    flip(&servers.log_dir(0).join("wal/0.store"), 20_000);
    for number in 0..2 {
        servers.start_one(number);
    }
    let record = servers.wait_for_status(1, "/v1/records/999", 200).await;
    assert!(record.contains(values[99]), "{record}");
    assert!(servers.said(0).contains("the WAL is damaged"));
    for number in 0..2 {
        servers.wait_for_status(number, "/readyz", 200).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn failed_handshakes_on_the_peer_port_are_logged_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let out = dir.path().to_str().expect("text");
    let address = own_address();
    let host = address.split(':').next().expect("a host");
    proglog(&["certs", "init", "--out", out]).await.expect("a CA");
    proglog(&["certs", "server", "--peer", "--name", host, "--out", out])
        .await
        .expect("a certificate");
    let flags = [("ca", "ca"), ("cert", host), ("key", &format!("{host}-key"))]
        .map(|(flag, file)| format!("--peer-tls-{flag}={out}/{file}.pem"));
    let mut servers = Servers::start_with(&flags.each_ref().map(String::as_str)).await;
    for _ in 0..10 {
        let mut plain = TcpStream::connect(&servers.peers[0]).await.expect("a connection");
        plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("a preface");
        // It ends with an alert or a reset.
        let _ = plain.read_to_end(&mut Vec::new()).await;
    }
    servers.end(0, Signal::TERM);
    assert_eq!(servers.said(0).matches("TLS handshake on the peer port").count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_lag_includes_what_the_wal_has_purged() {
    // The same node has to lead all the time, also on a busy machine.
    let mut servers = Servers::start_with(&["--wal-bytes=1MiB", "--election-timeout=4s"]).await;
    let leader = servers.leader().await;
    let stopped = (leader + 1) % 3;
    let lag_bytes = async |servers: &Servers| {
        let series = format!("proglog_raft_peer_lag_bytes{{peer=\"{}\"}} ", NAMES[stopped]);
        let metrics = servers.get(leader, "/metrics").await?.1;
        metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok())
    };
    until("the leader has measured a lag", async || lag_bytes(&servers).await).await;
    servers.end(stopped, Signal::TERM);
    servers.append(&["the oldest record that it lacks"]).await;
    let appended = Instant::now();
    let behind = async |servers: &Servers| {
        let client = Client::lazy(&servers.grpc[leader], ClientConfig::default()).ok()?;
        client.cluster().await.ok()?.servers[stopped].lag_ms.map(Duration::from_millis)
    };
    until("it is behind", async || behind(&servers).await.filter(|lag| lag.as_secs() >= 1)).await;
    let value = noise(500_000);
    for _ in 0..8 {
        servers.append(&[&value]).await;
    }
    let oldest = servers.log_dir(leader).join("wal/0.store");
    until("the WAL is purged", async || (!oldest.exists()).then_some(())).await;
    // Only a measurement after the purge counts this record.
    servers.append(&[&value]).await;
    let bytes =
        until("all is counted", async || lag_bytes(&servers).await.filter(|n| *n > 4.5e6)).await;
    assert!(bytes < 4.6e6, "{bytes}");
    let elapsed = appended.elapsed();
    assert!(behind(&servers).await >= Some(elapsed - Duration::from_millis(1)), "{elapsed:?}");
}
