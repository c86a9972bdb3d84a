//! The server's interfaces, as it describes them itself.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::SystemTime;

use bytes::Buf;
use proglog::testing::telemetry::{
    ExpositionFormat, LagFigures, Metrics, PeerFigures, RaftFigures,
};
use proglog::testing::wire::v1::FILE_DESCRIPTOR_SET;
use prost::Message;
use prost_types::{DescriptorProto, FileDescriptorSet};
use rustix::process::Signal;
use serde_json::Value;

use super::assert_nothing_vanished;
use crate::serving::Serving;

fn get(server: SocketAddr, path: &str) -> String {
    call(server, &format!("GET {path}"), "", "")
}

/// Sends `METHOD PATH`, and returns the body of the response. Each line of `headers` ends with CRLF.
pub(super) fn call(server: SocketAddr, line: &str, headers: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(server).expect("a connection");
    let request = format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response.split_once("\r\n\r\n").expect("a body").1.to_owned()
}

/// Returns routes with their parameters and statuses, and the fields of requests and responses.
fn described_by(openapi: &Value) -> BTreeSet<String> {
    let mut offered = BTreeSet::new();
    for (path, methods) in openapi["paths"].as_object().expect("paths") {
        for (method, route) in methods.as_object().expect("methods") {
            let name = format!("{} {path}", method.to_uppercase());
            let parameters = route["parameters"].as_array().into_iter().flatten();
            for parameter in parameters.filter_map(|parameter| parameter["name"].as_str()) {
                offered.insert(format!("{name}, parameter {parameter}"));
            }
            for status in route["responses"].as_object().expect("responses").keys() {
                offered.insert(format!("{name}, status {status}"));
            }
        }
    }
    for (name, schema) in openapi["components"]["schemas"].as_object().expect("schemas") {
        for field in schema["properties"].as_object().into_iter().flat_map(|all| all.keys()) {
            offered.insert(format!("{name}.{field}"));
        }
    }
    offered
}

/// Renders the metrics that a standalone server without TLS doesn't show.
fn metrics_of_clusters_and_tls() -> String {
    let metrics = Metrics::new();
    let peer = PeerFigures { lag: Some(LagFigures::default()), ..PeerFigures::default() };
    let raft = RaftFigures { peers: vec![peer], ..RaftFigures::default() };
    metrics.watch_raft(move || Some(raft.clone()));
    metrics.watch_certificate(|| Some(SystemTime::now()));
    metrics.watch_peer_certificate(|| Some(SystemTime::now()));
    metrics.render(ExpositionFormat::Classic)
}

#[test]
fn the_released_routes_and_metrics_are_still_there() {
    let scratch = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    let server = Serving::start(command.current_dir(scratch.path()));
    // Cursors have metrics only while there is one.
    let mut set_cursor = Command::new(env!("CARGO_BIN_EXE_proglog"));
    set_cursor.args(["cursors", "set", "mailer", "0", "--server", &server.grpc.to_string()]);
    assert!(set_cursor.output().expect("proglog runs").status.success());
    let openapi = serde_json::from_str(&get(server.http, "/openapi.json")).expect("JSON");
    let metrics = get(server.http, "/metrics") + metrics_of_clusters_and_tls().as_str();
    assert_eq!(server.stop(Signal::TERM).0, Some(0));
    assert_nothing_vanished("http.txt", &described_by(&openapi));
    let metrics = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    assert_nothing_vanished("metrics.txt", &metrics.map(str::to_owned).collect());
}

#[test]
fn the_released_versions_of_kafka_are_still_offered() {
    let scratch = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    command.args(["--kafka-addr", "127.0.0.1:0"]);
    let server = Serving::start(command.current_dir(scratch.path()));
    let mut stream = TcpStream::connect(server.kafka.expect("a listener")).expect("a connection");
    // ApiVersions in version 0, without a client id.
    stream.write_all(b"\0\0\0\x0A\0\x12\0\0\0\0\0\x07\xFF\xFF").expect("it reads");
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a response");
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response).expect("a whole response");
    let mut offered = BTreeSet::new();
    // The list follows the correlation id, the error code and its own length.
    for mut api in response[10..].chunks(6) {
        let key = api.get_i16();
        let versions = api.get_i16()..=api.get_i16();
        offered.extend(versions.map(|version| format!("API {key:02}, version {version:02}")));
    }
    assert_nothing_vanished("kafka.txt", &offered);
}

/// Adds each field with its number and type, which go over the wire, and its name, which JSON and generated code use.
fn add_message(path: &str, message: &DescriptorProto, offered: &mut BTreeSet<String>) {
    let name = format!("{path}.{}", message.name());
    for field in &message.field {
        let type_name = match field.type_name() {
            "" => field.r#type().as_str_name(),
            message => message,
        };
        let label = field.label().as_str_name();
        offered.insert(format!("{name}, {} {}: {label} {type_name}", field.number(), field.name()));
    }
    for nested in &message.nested_type {
        add_message(&name, nested, offered);
    }
}

#[test]
fn the_released_calls_are_still_understood() {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("descriptors").file;
    let mut offered = BTreeSet::new();
    for file in files.iter().filter(|file| file.package().starts_with("log.")) {
        for message in &file.message_type {
            add_message(file.package(), message, &mut offered);
        }
        for values in &file.enum_type {
            let name = |value: &prost_types::EnumValueDescriptorProto| {
                format!("{}.{}, {} {}", file.package(), values.name(), value.number(), value.name())
            };
            offered.extend(values.value.iter().map(name));
        }
        for service in &file.service {
            for method in &service.method {
                let stream = |is_one| if is_one { "stream of " } else { "" };
                let name = format!("{}.{}/{}", file.package(), service.name(), method.name());
                let asked = stream(method.client_streaming()).to_owned() + method.input_type();
                let response = stream(method.server_streaming()).to_owned() + method.output_type();
                offered.insert(format!("{name}: {asked} -> {response}"));
            }
        }
    }
    assert_nothing_vanished("grpc.txt", &offered);
}
