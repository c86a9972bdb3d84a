//! Requests of log shippers with the settings of `examples/shippers`: each event becomes a record, byte for byte.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use proglog::testing::service::ServiceError;

use crate::http::support::{BYTES, FakeLog, JSON, NDJSON, Response, Server, defaults};

const FORM: &str = "application/x-www-form-urlencoded";

fn started() -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    (dir, server)
}

fn post(server: &Server, split: &str, content_type: &str, body: &str) -> Response {
    let path = format!("/v1/records?split={split}");
    server.send_with("POST", &path, &[("Content-Type", content_type)], body)
}

fn value(server: &Server, offset: u64) -> String {
    let path = format!("/v1/records/{offset}");
    server.send_with("GET", &path, &[("Accept", BYTES)], "").text()
}

/// A request of one shipper, and the events in it.
struct ShipperRequest {
    by: &'static str,
    split: &'static str,
    content_type: &'static str,
    body: &'static str,
    events: &'static [&'static str],
}

const REQUESTS: &[ShipperRequest] = &[
    ShipperRequest {
        by: "vector, codec json",
        split: "json",
        content_type: JSON,
        body: r#"[{"host":"web1","message":"a","timestamp":"2026-11-26T12:00:00Z"},{"message":"b"}]"#,
        events: &[
            r#"{"host":"web1","message":"a","timestamp":"2026-11-26T12:00:00Z"}"#,
            r#"{"message":"b"}"#,
        ],
    },
    ShipperRequest {
        by: "vector, codec text",
        split: "lines",
        content_type: "text/plain",
        body: "a\nb\n",
        events: &["a", "b"],
    },
    ShipperRequest {
        by: "fluent-bit, format json",
        split: "json",
        content_type: JSON,
        body: r#"[{"date":1795694400.000001,"log":"a"},{"date":1795694401.0,"log":"b"}]"#,
        events: &[r#"{"date":1795694400.000001,"log":"a"}"#, r#"{"date":1795694401.0,"log":"b"}"#],
    },
    ShipperRequest {
        by: "fluent-bit, format json_stream",
        split: "json",
        content_type: JSON,
        body: r#"{"date":1.0,"log":"a"}{"date":2.0,"log":"b"}"#,
        events: &[r#"{"date":1.0,"log":"a"}"#, r#"{"date":2.0,"log":"b"}"#],
    },
    ShipperRequest {
        by: "fluentd",
        split: "json",
        content_type: NDJSON,
        body: "{\"message\":\"a\"}\n{\"message\":\"b\"}\n",
        events: &[r#"{"message":"a"}"#, r#"{"message":"b"}"#],
    },
    ShipperRequest {
        by: "syslog-ng, body with format-json",
        split: "json",
        content_type: FORM,
        body: "{\"PROGRAM\":\"app\",\"MESSAGE\":\"a\"}\n{\"PROGRAM\":\"app\",\"MESSAGE\":\"b\"}",
        events: &[r#"{"PROGRAM":"app","MESSAGE":"a"}"#, r#"{"PROGRAM":"app","MESSAGE":"b"}"#],
    },
    ShipperRequest {
        by: "syslog-ng, without a body",
        split: "lines",
        content_type: FORM,
        body: "a & b\nc=%20",
        events: &["a & b", "c=%20"],
    },
    ShipperRequest {
        by: "rsyslog, batch.format newline",
        split: "json",
        content_type: "application/json; charset=utf-8",
        body: "{\"message\":\"a\",\"host\":\"h\"}\n{\"message\":\"b\",\"host\":\"h\"}",
        events: &[r#"{"message":"a","host":"h"}"#, r#"{"message":"b","host":"h"}"#],
    },
    ShipperRequest {
        by: "winston",
        split: "json",
        content_type: JSON,
        body: r#"{"level":"info","message":"a"}"#,
        events: &[r#"{"level":"info","message":"a"}"#],
    },
    ShipperRequest {
        by: "logstash, format json_batch",
        split: "json",
        content_type: JSON,
        body: r#"[{"@version":"1","message":"a"}]"#,
        events: &[r#"{"@version":"1","message":"a"}"#],
    },
];

#[test]
fn each_event_of_a_shipper_is_a_record_as_it_came() {
    let (_dir, server) = started();
    let mut next = 0;
    for ShipperRequest { by, split, content_type, body, events } in REQUESTS {
        let response = post(&server, split, content_type, body);
        assert_eq!(response.status, 201, "{by}: {}", response.text());
        assert_eq!(response.json()["first_offset"], next, "{by}");
        for event in *events {
            assert_eq!(value(&server, next), *event, "{by}");
            next += 1;
        }
    }
    assert_eq!(server.send("GET", "/v1/log", "").json()["next_offset"], next);
    server.stop();
}

#[test]
fn a_collector_packs_its_body_and_sends_it_in_pieces() {
    let (_dir, server) = started();
    let export =
        r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":"a"}}]}]}]}"#;
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(export.as_bytes()).expect("a Vec takes all");
    let packed = packed.finish().expect("a Vec takes all");
    let mut client = server.connect();
    client.write(
        "POST /v1/records?split=json HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Content-Encoding: gzip\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n",
    );
    assert_eq!(client.response("POST").status, 100);
    for piece in packed.chunks(20) {
        client.write(format!("{:x}\r\n", piece.len()));
        client.write(piece);
        client.write("\r\n");
    }
    client.write("0\r\n\r\n");
    assert_eq!(client.response("POST").status, 201);
    assert_eq!(value(&server, 0), export);
    server.stop();
}

#[test]
fn an_event_without_a_split_is_rejected_with_a_hint() {
    let (_dir, server) = started();
    for (content_type, body) in [
        (JSON, r#"[{"message":"a"}]"#),
        (JSON, r#"{"message":"a"}"#),
        (NDJSON, "{\"message\":\"a\"}\n"),
        ("application/vnd.example+json", "{\"message\":\"a\"}\n{\"message\":\"b\"}\n"),
    ] {
        let response =
            server.send_with("POST", "/v1/records", &[("Content-Type", content_type)], body);
        let problem = response.problem(400, "malformed_body");
        assert!(
            problem["hint"].as_str().is_some_and(|hint| hint.contains("?split=json")),
            "{problem}"
        );
    }
    for (split, body, status, code) in [
        ("json", "{\"a\":1}\n[1]", 400, "malformed_body"),
        ("json", "[]", 400, "empty_batch"),
        ("lines", "", 400, "empty_batch"),
        ("line", "a", 400, "bad_parameter"),
        ("lines", "\u{FEFF}", 400, "empty_batch"),
    ] {
        post(&server, split, "text/plain", body).problem(status, code);
    }
    let keyed = [("X-Proglog-Key", "k")];
    server.send_with("POST", "/v1/records?split=lines", &keyed, "a\nb").problem(400, "bad_header");
    assert_eq!(server.send("GET", "/v1/log", "").json()["next_offset"], 0);
    server.stop();
}

#[test]
fn transient_errors_get_a_status_that_shippers_retry() {
    let nearly_full = ServiceError::disk_nearly_full(97, 90);
    let server = Server::over(FakeLog::rejecting(nearly_full), defaults());
    let response = post(&server, "lines", "text/plain", "a");
    response.problem(503, "disk_nearly_full");
    assert_eq!(response.header("retry-after"), Some("5"));
    server.send("POST", "/v1/records", "a").problem(507, "disk_nearly_full");
    server.stop();
}

/// The number that stands after a setting of the manual.
fn setting(name: &str) -> usize {
    let settings = concat!(
        include_str!("../../../examples/shippers/vector.toml"),
        include_str!("../../../examples/shippers/fluentd.conf")
    );
    let (_, rest) = settings.split_once(name).expect(name);
    let mut numbers = rest.split(|c: char| !c.is_ascii_digit()).filter(|word| !word.is_empty());
    numbers.next().expect("a number").parse().expect("a number")
}

#[test]
fn the_largest_batches_that_the_settings_of_the_manual_allow_are_accepted() {
    // The limit on records doesn't make batches smaller.
    let dir = tempfile::tempdir().expect("a directory");
    let config = proglog::testing::server::ServerConfig::for_records_of(1000);
    let server = Server::with_limits(dir.path(), Default::default(), config);
    for (n_bytes, n_events) in [
        (setting("batch.max_bytes"), setting("batch.max_events")),
        (setting("chunk_limit_size") << 20, setting("chunk_limit_records")),
    ] {
        let event = format!("{{\"m\":\"{}\"}}\n", "x".repeat(n_bytes / n_events));
        let response = post(&server, "json", NDJSON, &event.repeat(n_events));
        assert_eq!(response.status, 201, "{}", response.text());
    }
    server.stop();
}
