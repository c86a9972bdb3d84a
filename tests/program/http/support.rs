//! A server in this process, and the requests that most tests send.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use proglog::log::LogConfig;
pub(crate) use proglog::testing::FakeLog;
use proglog::testing::server::ServerConfig;
use proglog::testing::service::LogRegistry;
use tokio::runtime::Runtime;

pub(crate) use crate::http::client::{Client, Response, request, request_with};
use crate::in_process;
pub(crate) use crate::in_process::defaults;

pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const JSON: &str = "application/json";
pub(crate) const EVENTS: &str = "text/event-stream";
pub(crate) const BYTES: &str = "application/octet-stream";

/// A server with a runtime of its own, since these tests block.
pub(crate) struct Server {
    running: in_process::Server,
    runtime: Runtime,
}

impl Deref for Server {
    type Target = in_process::Server;

    fn deref(&self) -> &in_process::Server {
        &self.running
    }
}

impl Server {
    /// Serves the log in `dir` with default limits.
    pub(crate) fn of_dir(dir: &Path) -> Server {
        Server::with_limits(dir, LogConfig::default(), defaults())
    }

    /// Serves the log in `dir` with these configurations.
    pub(crate) fn with_limits(dir: &Path, log: LogConfig, config: ServerConfig) -> Server {
        Server::start(|| in_process::Server::of_dir(dir, log, config))
    }

    /// Serves a fake default log.
    pub(crate) fn over(log: FakeLog, config: ServerConfig) -> Server {
        Server::start(|| in_process::Server::of_fake(log, config))
    }

    /// Serves a registry that gets its logs later, or never.
    pub(crate) fn of_registry(registry: &Arc<LogRegistry>) -> Server {
        Server::start(|| in_process::Server::of_registry(Arc::clone(registry), defaults()))
    }

    pub(crate) fn start(serve: impl FnOnce() -> in_process::Server) -> Server {
        let runtime = Runtime::new().expect("a runtime");
        Server { running: runtime.block_on(async { serve() }), runtime }
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(self.http)
    }

    /// Sends a request on a new connection.
    pub(crate) fn send(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Response {
        self.connect().send(method, path, body)
    }

    /// Sends a request with headers on a new connection.
    pub(crate) fn send_with(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl AsRef<[u8]>,
    ) -> Response {
        self.connect().send_with(method, path, headers, body)
    }

    /// Appends NDJSON, and returns the first offset.
    pub(crate) fn append_lines(&self, lines: impl AsRef<[u8]>) -> u64 {
        let response =
            self.send_with("POST", "/v1/records", &[("Content-Type", NDJSON)], lines.as_ref());
        assert_eq!(response.status, 201, "{}", response.text());
        response.json()["first_offset"].as_u64().expect("an offset")
    }

    /// Appends a value in base64, and returns its offset.
    pub(crate) fn produce(&self, base64: &str) -> u64 {
        let response = self.send("POST", "/", produce_body(base64));
        assert_eq!(response.status, 200, "{}", response.text());
        response.json()["offset"].as_u64().expect("an offset")
    }

    pub(crate) fn consume(&self, offset: u64) -> Response {
        self.send("GET", "/", format!("{{\"offset\":{offset}}}"))
    }

    /// Stops the server as a signal would, and waits until the log is closed.
    pub(crate) fn stop(self) {
        self.runtime.block_on(self.running.stop());
    }
}

pub(crate) fn produce_body(base64: &str) -> String {
    format!("{{\"record\":{{\"value\":\"{base64}\"}}}}")
}
