//! The limits of a server in the manual are exact: each value is taken from its table and passes, and one more
//! doesn't. The memory for responses can't be seen from outside, so src/server/limits/response_budget.rs tests that
//! limit.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http_body_util::Full;
use hyper_util::rt::{TokioExecutor, TokioIo};
use proglog::log::LogConfig;
use proglog::testing::FakeLog;
use proglog::testing::cluster::{NodeConfig, Timing};
use proglog::testing::server::ServerConfig;
use proglog::testing::service::{
    Appended, Batch, Durability, LocalLogConfig, NewRecord, Offset, ServiceError,
};
use proglog::testing::wire::v1::{self, log_client::LogClient};
use prost::Message;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;

use crate::docs::page::Page;
use crate::in_process::{Server, defaults};
use crate::nodes::Nodes;
use crate::waiting::{PATIENCE, until};

/// The numbers in the row of a limit that starts with these words, with KiB and MiB as bytes.
fn limits_of(what: &str) -> Vec<usize> {
    let text = Page::read("docs/reliability.md").text;
    let (_, row) = text.split_once(&format!("\n| {what}")).expect(what);
    let limit = row.split('|').nth(1).expect("a limit").replace([',', ';'], "");
    let words: Vec<_> = limit.split_whitespace().chain([""]).collect();
    let parse = |pair: &[&str]| {
        let number: usize = pair[0].parse().ok()?;
        Some(match pair[1] {
            "KiB" => number << 10,
            "MiB" => number << 20,
            _ => number,
        })
    };
    words.windows(2).filter_map(parse).collect()
}

fn limit_of(what: &str) -> usize {
    limits_of(what)[0]
}

/// Starts a server with the default limits.
fn start() -> (TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path(), LogConfig::default(), defaults());
    (dir, server)
}

impl Server {
    /// Sends bytes over HTTP, and returns the status of the response.
    async fn status(&self, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.http).await.expect("connected");
        // The server may respond before it has read everything.
        let _ = stream.write_all(request).await;
        let mut start = *b"HTTP/1.1 200";
        timeout(PATIENCE, stream.read_exact(&mut start)).await.expect("in time").expect("a status");
        String::from_utf8_lossy(&start[9..]).into_owned()
    }

    async fn post(&self, query: &str, field: &str, body: &[u8]) -> String {
        let length = body.len();
        let head = format!(
            "POST /v1/records{query} HTTP/1.1\r\nHost: localhost\r\n{field}\r\nContent-Length: {length}\r\n\r\n"
        );
        self.status(&[head.as_bytes(), body].concat()).await
    }

    async fn client(&self) -> LogClient<Channel> {
        LogClient::connect(self.endpoint()).await.expect("connected")
    }

    async fn produce(&self, records: Vec<v1::Record>) -> Code {
        let request =
            v1::ProduceBatchRequest { records, expected_offset: None, ..Default::default() };
        let produced = self.client().await.produce_batch(request).await;
        produced.map_or_else(|status| status.code(), |_| Code::Ok)
    }
}

const RAW: &str = "Content-Type: text/plain";
const LINES: &str = "Content-Type: application/x-ndjson";
const DOCUMENT: &str = "Content-Type: application/json";

/// How much to add to a limit, and the outcome of an append over HTTP and gRPC.
const AT_AND_OVER: [(usize, &str, Code); 2] =
    [(0, "201", Code::Ok), (1, "413", Code::InvalidArgument)];

fn record(n_bytes: usize) -> v1::Record {
    v1::Record { value: vec![7; n_bytes].into(), ..v1::Record::default() }
}

/// Lines of up to 1 MiB.
fn lines(n_bytes: usize) -> Vec<u8> {
    let mut lines = vec![b'x'; n_bytes];
    lines.iter_mut().step_by(1 << 20).for_each(|byte| *byte = b'\n');
    lines
}

#[tokio::test]
async fn of_a_record() {
    let (_dir, server) = start();
    for (more, status, code) in AT_AND_OVER {
        let n_bytes = limit_of("a record") + more;
        assert_eq!(server.post("", RAW, &vec![7; n_bytes]).await, status);
        assert_eq!(server.produce(vec![record(n_bytes)]).await, code);
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn of_the_records_of_a_request() {
    let (_dir, server) = start();
    for (more, status, code) in AT_AND_OVER {
        let n_records = limit_of("records of one request") + more;
        let objects = vec![r#"{"text":""}"#; n_records];
        let lines = objects.join("\n");
        let document = format!(r#"{{"records":[{}]}}"#, objects.join(","));
        for (query, field, body) in [
            ("", LINES, &lines),
            ("", DOCUMENT, &document),
            ("?split=lines", RAW, &lines),
            ("?split=json", RAW, &lines),
        ] {
            assert_eq!(server.post(query, field, body.as_bytes()).await, status, "{query} {field}");
        }
        assert_eq!(server.produce(vec![record(0); n_records]).await, code);
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn of_the_headers_of_all_records() {
    let (_dir, server) = start();
    let most = limit_of("headers of all records");
    for (more, status, code) in AT_AND_OVER {
        let counts = [most / 2, most - most / 2 + more];
        let line = |n| {
            format!(
                r#"{{"text":"","headers":[{}]}}"#,
                vec![r#"{"name":"","text":""}"#; n].join(",")
            )
        };
        assert_eq!(server.post("", LINES, counts.map(line).join("\n").as_bytes()).await, status);
        let with_headers = |n| v1::Record { headers: vec![v1::Header::default(); n], ..record(0) };
        assert_eq!(server.produce(counts.map(with_headers).into()).await, code);
    }
}

#[tokio::test]
async fn of_a_body() {
    let (_dir, server) = start();
    let [most, around] = limits_of("body of a request")[..] else { panic!("two limits") };
    for (more, status, _) in AT_AND_OVER {
        assert_eq!(server.post("?split=lines", RAW, &lines(most + more)).await, status);
    }
    let for_longer_records = ServerConfig::for_records_of(10 << 20).max_body_bytes;
    assert_eq!(for_longer_records as usize, 6 * (10 << 20) + around);
}

#[tokio::test]
async fn of_the_header_of_a_request() {
    let (_dir, server) = start();
    let [n_bytes, n_fields] = limits_of("header of a request")[..] else { panic!("two limits") };
    let head = |fields: &str| format!("GET /livez HTTP/1.1\r\nHost: localhost\r\n{fields}\r\n");
    for (more, status) in [(0, "200"), (1, "431")] {
        let padding = "x".repeat(n_bytes + more - head("a: \r\n").len());
        assert_eq!(server.status(head(&format!("a: {padding}\r\n")).as_bytes()).await, status);
        let fields = "a: b\r\n".repeat(n_fields + more - 1);
        assert_eq!(server.status(head(&fields).as_bytes()).await, status);
    }
}

/// Calls the health check with a header of this size and this message, and returns the response's head.
async fn check_health(server: &Server, header_bytes: usize, message: &[u8]) -> hyper::Response<()> {
    let stream = TcpStream::connect(server.grpc).await.expect("connected");
    let connection =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (mut requests, connection) = connection.await.expect("a connection");
    tokio::spawn(connection);
    let body = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let path = "/grpc.health.v1.Health/Check";
    let length = body.len().to_string();
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":authority", "localhost"),
        (":path", path),
        ("content-type", "application/grpc"),
        ("content-length", &length),
        ("padding", ""),
    ];
    let used: usize = fields.iter().map(|(name, value)| name.len() + value.len() + 32).sum();
    let request = hyper::Request::post(format!("http://localhost{path}"))
        .header("content-type", "application/grpc")
        .header("content-length", &length)
        .header("padding", "0".repeat(header_bytes - used))
        .body(Full::new(Bytes::from(body)));
    requests.send_request(request.expect("a request")).await.expect("a response").map(drop)
}

#[tokio::test]
async fn of_the_header_of_a_call() {
    let (_dir, server) = start();
    for (more, status) in [(0, 200), (1, 431)] {
        let response = check_health(&server, limit_of("header of a call") + more, b"").await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn of_a_message() {
    let (_dir, server) = start();
    for (more, code) in [(0, Code::Ok), (1, Code::ResourceExhausted)] {
        let n_bytes = limit_of("message over gRPC") + more;
        let mut request = v1::ProduceBatchRequest {
            records: vec![record(3 << 20), record(1 << 20)],
            expected_offset: None,
            ..Default::default()
        };
        request.records[1] = record((1 << 20) + n_bytes - request.encoded_len());
        assert_eq!(request.encoded_len(), n_bytes);
        assert_eq!(server.produce(request.records).await, code);
    }
    // The message names a service that doesn't exist: NOT_FOUND says that it was read.
    for (more, code) in [(0, "5"), (1, "8")] {
        let n_bytes = limit_of("message for a method") + more;
        let message = tonic_health::pb::HealthCheckRequest { service: "x".repeat(n_bytes - 3) };
        assert_eq!(message.encoded_len(), n_bytes);
        let response = check_health(&server, 1000, &message.encode_to_vec()).await;
        assert_eq!(response.headers()["grpc-status"], code);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn of_a_batch_in_a_cluster() {
    // A debug build on a busy machine takes seconds for such a batch, which must not count as a stall.
    let timing = Timing { heartbeat: Duration::from_secs(2), election: Duration::from_secs(6) };
    let nodes = Nodes::bootstrap_with(&["a", "b"], |config| NodeConfig { timing, ..config }).await;
    let follower = nodes.log(1 - nodes.leader().await);
    let [most, per_record] = limits_of("a batch in a cluster")[..] else { panic!("two limits") };
    for (more, expected) in [(1, Err("batch_too_large")), (0, Ok(Offset(15)))] {
        let mut records = vec![NewRecord::new(vec![7; most / 16 - per_record]); 16];
        records[0] = NewRecord::new(vec![7; most / 16 - per_record + more]);
        // On a very busy machine the request times out all the same, which says nothing about the limit.
        let appended = until("the batch is decided", async || {
            let batch = Batch { records: records.clone(), expected_offset: Some(Offset(0)) };
            match follower.append(batch).await {
                Ok(appended) => Some(Ok(appended.last_offset)),
                Err(_) if follower.info().next == Offset(16) => Some(Ok(Offset(15))),
                Err(error) if error.code() == "batch_too_large" => Some(Err(error.code())),
                Err(_) => None,
            }
        });
        assert_eq!(appended.await, expected);
    }
}

/// The tests of the queue show that it keeps to its settings.
#[test]
fn of_appends_that_wait() {
    let LocalLogConfig { max_waiting_bytes, room_wait, .. } = LocalLogConfig::default();
    let set = [max_waiting_bytes, room_wait.as_secs()].map(|limit| limit as usize);
    assert_eq!(limits_of("appends that wait"), set);
}

#[tokio::test]
async fn of_calls_and_bytes_in_flight_on_a_connection() {
    const SETTINGS: u8 = 4;
    const WINDOW_UPDATE: u8 = 8;
    let (_dir, server) = start();
    let mut stream = TcpStream::connect(server.grpc).await.expect("connected");
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.expect("sent");
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    let mut settings = [0; 10];
    let connection_window = loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.expect("a frame");
        let mut payload = vec![0; number(&head[..3])];
        stream.read_exact(&mut payload).await.expect("a frame");
        match head[3] {
            SETTINGS => {
                payload.chunks(6).for_each(|it| settings[number(&it[..2])] = number(&it[2..]))
            }
            WINDOW_UPDATE => break 65_535 + number(&payload),
            _ => {}
        }
    };
    let [_, _, _, n_streams, stream_window, ..] = settings;
    assert_eq!(limits_of("sent by a client of gRPC"), [stream_window, connection_window]);
    let n_endless = ServerConfig::for_records_of(1).max_concurrent_streams as usize;
    assert_eq!(limit_of("calls at a time"), n_streams - n_endless);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_the_batches_of_a_stream() {
    let (appends, mut asked) = unbounded_channel();
    let append = Box::new(move |batch, response| drop(appends.send((batch, response))));
    let log = FakeLog { append, ..FakeLog::rejecting(ServiceError::closed()) };
    let server = Server::of_fake(log, defaults());
    let [n_batches, n_bytes] = limits_of("batches of one `ProduceStream`")[..] else {
        panic!("two")
    };
    // No two of these fit into a batch.
    let request = v1::ProduceRequest { record: Some(record(n_bytes / 2)), expected_offset: None };
    let requests = stream::repeat(request).take(n_batches + 10);
    let acknowledged = server.client().await.produce_stream(requests).await;
    let mut acknowledged = acknowledged.expect("a stream").into_inner();
    let mut in_flight = VecDeque::new();
    for offset in (0..10).map(Offset) {
        while in_flight.len() < n_batches {
            let next = timeout(PATIENCE, asked.recv()).await.expect("as many as stated");
            let (batch, response) = next.expect("an append");
            assert_eq!(batch.records.len(), 1);
            in_flight.push_back(response);
        }
        // On a slow machine this may pass by mistake, but never fail.
        let one_more = timeout(Duration::from_millis(50), asked.recv()).await;
        assert!(one_more.is_err(), "more than {n_batches} are in flight");
        let appended =
            Appended { first_offset: offset, last_offset: offset, durability: Durability::Os };
        in_flight.pop_front().expect("a batch").give(Ok(appended));
        acknowledged.message().await.expect("acknowledged");
    }
}

#[tokio::test]
async fn of_what_a_stream_reads_at_a_time() {
    let (scans, mut asked) = unbounded_channel();
    let on_scan = Box::new(move |limits| _ = scans.send(limits));
    let log = FakeLog { on_scan, ..FakeLog::rejecting(ServiceError::closed()) };
    let server = Server::of_fake(log, defaults());
    let mut client = server.client().await;
    let mut scanned = async || match timeout(PATIENCE, asked.recv()).await {
        Ok(Some(limits)) => limits.max_bytes,
        _ => panic!("no scan"),
    };
    let _stream = client.consume_stream(v1::ConsumeRequest::default()).await;
    assert_eq!(scanned().await, limit_of("read at a time for one `ConsumeStream`"));
    let [usual, most] = limits_of("read at a time for one `ConsumeBatch`")[..] else {
        panic!("two")
    };
    for (max_bytes, expected) in [(0, usual), (most, most), (most + 1, most)] {
        let request = v1::ConsumeBatchRequest { max_bytes: max_bytes as u32, ..Default::default() };
        let _stream = client.consume_batch(request).await;
        assert_eq!(scanned().await, expected);
    }
}
