//! What registries and serializers really write is decoded, and bytes with two readings are not.

use md5::{Digest, Md5};

use super::*;

const DEBEZIUM: Style =
    Style { prints_defaults: false, has_debezium_types: true, is_searched: false };

/// The field `decoded` of a value that has the only schema of an index.
fn fields(kind: &str, schema: &str, payload: &[u8], style: Style) -> Value {
    let bytes = [&[0, 0, 0, 0, 1], payload].concat();
    let value = part(&mut index_of(kind, schema), Framed::of(&bytes, Side::Value, []), style);
    let mut text = b"{\"offset\":0".to_vec();
    Decoded { key: DecodedPart::Plain, value }.write_field(Embedding::Json, &mut text);
    text.push(b'}');
    serde_json::from_slice::<Value>(&text).unwrap()["decoded"].take()
}

#[test]
fn a_key_of_eight_bytes_needs_a_subject_for_the_topics_keys() {
    for (subject, is_decoded) in [
        ("t-key", true),
        (":.a-b:t-key", true),
        ("t-shop.Key", true),
        ("shop.Key", true),
        ("t-value", false),
        ("other-key", false),
        ("t-2-key", false),
        ("other-shop.Key", false),
    ] {
        let mut index = SchemaIndex::default();
        register(&mut index, subject, 1, &json!({"id": 2, "schema": "\"long\""}));
        let mut read = |bytes: &[u8], side| {
            outcome(part(&mut index, Framed::of(bytes, side, []), Style::default()))
        };
        let number = 42_000_129_u64.to_be_bytes();
        assert_eq!(read(&number, Side::Key).is_ok(), is_decoded, "{subject}");
        assert!(read(&[0, 0, 0, 0, 2, 7], Side::Key).is_ok());
    }
}

#[test]
fn a_guid_in_a_header_is_the_hash_of_all_that_was_registered() {
    let mut index = index_of("AVRO", "\"int\"");
    let read = |index: &mut SchemaIndex, hashed: &[u8]| {
        let header = [&[1], &Md5::digest(hashed)[..]].concat();
        let framed = Framed::of(&[1], Side::Value, [("__value_schema_id", &*header)]);
        outcome(part(index, framed, Style::default()))
    };
    assert_eq!(read(&mut index, b"\"int\"").as_deref(), Ok("-1"));
    let value = json!({
        "id": 2, "schema": "\"boolean\"", "references": [{"name": "n", "subject": "t-value", "version": 1}],
        "metadata": {"properties": {"owner": "ann"}, "tags": {"f": ["PII"]}},
        "ruleSet": {"domainRules": [{"name": "r", "kind": "CONDITION", "expr": "x", "disabled": false}]},
    });
    register(&mut index, "other", 1, &value);
    let hashed = b"\"boolean\"nt-value\0\0\0\x01\x01fPIIownerann\x01rCONDITIONx";
    assert_eq!(read(&mut index, hashed).as_deref(), Ok("true"));
    register(&mut index, "other", 1, &Value::Null);
    assert_rejected(read(&mut index, hashed), "is unknown");
}

#[test]
fn an_id_that_differs_between_two_named_contexts_is_not_guessed() {
    let mut index = SchemaIndex::default();
    for subject in [":.a:t-value", ":.b:t-value"] {
        register(&mut index, subject, 1, &json!({"id": 1, "schema": "\"int\""}));
    }
    assert_eq!(decode(&mut index, 1, &[1]).as_deref(), Ok("-1"));
    register(&mut index, ":.c:t-value", 1, &json!({"id": 1, "schema": "\"boolean\""}));
    assert_rejected(decode(&mut index, 1, &[1]), "several contexts");
}

#[test]
fn the_formats_of_other_registries_are_named() {
    let cause = |bytes: &[u8], header| {
        Framed::of(bytes, Side::Value, [(header, &b"7"[..])]).unwrap_err().to_string()
    };
    assert!(cause(&[&[3, 5][..], &[7; 20]].concat(), "").contains("AWS Glue"));
    assert!(cause(&[0, 0, 0, 0, 0, 0, 0, 0, 7, 2], "").contains("Apicurio"));
    assert!(cause(&[0, 0, 0, 0, 1, 2], "apicurio.value.globalId").contains("Apicurio"));
    assert!(cause(&[0, 0, 0, 0, 1, 2], "__value_schema_id").contains("neither an id nor a GUID"));
}

#[test]
fn bytes_at_the_top_level_have_no_length() {
    assert_eq!(avro(&json!("bytes"), b"hi").as_deref(), Ok(r#""aGk=""#));
    assert_rejected(avro(&json!("bytes"), b"\x04hi"), "fits both");
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    assert_eq!(avro(&decimal, &[7, 0xC6]).as_deref(), Ok(r#""19.90""#));
}

#[test]
fn nested_messages_behind_a_map_are_counted_in_both_ways() {
    let schema = "syntax = 'proto3'; message E { map<string, string> tags = 1;
        message A { int32 a = 1; bool only_a = 2; } message B { int32 b = 1; bool only_b = 3; } }";
    let read = |index: u8, tag| decode_as("PROTOBUF", schema, &[4, 0, 2 * index, tag, 1]);
    assert_eq!(read(0, 8).as_deref(), Ok(r#"{"a":1}"#));
    assert_eq!(read(2, 8).as_deref(), Ok(r#"{"b":1}"#));
    assert_eq!(read(1, 16).as_deref(), Ok(r#"{"only_a":true}"#));
    assert_eq!(read(1, 24).as_deref(), Ok(r#"{"only_b":true}"#));
    assert_rejected(read(1, 8), "fits both E.B and E.A");
}

#[test]
fn protobuf_that_registries_accept_is_decoded() {
    for body in [
        "message M { reserved 2, 'a;b'; int32 id = 1; string _id = 3; }",
        "message M { E id = 1; } enum E { NEW = 0; OPEN = 0; }",
        "message M { int32 id = 1 [(confluent.field_meta).tags = ['PII', ']']]; /* /* ' */ }",
        "import 'buf/validate/validate.proto'; option (a) = { b: 1; }; message M { int32 id = 1; }",
        "import 'confluent/types/decimal.proto'; message M { int32 id = 1; confluent.type.Decimal d = 2; }",
    ] {
        assert_eq!(proto(body, &[8, 7]).as_deref(), Ok(r#"{"id":7}"#), "{body}");
    }
    let of_karapace =
        "message M { int32 id = 1; oneof o { .M m = 2; } enum E { A = 1; } .M.E e = 3; }";
    assert_eq!(decode_as("PROTOBUF", of_karapace, &[0, 8, 0]).as_deref(), Ok(r#"{"id":0}"#));
    assert_rejected(
        proto("import 'a.proto'; message M { A a = 1; }", &[]),
        "import a.proto is missing",
    );
    // The second is a descriptor in base64.
    for schema in ["// a\nedition = '2023'; message M {}", "YghlZGl0aW9ucw=="] {
        assert_rejected(decode_as("PROTOBUF", schema, &[0]), "Protobuf's editions");
    }
}

#[test]
fn later_values_replace_earlier_ones() {
    let body =
        "message M { int32 a = 1; oneof o { bool b = 2; bool c = 3; } repeated int32 d = 4; }";
    let bytes = [32, 1, 8, 1, 24, 1, 16, 0, 8, 2, 34, 2, 2, 3];
    assert_eq!(proto(body, &bytes).as_deref(), Ok(r#"{"a":2,"b":false,"d":[1,2,3]}"#));
    assert_rejected(proto(body, &field(1, &[])), "another type");
}

#[test]
fn an_any_of_an_unknown_type_costs_only_its_field() {
    let schema = "syntax = 'proto3'; import 'google/protobuf/any.proto';
        message M { int32 id = 1; google.protobuf.Any any = 2; }";
    let any = field(2, &[field(1, b"a/Other"), field(2, b"hi")].concat());
    let shown = fields("PROTOBUF", schema, &[&[0, 8, 7], &*any].concat(), Style::default());
    assert_eq!(shown["value"], json!({"id": 7, "any": {"@type": "a/Other", "@bytes": "aGk="}}));
    assert!(shown["value_warning"].as_str().unwrap().contains("`Other`"));
}

#[test]
fn records_in_unions_are_named() {
    let events = json!(["null", record("a.Placed", &[]), record("a.Cancelled", &[])]);
    let read = |schema: &Value, payload: &[u8]| {
        fields("AVRO", &schema.to_string(), payload, Style::default())
    };
    assert_eq!(read(&events, &[4])["value_type"], "a.Cancelled");
    let lists = json!({"type": "map", "values": {"type": "array", "items": events}});
    let envelope = record("a.Envelope", &[lists, json!(["null", "Placed"])]);
    let shown = read(&envelope, &[2, 2, b'/', 6, 4, 0, 2, 0, 0, 2]);
    assert_eq!(shown["value_type"], "a.Envelope");
    assert_eq!(shown["value_branches"], json!({"/f0/~1/0": "a.Cancelled", "/f0/~1/2": "a.Placed"}));
}

#[test]
fn debeziums_types_become_text_on_request() {
    let time = |kind: &str, name: &str| json!({"type": kind, "connect.name": format!("io.debezium.time.{name}")});
    let variable = record("io.debezium.data.VariableScaleDecimal", &[json!("int"), json!("bytes")]);
    let decimal = json!({
        "type": "bytes", "connect.name": "org.apache.kafka.connect.data.Decimal", "connect.parameters": {"scale": "2"},
    });
    for (kind, payload, expected) in [
        (time("int", "Date"), long(20806), "2026-12-19"),
        (time("int", "Time"), long(1), "00:00:00.001"),
        (time("long", "MicroTime"), long(1), "00:00:00.000001"),
        (time("long", "NanoTime"), long(1), "00:00:00.000000001"),
        (time("long", "Timestamp"), long(-1), "1969-12-31T23:59:59.999"),
        (time("long", "MicroTimestamp"), long(1), "1970-01-01T00:00:00.000001"),
        (time("long", "NanoTimestamp"), long(1), "1970-01-01T00:00:00.000000001"),
        (variable.clone(), vec![4, 4, 7, 0xC6], "19.90"),
        (variable, vec![3, 2, 0xFB], "-500"),
        (decimal, vec![4, 7, 0xC6], "19.90"),
    ] {
        let schema = record("R", &[kind]).to_string();
        let shown = |style| fields("AVRO", &schema, &payload, style)["value"]["f0"].take();
        assert_eq!(shown(DEBEZIUM), expected);
        assert!(![Value::Null, expected.into()].contains(&shown(Style::default())));
    }
}

#[test]
fn public_imports_reach_through_chains_and_take_little_time() {
    // Each file passes on the two files before it, and the first has the message.
    let import = |_: &str, name: &str| {
        Ok(Some(match name.parse::<u32>().unwrap() {
            0 => "message Deep {}".to_owned(),
            n => format!("import public '{}'; import public '{}';", n - 1, n.saturating_sub(2)),
        }))
    };
    let text = "syntax = 'proto3'; import '60'; message Top { Deep deep = 1; }".to_owned();
    let top = SchemaText { path: "top".to_owned(), text, is_named: true };
    let schema = FileSchema::proto(&[top], &import, None).unwrap();
    let part =
        DecodedPart::with_file(&field(1, &[]), &schema, DecodedPart::Plain, Style::default());
    assert_eq!(outcome(part).as_deref(), Ok(r#"{"deep":{}}"#));
}
