//! A server works and stops although nobody reads its standard error.

use std::process::Command;

use rustix::process::{Signal, WaitId, WaitIdOptions, waitid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::servers::{proglog, program};
use crate::serving::Serving;
use crate::waiting::{PATIENCE, until};

async fn get(server: &Serving, path: &str) -> String {
    let mut connection = TcpStream::connect(server.http).await.expect("a connection");
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).await.expect("sent");
    let mut response = String::new();
    timeout(PATIENCE, connection.read_to_string(&mut response))
        .await
        .expect("BLOCKED")
        .expect("text");
    response
}

/// A server that has logged requests until it had to drop lines, and has then deleted a topic.
async fn flooded(dir: &tempfile::TempDir) -> Serving {
    let flags = ["-v", "serve", "--http-addr=127.0.0.1:0", "--grpc-addr=127.0.0.1:0", "-d"];
    let server = Serving::start(Command::new(program()).args(flags).arg(dir.path()));
    until("lines are dropped", async || {
        for _ in 0..100 {
            get(&server, &format!("/{:x<4000}", "")).await;
        }
        (!get(&server, "/metrics").await.contains("proglog_dropped_log_lines_total 0"))
            .then_some(())
    })
    .await;
    let address = format!("--server={}", server.grpc);
    proglog(&["topics", "create", "orders", &address]).await.expect("created");
    proglog(&["topics", "delete", "orders", "--yes", &address]).await.expect("deleted");
    server
}

#[tokio::test]
async fn a_reader_that_returns_gets_the_audit_lines_and_the_number_of_dropped_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let (code, said) = flooded(&dir).await.stop(Signal::TERM);
    assert_eq!(code, Some(0));
    assert!(said.contains("a topic was deleted"));
    assert!(said.lines().any(|line| line.contains("were dropped") && line.contains("n_lines=")));
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_signal_stops_a_server_whose_reader_never_returns() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = flooded(&dir).await;
    server.signal(Signal::TERM);
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    until("it has ended", async || waitid(WaitId::Pid(server.pid()), options).expect("a child"))
        .await;
    assert_eq!(server.end().0, Some(0));
}
