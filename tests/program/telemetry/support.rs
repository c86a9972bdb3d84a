//! A server with metrics in this process, and requests to it.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::SystemTime;

use proglog::log::{CatalogReader, CursorUpdate, Log, LogConfig, Offset};
use proglog::testing::server::{self, ServerConfig};
use proglog::testing::service::{
    self, DiskUse, LocalLogSetConfig, LogRegistry, ProgressNote, Watermarks,
};
use proglog::testing::standalone::LocalLogSet;
use proglog::testing::telemetry::{LagFigures, Metrics, PeerFigures, RaftFigures};
use proglog::testing::wire::v1::log_client::LogClient;
use proglog::testing::wire::v1::{ConsumeRequest, ProduceRequest, Record};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::in_process::{ANY_PORT, Server, listen_at};
use crate::waiting::{PATIENCE, until};

/// Starts a server that has every metric.
pub(crate) fn start() -> (TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let metrics = Arc::new(Metrics::new());
    let watched = dir.path().to_owned();
    let marks = Watermarks::new(95, 90).ok();
    metrics.watch_disk(move || Some(DiskUse::measure(&watched).ok()?.figures(marks)));
    metrics.watch_denials(|| 0, || 0);
    let peer = PeerFigures { lag: Some(LagFigures::default()), ..PeerFigures::default() };
    metrics
        .watch_raft(move || Some(RaftFigures { peers: vec![peer.clone()], ..Default::default() }));
    metrics.watch_certificate(|| Some(SystemTime::now()));
    metrics.watch_peer_certificate(|| Some(SystemTime::now()));
    let config = LogConfig {
        observer: Some(service::observer(&metrics, ProgressNote::default())),
        ..LogConfig::default()
    };
    create_packed_log(&dir.path().join("log"));
    let log = Log::open(&dir.path().join("log"), config).expect("a log");
    let log = LocalLogSet::start(log, LocalLogSetConfig::default(), Some(&metrics));
    let logs = LogRegistry::of(log.expect("storage threads").log());
    let reader = CatalogReader::open(&dir.path().join("log")).expect("a reader");
    let catalog = reader.load().expect("a catalog");
    let default = catalog.logs().next().expect("the default log");
    reader.set_cursor(default, CursorUpdate::new("c", Offset(0))).expect("a cursor");
    run(&dir.path().join("log"), "groups reset g --topic @default --to end --yes");
    run(&dir.path().join("log"), "cursors set c 0 --log packed");
    let server = server::Server::new(logs, ServerConfig::for_records_of(1 << 20));
    (dir, Server::start(server.with_metrics(metrics), listen_at(ANY_PORT)))
}

/// Sends a request of each kind.
pub(crate) async fn use_all(server: &Server) {
    for (method, path, status) in [
        ("POST", "/v1/records", 201),
        ("GET", "/v1/records/0", 200),
        ("BREW", "/v1/log", 405),
        ("GET", "/nowhere", 404),
    ] {
        assert_eq!(send(server.http, method, path, "*/*").await.status, status, "{path}");
    }
    let mut client = LogClient::connect(server.endpoint()).await.expect("a client");
    let record = Some(Record { value: "value".into(), ..Record::default() });
    client.produce(ProduceRequest { record, ..Default::default() }).await.expect("appended");
    client.consume(ConsumeRequest { offset: 77 }).await.expect_err("out of range");
    let stream = client.consume_stream(ConsumeRequest { offset: 0 }).await.expect("a stream");
    drop(stream);

    // A call is counted only after its end.
    for series in [
        "code=\"CANCELLED\"",
        "proglog_cursor_lag_records{",
        "proglog_pack_last_pass_timestamp_seconds{",
    ] {
        let is_shown = async || scrape(server.http, "*/*").await.text.contains(series);
        until(series, async || is_shown().await.then_some(())).await;
    }
}

fn create_packed_log(dir: &Path) {
    for words in ["logs create packed --compress", "append --log packed Cargo.toml", "pack"] {
        run(dir, words);
    }
}

fn run(dir: &Path, words: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(words.split(' ')).arg("--dir").arg(dir);
    let output = command.output().expect("proglog runs");
    assert!(output.status.success(), "{output:?}");
}

pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) content_type: String,
    pub(crate) text: String,
}

pub(crate) async fn scrape(server: SocketAddr, accept: &str) -> HttpResponse {
    let response = send(server, "GET", "/metrics", accept).await;
    assert_eq!(response.status, 200);
    response
}

/// Sends a request with one byte as its body, on a new connection.
async fn send(server: SocketAddr, method: &str, path: &str, accept: &str) -> HttpResponse {
    send_with(server, method, path, &format!("Accept: {accept}\r\n")).await
}

/// Sends a request with these header lines and one byte as its body, on a new connection.
pub(crate) async fn send_with(
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
) -> HttpResponse {
    let mut stream = TcpStream::connect(server).await.expect("connected");
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}Connection: close\r\n\
         Content-Length: 1\r\n\r\nx"
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut bytes = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut bytes)).await.expect("in time").expect("text");
    let (head, text) = bytes.split_once("\r\n\r\n").expect("a response");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    let content_type = head.lines().find_map(|line| line.strip_prefix("content-type: "));
    let content_type = content_type.unwrap_or_default().to_owned();
    HttpResponse { status, content_type, text: text.to_owned() }
}
