//! The stored cluster of each release starts without one of its nodes. The others remember that node with its old
//! protocol, or with none, which must hold nothing back.

use std::fs;
use std::ops::RangeInclusive;

use rustix::process::Signal;
use serde_json::Value;

use super::directories::{NAMES, assert_responds_as_released, copy_of, data, serve, until, verify};
use super::format_7::assert_shows;
use super::server::call;
use crate::kafka::{Connection, Fields, api};
use crate::servers::own_address;
use crate::serving::Serving;

/// The keys of the Kafka APIs that a server offers, with their versions.
fn offered(server: &Serving) -> Vec<(i16, RangeInclusive<i16>)> {
    let mut connection = Connection::to(&server.kafka.expect("a listener").to_string());
    let mut response = connection.call(api::API_VERSIONS, 0, &Fields::default());
    assert_eq!(response.outcome(), Ok(()));
    response.array(|api| (api.i16(), api.i16()..=api.i16()))
}

/// Repeats a request until the response has this field.
fn until_has(server: &Serving, request: &str, body: &str, (field, value): (&str, Value)) {
    let headers =
        "Accept: application/json\r\nContent-Type: application/json\r\nIdempotency-Key: once\r\n";
    until(request, || {
        let found = call(server.http, request, headers, body);
        let document: Value = serde_json::from_str(&found).unwrap_or_default();
        if document[field] == value { Ok(()) } else { Err(found) }
    });
}

#[test]
fn two_nodes_of_each_release_have_all_features_and_the_third_catches_up() {
    let empty = tempfile::tempdir().expect("a directory");
    let all_apis = offered(&serve(empty.path(), ""));
    let names = fs::read_dir(data("")).expect("a directory");
    let names =
        names.map(|entry| entry.expect("an entry").file_name().into_string().expect("text"));
    let releases = Vec::from_iter(names.filter(|name| name.starts_with("0.")));
    assert!(releases.len() >= 9, "{releases:?}");

    for release in releases {
        println!("the cluster of {release}");
        let cluster = copy_of(&format!("{release}/cluster"));
        let dirs = NAMES.map(|name| cluster.path().join(name));
        let peers = NAMES.map(|name| format!("{name}={}", own_address())).join(",");
        let start = |number: usize| {
            serve(&dirs[number], &format!("--node-name {} --initial-nodes {peers}", NAMES[number]))
        };
        let [a, b] = [0, 1].map(start);
        let responses = format!("{release}/cluster.json");
        if data(&responses).exists() {
            assert_responds_as_released(&a, &responses);
        }

        assert_shows(&a, "topics create table --compact --retry-for 1m", &["table"]);
        let record = r#"{"records": [{"key": "k", "text": "new"}]}"#;
        until_has(&b, "POST /v1/logs/table/records", record, ("first_offset", 0.into()));
        for server in [&a, &b] {
            assert_eq!(offered(server), all_apis, "{release}");
        }

        // A read waits until the node has applied all that is committed.
        let c = start(2);
        until_has(&c, "GET /v1/logs/table/records/0", "", ("text", "new".into()));
        assert_eq!(offered(&c), all_apis, "{release}");
        for server in [c, b, a] {
            assert_eq!(server.stop(Signal::TERM).0, Some(0), "{release}");
        }
        assert_eq!(dirs.each_ref().map(|dir| verify(dir)), [Some(0); 3], "{release}");
    }
}
