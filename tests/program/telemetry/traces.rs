//! Traces that `proglog serve` sends to a collector.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::trace::v1::Span;
use proglog::client::{Client, ClientConfig};
use proglog::service::{Batch, NewRecord};
use proglog::testing::security::tls::Alpn;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::servers::own_address;
use crate::serving::Serving;
use crate::telemetry::collector::Collector;
use crate::telemetry::support::send_with;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";

fn serve(dir: &TempDir, collector: SocketAddr) -> Serving {
    serve_with(dir, &[("ENDPOINT", &format!("http://{collector}"))])
}

/// Starts a server with these variables, each after `OTEL_EXPORTER_OTLP_`.
fn serve_with(dir: &TempDir, variables: &[(&str, &str)]) -> Serving {
    Serving::start(&mut command(dir, variables))
}

fn command(dir: &TempDir, variables: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0", "-d"]);
    command.arg(dir.path().join("log"));
    for (name, value) in variables {
        command.env(format!("OTEL_EXPORTER_OTLP_{name}"), value);
    }
    command
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn named<'a>(spans: &'a [Span], name: &str) -> &'a Span {
    let found: Vec<_> = spans.iter().filter(|span| span.name == name).collect();
    assert_eq!(found.len(), 1, "{name} in {spans:#?}");
    found[0]
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_is_traced_from_the_caller_to_the_disk() {
    let (collector, address) = Collector::start().await;
    let dir = tempfile::tempdir().expect("a directory");
    let serving = serve(&dir, address);
    let traceparent = format!("traceparent: 00-{TRACE}-{CALLER}-01\r\n");
    assert_eq!(send_with(serving.http, "POST", "/v1/records", &traceparent).await.status, 201);
    // The server sends the remaining spans when it stops.
    let (code, said) =
        tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await.expect("it stops");
    assert_eq!(code, Some(0), "{said}");
    let spans = collector.spans();
    let request = named(&spans, "POST /v1/records");
    assert_eq!(hex(&request.parent_span_id), CALLER);
    assert_eq!(request.kind, 2, "a server's");
    let commit = named(&spans, "commit");
    for (child, parent) in [
        (named(&spans, "queue_wait"), request),
        (commit, request),
        (named(&spans, "write"), commit),
        (named(&spans, "fsync"), commit),
    ] {
        assert_eq!(child.parent_span_id, parent.span_id, "{child:?}");
        assert_eq!(hex(&child.trace_id), TRACE);
        assert!(child.start_time_unix_nano >= parent.start_time_unix_nano);
    }
    assert!(collector.services().iter().all(|name| name.contains("proglog")));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_service_name_renames_the_service() {
    for (name, attributes, expected) in [
        ("", "deployment.environment=prod", "proglog"),
        ("", "a=b,service.name=orders", "orders"),
        ("shop", "service.name=orders", "shop"),
    ] {
        let (collector, address) = Collector::start().await;
        let dir = tempfile::tempdir().expect("a directory");
        let mut command = command(&dir, &[("ENDPOINT", &format!("http://{address}"))]);
        command.env("OTEL_SERVICE_NAME", name).env("OTEL_RESOURCE_ATTRIBUTES", attributes);
        let serving = Serving::start(&mut command);
        assert_eq!(send_with(serving.http, "POST", "/v1/records", "").await.status, 201);
        tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await.expect("it stops");
        let services = collector.services();
        assert!(services[0].contains(&format!("({expected:?})")), "{attributes}: {services:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_of_grpc_is_traced_until_its_end() {
    let (collector, address) = Collector::start().await;
    let dir = tempfile::tempdir().expect("a directory");
    let serving = serve(&dir, address);
    let client = Client::connect(&serving.grpc.to_string(), ClientConfig::default()).await;
    let batch = Batch::of(NewRecord::new("value"));
    client.expect("a client").append(batch).await.expect("appended");
    let stopped = tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await;
    assert_eq!(stopped.expect("it stops").0, Some(0));
    let spans = collector.spans();
    let request = named(&spans, "log.v1.Logs/ProduceBatch");
    assert!(request.parent_span_id.is_empty(), "nobody has asked for a trace");
    assert_eq!(named(&spans, "commit").parent_span_id, request.span_id);
    let code = request.attributes.iter().find(|attribute| attribute.key == "code");
    assert!(format!("{code:?}").contains("\"OK\""), "{code:?}");
}

/// Starts a cluster of two nodes. The first is the follower.
async fn serve_together(dir: &TempDir, collector: SocketAddr) -> [Serving; 2] {
    let [a, b] = [own_address(), own_address()];
    let starting = ["a", "b"].map(|name| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
        command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
        command.args(["--node-name", name, "--initial-nodes", &format!("a={a},b={b}"), "-d"]);
        command.arg(dir.path().join(name));
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{collector}"));
        // Each waits until the other one is there.
        tokio::task::spawn_blocking(move || Serving::start(&mut command))
    });
    let [a, b] = starting;
    let a = a.await.expect("a runs");
    let b = b.await.expect("b runs");
    let leads = async |server: &Serving| {
        let about = send_with(server.http, "GET", "/v1/log", "").await.text;
        about.contains("\"role\":\"leader\"")
    };
    loop {
        if leads(&a).await {
            return [b, a];
        }
        if leads(&b).await {
            return [a, b];
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn an_append_is_traced_from_the_server_that_was_asked_to_the_leader() {
    const AT_LEADER: &str = "proglog.cluster.v1.Peers/Append";
    let (collector, address) = Collector::start().await;
    let dir = tempfile::tempdir().expect("a directory");
    let servers = serve_together(&dir, address).await;
    let traceparent = format!("traceparent: 00-{TRACE}-{CALLER}-01\r\ntracestate: x=y\r\n");
    for server in &servers {
        let response = send_with(server.http, "POST", "/v1/records", &traceparent).await;
        assert_eq!(response.status, 201, "{}", response.text);
    }
    let stop = |server: Serving| tokio::task::spawn_blocking(move || server.stop(Signal::TERM));
    for stopped in servers.map(stop) {
        let (code, said) = stopped.await.expect("it stops");
        assert_eq!(code, Some(0), "{said}");
    }
    let spans = collector.spans();
    let at_leader = spans.iter().find(|span| span.name == AT_LEADER).expect(AT_LEADER);
    let parent = |child: &Span| {
        let parent = spans.iter().find(|span| span.span_id == child.parent_span_id);
        parent.unwrap_or_else(|| panic!("{child:?} has no parent in {spans:#?}"))
    };
    let commit = parent(at_leader);
    let request = parent(commit);
    assert_eq!((&*commit.name, &*request.name), ("commit", "POST /v1/records"));
    assert_eq!(hex(&request.parent_span_id), CALLER);
    assert_eq!((hex(&at_leader.trace_id), &*at_leader.trace_state), (TRACE.to_owned(), "x=y"));
    let begins = |span: &&Span| span.parent_span_id.is_empty();
    let strays: Vec<_> = spans.iter().filter(begins).filter(|span| span.kind != 2).collect();
    assert!(strays.is_empty(), "only a request begins a trace: {strays:#?}");
}

/// Appends a record, stops the server, checks that the collector has its spans, and returns standard error.
async fn append_and_stop(serving: Serving, collector: &Collector) -> String {
    assert_eq!(send_with(serving.http, "POST", "/v1/records", "").await.status, 201);
    let stopped = tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await;
    let (code, said) = stopped.expect("it stops");
    assert_eq!(code, Some(0), "{said}");
    assert!(collector.spans().iter().any(|span| span.name == "commit"), "{said}");
    said
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_go_over_http_if_that_is_asked_for() {
    let dir = tempfile::tempdir().expect("a directory");
    for compression in ["none", "gzip"] {
        let (collector, address) = Collector::start().await;
        let endpoint = format!("http://{address}");
        let variables = [
            ("ENDPOINT", &*endpoint),
            ("PROTOCOL", "http/protobuf"),
            ("HEADERS", "x-key=secret"),
            ("COMPRESSION", compression),
        ];
        append_and_stop(serve_with(&dir, &variables), &collector).await;
        assert!(collector.keys().iter().all(|key| key == "secret") && !collector.keys().is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_go_by_tls_if_the_endpoint_says_so() {
    let dir = tempfile::tempdir().expect("a directory");
    for words in [["certs", "init"], ["certs", "server"]] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
        let made = command.args(words).current_dir(dir.path()).output().expect("it runs");
        assert!(made.status.success(), "{made:?}");
    }
    let certs = dir.path().join("certs");
    let ca = certs.join("ca.pem");
    for (protocol, alpn) in [("grpc", Alpn::Http2), ("http/protobuf", Alpn::Http1)] {
        let (collector, address) = Collector::start_with_tls(&certs, alpn).await;
        let endpoint = format!("https://localhost:{}", address.port());
        let variables = [
            ("ENDPOINT", &*endpoint),
            ("PROTOCOL", protocol),
            ("CERTIFICATE", ca.to_str().expect("text")),
        ];
        append_and_stop(serve_with(&dir, &variables), &collector).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protocol_that_is_not_there_is_rejected_at_the_start() {
    let (collector, address) = Collector::start().await;
    let dir = tempfile::tempdir().expect("a directory");
    let endpoint = format!("http://{address}");
    let serving = serve_with(&dir, &[("ENDPOINT", &endpoint), ("PROTOCOL", "http/json")]);
    let stopped = tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await;
    let (code, said) = stopped.expect("it stops");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("OTEL_EXPORTER_OTLP_PROTOCOL is `http/json`"), "{said}");
    assert!(collector.spans().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn a_collector_that_is_not_there_holds_nothing_up() {
    let address = own_address().parse().expect("an address");
    let dir = tempfile::tempdir().expect("a directory");
    let serving = serve(&dir, address);
    assert_eq!(send_with(serving.http, "POST", "/v1/records", "").await.status, 201);
    let started = Instant::now();
    let stopped = tokio::task::spawn_blocking(move || serving.stop(Signal::TERM)).await;
    assert_eq!(stopped.expect("it stops").0, Some(0));
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn spans_outlast_a_short_outage_of_the_collector() {
    let dir = tempfile::tempdir().expect("a directory");
    for protocol in ["grpc", "http/protobuf"] {
        let (collector, address) = Collector::start_failing(4).await;
        let endpoint = format!("http://{address}");
        let serving = serve_with(&dir, &[("ENDPOINT", &endpoint), ("PROTOCOL", protocol)]);
        append_and_stop(serving, &collector).await;
    }
}
