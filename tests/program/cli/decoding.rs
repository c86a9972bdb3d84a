//! `read --decode` shows and searches records as JSON, with schemas from a topic, a registry or a file.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, wait};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

/// 4711 in Avro.
const ID_4711: [u8; 2] = [0xCE, 0x49];

/// A line that appends a schema to a registry's topic.
pub(crate) fn schema_line(subject: &str, id: u8, schema: &str) -> String {
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1});
    let value = json!({"subject": subject, "version": 1, "id": id, "schema": schema});
    format!("{}\n", json!({"key": key.to_string(), "text": value.to_string()}))
}

/// Bytes after the id of a schema, in base64.
pub(crate) fn framed(id: u8, payload: &[u8]) -> String {
    STANDARD.encode([&[0, 0, 0, 0, id], payload].concat())
}

pub(crate) fn append(place: &Place, log: &str, lines: &str, to: &str) {
    place.run_with(&format!("--log {log} append --format json{to}"), lines.as_bytes()).success();
}

pub(crate) fn order_line(key: u8, schema_id: u8, payload: &[u8]) -> String {
    format!(
        "{}\n",
        json!({"key": {"value": framed(2, &[2, key])}, "value": framed(schema_id, payload)})
    )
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
        for source in ["--log", "--topic"] {
            let output = place.run(&format!("read {source} orders --decode{to}"));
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
fn searches_match_what_is_shown() {
    in_both_modes(|place, to| {
        fill(place, to);
        let read = |flags: &str| place.run(&format!("read {flags}{to}")).success();
        assert_eq!(read("--log orders --grep 4711"), "");
        for source in ["--log orders --decode", "--topic orders --decode"] {
            assert_eq!(read(&format!("{source} --grep 4711 -n 1")), "{\"id\":4711}\n");
            for key in ["--key a", "--key \"a\"", "--key-hex 00000000020261"] {
                assert_eq!(read(&format!("{source} {key}")), "{\"id\":1}\n{\"id\":3}\n");
            }
            assert_eq!(read(&format!("{source} --latest --key a")), "{\"id\":3}\n");
            assert_eq!(read(&format!("{source} --latest --grep :1}}")), "");
        }
        let next = || read("--log orders --decode --cursor c --grep 4711|3} -n 1");
        assert_eq!([next(), next(), next()], ["{\"id\":4711}\n", "{\"id\":3}\n", ""]);
    });
}

#[test]
fn a_decoded_export_imports_the_stored_bytes() {
    let place = Place::new();
    fill(&place, "");
    let export = place.run("--log orders read --decode --format json").success();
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
    assert_eq!(stored("copy"), stored("orders"));
}

#[test]
fn a_tailing_reader_learns_new_schemas() {
    in_both_modes(|place, to| {
        fill(place, to);
        let mut reader = place.start(&format!("--log orders read --decode -o 7 -f -n 2{to}"));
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
    let lines = |values: &[&[u8]]| {
        String::from_iter(
            values.iter().map(|it| format!("{}\n", json!({"value": STANDARD.encode(it)}))),
        )
    };
    place.write("order.avsc", &format!("\u{feff}{ORDER}\r\n"), 0o644);
    append(&place, "@default", &(lines(&[&ID_4711]) + "{\"key\":\"k\",\"value\":null}\n"), "");
    assert_eq!(place.run("read --schema order.avsc").success(), "{\"id\":4711}\n\n");

    append(&place, "@default", &lines(&[&[10, 2, 8, 7], &[]]), "");
    place.write("money.proto", "syntax = 'proto3'; message Money { int32 cents = 1; }", 0o644);
    let shop = "syntax = 'proto3'; package shop; import 'money.proto';
                message Other {} message Order { Money net_total = 1; }";
    place.write("shop.proto", shop, 0o644);
    for name in ["Order", "shop.Order"] {
        let read = place.run(&format!("read -o 2 --schema shop.proto --message {name}"));
        assert_eq!(read.success(), "{\"net_total\":{\"cents\":7}}\n{}\n");
    }
    assert_fails(place.run("read --schema shop.proto"), 2, "shop.Other, shop.Order");
    place.write("bad.proto", "syntax = 'proto3';\nmessage {", 0o644);
    assert_fails(place.run("read --schema bad.proto"), 2, "bad.proto:2:9");
    place.write("order.txt", ORDER, 0o644);
    assert_fails(place.run("read --schema order.txt"), 2, "takes an .avsc");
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
                "/api/schemas/ids/1" => {
                    (200, json!({"schema": "\"Order\"", "references": [reference]}))
                }
                "/api/subjects/a%2Fb/versions/3?deleted=true" => (200, json!({"schema": ORDER})),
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
fn a_registry_is_asked_once_for_each_id() {
    in_both_modes(|place, to| {
        fill(place, to);
        place.write("password", "open-sesame\n", 0o600);
        let (address, asked) = registry();
        let login = "--schema-registry-user ann --schema-registry-password-file password";
        let read =
            |flags: &str| place.run(&format!("read --topic orders --schema-registry {flags}{to}"));
        let found = read(&format!("http://{address}/api/ {login} --grep 4711"));
        assert!(found.stderr.contains("schema 9 isn't in the schema registry"), "{}", found.stderr);
        assert_eq!(found.success(), "{\"id\":4711}\n");
        // The ids 1, 2 and 9, and the reference.
        assert_eq!(asked.try_iter().count(), 4);

        assert_fails(read(&format!("http://{address}/api")), 1, "has denied access");
        assert_fails(read(&format!("http://{address} {login}")), 1, "without a schema");
        assert_fails(read(&format!("http://ann:open-sesame@{address}")), 2, "can't have a login");
    });
}

#[test]
fn a_registry_that_hangs_up_is_an_error_and_moves_no_cursor() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a valid result");
    let flag =
        format!("--schema-registry http://{}", listener.local_addr().expect("a valid result"));
    thread::spawn(move || listener.incoming().for_each(drop));
    let place = Place::new();
    fill(&place, "");
    for source in ["--topic orders", "--log orders --latest", "--log orders --cursor c"] {
        assert_fails(place.run(&format!("read {source} {flag}")), 1, "can't be reached");
    }
    assert_eq!(place.run("read --log orders --cursor c --decode -n 1").success(), "{\"id\":1}\n");
}
