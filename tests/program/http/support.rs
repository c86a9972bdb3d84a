//! A server in this process, and the requests that most tests send.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use proglog::log::{DEFAULT_MAX_RECORD_BYTES, Log, LogConfig};
use proglog::server::{self, Listeners, ServerConfig, Shutdown, ShutdownTrigger};
use proglog::service::{CommitLog, LocalLogSet, LocalLogSetConfig};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::waiting::PATIENCE;

pub(crate) use crate::http::client::{Client, Response, request, request_with};
pub(crate) use crate::http::fake_log::Fake;

pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const JSON: &str = "application/json";
pub(crate) const EVENTS: &str = "text/event-stream";
pub(crate) const BYTES: &str = "application/octet-stream";

pub(crate) fn defaults() -> ServerConfig {
    ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES)
}

/// A running server.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) trigger: ShutdownTrigger,
    stopped: Mutex<mpsc::Receiver<()>>,
    thread: JoinHandle<()>,
}

impl Server {
    /// Serves the log in `dir` with default limits.
    pub(crate) fn of_dir(dir: &Path) -> Server {
        Server::with_limits(dir, LogConfig::default(), defaults())
    }

    /// Serves the log in `dir` with these configurations.
    pub(crate) fn with_limits(dir: &Path, log: LogConfig, config: ServerConfig) -> Server {
        let log = Log::open(dir, log).expect("the log opens");
        let logs = LocalLogSet::start(log, LocalLogSetConfig::default(), None);
        let logs = Arc::new(logs.expect("storage threads"));
        Server::start(async move |listeners, shutdown| {
            server::Server::for_logs(Arc::clone(&logs), config).run(listeners, shutdown).await;
            logs.close().await.expect("the logs close");
        })
    }

    /// Serves a single log, such as a fake one. `serve` doesn't take this path.
    pub(crate) fn over(log: impl CommitLog, config: ServerConfig) -> Server {
        Server::over_shared(Arc::new(log), config)
    }

    /// Serves a log that the test keeps using.
    pub(crate) fn over_shared(log: Arc<impl CommitLog>, config: ServerConfig) -> Server {
        Server::start(async move |listeners, shutdown| {
            server::run(listeners, log, config, shutdown).await;
        })
    }

    fn start(serve: impl AsyncFnOnce(Listeners, Shutdown) + Send + 'static) -> Server {
        let runtime = Runtime::new().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
        let address = listener.local_addr().expect("an address");
        let (trigger, shutdown) = server::shutdown();
        let (stopping, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            runtime.block_on(serve(Listeners { http: Some(listener), grpc: None }, shutdown));
            drop(stopping);
        });
        Server { address, trigger, stopped: Mutex::new(stopped), thread }
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(self.address)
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
        self.trigger.request();
        let stopped = self.stopped.lock().expect("no panic").recv_timeout(PATIENCE);
        assert_eq!(stopped, Err(RecvTimeoutError::Disconnected), "the server keeps running");
        self.thread.join().expect("the server ends well");
    }
}

pub(crate) fn produce_body(base64: &str) -> String {
    format!("{{\"record\":{{\"value\":\"{base64}\"}}}}")
}
