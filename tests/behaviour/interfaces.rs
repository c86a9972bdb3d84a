//! The interfaces: each offers the calls that the rules need.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper_util::rt::TokioIo;
use proglog::client::{Client, ClientConfig, ClientError, RecordsOptions};
use proglog::cluster::NodeConfig;
use proglog::log::{Append, Log, LogConfig, LogError, LogName, LogSettings, NewRecord, Offset};
use proglog::server::{self, Listeners, ServerConfig, ShutdownTrigger};
use proglog::service::{
    self, Batch, CommitLog, LocalLog, LocalLogConfig, LocalLogSet, ServiceError,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

use crate::nodes::Nodes;

pub(crate) const MAX_RECORD_BYTES: usize = 200_000;

/// The time after which a wait for a record fails.
const PATIENCE: Duration = Duration::from_secs(30);

/// A result, or the stable code of the error.
pub(crate) type Coded<T> = Result<T, String>;

/// An interface to a log.
pub(crate) trait Interface {
    async fn append(&self, values: &[&[u8]], expected: Option<u64>) -> Coded<(u64, u64)>;
    async fn read(&self, offset: u64) -> Coded<Vec<u8>>;
    /// Returns the offsets and values from `from` up to, not including, `to`.
    async fn range(&self, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>>;
    /// Returns the value at an offset, and waits until it is appended.
    async fn wait_for(&self, offset: u64) -> Coded<Vec<u8>>;
    /// Returns the lowest and the next offset.
    async fn bounds(&self) -> (u64, u64);
    async fn truncate_before(&self, offset: u64);
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 1024,
        max_record_bytes: MAX_RECORD_BYTES as u64,
        ..LogConfig::default()
    }
}

/// The library, without a server.
pub(crate) struct Library {
    log: Arc<Log>,
    _dir: TempDir,
}

impl Library {
    pub(crate) async fn open() -> Library {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join("log"), config()).expect("a log");
        Library { log: Arc::new(log), _dir: dir }
    }
}

fn code_of(error: LogError) -> String {
    ServiceError::from(error).code().to_owned()
}

impl Interface for Library {
    async fn append(&self, values: &[&[u8]], expected: Option<u64>) -> Coded<(u64, u64)> {
        let records: Vec<_> = values.iter().map(|value| NewRecord::new(value)).collect();
        let expected_offset = expected.map(Offset);
        let batch = Append { expected_offset, ..Append::new(&records) };
        let appended = self.log.append(&batch).map_err(code_of)?;
        Ok((appended.first_offset.0, appended.last_offset.0))
    }

    async fn read(&self, offset: u64) -> Coded<Vec<u8>> {
        self.log.read(Offset(offset)).map(|record| record.value).map_err(code_of)
    }

    async fn range(&self, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let mut scan = self.log.scan(Offset(from)).map_err(code_of)?;
        let mut records = Vec::new();
        while scan.position() < Offset(to) {
            let Some(record) = scan.next_record() else { break };
            let record = record.map_err(code_of)?;
            records.push((record.offset.0, record.value.to_vec()));
        }
        Ok(records)
    }

    async fn wait_for(&self, offset: u64) -> Coded<Vec<u8>> {
        let log = Arc::clone(&self.log);
        let waiting = move || log.wait_for(Offset(offset), PATIENCE);
        assert!(tokio::task::spawn_blocking(waiting).await.expect("no panic"), "it never came");
        self.read(offset).await
    }

    async fn bounds(&self) -> (u64, u64) {
        (self.log.lowest_offset().0, self.log.next_offset().0)
    }

    async fn truncate_before(&self, offset: u64) {
        self.log.truncate_before(Offset(offset)).expect("truncated");
    }
}

/// What a server does that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Has its log for itself.
    Alone,
    /// Has several logs, and is asked for a named one.
    Named,
    /// Leads a cluster of two.
    Leader,
    /// Follows in a cluster of two.
    Follower,
}

fn name() -> LogName {
    LogName::new("orders").expect("a name")
}

/// Removes the records below an offset.
type Truncate = Box<dyn Fn(Offset) -> BoxFuture<'static, ()> + Send + Sync>;

/// A server of a log, with HTTP and gRPC.
struct Server {
    truncate: Truncate,
    http: SocketAddr,
    grpc: SocketAddr,
    _trigger: ShutdownTrigger,
    /// What the log needs: its directory, or the other servers.
    _kept: Box<dyn Any + Send + Sync>,
}

impl Server {
    async fn start(role: Role) -> Server {
        if role == Role::Alone {
            let dir = tempfile::tempdir().expect("a directory");
            let log = Log::open(&dir.path().join("log"), config()).expect("a log");
            let log = LocalLog::start(log, &LocalLogConfig::default()).expect("a storage thread");
            return Server::of(Arc::new(log), Box::new(dir)).await;
        }
        if role == Role::Named {
            return Server::of_named_log().await;
        }
        let nodes =
            Nodes::bootstrap_with(&["a", "b"], |node| NodeConfig { log: config(), ..node }).await;
        let leader = nodes.leader().await;
        let number = if role == Role::Leader { leader } else { 1 - leader };
        Server::of(nodes.log(number), Box::new(nodes)).await
    }

    async fn of_named_log() -> Server {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join("log"), config()).expect("a log");
        let logs = Arc::new(LocalLogSet::start(log, Default::default(), None).expect("threads"));
        logs.create(&name(), LogSettings::default()).await.expect("created");
        let log = logs.get(&name(), None).await.expect("a log");
        let serve = |listeners, config, shutdown| {
            tokio::spawn(server::Server::for_logs(logs, config).run(listeners, shutdown));
        };
        Server::with(Arc::new(log), serve, Box::new(dir)).await
    }

    async fn of<L: CommitLog>(log: Arc<L>, kept: Box<dyn Any + Send + Sync>) -> Server {
        let serve = |listeners, config, shutdown| {
            tokio::spawn(server::run(listeners, Arc::clone(&log), config, shutdown));
        };
        Server::with(Arc::clone(&log), serve, kept).await
    }

    async fn with<L: CommitLog>(
        log: Arc<L>,
        serve: impl FnOnce(Listeners, ServerConfig, server::Shutdown),
        kept: Box<dyn Any + Send + Sync>,
    ) -> Server {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let http = bind().await;
        let grpc = bind().await;
        let addresses = [&http, &grpc].map(|listener| listener.local_addr().expect("an address"));
        let (trigger, shutdown) = server::shutdown();
        let listeners = Listeners { http: Some(http), grpc: Some(grpc) };
        let config = ServerConfig::for_records_of(MAX_RECORD_BYTES as u64);
        serve(listeners, config, shutdown);
        let truncate: Truncate = Box::new(move |offset| {
            let log = Arc::clone(&log);
            Box::pin(async move {
                log.truncate_before(offset).await.expect("truncated");
            })
        });
        let [http, grpc] = addresses;
        Server { truncate, http, grpc, _trigger: trigger, _kept: kept }
    }
}

/// Version 1 of the HTTP interface.
pub(crate) struct Http(Server, Role);

impl Http {
    pub(crate) async fn open(role: Role) -> Http {
        Http(Server::start(role).await, role)
    }

    /// The path for this log of what has `path` for the default log.
    fn path(&self, path: &str) -> String {
        let rest = path.strip_prefix("/v1/log").or(path.strip_prefix("/v1")).expect("version 1");
        if self.1 == Role::Named { format!("/v1/logs/{}{rest}", name()) } else { path.to_owned() }
    }

    async fn call(&self, request: Request<Full<Bytes>>) -> Coded<Bytes> {
        let stream = TcpStream::connect(self.0.http).await.expect("connected");
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await.expect("a response").into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        if head.status.is_success() {
            return Ok(body);
        }
        Err(json_of(&body)["code"].as_str().expect("a code").to_owned())
    }

    async fn get(&self, path: &str, accept: &str) -> Coded<Bytes> {
        let request =
            Request::get(self.path(path)).header("host", "localhost").header("accept", accept);
        self.call(request.body(Full::default()).expect("a request")).await
    }

    async fn post(&self, path: &str, document: &Value) -> Coded<Bytes> {
        let request = Request::post(self.path(path)).header("host", "localhost");
        let request = request.header("content-type", "application/json");
        self.call(request.body(document.to_string().into()).expect("a request")).await
    }
}

fn json_of(body: &[u8]) -> Value {
    serde_json::from_slice(body).expect("JSON")
}

/// Returns the value of a record in JSON.
fn value_of(record: &Value) -> Vec<u8> {
    match record["text"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => STANDARD.decode(record["value"].as_str().expect("a value")).expect("base64"),
    }
}

impl Interface for Http {
    async fn append(&self, values: &[&[u8]], expected: Option<u64>) -> Coded<(u64, u64)> {
        let record = |value: &&[u8]| json!({"value": STANDARD.encode(value)});
        let records: Vec<_> = values.iter().map(record).collect();
        let query = expected.map_or(String::new(), |offset| format!("?expect_offset={offset}"));
        let response =
            self.post(&format!("/v1/records{query}"), &json!({"records": records})).await?;
        let response = json_of(&response);
        let offset = |name: &str| response[name].as_u64().expect("an offset");
        Ok((offset("first_offset"), offset("last_offset")))
    }

    async fn read(&self, offset: u64) -> Coded<Vec<u8>> {
        let path = format!("/v1/records/{offset}");
        Ok(self.get(&path, "application/octet-stream").await?.to_vec())
    }

    async fn range(&self, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let path = format!("/v1/records?offset={from}:{to}");
        let lines = self.get(&path, "application/x-ndjson").await?;
        let lines = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let records = lines.map(json_of);
        Ok(records.map(|r| (r["offset"].as_u64().expect("an offset"), value_of(&r))).collect())
    }

    async fn wait_for(&self, offset: u64) -> Coded<Vec<u8>> {
        let path = format!("/v1/records?offset={offset}&limit=1&wait=30s");
        let page = json_of(&self.get(&path, "application/json").await?);
        Ok(value_of(&page["records"][0]))
    }

    async fn bounds(&self) -> (u64, u64) {
        let log = json_of(&self.get("/v1/log", "application/json").await.expect("a response"));
        let offset = |name: &str| log[name].as_u64().expect("an offset");
        (offset("lowest_offset"), offset("next_offset"))
    }

    async fn truncate_before(&self, offset: u64) {
        self.post("/v1/log/truncate", &json!({"before": offset})).await.expect("truncated");
    }
}

/// The gRPC interface, through the library's client.
pub(crate) struct Grpc {
    server: Server,
    client: Client,
}

impl Grpc {
    pub(crate) async fn open(role: Role) -> Grpc {
        let server = Server::start(role).await;
        let client = Client::connect(&server.grpc.to_string(), ClientConfig::default()).await;
        let client = client.expect("connected");
        Grpc { server, client: if role == Role::Named { client.log(&name()) } else { client } }
    }

    async fn collect(
        &self,
        from: u64,
        options: RecordsOptions,
    ) -> Result<Vec<(u64, Vec<u8>)>, ClientError> {
        let mut chunks = self.client.records(Offset(from), options);
        let mut records = Vec::new();
        while let Some(chunk) = chunks.next_chunk().await? {
            records.extend(chunk.records.into_iter().map(|r| (r.offset.0, r.value.to_vec())));
        }
        Ok(records)
    }
}

fn code(error: ClientError) -> String {
    error.code().to_owned()
}

impl Interface for Grpc {
    async fn append(&self, values: &[&[u8]], expected: Option<u64>) -> Coded<(u64, u64)> {
        let record = |value: &&[u8]| service::NewRecord::new(value.to_vec());
        let records = values.iter().map(record).collect();
        let expected_offset = expected.map(Offset);
        let appended =
            self.client.append(Batch { records, expected_offset }).await.map_err(code)?;
        Ok((appended.first_offset.0, appended.last_offset.0))
    }

    async fn read(&self, offset: u64) -> Coded<Vec<u8>> {
        self.client.read(Offset(offset)).await.map(|record| record.value.to_vec()).map_err(code)
    }

    async fn range(&self, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let options = RecordsOptions { end: Some(Offset(to)), ..RecordsOptions::default() };
        self.collect(from, options).await.map_err(code)
    }

    async fn wait_for(&self, offset: u64) -> Coded<Vec<u8>> {
        let end = Some(Offset(offset + 1));
        let options = RecordsOptions { end, follow: true, ..RecordsOptions::default() };
        let records = self.collect(offset, options).await.map_err(code)?;
        Ok(records.into_iter().next().expect("a record").1)
    }

    async fn bounds(&self) -> (u64, u64) {
        let log = self.client.info(&[]).await.expect("a response");
        (log.lowest.0, log.next.0)
    }

    /// Calls the log directly, since gRPC has no method for this.
    async fn truncate_before(&self, offset: u64) {
        (self.server.truncate)(Offset(offset)).await;
    }
}
