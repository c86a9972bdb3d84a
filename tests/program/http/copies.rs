//! What one server returns, another one with the same limits accepts, however much longer JSON makes it.

use std::path::Path;

use proglog::testing::log::{Append, DEFAULT_MAX_RECORD_BYTES, Header, Log, LogConfig, NewRecord};

use crate::http::support::{BYTES, JSON, NDJSON, Response, Server};

const MAX_RECORD_BYTES: usize = DEFAULT_MAX_RECORD_BYTES as usize;

/// Starts a server with these records, and an empty one.
fn source_and_target(dir: &Path, records: &[NewRecord<'_>]) -> (Server, Server) {
    let log = Log::open(&dir.join("source"), LogConfig::default()).expect("a log");
    log.append(&Append::new(records)).expect("appended");
    drop(log);
    (Server::of_dir(&dir.join("source")), Server::of_dir(&dir.join("target")))
}

fn get(server: &Server, path: &str, accepted: &str) -> Response {
    server.send_with("GET", path, &[("Accept", accepted)], "")
}

/// Posts a response as it came, with its type.
fn post(target: &Server, path: &str, response: &Response) {
    let of_type = [("Content-Type", response.header("content-type").expect("a type"))];
    let posted = target.send_with("POST", path, &of_type, &response.body);
    assert!(matches!(posted.status, 200 | 201), "{}", posted.text());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_longest_record_of_control_characters_is_accepted() {
    let dir = tempfile::tempdir().expect("a directory");
    let value = vec![1; MAX_RECORD_BYTES];
    let (source, target) = source_and_target(dir.path(), &[NewRecord::new(&value)]);
    let page = get(&source, "/v1/records", JSON);
    assert!(page.body.len() > 6 * MAX_RECORD_BYTES);
    post(&target, "/v1/records", &page);
    assert!(get(&target, "/v1/records/0", BYTES).body == value);
    source.stop();
    target.stop();
}

#[test]
fn each_form_of_a_record_is_accepted() {
    let dir = tempfile::tempdir().expect("a directory");
    let headers = [
        Header { name: "\u{1}\"".into(), value: vec![2] },
        Header { name: String::new(), value: vec![0xFF] },
    ];
    let record = NewRecord {
        key: Some(b"\xFF\x01"),
        headers: &headers,
        // As a number this would be taken for seconds.
        timestamp_us: Some(1_797_674_400),
        record_type: 7,
        ..NewRecord::new(b"\x01\n\"")
    };
    let (source, target) = source_and_target(dir.path(), &[record]);
    let original = get(&source, "/v1/records/0", JSON);
    let forms = [get(&source, "/v1/records", NDJSON), get(&source, "/v1/records", JSON)];
    for (form, offset) in forms.iter().chain([&original]).zip(0..) {
        post(&target, "/v1/records", form);
        let mut copy = get(&target, &format!("/v1/records/{offset}"), JSON).json();
        copy["offset"] = 0.into();
        assert_eq!(copy, original.json());
    }
    post(&target, "/v1/records", &get(&source, "/v1/records/0", BYTES));
    post(&target, "/", &source.consume(0));
    for path in ["/v1/records/3", "/v1/records/4"] {
        assert_eq!(get(&target, path, BYTES).body, record.value);
    }
    source.stop();
    target.stop();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn pages_stay_small_enough_when_their_records_are_all_headers() {
    let dir = tempfile::tempdir().expect("a directory");
    // None of these counts for `max_bytes`, and together they are more than a request may have.
    let headers = vec![Header { name: String::new(), value: Vec::new() }; 10_000];
    let records = [NewRecord { headers: &headers, ..NewRecord::new(b"") }; 51];
    let (source, target) = source_and_target(dir.path(), &records);
    let mut next = 0;
    while next < records.len() {
        let page = get(&source, &format!("/v1/records?offset={next}"), JSON);
        assert!(page.body.len() <= 8 << 20, "{} bytes", page.body.len());
        post(&target, "/v1/records", &page);
        let end = String::from_utf8_lossy(&page.body[page.body.len() - 5..]);
        next = end.trim_matches(|c: char| !c.is_ascii_digit()).parse().expect("next_offset");
        assert_eq!(get(&target, "/v1/log", JSON).json()["next_offset"], next);
    }
    source.stop();
    target.stop();
}
