//! `read --decode` shows and searches records as JSON, with schemas from a topic, a registry or a file.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::partial_reads::assert_incomplete;
use crate::cli::support::{Place, alone, wait};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

pub(crate) const PAYMENT: &str = "syntax = 'proto3'; enum Method { CASH = 0; CARD = 1; }
    message Payment { int32 id = 1; Method method = 2; } message Refund { int32 cents = 1; }";

/// 4711 in Avro.
const ID_4711: [u8; 2] = [0xCE, 0x49];

/// A line that appends a schema to a registry's topic.
pub(crate) fn schema_line(subject: &str, id: u8, schema: &str) -> String {
    let kind = if schema.starts_with("syntax") { "PROTOBUF" } else { "AVRO" };
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1});
    let value =
        json!({"subject": subject, "version": 1, "id": id, "schemaType": kind, "schema": schema});
    format!("{}\n", json!({"key": key.to_string(), "text": value.to_string()}))
}

/// Bytes after the id of a schema, in base64.
pub(crate) fn framed(id: u8, payload: &[u8]) -> String {
    STANDARD.encode([&[0, 0, 0, 0, id], payload].concat())
}

pub(crate) fn append(place: &Place, log: &str, lines: &str, to: &str) {
    place
        .run_with(&format!("--log {} append --format json{to}", alone(log)), lines.as_bytes())
        .success();
}

pub(crate) fn order_line(key: u8, schema_id: u8, payload: &[u8]) -> String {
    format!(
        "{}\n",
        json!({"key": {"value": framed(2, &[2, key])}, "value": framed(schema_id, payload)})
    )
}

/// Lines that append these values.
pub(crate) fn value_lines(values: &[&[u8]]) -> String {
    values.iter().map(|it| format!("{}\n", json!({"value": STANDARD.encode(it)}))).collect()
}

/// Creates the topic `orders`: three orders, of which the last replaces the first, and records that aren't orders.
pub(crate) fn fill(place: &Place, to: &str) {
    place.run(&format!("topics create _schemas{to}")).success();
    place.run(&format!("topics create orders --partitions 2{to}")).success();
    let schemas =
        [schema_line("orders-value", 1, ORDER), schema_line("orders-key", 2, "\"string\"")]
            .concat();
    append(place, "_schemas", &schemas, to);
    let lines = [
        order_line(b'a', 1, &[2]),
        order_line(b'b', 1, &ID_4711),
        "{\"text\":\"plain\"}\n{\"key\":\"gone\",\"value\":null}\n".to_owned(),
        order_line(b'c', 9, b"x"),
        order_line(b'd', 9, b"y"),
        order_line(b'e', 1, &[2, 2]),
        order_line(b'a', 1, &[6]),
    ];
    append(place, "orders", &lines.concat(), to);
}

#[test]
fn every_record_is_shown_as_json_or_as_its_bytes() {
    in_both_modes(|place, to| {
        fill(place, to);
        for source in ["--log orders~0", "--topic orders"] {
            let output = place.run(&format!("read {source} --decode{to}"));
            let notes =
                Vec::from_iter(output.stderr.lines().filter(|it| it.contains("stays bytes")));
            let [unknown, broken] = notes[..] else { panic!("{notes:?}") };
            assert!(
                unknown.contains("offset 4") && unknown.contains("9 isn't in the topic _schemas")
            );
            assert!(broken.contains("offset 6") && broken.contains("covers only 1 of its bytes"));
            assert!(output.stderr.contains("3 records couldn't be decoded"), "{}", output.stderr);
            let bytes = "\0\0\0\0\tx\n\0\0\0\0\ty\n\0\0\0\0\x01\x02\x02";
            let expected =
                format!("{{\"id\":1}}\n{{\"id\":4711}}\nplain\n\n{bytes}\n{{\"id\":3}}\n");
            assert_eq!(output.success(), expected);
        }
        let first =
            place.run(&format!("read --topic orders --decode -n 1 --format %p|%k|%v|%s|%b{to}"));
        assert_eq!(first.success(), "0|\"a\"|{\"id\":1}|6|AAAAAAEC\n");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn searches_match_what_is_shown() {
    in_both_modes(|place, to| {
        fill(place, to);
        let read = |flags: &str| place.run(&format!("read {flags}{to}")).success();
        assert_eq!(read("--log orders~0 --grep 4711 --no-decode"), "");
        for source in ["--log orders~0 --decode", "--topic orders --decode"] {
            assert_eq!(read(&format!("{source} --grep 4711 -n 1")), "{\"id\":4711}\n");
            for key in ["--key a", "--key \"a\"", "--key-hex 00000000020261"] {
                assert_eq!(read(&format!("{source} {key}")), "{\"id\":1}\n{\"id\":3}\n");
            }
            assert_eq!(read(&format!("{source} --latest --key a")), "{\"id\":3}\n");
            let replaced = place.run(&format!("read {source} --latest --grep :1}}{to}"));
            assert_incomplete(replaced, "", "3 records");
        }
        let next = || {
            place
                .run(&format!("read --log orders~0 --decode --cursor c --grep 4711|3}} -n 1{to}"))
                .stdout
        };
        assert_eq!([next(), next(), next()], ["{\"id\":4711}\n", "{\"id\":3}\n", ""]);
    });
}

#[test]
fn a_decoded_export_imports_the_stored_bytes() {
    let place = Place::new();
    fill(&place, "");
    let export = place.run("--log orders~0 read --decode --format json").success();
    let lines = Vec::from_iter(
        export.lines().map(|it| serde_json::from_str::<Value>(it).expect("a valid result")),
    );
    let schema = json!({"id": 1, "type": "AVRO", "subject": "orders-value", "version": 1});
    assert_eq!(lines[1]["decoded"]["value"], json!({"id": 4711}));
    assert_eq!(lines[1]["decoded"]["value_schema"], schema);
    assert_eq!(lines[1]["decoded"]["key"], "b");
    assert_eq!(lines[2].get("decoded"), None);
    assert_eq!(lines[5]["decoded"]["value_error"], "schema 9 isn't in the topic _schemas");
    place.run("logs create copy").success();
    append(&place, "copy", &export, "");
    let stored = |log: &str| place.run(&format!("--log {log} read --format json")).success();
    assert_eq!(stored("copy"), stored("orders~0"));
}

#[test]
fn a_tailing_reader_learns_new_schemas() {
    in_both_modes(|place, to| {
        fill(place, to);
        let mut reader = place.start(&format!("--log orders~0 read --decode -o 7 -f -n 2{to}"));
        let mut lines = BufReader::new(reader.stdout.take().expect("a valid result")).lines();
        assert_eq!(lines.next().expect("a valid result").expect("a valid result"), "{\"id\":3}");
        append(place, "_schemas", &schema_line("other", 3, "\"boolean\""), to);
        append(place, "orders", &order_line(b'f', 3, &[1]), to);
        assert_eq!(lines.next().expect("a valid result").expect("a valid result"), "true");
        assert!(wait(&mut reader).success());
    });
}

#[test]
fn the_topic_of_schemas_may_have_another_name() {
    in_both_modes(|place, to| {
        append(place, "@default", &order_line(b'a', 1, &[2]), to);
        assert_fails(place.run(&format!("read --decode{to}")), 0, "there is no topic _schemas");
        let read = || place.run(&format!("read --schemas-topic mine{to}"));
        assert_fails(read(), 5, "can't read the schemas in mine");
        place.run(&format!("topics create mine{to}")).success();
        append(place, "mine", &schema_line("any", 1, ORDER), to);
        assert_eq!(read().success(), "{\"id\":1}\n");
    });
}

#[test]
fn a_file_has_the_schema_of_values_without_an_id() {
    let place = Place::new();
    place.write("order.avsc", &format!("\u{feff}{ORDER}\r\n"), 0o644);
    append(
        &place,
        "@default",
        &(value_lines(&[&ID_4711]) + "{\"key\":\"k\",\"value\":null}\n"),
        "",
    );
    assert_eq!(place.run("read --schema order.avsc").success(), "{\"id\":4711}\n\n");

    append(&place, "@default", &value_lines(&[&[10, 2, 8, 7], &[]]), "");
    place.write("money.proto", "syntax = 'proto3'; message Money { int32 cents = 1; }", 0o644);
    let shop = "syntax = 'proto3'; package shop; import 'money.proto';
                message Other {} message Order { Money net_total = 1; }";
    place.write("shop.proto", shop, 0o644);
    for name in ["Order", "shop.Order"] {
        let read = place.run(&format!("read -o 2 --schema shop.proto --message {name}"));
        assert_eq!(read.success(), "{\"net_total\":{\"cents\":7}}\n{}\n");
    }
    assert_fails(place.run("read --schema shop.proto"), 2, "shop.Order, shop.Other");
    place.write("bad.proto", "syntax = 'proto3';\nmessage {", 0o644);
    assert_fails(place.run("read --schema bad.proto"), 2, "bad.proto:2:9");
    place.write("order.txt", ORDER, 0o644);
    assert_fails(place.run("read --schema order.txt"), 2, "takes an .avsc");
}

#[test]
fn a_type_may_be_defined_in_another_file() {
    let place = Place::new();
    append(&place, "@default", &value_lines(&[&ID_4711, &[10, 2, 8, 7]]), "");
    std::fs::create_dir_all(place.log().with_file_name("all").join("common")).expect("a folder");
    let sale = r#"{"type":"record","name":"shop.Sale","fields":[{"name":"order","type":"Order"}]}"#;
    place.write("all/sale.avsc", sale, 0o644);
    place.write("all/common/order.avsc", ORDER, 0o644);
    let read = |flags: &str| place.run(&format!("read -n 1 --schema {flags}"));
    let assert_sale =
        |flags: &str| assert_eq!(read(flags).success(), "{\"order\":{\"id\":4711}}\n");
    assert_fails(read("all/sale.avsc"), 2, "`Order` isn't defined");
    assert_sale("all");
    assert_sale("all/common/order.avsc --schema all/sale.avsc");
    assert_eq!(read("all --message Order").success(), "{\"id\":4711}\n");

    place.write("all/other.avsc", &sale.replace("Sale", "Other"), 0o644);
    assert_fails(read("all"), 2, "shop.Other, shop.Sale");
    place.write("all/copy.avsc", ORDER, 0o644);
    place.write("all/broken.avsc", "{", 0o644);
    assert_sale("all --message Sale");
    assert_sale("all --schema all/sale.avsc");
    place.write("all/copy.avsc", &ORDER.replace("id", "cents"), 0o644);
    assert_fails(read("all --message Sale"), 2, "define `Order`");
    assert_sale("all --message Sale --schema all/common/order.avsc");

    place.write(
        "all/common/money.proto",
        "syntax = 'proto3'; message Money { int32 cents = 1; }",
        0o644,
    );
    place.write(
        "a.proto",
        "syntax = 'proto3'; import 'money.proto'; message A { Money net = 1; }",
        0o644,
    );
    assert_fails(read("a.proto"), 2, "the import money.proto is missing");
    assert_fails(read("all"), 2, "different types");
    for other in ["all", "all/common", "all/common/money.proto"] {
        assert_eq!(
            read(&format!("{other} --schema a.proto -o 1")).success(),
            "{\"net\":{\"cents\":7}}\n"
        );
    }
}

#[test]
fn a_file_can_override_the_id() {
    let place = Place::new();
    let values: [&[u8]; 3] =
        [b"\0\0\0\0\x07\x02", b"\0\0\0\0\x08\0\x08\x01", b"\0\0\0\0\x08\x02\x02\x08\x05"];
    append(&place, "@default", &value_lines(&values), "");
    place.write("order.avsc", ORDER, 0o644);
    place.write("payment.proto", PAYMENT, 0o644);
    assert_fails(place.run("read -n 1 --schema order.avsc"), 0, "schema 7 is unknown");
    let read = |flags: &str| place.run(&format!("read --schema-overrides-id --schema {flags}"));
    assert_eq!(read("order.avsc -n 1").success(), "{\"id\":1}\n");
    assert_eq!(read("payment.proto -o 1").success(), "{\"id\":1}\n{\"cents\":5}\n");
    assert_fails(read("payment.proto -o 2 --message Payment"), 0, "name Refund, not Payment");

    // A file also stands in for an unknown id in a header, whose indexes still count.
    let header = json!({"name": "__value_schema_id", "value": framed(8, &[2, 2])});
    let refund = json!({"headers": [header], "value": STANDARD.encode([8, 5])});
    append(&place, "@default", &format!("{refund}\n"), "");
    assert_fails(place.run("read -o 3 --schema payment.proto --message Payment"), 0, "name Refund");
}

/// Starts a registry below the path `/api`, for the user `ann`. Also returns the paths that it is asked for.
fn registry() -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a valid result");
    let address = listener.local_addr().expect("a valid result");
    let (paths, asked) = channel();
    let login = format!("authorization: Basic {}", STANDARD.encode("ann:open-sesame"));
    let reference = json!({"name": "Order", "subject": "a/b", "version": 3});
    thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head[0].split(' ').nth(1).expect("a valid result");
            let (status, body) = match path {
                _ if !head.contains(&login) => (401, json!({"error_code": 401})),
                "/api/schemas/ids/1?subject=orders-value"
                | "/api/schemas/guids/01010101-0101-0101-0101-010101010101" => {
                    (200, json!({"schema": "\"Order\"", "references": [reference]}))
                }
                // The orders are in another context than the default one, which has these ids.
                "/api/schemas/ids/1" | "/api/schemas/ids/3" | "/api/schemas/ids/4"
                | "/api/schemas/ids/5"
                // The registry lists no subjects for this one.
                | "/api/schemas/ids/6" => (200, json!({"schema": "\"long\""})),
                "/api/subjects/%3A%2Eshop%3Aa%2Fb/versions/3?deleted=true" => {
                    (200, json!({"schema": ORDER}))
                }
                _ if path.contains("/1/versions?subject=orders-value") => {
                    (200, json!([{"subject": ":.shop:orders-value"}]))
                }
                _ if path.ends_with("0101/ids") => (200, json!([{"context": ".shop"}])),
                _ if path.contains("/3/versions") => (200, json!([{"subject": "orders-key"}])),
                _ if path.contains("/4/versions") => (200, json!([{"subject": "other-key"}])),
                _ if path.contains("/5/versions") => (200, json!([{"subject": "shop.Key"}])),
                _ if path.starts_with("/api/") => (404, json!({"error_code": 40403})),
                _ => (404, json!("no such page")),
            };
            paths.send(path.to_owned()).expect("a valid result");
            write!(stream, "HTTP/1.0 {status} -\r\n\r\n{body}").expect("a valid result");
        }
    });
    (address, asked)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_registry_is_asked_in_the_topics_context_and_not_for_each_record() {
    in_both_modes(|place, to| {
        fill(place, to);
        place.write("password", "open-sesame\n", 0o600);
        let (address, asked) = registry();
        let login = "--schema-registry-user ann --schema-registry-password-file password";
        let read =
            |flags: &str| place.run(&format!("read --topic orders --schema-registry {flags}{to}"));
        let found = read(&format!("http://{address}/api/ {login} --grep 4711"));
        assert!(found.stderr.contains("schema 9 isn't in the schema registry"), "{}", found.stderr);
        assert_incomplete(found, "{\"id\":4711}\n", "couldn't be decoded");
        // Id 1 with its context and its reference, and the unknown ids 2 and 9 with and without the subject.
        assert_eq!(asked.try_iter().count(), 7);

        assert_fails(read(&format!("http://{address}/api")), 1, "has denied access");
        assert_fails(read(&format!("http://{address} {login}")), 1, "without a schema");
        assert_fails(read(&format!("http://ann:open-sesame@{address}")), 2, "can't have a login");
    });
}

#[test]
fn numbers_as_keys_cause_few_requests_and_few_notes() {
    let place = Place::new();
    place.run("topics create orders").success();
    place.write("password", "open-sesame\n", 0o600);
    let key = |id: u64| json!({"value": STANDARD.encode((id << 24 | 0x80_80_01).to_be_bytes())});
    let lines = (3..1003).map(|id| format!("{}\n", json!({"key": key(id), "text": "x"})));
    let header = json!({"name": "__value_schema_id", "value": STANDARD.encode([1; 17])});
    let last = json!({"headers": [header], "value": STANDARD.encode(ID_4711)});
    append(&place, "orders", &format!("{}{last}\n", String::from_iter(lines)), "");
    let (address, asked) = registry();
    let output = place.run(&format!(
        "read --topic orders --format json --schema-registry http://{address}/api \
         --schema-registry-user ann --schema-registry-password-file password"
    ));
    assert_eq!(output.stderr.matches("Java's Long").count(), 2, "{}", output.stderr);
    let text = output.success();
    assert_eq!(text.matches(r#""key":8192"#).count(), 3);
    assert_eq!(text.matches("key_warning").count(), 2);
    assert_eq!(text.matches("key_error").count(), 997);
    assert!(text.contains(r#""value":{"id":4711}"#));
    assert!(asked.try_iter().count() < 100);
}

#[test]
fn a_registry_that_hangs_up_is_an_error_and_moves_no_cursor() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a valid result");
    let flag = format!(
        "--retry-for 0s --schema-registry http://{}",
        listener.local_addr().expect("a valid result")
    );
    thread::spawn(move || listener.incoming().for_each(drop));
    let place = Place::new();
    fill(&place, "");
    for source in ["--topic orders", "--log orders~0 --latest", "--log orders~0 --cursor c"] {
        assert_fails(place.run(&format!("read {source} {flag}")), 1, "can't be reached");
    }
    assert_eq!(place.run("read --log orders~0 --cursor c --decode -n 1").success(), "{\"id\":1}\n");
}

/// Starts a registry that sends these responses and then always a schema. Also returns the time of each request.
fn failing_registry(failures: &'static [&'static str]) -> (SocketAddr, Receiver<Instant>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let (times, asked) = channel();
    let schema = format!("HTTP/1.0 200 -\r\n\r\n{}", json!({"schema": ORDER}));
    thread::spawn(move || {
        // After a broken connection, the client checks whether the port expects TLS. That is no request.
        let is_request = |stream: &TcpStream| {
            let mut first = [0];
            stream.peek(&mut first).is_ok() && first == *b"G"
        };
        let requests = listener.incoming().map(Result::unwrap).filter(is_request);
        for (n_earlier, mut stream) in requests.enumerate() {
            let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
            lines.find(String::is_empty).expect("a whole request");
            times.send(Instant::now()).expect("the test is running");
            let response = failures.get(n_earlier).copied().unwrap_or(&schema);
            stream.write_all(response.as_bytes()).expect("sent");
        }
    });
    (address, asked)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_outage_or_a_rate_limit_of_a_registry_is_waited_out_within_a_bound() {
    let place = Place::new();
    append(&place, "@default", &value_lines(&[b"\0\0\0\0\x01\x02"]), "");
    let read = |failures: &'static [&'static str], flags: &str| {
        let (address, asked) = failing_registry(failures);
        let output = place.run(&format!("read --schema-registry http://{address}{flags}"));
        (output, Vec::from_iter(asked.try_iter()))
    };
    let (output, times) =
        read(&["HTTP/1.0 429 -\r\nRetry-After: 1\r\n\r\n", "", "HTTP/1.0 503 -\r\n\r\n"], "");
    assert_eq!(output.stderr.matches("retrying").count(), 1, "{}", output.stderr);
    assert_eq!(output.success(), "{\"id\":1}\n");
    assert!(times[1] - times[0] >= Duration::from_secs(1));

    let (output, _) = read(&["HTTP/1.0 500 -\r\n\r\n"; 100], " --retry-for 500ms");
    assert!(!output.stderr.contains("no effect"), "{}", output.stderr);
    assert_fails(output, 1, "is unavailable (500");
    let (output, _) = read(&["HTTP/1.0 429 -\r\nRetry-After: 3600\r\n\r\n"], "");
    assert_fails(output, 1, "is unavailable (429");
    let (output, _) = read(&["HTTP/1.0 401 -\r\n\r\n"], "");
    assert_fails(output, 1, "has denied access");
}

#[test]
fn an_inverted_pattern_sees_the_defaults_of_protobuf() {
    let place = Place::new();
    for topic in ["_schemas", "payments"] {
        place.run(&format!("topics create {topic}")).success();
    }
    append(&place, "_schemas", &schema_line("payments-value", 1, PAYMENT), "");
    // The first payment has the default method, which isn't printed.
    let payments = value_lines(&[b"\0\0\0\0\x01\0\x08\x01", b"\0\0\0\0\x01\0\x08\x02\x10\x01"]);
    append(&place, "payments", &payments, "");
    for (method, offsets) in [("CASH", "1\n"), ("CARD", "0\n")] {
        let words =
            format!("read --topic payments --decode --format %o --invert-match -g {method}");
        assert_eq!(place.run(&words).success(), offsets);
    }
}
