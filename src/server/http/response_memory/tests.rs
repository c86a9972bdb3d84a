//! Every route of HTTP, with a client that doesn't read its response.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Request, StatusCode};

use super::*;
use crate::server::addresses::Addresses;
use crate::server::http::accept::{BYTES, EVENTS, JSON, NDJSON};
use crate::server::http::router::{HttpClientInfo, Router};
use crate::server::http::routes::{RouteParts, router};
use crate::server::limits::testing::{LOG, LargeLogs, Size};
use crate::server::{ShutdownTrigger, shutdown};

struct Server {
    router: Router,
    _held: (LargeLogs, ShutdownTrigger),
}

/// A response of which the client has read nothing.
struct Unread {
    status: StatusCode,
    first: Bytes,
    _rest: Body,
}

impl Server {
    async fn start() -> Server {
        let mut logs = LargeLogs::new().await;
        logs.config.write_stall_timeout = Duration::ZERO;
        let (trigger, shutdown) = shutdown();
        let parts = RouteParts {
            logs: Arc::clone(&logs.registry),
            config: &logs.config,
            address: None,
            metrics: &Arc::default(),
            shutdown,
        };
        Server { router: router(parts, Addresses::default(), true), _held: (logs, trigger) }
    }

    async fn send(&self, method: &str, path: &str, accept: &str) -> Unread {
        // A change gets another log, so that the large one stays.
        let log = if method == "GET" { LOG } else { "other" };
        let path = path.replace("{topic}", log);
        let path = path.replace("{log}", log).replace("{offset}", "0").replace("{cursor}", "0");
        let path = path.replace("{group}", "g");
        let body = Body::from(if path == "/" { r#"{"offset":0}"# } else { "" });
        let request = Request::builder().method(method).uri(path).header("accept", accept);
        let client = HttpClientInfo::default();
        let response = self.router.respond(request.body(body).expect("a request"), &client).await;
        let status = response.status();
        let mut rest = response.into_body();
        let first = rest.frame().await.and_then(|frame| frame.ok()?.into_data().ok());
        Unread { status, first: first.unwrap_or_default(), _rest: rest }
    }

    /// The method and the path of each operation, with each format and its largest response.
    fn operations(&self) -> Vec<(String, String, &'static str, Size)> {
        let api: serde_json::Value =
            serde_json::from_slice(&self.router.app.openapi).expect("JSON");
        let mut operations = Vec::new();
        for (path, methods) in api["paths"].as_object().expect("paths") {
            for method in methods.as_object().expect("methods").keys() {
                let method = method.to_uppercase();
                let (formats, size) = largest(&method, path);
                operations
                    .extend(formats.iter().map(|it| (method.clone(), path.clone(), *it, size)));
            }
        }
        operations
    }
}

fn largest(method: &str, path: &str) -> (&'static [&'static str], Size) {
    match (method, path) {
        ("GET", "/v1/records" | "/v1/logs/{log}/records") => (&[JSON, NDJSON, EVENTS], Size::Large),
        ("GET", "/v1/records/{offset}" | "/v1/logs/{log}/records/{offset}") => {
            (&[JSON, BYTES], Size::Large)
        }
        ("GET", "/v1/topics/{topic}/records") => (&[JSON, NDJSON], Size::Large),
        ("GET", "/" | "/openapi.json" | "/v1/logs/{log}/cursors") => (&[JSON], Size::Large),
        ("HEAD", _)
        | ("GET", "/livez" | "/readyz" | "/startupz" | "/metrics")
        | ("GET", "/v1/log" | "/v1/logs" | "/v1/topics" | "/v1/servers" | "/v1/time")
        | (_, "/v1/bucket" | "/v1/bucket/flush")
        | (_, "/v1/groups" | "/v1/groups/{group}" | "/v1/groups/{group}/reset")
        | ("POST", "/" | "/v1/records" | "/v1/log/truncate")
        | ("POST", "/v1/logs/{log}/records" | "/v1/logs/{log}/truncate")
        | ("POST", "/v1/topics/{topic}/records" | "/v1/topics/{topic}/truncate")
        | ("POST", "/v1/topics/{topic}/forecast")
        | (_, "/v1/topics/{topic}" | "/v1/logs/{log}" | "/v1/logs/{log}/cursors/{cursor}") => {
            (&[JSON], Size::Small)
        }
        _ => panic!("{method} {path} is new: add the formats of its largest response"),
    }
}

#[tokio::test]
async fn every_route_counts_its_unread_response() {
    let server = Server::start().await;
    let budget = &server.router.app.response_budget;
    for (method, path, format, size) in server.operations() {
        let unread = server.send(&method, &path, format).await;
        size.check(&format!("{method} {path} {format}"), unread.first.len(), budget);
        drop(unread);
        assert_eq!(budget.reserved_bytes(), 0, "{method} {path}");
    }
}

#[tokio::test]
async fn without_memory_only_large_responses_are_busy() {
    let server = Server::start().await;
    let _all = server.router.app.response_budget.exhaust();
    for (method, path, format, size) in server.operations() {
        let unread = server.send(&method, &path, format).await;
        assert!(unread.first.len() <= MAX_SMALL_BYTES, "{method} {path} {format}");
        // An event stream waits instead.
        if method != "HEAD" && format != EVENTS {
            let is_busy = unread.status == StatusCode::SERVICE_UNAVAILABLE;
            assert_eq!(is_busy, size == Size::Large, "{method} {path} {format}");
        }
    }
}

#[tokio::test]
async fn without_memory_a_change_with_a_large_response_is_not_busy() {
    let server = Server::start().await;
    let _all = server.router.app.response_budget.exhaust();
    // With a long name, fewer partitions make a large response.
    let path = format!("/v1/topics/{}", "t".repeat(200));
    let request = Request::put(&path).header("content-type", JSON);
    let request = request.body(Body::from(r#"{"partitions":250}"#)).expect("a request");
    let response = server.router.respond(request, &HttpClientInfo::default()).await;
    let body = response.into_body().collect().await.expect("a body").to_bytes();
    let problem: serde_json::Value = serde_json::from_slice(&body).expect("JSON");
    assert_eq!(problem["code"], "answer_lost");
    let read = server.send("GET", &path, JSON).await;
    assert_eq!(read.status, StatusCode::SERVICE_UNAVAILABLE, "the topic exists, and is large");
}

#[tokio::test]
async fn stuck_readers_hold_up_no_other() {
    let server = Server::start().await;
    let mut stuck = Vec::new();
    for format in [JSON, NDJSON, EVENTS].repeat(40) {
        let unread = server.send("GET", "/v1/records?offset=1", format).await;
        assert!(unread.status == StatusCode::OK && unread.first.len() > 1000, "{}", stuck.len());
        stuck.push(unread);
    }
    assert!(stuck.iter().map(|unread| unread.first.len()).sum::<usize>() < 28 << 20);
}
