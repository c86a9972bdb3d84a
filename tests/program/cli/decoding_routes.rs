//! The parameter `decode` gives the records of `read --decode`, on every route and within a search's budgets.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cli::decoding::{PAYMENT, append, fill, framed, order_line, schema_line, value_lines};
use crate::cli::http::call;
use crate::cli::support::Place;
use crate::serving::Serving;

fn get(server: &Serving, path: &str) -> Value {
    call(server.http, &format!("GET /v1/{path}"), &[], "", 200)
}

/// The records of a response in NDJSON or server-sent events.
fn streamed(server: &Serving, path: &str, media_type: &str) -> Value {
    parsed(&response(server, path, media_type))
}

fn response(server: &Serving, path: &str, media_type: &str) -> String {
    let mut stream = TcpStream::connect(server.http).expect("a valid result");
    write!(stream, "GET /v1/{path} HTTP/1.0\r\nHost: localhost\r\nAccept: {media_type}\r\n\r\n")
        .expect("a valid result");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("a valid result");
    text
}

fn parsed(text: &str) -> Value {
    let lines = text.lines().map(|line| line.trim_start_matches("data: "));
    let objects = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    objects.filter(|object| object.get("offset").is_some()).collect()
}

#[test]
fn each_route_decodes_and_searches_like_the_command() {
    let place = Place::new();
    fill(&place, "");
    let server = place.serve();
    let read =
        |flags: &str| parsed(&place.run(&format!("read --decode --format json {flags}")).stdout);
    for (query, flags, n_records) in
        [("", "", 8), ("&grep=4711", " --grep 4711", 1), ("&key=a", " -k a", 2)]
    {
        let of_log = read(&format!("--log orders~0{flags}"));
        assert_eq!(of_log.as_array().expect("a valid result").len(), n_records);
        let path = format!("logs/orders/records?offset=0:8&decode=true{query}");
        assert_eq!(get(&server, &path)["records"], of_log);
        assert_eq!(streamed(&server, &path, "application/x-ndjson"), of_log);
        assert_eq!(streamed(&server, &path, "text/event-stream"), of_log);
        let of_topic = read(&format!("--topic orders{flags}"));
        let path = format!("topics/orders/records?decode=true{query}");
        assert_eq!(get(&server, &path)["records"], of_topic);
        assert_eq!(streamed(&server, &path, "application/x-ndjson"), of_topic);
    }
    assert_eq!(get(&server, "logs/orders/records/1?decode=true"), read("--log orders~0")[1]);
    assert_eq!(
        get(&server, "logs/orders/records/1?decode=text")["decoded"]["value"],
        r#"{"id":4711}"#
    );
    assert_eq!(get(&server, "logs/orders/records/1").get("decoded"), None);
    assert_eq!(get(&server, "logs/orders/records?grep=4711")["records"], json!([]));
    call(server.http, "GET /v1/logs/orders/records?decode=yes", &[], "", 400);
}

#[test]
fn a_search_counts_each_record_that_it_could_not_decode_once() {
    let place = Place::new();
    fill(&place, "");
    append(&place, "orders~1", &[9, 1, 9, 1, 9].map(|id| order_line(b'z', id, &[2])).concat(), "");
    let notes = place.run("read --log orders~0 -o 6 --decode --grep none").stderr;
    assert!(notes.contains("1 record couldn't be decoded"), "{notes}");
    let server = place.serve();
    let of_log = "logs/orders/records?offset=0:8&decode=true&grep=none";
    for media_type in ["application/json", "application/x-ndjson", "text/event-stream"] {
        assert!(
            response(&server, of_log, media_type).contains(r#""undecoded":3}"#),
            "{media_type}"
        );
    }
    let of_topic =
        response(&server, "topics/orders/records?decode=true&grep=none", "application/x-ndjson");
    assert!(of_topic.contains(r#""undecoded":6}"#), "{of_topic}");
    assert_eq!(get(&server, "logs/orders/records?decode=true&key=none").get("undecoded"), None);

    for (route, parameter, field, expected) in
        [("logs", "offset", "next_offset", 3), ("topics", "resume", "resume", 6)]
    {
        for size in ["limit=1", "limit=2", "max_bytes=20"] {
            let path = format!("{route}/orders/records?decode=true&grep=id&{size}");
            let pages = std::iter::successors(Some(get(&server, &path)), |page| {
                let next = page[field].to_string().replace('"', "");
                (page["more"] == true).then(|| get(&server, &format!("{path}&{parameter}={next}")))
            });
            assert_eq!(
                pages.filter_map(|page| page["undecoded"].as_u64()).sum::<u64>(),
                expected,
                "{path}"
            );
        }
    }
}

#[test]
fn a_search_sees_protobufs_defaults_and_they_are_printed_on_request() {
    let place = Place::new();
    place.run("topics create _schemas").success();
    append(&place, "_schemas", &schema_line("any", 1, PAYMENT), "");
    append(
        &place,
        "@default",
        &value_lines(&[b"\0\0\0\0\x01\0\x10\x01", b"\0\0\0\0\x01\0\x08\x07"]),
        "",
    );
    let server = place.serve();
    for (flags, query, expected) in [
        ("--decode --grep CASH", "decode=true&grep=CASH", json!({"id": 7})),
        ("--decode --grep 7.$", "decode=true&grep=7.$", json!({"id": 7})),
        (
            "--print-defaults -o 1",
            "print_defaults=true&offset=1",
            json!({"id": 7, "method": "CASH"}),
        ),
    ] {
        assert_eq!(place.run(&format!("read {flags}")).success(), format!("{expected}\n"));
        assert_eq!(
            get(&server, &format!("records?{query}"))["records"][0]["decoded"]["value"],
            expected
        );
    }
}

#[test]
fn the_server_follows_its_topic_of_schemas() {
    let place = Place::new();
    let server = place.serve();
    let to = &format!(" --server {}", server.grpc);
    append(&place, "@default", &order_line(b'a', 1, &[1]), to);
    let value = || get(&server, "records/0?decode=true")["decoded"]["value"].clone();
    for (schema, expected) in [("\"boolean\"", json!(true)), ("\"int\"", json!(-1))] {
        assert_eq!(value(), Value::Null);
        place.run(&format!("topics create _schemas{to}")).success();
        append(&place, "_schemas", &schema_line("other", 5, "\"null\""), to);
        assert_eq!(value(), Value::Null);
        append(&place, "_schemas", &schema_line("any", 1, schema), to);
        assert_eq!(value(), expected);
        place.run(&format!("topics delete _schemas --yes{to}")).success();
    }
}

#[test]
fn records_stay_readable_while_the_topic_of_schemas_is_not() {
    let place = Place::new();
    fill(&place, "");
    let folders = std::fs::read_dir(place.log().join("logs")).expect("a directory");
    let mut folders = folders.map(|entry| entry.expect("an entry").path());
    let schemas = folders.find(|path| path.to_string_lossy().contains("_schemas@"));
    std::fs::remove_file(schemas.expect("a folder").join("0.store")).expect("removed");
    let server = place.serve();
    let record = get(&server, "logs/orders/records/1?decode=true");
    assert_eq!(record["value"], framed(1, &[0xCE, 0x49]));
    let cause = "schema 1 is unknown, since the topic _schemas can't be read now";
    assert_eq!(record["decoded"]["value_error"], cause);
}

#[test]
fn decoded_json_counts_towards_the_size_of_a_page() {
    let place = Place::new();
    place.run("topics create _schemas").success();
    let symbol = "x".repeat(500_000);
    let schema = json!({"type": "enum", "name": "E", "symbols": [symbol]});
    append(&place, "_schemas", &schema_line("any", 1, &schema.to_string()), "");
    append(
        &place,
        "@default",
        &format!("{}\n", json!({"value": framed(1, &[0])})).repeat(2000),
        "",
    );
    let server = place.serve();
    for query in ["", "&grep=x"] {
        let page = get(&server, &format!("records?decode=true{query}"));
        let n_records = page["records"].as_array().expect("a valid result").len();
        assert!((1..=16).contains(&n_records) && page["next_offset"] == n_records, "{n_records}");
    }
    // All records together have a gigabyte of JSON.
    assert!(server.peak_bytes() < 300 << 20, "{}", server.peak_bytes());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn dense_schemas_take_a_server_little_memory() {
    let fields = |n: u32| String::from_iter((1..n).map(|n| format!("optional bool f{n}={n};")));
    let long_name = "a . ".repeat(20_000);
    let schemas = [
        ("PROTOBUF", String::from_iter((0..230_000).map(|n| format!("message M{n}{{}}")))),
        ("PROTOBUF", format!("extend {long_name}A {{ {} }}", fields(18_000))),
        // A descriptor with a million empty messages.
        ("PROTOBUF", STANDARD.encode([34, 0].repeat(1_400_000))),
        ("AVRO", format!("[{}0]", r#"{"":0},"#.repeat(400_000))),
        // This one is within the limit.
        ("PROTOBUF", format!("message M {{ {} }}", fields(18_000))),
    ];
    let place = Place::new();
    place.run("topics create _schemas --max-record-bytes 8MiB").success();
    for (id, (kind, schema)) in (1..).zip(schemas) {
        let key = json!({"keytype": "SCHEMA", "subject": "any", "version": id});
        let value = json!({"id": id, "schemaType": kind, "schema": schema});
        let words = format!("--log _schemas append --format raw --key {key}");
        place.run_with(&words, value.to_string().as_bytes()).success();
        append(&place, "@default", &value_lines(&[&[0, 0, 0, 0, id, 0]]), "");
    }
    let server = place.serve();
    for offset in 0..4 {
        let decoded = get(&server, &format!("records/{offset}?decode=true"))["decoded"].to_string();
        assert!(decoded.contains("parsing it could take over"), "{offset}: {decoded}");
    }
    assert_eq!(get(&server, "records/4?decode=true")["decoded"]["value"], json!({}));
    assert!(server.peak_bytes() < 250 << 20, "{}", server.peak_bytes());
}
