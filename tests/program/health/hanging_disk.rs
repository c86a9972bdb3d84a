//! A standalone server reports the clients that wait for its disk. A FIFO in place of a store hangs like a bad disk.

use std::fs;
use std::process::Stdio;

use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::support::{dir_of, metric, start};
use crate::servers::{Servers, program};
use crate::waiting::until;

async fn wait_for_metric(servers: &Servers, series: &str, least: f64) {
    until(series, async || metric(servers, 0, series).await.filter(|it| *it >= least)).await;
}

async fn send(servers: &Servers, line: &str, headers: &str) -> TcpStream {
    let address = &servers.http[0];
    let mut client = TcpStream::connect(address).await.expect("a connection");
    let request = format!("{line} HTTP/1.1\r\nHost: {address}\r\n{headers}\r\n");
    client.write_all(request.as_bytes()).await.expect("sent");
    client
}

/// A server that hangs as soon as it looks at its log `orders`, which a scrape does, too.
async fn with_hanging_log() -> Servers {
    let mut servers = Servers::standalone(&["--scrub-interval=off"]).await;
    servers.run(0, "logs create orders").await.expect("a log");
    servers.run(0, "logs create other").await.expect("a log");
    servers.end(0, Signal::TERM);
    let store = dir_of(&servers.log_dir(0), "orders").join("0.store");
    fs::remove_file(&store).expect("removed");
    mkfifoat(CWD, &store, Mode::RUSR | Mode::WUSR).expect("a FIFO");
    start(&mut servers, 0).await;
    servers
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_request_that_hangs_shows_in_the_metrics_even_if_its_client_gives_up() {
    let over_http = async {
        let servers = with_hanging_log().await;
        let client = send(&servers, "GET /v1/logs/orders/records/0", "").await;
        wait_for_metric(&servers, "proglog_longest_wait_seconds", 3.0).await;
        drop(client);
        wait_for_metric(&servers, "proglog_longest_wait_seconds", 6.0).await;
    };
    let over_grpc = async {
        let servers = with_hanging_log().await;
        let mut command = Command::new(program());
        command
            .args(["read", "--log", "orders", "--server", &servers.grpc[0]])
            .stderr(Stdio::null());
        let _client = command.kill_on_drop(true).spawn().expect("proglog runs");
        wait_for_metric(&servers, "proglog_longest_wait_seconds", 3.0).await;
    };
    tokio::join!(over_http, over_grpc);
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn info_says_that_clients_wait_even_if_its_own_log_hangs() {
    const PROBLEM: &str = "it has kept clients waiting";
    let servers = with_hanging_log().await;
    let before = servers.run(0, "info --log other").await.expect("an intact log");
    assert!(!before.contains(PROBLEM), "{before}");
    let _client = send(&servers, "GET /v1/logs/orders/records/0", "").await;
    // The command gives up after as long as it takes for a wait to become a problem, so it begins later.
    wait_for_metric(&servers, "proglog_longest_wait_seconds", 1.0).await;
    let of_hanging = servers.run(0, "info --log orders").await.expect_err("a timeout");
    assert!(of_hanging.contains(PROBLEM), "{of_hanging}");
    let of_other = servers.run(0, "info --log other").await.expect("an intact log");
    assert!(of_other.contains(PROBLEM), "{of_other}");
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_client_at_the_limit_of_its_own_address_is_no_problem_of_the_server() {
    let health = crate::servers::own_address();
    let flags = ["--max-connections-per-address=1", &format!("--health-addr={health}")];
    let mut servers = Servers::standalone(&flags).await;
    let mut readers = Vec::new();
    for _ in 0..3 {
        readers.push(send(&servers, "GET /v1/records", "Accept: text/event-stream\r\n").await);
    }
    servers.http[0] = health;
    // Only time can show that a wait isn't counted.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    assert!(servers.said(0).contains("--max-connections-per-address"));
    assert!(metric(&servers, 0, "proglog_longest_wait_seconds").await.expect("a metric") < 4.0);
}
