//! The server's log tells of appends that it rejects, at its default level: who sent what, and why.

use std::process::Command;

use futures_util::{StreamExt, stream};
use proglog::testing::wire::v1::{self, log_client::LogClient};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::http::support::{Client, NDJSON};
use crate::serving::Serving;

fn started() -> (TempDir, Serving) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("-d").arg(dir.path()).args(["serve", "--max-record-bytes", "100"]);
    command.args(["--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    (dir, Serving::start(&mut command))
}

/// Stops the server, and returns its warnings of rejected appends.
fn warnings(serving: Serving) -> Vec<String> {
    let (_, said) = serving.stop(Signal::TERM);
    said.lines().filter(|line| line.contains("an append is rejected")).map(str::to_owned).collect()
}

fn assert_each_has(warnings: &[String], expected: &[[&str; 2]]) {
    assert_eq!(warnings.len(), expected.len(), "{warnings:#?}");
    for (warning, parts) in warnings.iter().zip(expected) {
        assert!(warning.contains(" client=127.0.0.1:"), "{warning}");
        assert!(parts.iter().all(|part| warning.contains(part)), "{parts:?}: {warning}");
    }
}

#[test]
fn over_http_a_warning_names_client_reason_and_record() {
    let (_dir, serving) = started();
    let post = |path: &str, body: &[u8]| {
        Client::connect(serving.http).send_with("POST", path, &[("Content-Type", NDJSON)], body);
    };
    post("/v1/records?split=json", b"[{},{\"m\":\"Jos\xE9\"},{}]");
    post("/v1/records?split=lines", format!("a\nb\n{}", "c".repeat(101)).as_bytes());
    post("/v1/records", b"{\"text\":\"\"}\n{\"text\":\"\",\"timestamp\":\"2100-01-01T00:00:00Z\"}");
    post("/v1/records", format!("{{\"\\u001b[2J{}\":1}}", "x".repeat(9000)).as_bytes());
    post("/", b"{");
    // None of these is logged.
    post("/v1/records", b"{\"text\":\"\"}");
    post("/v1/records?expect_offset=7", b"{\"text\":\"\"}");
    serving.send("GET", "/v1/records/7", "");
    let warnings = warnings(serving);
    let expected = [
        ["code=malformed_body", "record 2: it isn't UTF-8"],
        ["code=record_too_large", "record=3"],
        ["code=timestamp_ahead", "record=2"],
        ["code=malformed_body", "line 1: unknown field"],
        ["code=malformed_body", "protocol=http"],
    ];
    assert_each_has(&warnings, &expected);
    assert!(warnings[3].len() < 500 && !warnings[3].contains('\u{1b}'), "{}", warnings[3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn over_grpc_a_warning_names_client_reason_and_record() {
    let (_dir, serving) = started();
    let mut log = LogClient::connect(format!("http://{}", serving.grpc)).await.expect("connected");
    let record = |n_bytes| v1::Record { value: vec![7; n_bytes].into(), ..v1::Record::default() };
    let one = |n_bytes| v1::ProduceRequest { record: Some(record(n_bytes)), expected_offset: None };
    let records = vec![record(1), record(101)];
    let batch = v1::ProduceBatchRequest { records, expected_offset: None, ..Default::default() };
    let status = log.produce_batch(batch).await.expect_err("too large");
    assert_eq!(status.metadata().get("proglog-record").expect("a number"), "2");
    let acknowledged = log.produce_stream(stream::iter([1, 1, 101].map(one))).await;
    assert_eq!(acknowledged.expect("a stream").into_inner().count().await, 3);
    log.produce(one(5 << 20)).await.expect_err("too long");
    log.produce(one(1)).await.expect("appended");
    drop(log);
    let expected = [
        ["code=record_too_large", "record=2"],
        ["code=record_too_large", "record=3"],
        ["code=message_too_long", "protocol=grpc"],
    ];
    assert_each_has(&warnings(serving), &expected);
}

#[test]
fn a_flood_of_one_kind_is_cut_short_and_hides_no_other() {
    let (_dir, serving) = started();
    for _ in 0..30 {
        serving.send("POST", "/", "{");
    }
    serving.send("POST", "/v1/records", &"x".repeat(101));
    let warnings = warnings(serving);
    assert_eq!(warnings.len(), 11, "{warnings:#?}");
    assert!(warnings[10].contains("record_too_large"));
}
