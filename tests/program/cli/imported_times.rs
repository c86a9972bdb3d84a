//! A record that names its own time keeps it, also if the log has to give it a later timestamp.

use serde_json::{Value, json};

use super::support::Place;
use crate::servers::Servers;

/// Noon of 7 February 2026 in Unix milliseconds.
const NEWEST_MS: u64 = 1_770_465_600_000;

/// The record limit of the logs, and the longest value beside which the header with a time fits.
const LIMIT: usize = 1024;
const LONGEST: usize = LIMIT - 37;

/// A feed with the newest record first. Its second time has microseconds, but isn't raised.
fn feed() -> String {
    let records = [
        json!({"text": "newest", "timestamp": "2026-02-07T12:00:00Z"}),
        json!({"text": "in order", "timestamp": "2026-02-07T12:00:00.000123Z"}),
        json!({"text": "older", "timestamp": "2026-02-07T11:59:59Z"}),
        json!({"key": "k", "value": null, "timestamp": "2026-02-07T11:59:58Z"}),
        json!({"text": "x".repeat(LONGEST), "timestamp": "2026-02-07T11:59:57Z"}),
        json!({"text": "x".repeat(LONGEST + 1), "timestamp": "2026-02-07T11:59:56Z"}),
        json!({"text": "without a time"}),
    ];
    String::from_iter(records.map(|record| format!("{record}\n")))
}

#[track_caller]
fn assert_has_times(printed: &str) {
    let parse = |line| serde_json::from_str::<Value>(line).expect(line);
    let records = Vec::from_iter(printed.lines().map(parse));
    let ages = records.iter().map(|record| record["created_ms"].as_u64().map(|ms| NEWEST_MS - ms));
    assert_eq!(Vec::from_iter(ages), [None, None, Some(1000), Some(2000), Some(3000), None, None]);
    assert_eq!(records[2]["timestamp"], "2026-02-07T12:00:00.000123Z");
    assert!(records.iter().all(|record| record.get("headers").is_none()), "{printed}");
}

#[test]
fn a_directory_and_a_server_keep_the_times_and_so_does_a_copy() {
    let place = Place::new();
    let import = |to: &str, log: &str, input: &str| {
        place.run(&format!("topics create {log} --max-record-bytes {LIMIT}{to}")).success();
        place
            .run_with(&format!("append --topic {log} --format json{to}"), input.as_bytes())
            .success();
        let printed = place.run(&format!("read --log {log} --format json{to}")).success();
        assert_has_times(&printed);
        printed
    };
    import("", "copy", &import("", "feed", &feed()));

    let server = place.serve();
    let to = format!(" --server {}", server.grpc);
    import(&to, "remote-copy", &import(&to, "remote", &feed()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn each_node_keeps_the_times_of_an_import_over_http() {
    let servers = Servers::start().await;
    for number in 0..3 {
        let create = format!("topics create t{number} --max-record-bytes {LIMIT}");
        servers.run(number, &create).await.expect("a topic");
        let line = format!("POST /v1/topics/t{number}/records");
        let ndjson = "Content-Type: application/x-ndjson\r\n";
        let appended = servers.call(number, &line, ndjson, &feed()).await;
        assert_eq!(appended.as_ref().map(|(status, _)| *status), Some(201), "{appended:?}");
        let read = format!("read --log t{number} --format json");
        assert_has_times(&servers.run(number, &read).await.expect("records"));
    }
}
