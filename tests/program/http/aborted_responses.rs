//! Responses that can't be completed, over HTTP/1.0 and on connections that close. Only the end of the connection ends
//! them, so they end in a reset, and no client takes a part for the whole.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use proglog::log::{LogConfig, SyncPolicy};
use proglog::testing::server::ServerConfig;
use rustix::process::Signal;

use crate::http::damage::{flip_a_bit, with_damage};
use crate::http::process::serve_command;
use crate::http::support::{EVENTS, JSON, NDJSON, Server, defaults};
use crate::serving::Serving;
use crate::waiting::PATIENCE;

/// All values together are far larger than the system's buffers for a client that reads nothing.
const VALUE_BYTES: usize = 1 << 20;
const N_VALUES: usize = 24;

const VERSIONS: [&str; 2] =
    ["HTTP/1.0\r\n", "HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"];

fn ask(address: SocketAddr, path: &str, accept: &str, version: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("connects");
    stream.set_read_timeout(Some(PATIENCE)).expect("a time-out");
    let request = format!("GET {path} {version}Accept: {accept}\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the server takes it");
    stream
}

/// Asks for all records, and reads no more than the start of the response.
fn ask_and_stop(address: SocketAddr, version: &str) -> TcpStream {
    let mut stream = ask(address, "/v1/records", NDJSON, version);
    let mut head = [0; 12];
    stream.read_exact(&mut head).expect("a response");
    assert_eq!(&head[9..], b"200");
    stream
}

/// Reads the rest of a response, and returns it with the way it ended.
fn rest(mut stream: TcpStream) -> (Vec<u8>, io::Result<usize>) {
    let mut rest = Vec::new();
    let ended = stream.read_to_end(&mut rest);
    (rest, ended)
}

fn assert_reset(stream: TcpStream, what: &str) {
    let (_, ended) = rest(stream);
    assert_eq!(ended.expect_err(what).kind(), ErrorKind::ConnectionReset, "{what}");
}

/// Creates a log whose records together don't fit into the buffers on their way to a client.
fn much(log: LogConfig) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let log = LogConfig { sync: SyncPolicy::Never, ..log };
    let server = Server::with_limits(dir.path(), log, defaults());
    for _ in 0..N_VALUES {
        assert_eq!(server.send("POST", "/v1/records", vec![b'x'; VALUE_BYTES]).status, 201);
    }
    server.append_lines("{\"text\":\"the last\"}\n{\"text\":\"of all\"}");
    server.stop();
    dir
}

#[test]
fn damage_aborts_a_response_after_the_records_before_it() {
    let (_dir, server) = with_damage();
    for version in VERSIONS {
        for accept in [NDJSON, EVENTS] {
            let (seen, ended) = rest(ask(server.http, "/v1/records", accept, version));
            let error = ended.expect_err("it is aborted");
            assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{accept} {version}");
            let seen = String::from_utf8(seen).expect("text");
            assert!(seen.contains("\"one\"") && !seen.contains("three"), "{accept}: {seen}");
        }
    }
    server.stop();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn all_records_before_the_damage_come_however_many_there_are() {
    let dir = much(LogConfig::default());
    flip_a_bit(dir.path(), b"the last");
    let server = Server::of_dir(dir.path());
    for version in VERSIONS {
        let (seen, ended) = rest(ask(server.http, "/v1/records", NDJSON, version));
        assert_eq!(ended.expect_err("it is aborted").kind(), ErrorKind::ConnectionReset);
        let n_lines = seen.split(|byte| *byte == b'\n').filter(|line| line.len() > VALUE_BYTES);
        assert_eq!(n_lines.count(), N_VALUES, "{version}");
    }
    server.stop();
}

#[test]
fn a_server_that_stops_breaks_off_what_is_not_taken_in_time() {
    let dir = much(LogConfig::default());
    for version in VERSIONS {
        let config = ServerConfig { grace: Duration::from_millis(100), ..defaults() };
        let server = Server::with_limits(dir.path(), LogConfig::default(), config);
        let client = ask_and_stop(server.http, version);
        server.stop();
        assert_reset(client, version);
    }
}

#[test]
fn a_server_that_stops_breaks_off_events_that_were_to_end_by_themselves() {
    for (query, is_part) in [("offset=0:10", true), ("limit=10", true), ("offset=0", false)] {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::of_dir(dir.path());
        server.append_lines("{\"text\":\"one\"}");
        let mut events = ask(server.http, &format!("/v1/records?{query}"), EVENTS, VERSIONS[0]);
        let mut begun = [0; 12];
        events.read_exact(&mut begun).expect("a response");
        assert_eq!(&begun[9..], b"200");
        server.stop();
        assert_eq!(rest(events).1.is_err(), is_part, "{query}");
    }
}

#[test]
fn a_server_that_is_killed_aborts_its_responses() {
    let dir = much(LogConfig::default());
    let serving = Serving::start(&mut serve_command(dir.path()));
    let clients = VERSIONS.map(|version| ask_and_stop(serving.http, version));
    serving.stop(Signal::KILL);
    for client in clients {
        assert_reset(client, "killed");
    }
}

#[test]
fn a_reader_that_is_overtaken_by_a_truncation_gets_a_reset() {
    let dir = much(LogConfig { segment_bytes: VALUE_BYTES as u64, ..LogConfig::default() });
    let server = Server::of_dir(dir.path());
    let clients = VERSIONS.map(|version| ask_and_stop(server.http, version));
    let before = format!("{{\"before\":{}}}", N_VALUES - 1);
    let headers = [("Content-Type", JSON)];
    let truncated = server.send_with("POST", "/v1/log/truncate", &headers, before);
    assert_eq!(truncated.status, 200, "{}", truncated.text());
    for client in clients {
        assert_reset(client, "overtaken");
    }
    server.stop();
}

#[test]
fn a_stalled_reader_gets_a_reset() {
    let dir = much(LogConfig::default());
    let write_stall_timeout = Duration::from_millis(200);
    let config = ServerConfig { write_stall_timeout, max_connections: 1, ..defaults() };
    let server = Server::with_limits(dir.path(), LogConfig::default(), config);
    for version in VERSIONS {
        let client = ask_and_stop(server.http, version);
        assert_eq!(server.send("GET", "/livez", "").status, 200, "its connection is free again");
        assert_reset(client, version);
    }
    server.stop();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_complete_response_ends_without_a_reset() {
    let dir = much(LogConfig::default());
    let server = Server::of_dir(dir.path());
    for version in VERSIONS {
        let (seen, ended) = rest(ask(server.http, "/v1/records", NDJSON, version));
        ended.expect("the end of the connection");
        assert!(seen.len() > N_VALUES * VALUE_BYTES, "{version}");
    }
    let path = "/v1/records?offset=end";
    let followers = VERSIONS.map(|version| {
        let mut follower = ask(server.http, path, EVENTS, version);
        follower.read_exact(&mut [0; 12]).expect("a response");
        follower
    });
    server.stop();
    for follower in followers {
        let (_, ended) = rest(follower);
        ended.expect("a stream that ends with its server is whole");
    }
}
