//! How type, charset and length decide what a body is.

use crate::http::append::{post, records, started};
use crate::http::support::NDJSON;

#[test]
fn a_request_without_a_body_appends_nothing() {
    let (_dir, server) = started();
    for headers in [
        &[][..],
        &[("Content-Type", "text/plain")],
        &[("X-Proglog-Key", "k")],
        &[("Content-Length", "0")],
        &[("Content-Type", "application/vnd.example+json"), ("Content-Length", "0")],
    ] {
        server.send_with("POST", "/v1/records", headers, "").problem(400, "malformed_body");
    }
    let lines = [("Content-Type", NDJSON), ("Content-Length", "0")];
    server.send_with("POST", "/v1/records", &lines, "").problem(400, "empty_batch");
    assert_eq!(server.send("GET", "/v1/log", "").json()["next_offset"], 0);
    server.stop();
}

#[test]
fn json_lines_have_many_names() {
    let (_dir, server) = started();
    let lines = "{\"text\":\"a\"}\n{\"text\":\"b\"}\n";
    for content_type in [
        "application/jsonl",
        "application/x-jsonlines",
        "application/json-seq",
        "text/x-ndjson",
        "application/stream+json; charset=utf8",
        "application/vnd.example+x-ndjson; compatible-with=8",
        "application/vnd.example+jsonl",
    ] {
        let response = post(&server, content_type, lines);
        let response = response.json();
        let first = response["first_offset"].as_u64();
        let last = response["last_offset"].as_u64();
        assert_eq!(first.map(|first| first + 1), last, "{content_type}: {response}");
    }
    post(&server, "text/json", lines).problem(400, "malformed_body");
    let marked = format!("\u{FEFF}{lines}");
    assert_eq!(post(&server, NDJSON, &marked).status, 201);
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let problem = post(&server, NDJSON, utf16).problem(415, "unsupported_media_type");
    assert!(
        problem["detail"].as_str().is_some_and(|detail| detail.contains("UTF-16")),
        "{problem}"
    );
    server.stop();
}

#[test]
fn a_document_of_another_form_is_one_record_unless_it_has_records() {
    let (_dir, server) = started();
    let own = "application/cloudevents+json";
    let event = r#"{"specversion":"1.0","id":"1","data":{"records":[]}}"#;
    assert_eq!(post(&server, own, event).status, 201);
    let document = r#"{"records":[{"text":"a"},{"text":"b"}]}"#;
    assert_eq!(post(&server, "application/vnd.example+json", document).json()["last_offset"], 2);
    assert_eq!(records(&server)[0]["text"], event);
    server.stop();
}
