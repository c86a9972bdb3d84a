//! `/v1/log`, `/v1/log/truncate`, `/v1/servers` and `/v1/time`: the state of the log, removing old records, who serves
//! it, and what a time means.

use proglog::log::{LogConfig, SyncPolicy};
use rustix::process::Signal;

use crate::http::process::serve_command;
use crate::http::support::{JSON, Server, defaults};
use crate::serving::Serving;

fn truncate(server: &Server, content_type: &str, body: &str) -> crate::http::support::Response {
    server.send_with("POST", "/v1/log/truncate", &[("Content-Type", content_type)], body)
}

#[test]
fn a_log_tells_what_it_holds_and_takes() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let server = Server::with_limits(dir.path(), log, defaults());
    let empty = server.send("GET", "/v1/log", "").json();
    assert_eq!((&empty["next_offset"], &empty["first_time"]), (&0.into(), &().into()));
    assert_eq!(empty["checksums"], serde_json::Value::Null);
    server.append_lines("{\"text\":\"a\",\"timestamp\":0}\n{\"text\":\"b\",\"timestamp\":1}");
    let about = server.send("GET", "/v1/log", "").json();
    assert!(about["bytes"].as_u64().is_some_and(|bytes| bytes > 0), "{about}");
    for (name, expected) in [
        ("lowest_offset", "0"),
        ("next_offset", "2"),
        // Nothing was synced, so a power loss may still lose both.
        ("committed_offset", "0"),
        ("first_time", "\"1970-01-01T00:00:00.000000Z\""),
        ("last_time", "\"1970-01-01T00:00:00.000001Z\""),
        ("segments", "1"),
        ("durability", "\"os\""),
        ("checksums", "\"all\""),
        ("damaged", "0"),
        ("role", "\"standalone\""),
        ("max_record_bytes", "4193280"),
        ("refusal", "null"),
    ] {
        assert_eq!(about[name].to_string(), expected, "{name}");
    }
    server.send("GET", "/v1/log?x", "").problem(400, "unknown_parameter");
    server.stop();
}

#[test]
fn segments_below_an_offset_are_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = LogConfig { segment_bytes: 1024, ..LogConfig::default() };
    let server = Server::with_limits(dir.path(), log, defaults());
    for _ in 0..20 {
        server.append_lines(format!("{{\"text\":\"{}\"}}", "x".repeat(500)));
    }
    let response = truncate(&server, JSON, "{\"before\":10}");
    assert_eq!(response.status, 200, "{}", response.text());
    let lowest = response.json()["lowest_offset"].as_u64().expect("an offset");
    assert!((1..=10).contains(&lowest), "{lowest}");
    assert_eq!(server.send("GET", "/v1/log", "").json()["lowest_offset"], lowest);
    server.send("GET", "/v1/records/0", "").problem(410, "offset_out_of_range");
    assert_eq!(truncate(&server, JSON, "{\"before\":0}").json()["lowest_offset"], lowest);
    truncate(&server, JSON, "{\"before\":21}").problem(416, "offset_out_of_range");
    server.stop();
}

#[test]
fn truncation_needs_an_explicit_request() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    for body in
        ["", "{}", "{\"before\":-1}", "{\"before\":\"1\"}", "{\"before\":0,\"force\":true}", "[0]x"]
    {
        truncate(&server, JSON, body).problem(400, "malformed_body");
    }
    for content_type in ["application/x-www-form-urlencoded", "text/plain"] {
        truncate(&server, content_type, "{\"before\":0}").problem(415, "unsupported_media_type");
    }
    server.send("GET", "/v1/log/truncate", "").problem(405, "method_not_allowed");
    server.stop();
}

#[test]
fn a_server_names_the_addresses_at_which_clients_reach_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let serving = Serving::start(&mut serve_command(dir.path()));
    let servers = serving.send("GET", "/v1/servers", "").json();
    let this = &servers["servers"][0];
    assert_eq!(this["http_address"], serving.http.to_string(), "{servers}");
    assert_eq!(this["grpc_address"], serving.grpc.to_string(), "{servers}");
    assert_eq!((&this["id"], &this["is_leader"]), (&"standalone".into(), &true.into()));
    serving.send("GET", "/v1/servers?x", "").problem(400, "unknown_parameter");
    serving.stop(Signal::TERM);

    let flags = ["--advertise-http", "log.example:80", "--advertise-grpc", "log.example:8400"];
    let serving = Serving::start(serve_command(dir.path()).args(flags));
    let servers = serving.send("GET", "/v1/servers", "").json();
    let this = &servers["servers"][0];
    assert_eq!(this["http_address"], "log.example:80", "{servers}");
    assert_eq!(this["grpc_address"], "log.example:8400", "{servers}");
    serving.stop(Signal::TERM);
}

#[test]
fn a_time_is_parsed_as_by_since_and_stays_on_the_callers_clock() {
    let dir = tempfile::tempdir().expect("a directory");
    let serving = Serving::start(&mut serve_command(dir.path()));
    let ask = |query: &str| serving.send("GET", &format!("/v1/time?{query}"), "");

    let span = ask("text=2026-12-19%2010:00:2026-12-20T10:00+02:00&utc_offset=-18000").json();
    assert_eq!(span["since"], "2026-12-19T10:00:00", "{span}");
    assert_eq!(span["until"], "2026-12-20T08:00:00Z", "{span}");

    // These two clocks never show the same date.
    let [east, west] = [50_400, -43_200].map(|offset| {
        let time = ask(&format!("text=yesterday%2022:00&utc_offset={offset}")).json();
        time["since"].as_str().expect("a time").to_owned()
    });
    assert!(east.ends_with("T22:00:00") && west.ends_with("T22:00:00"), "{east} {west}");
    assert!(east > west, "{east} {west}");

    for query in ["text=soon", "text=12", "utc_offset=1h"] {
        assert_eq!(ask(query).status, 400, "{query}");
    }
    serving.stop(Signal::TERM);
}
