//! A server that listens while its log is being recovered.

use std::sync::Arc;

use proglog::log::{LogConfig, LogError};
use proglog::testing::service::{
    LogRegistry, Offset, ProgressNote, RecoveryProgress, ServiceError, observer,
};
use proglog::testing::telemetry::Metrics;

use crate::http::support::{EVENTS, FakeLog, Server, defaults, produce_body, request_with};
use crate::in_process::open_logs;

const REQUESTS: [(&str, &str); 6] = [
    ("GET", "/v1/log"),
    ("GET", "/v1/records?offset=7"),
    ("GET", "/v1/records/7"),
    ("POST", "/v1/records"),
    ("POST", "/v1/log/truncate"),
    ("GET", "/readyz"),
];

#[test]
fn requests_for_the_log_are_rejected_with_the_progress_of_its_recovery() {
    let progress = ProgressNote::default();
    let recovery = observer(&Arc::new(Metrics::new()), progress.clone());
    let server = Server::of_registry(&Arc::new(LogRegistry::starting(progress, false)));
    recovery.recovering(&RecoveryProgress {
        n_examined: 4,
        n_segments: 5,
        position: 1 << 20,
        store_bytes: 1 << 30,
    });
    for (method, path) in REQUESTS.into_iter().chain([("GET", "/startupz")]) {
        let problem = server.send(method, path, "").problem(503, "starting");
        assert_eq!(problem["segments_done"], 4, "{method} {path}");
        assert_eq!(problem["segments"], 5, "{method} {path}");
        assert_eq!(problem["position"], 1 << 20, "{method} {path}");
        assert_eq!(problem["store_bytes"], 1 << 30, "{method} {path}");
    }
    server.send("POST", "/", produce_body("QQ==")).problem(503, "starting");
    let rejected = server.consume(7);
    rejected.problem(503, "starting");
    assert_eq!(rejected.header("retry-after"), Some("1"));
    for path in ["/livez", "/metrics", "/openapi.json"] {
        assert_eq!(server.send("GET", path, "").status, 200, "{path}");
    }
    server.stop();
}

#[test]
fn once_the_log_is_open_it_is_asked_on_the_same_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let registry = Arc::default();
    let server = Server::of_registry(&registry);
    let mut client = server.connect();
    client.send("GET", "/startupz", "").problem(503, "starting");
    let logs = open_logs(dir.path(), LogConfig::default());
    logs.offer(&registry);
    assert_eq!(client.send("GET", "/startupz", "").status, 200);
    let response = client.send("POST", "/", produce_body("QQ=="));
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(logs.log().info().next, Offset(1));
    drop(client);
    server.stop();
}

#[test]
fn an_event_stream_waits_for_the_log_and_then_continues() {
    let dir = tempfile::tempdir().expect("a directory");
    let registry = Arc::default();
    let server = Server::of_registry(&registry);
    let follow = |query: &str| {
        let mut client = server.connect();
        let path = format!("/v1/records{query}");
        client.write(request_with("GET", &path, &[("Accept", EVENTS)], b""));
        assert_eq!(client.try_head().expect("a response").status, 200, "{query}");
        assert_eq!(client.try_chunk().expect("a chunk").as_deref(), Some(&b":\n\n"[..]), "{query}");
        client
    };
    let mut all = follow("");
    let mut beyond = follow("?offset=7");
    let logs = open_logs(dir.path(), LogConfig::default());
    logs.offer(&registry);
    let place = all.try_chunk().expect("a chunk").expect("it continues");
    assert_eq!(place, b"id: -1\n\n", "where it stands");
    server.append_lines("{\"text\":\"first\"}");
    let event = all.try_chunk().expect("a chunk").expect("it continues");
    assert!(String::from_utf8_lossy(&event).contains("first"));
    beyond.try_chunk().expect_err("there is no such offset, as the next attempt will show");
    server.stop();
}

#[test]
fn an_event_stream_begins_without_a_leader_so_that_browsers_come_back() {
    for (before_read, code) in [
        ((|_| Err(ServiceError::from(LogError::NoLeader))) as fn(_) -> _, "no_leader"),
        (|_| Err(ServiceError::from(LogError::CatchingUp)), "catching_up"),
    ] {
        let log = FakeLog { before_read, ..FakeLog::rejecting(ServiceError::closed()) };
        let server = Server::over(log, defaults());
        let mut client = server.connect();
        client.write(request_with("GET", "/v1/records", &[("Accept", EVENTS)], b""));
        assert_eq!(client.try_head().expect("a response").status, 200, "{code}");
        client.try_chunk().expect("a chunk").expect("a comment");
        client.try_chunk().expect_err("it is aborted");
        let listed = server.connect().send("GET", "/v1/records", "");
        listed.problem(503, code);
        server.stop();
    }
}

#[test]
fn an_event_stream_that_waits_for_the_log_ends_with_the_server() {
    let server = Server::of_registry(&Arc::default());
    let mut client = server.connect();
    client.write(request_with("GET", "/v1/records", &[("Accept", EVENTS)], b""));
    assert_eq!(client.try_head().expect("a response").status, 200);
    client.try_chunk().expect("a chunk").expect("a comment");
    server.ask_to_stop();
    assert_eq!(client.try_chunk().expect("the mark of the end"), None);
    server.stop();
}
