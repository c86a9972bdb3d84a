//! `/openapi.json` describes every path and method of the server, and nothing else.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::http::support::{JSON, Server};

const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"];

fn with_document() -> (tempfile::TempDir, Server, Value) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    let response = server.send("GET", "/openapi.json", "");
    assert_eq!((response.status, response.header("content-type")), (200, Some(JSON)));
    let document = response.json();
    (dir, server, document)
}

fn operations(document: &Value) -> impl Iterator<Item = (&str, String, &Value)> {
    let paths = document["paths"].as_object().expect("paths").iter();
    paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").iter();
        methods.map(|(method, operation)| (path.as_str(), method.to_uppercase(), operation))
    })
}

#[test]
fn every_path_takes_exactly_the_methods_that_are_described() {
    let (_dir, server, document) = with_document();
    let paths: BTreeSet<_> = operations(&document).map(|(path, ..)| path).collect();
    let expected = [
        "/",
        "/livez",
        "/metrics",
        "/openapi.json",
        "/readyz",
        "/startupz",
        "/v1/bucket",
        "/v1/bucket/flush",
        "/v1/groups",
        "/v1/groups/{group}",
        "/v1/groups/{group}/reset",
        "/v1/log",
        "/v1/log/truncate",
        "/v1/logs",
        "/v1/logs/{log}",
        "/v1/logs/{log}/cursors",
        "/v1/logs/{log}/cursors/{cursor}",
        "/v1/logs/{log}/records",
        "/v1/logs/{log}/records/{offset}",
        "/v1/logs/{log}/truncate",
        "/v1/records",
        "/v1/records/{offset}",
        "/v1/servers",
        "/v1/time",
        "/v1/topics",
        "/v1/topics/{topic}",
        "/v1/topics/{topic}/forecast",
        "/v1/topics/{topic}/records",
        "/v1/topics/{topic}/truncate",
    ];
    assert_eq!(paths, expected.into(), "a path was added or removed: say so here, too");
    for path in paths {
        let described: BTreeSet<_> = operations(&document)
            .filter_map(|(known, method, _)| (known == path).then_some(method))
            .collect();
        for method in METHODS {
            let target = path.replace("{offset}", "0").replace("{log}", "@default");
            let names_unknown = target.contains('{');
            let target = target.replace("{cursor}", "c").replace("{group}", "g");
            let response = server.send(method, &target.replace("{topic}", "t"), "");
            let is_taken = response.status != 405 && (response.status != 404 || names_unknown);
            let is_described = described.contains(method);
            assert_eq!(is_taken, is_described, "{method} {path}: {}", response.text());
            if !is_taken {
                let allow = described.iter().cloned().collect::<Vec<_>>().join(", ");
                assert_eq!(response.header("allow"), Some(allow.as_str()), "{method} {path}");
            }
        }
    }
    server.stop();
}

#[test]
fn the_document_is_openapi_3_1_and_holds_together() {
    let (_dir, server, document) = with_document();
    assert_eq!(document["openapi"], "3.1.0");
    let mut ids = BTreeSet::new();
    for (path, method, operation) in operations(&document) {
        let id = operation["operationId"].as_str().expect("an id");
        assert!(ids.insert(id.to_owned()), "{id} comes twice");
        assert!(operation["summary"].is_string(), "{method} {path}");
        let responses = operation["responses"].as_object().expect("responses");
        let good = responses.keys().any(|status| status.starts_with('2'));
        assert!(good && responses.contains_key("default"), "{method} {path}");
        for placeholder in path.split('/').filter_map(|part| part.strip_prefix('{')) {
            let name = placeholder.trim_end_matches('}');
            let parameters = operation["parameters"].as_array().expect("parameters");
            let is_described =
                |parameter: &Value| parameter["name"] == name && parameter["in"] == "path";
            assert!(parameters.iter().any(is_described), "{method} {path}");
        }
    }
    for reference in references(&document) {
        let pointer = reference.strip_prefix('#').expect("a reference into the document");
        assert!(document.pointer(pointer).is_some(), "{reference} leads nowhere");
    }
    server.stop();
}

#[test]
fn a_generated_client_asks_for_lists_that_it_can_read() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    // Searches the text, since a parsed document loses the order.
    let document = server.send("GET", "/openapi.json", "").text();
    let list = document.find("\"operationId\":\"list\"").expect("the operation");
    let of_list = &document[list..];
    let place = |form: &str| of_list.find(&format!("\"{form}\":{{\"schema\"")).expect("a form");
    assert!(place("application/json") < place("application/x-ndjson"), "{of_list}");
    server.stop();
}

#[test]
fn keys_are_text_or_bytes_and_raw_bodies_are_not_lists() {
    let (_dir, server, document) = with_document();
    let schema = |name: &str| &document["components"]["schemas"][name];
    let key = schema("JsonRecord")["properties"]["key"]["oneOf"].as_array().expect("choices");
    assert!(key.iter().any(|choice| choice["$ref"] == "#/components/schemas/JsonKey"));
    let forms = schema("JsonKey")["oneOf"].as_array().expect("choices");
    assert!(forms.iter().any(|form| form["type"] == "string"));
    assert!(forms.iter().any(|form| form["properties"]["value"]["type"] == "string"));
    assert_eq!(schema("RawBytes")["type"], "string");
    let bodies = [
        "/paths/~1v1~1records/post/requestBody/content/application~1octet-stream/schema/$ref",
        "/paths/~1v1~1records~1{offset}/get/responses/200/content/application~1octet-stream/schema/$ref",
    ];
    for body in bodies {
        let reference = document.pointer(body).expect("a body");
        assert_eq!(reference, "#/components/schemas/RawBytes", "{body}");
    }
    server.stop();
}

fn references(value: &Value) -> Vec<&str> {
    match value {
        Value::Object(members) => {
            let own = members.get("$ref").and_then(Value::as_str);
            own.into_iter().chain(members.values().flat_map(references)).collect()
        }
        Value::Array(items) => items.iter().flat_map(references).collect(),
        _ => Vec::new(),
    }
}
