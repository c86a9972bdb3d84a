//! A lookup finds a schema that another tool has printed again, and no schema that means something else.

use serde_json::{Value, json};

use super::{Client, list_of, proto3, record, start, with};

fn avro(schema: &Value) -> Value {
    json!({"schema": schema.to_string()})
}

/// A record whose only field has these attributes, written as JSON without braces.
fn field(attributes: &str) -> Value {
    let fields = format!(r#"[{{"name": "a", {attributes}}}]"#);
    json!({"schema": format!(r#"{{"type": "record", "name": "shop.R", "fields": {fields}}}"#)})
}

/// Registers each schema of a pair under a subject of its own, and looks up the other one there.
#[track_caller]
fn assert_found(client: &Client<'_>, name: &str, pair: [Value; 2], is_found: bool) {
    for (stored, sought) in [(0, 1), (1, 0)] {
        let subject = format!("{name}-{stored}");
        let id = client.register(&subject, &pair[stored]);
        let (status, found) = client.send(&format!("POST /subjects/{subject}"), &pair[sought]);
        let expected = if is_found { (200, Some(id)) } else { (404, None) };
        assert_eq!((status, found["id"].as_u64()), expected, "{pair:?}: {found}");
    }
}

/// Each line has two fields, with `|` between them.
#[track_caller]
fn assert_fields_found(table: &str, is_found: bool) {
    let servers = start();
    for (number, line) in table.trim().lines().enumerate() {
        let pair = line.split_once('|').expect("two fields");
        let pair = [field(pair.0), field(pair.1)];
        assert_found(&Client::of(&servers), &number.to_string(), pair, is_found);
    }
}

#[test]
fn a_lookup_ignores_what_avro_libraries_drop() {
    let table = r#"
        "type": {"type": "array", "items": "int", "name": "tag"} | "type": {"type": "array", "items": "int"}
        "type": {"type": "map", "values": "int", "aliases": ["b"]} | "type": {"type": "map", "values": "int"}
        "type": ["null", {"type": "int", "doc": "years", "size": 4}] | "type": ["null", "int"]
        "type": "int", "doc": null, "aliases": [], "order": "ascending" | "type": "int"
        "type": "int", "order": "IGNORE", "aliases": ["c", "b", "c"] | "type": "int", "order": "ignore", "aliases": ["b", "c"]
        "type": ["null", {"type": "R", "doc": "next", "x": 1}] | "type": ["null", "R"]
        "type": {"type": "enum", "name": "E", "symbols": ["A"], "default": null} | "type": {"type": "enum", "name": "E", "symbols": ["A"]}
        "type": {"type": "fixed", "name": "F", "size": 1, "doc": "d"} | "type": {"type": "fixed", "name": "F", "size": 1}
        "type": {"type": "bytes", "logicalType": "decimal", "precision": 4} | "type": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 0}
        "type": "double", "default": "1.5" | "type": "double", "default": 1.5
        "type": "float", "default": 1.23456789012 | "type": "float", "default": 1.2345679
        "type": "int", "x": [0.12345678901234567890123] | "type": "int", "x": [0.12345678901234568]
    "#;
    assert_fields_found(table, true);
}

#[test]
fn a_lookup_tells_apart_what_avro_libraries_keep() {
    let table = r#"
        "type": "int", "default": 1 | "type": "int", "default": 2
        "type": ["null", "int"], "default": null | "type": ["null", "int"]
        "type": "long", "default": 9007199254740993 | "type": "long", "default": 9007199254740992
        "type": "string", "default": "1.0" | "type": "string", "default": "1"
        "type": ["double", "string"], "default": "1.5" | "type": ["double", "string"], "default": 1.5
        "type": "int", "doc": "years" | "type": "int"
        "type": "int", "aliases": ["b"] | "type": "int"
        "type": "int", "order": "descending" | "type": "int"
        "type": "int", "x": {"doc": null} | "type": "int", "x": {}
        "type": ["null", "int"] | "type": ["int", "null"]
        "type": {"type": "int", "logicalType": "date"} | "type": "int"
        "type": {"type": "bytes", "logicalType": "decimal", "precision": 4} | "type": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 1}
        "type": {"type": "record", "name": "S", "fields": [], "doc": "d"} | "type": {"type": "record", "name": "S", "fields": []}
        "type": {"type": "record", "name": "other.S", "fields": []} | "type": {"type": "record", "name": "S", "fields": []}
        "type": {"type": "enum", "name": "E", "symbols": ["A", "B"]} | "type": {"type": "enum", "name": "E", "symbols": ["B", "A"]}
    "#;
    assert_fields_found(table, false);
}

#[test]
fn a_registration_keeps_each_spelling_and_a_lookup_prefers_its_own() {
    let servers = start();
    let client = Client::of(&servers);
    let spellings =
        [r#""int""#, r#"{"type": "int", "doc": "a"}"#, r#"{"type": "int", "doc": "b"}"#];
    for spelling in spellings {
        client.register("s", &field(&format!(r#""type": {spelling}"#)));
    }
    for (version, spelling) in (1..).zip(spellings) {
        let spaced = field(&format!(r#""type":   {spelling}"#));
        assert_eq!(client.put("POST /subjects/s", &spaced)["version"], version);
    }
    let other = field(r#""type": {"type": "int", "doc": "c"}"#);
    assert_eq!(client.put("POST /subjects/s", &other)["version"], 3);
    client.call("DELETE /subjects/s/versions/3");
    assert_eq!(client.put("POST /subjects/s", &other)["version"], 2);
}

/// Java prints a schema in this way unless it is told of the references.
#[test]
fn a_lookup_finds_an_avro_schema_whose_references_are_written_out() {
    let servers = start();
    let client = Client::of(&servers);
    client.register("part", &record("a"));
    let written_out = |fields| {
        let items: Value =
            serde_json::from_str(record(fields)["schema"].as_str().unwrap()).unwrap();
        avro(&json!({"type": "array", "items": items}))
    };
    assert_found(&client, "same", [list_of("part"), written_out("a")], true);
    assert_found(&client, "other", [list_of("part"), written_out("b")], false);
}

#[test]
fn a_map_equals_its_entries_spelled_out_in_lookups_and_checks() {
    let servers = start();
    let client = Client::of(&servers);
    let map = "message M { message N {} map<string, N> by_name = 1; }";
    let long = "message M { repeated ByNameEntry by_name = 1; message N {} \
                message ByNameEntry { string key = 1; .M.N value = 2; } }";
    let is_compatible = |subject: &str, schema: &Value| {
        let line = format!("POST /compatibility/subjects/{subject}/versions");
        client.put(&line, schema)["is_compatible"] == true
    };
    assert_found(&client, "map", [proto3(map), proto3(long)], true);
    let proto2 = |body| json!({"schemaType": "PROTOBUF", "schema": body});
    assert_found(&client, "proto2", [proto2(map), proto2(long)], true);
    assert!(is_compatible("map-0", &proto3(long)));
    for (old, new) in
        [("by_name", "by_name"), ("by_name", "renamed"), ("map<string, N> by_name = 1;", "")]
    {
        assert!(is_compatible("map-1", &proto3(&map.replace(old, new))), "{new}");
    }

    let changes = [
        ("string key", "int32 key"),
        ("key", "name"),
        ("= 2", "= 3"),
        ("= 2;", "= 2; bool more = 3;"),
        (".M.N value", "repeated .M.N value"),
        ("ByNameEntry", "Pair"),
        ("repeated ", ""),
    ];
    for (number, (old, new)) in changes.into_iter().enumerate() {
        let other = proto3(&long.replace(old, new));
        assert!(!is_compatible("map-0", &other), "{new}");
        assert_found(&client, &number.to_string(), [proto3(map), other], false);
        assert!(!is_compatible(&format!("{number}-1"), &proto3(map)), "{new}");
    }
    assert_eq!(client.put("POST /subjects/map-1/versions", &proto3(map))["version"], 2);
}

#[test]
fn a_protobuf_schema_with_other_references_is_another_schema() {
    let servers = start();
    let client = Client::of(&servers);
    let pair = ["int32", "string"].map(|kind| {
        client.register(kind, &proto3(&format!("message Part {{ {kind} a = 1; }}")));
        let references = json!([{"name": "part.proto", "subject": kind, "version": 1}]);
        let whole = proto3("import \"part.proto\"; message M { map<bool, Part> parts = 1; }");
        with(whole, json!({"references": references}))
    });
    assert_found(&client, "whole", pair, false);
}
