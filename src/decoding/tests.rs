//! What records become, and that hostile schemas and records are rejected.

mod readings;

use prost::encoding::encode_varint;
use serde_json::{Value, json};

use super::*;

fn register(index: &mut SchemaIndex, subject: &str, version: i32, value: &Value) {
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1});
    let value = if value.is_null() { String::new() } else { value.to_string() };
    index.apply(0, key.to_string().as_bytes(), value.as_bytes());
}

/// The JSON of a value of the topic `t`, or why it has none.
fn decode(index: &mut SchemaIndex, id: u32, payload: &[u8]) -> Result<String, String> {
    let bytes = [&[0], &id.to_be_bytes()[..], payload].concat();
    outcome(part(index, Framed::of(&bytes, Side::Value, []), Style::default()))
}

fn part(
    index: &mut SchemaIndex,
    framed: error::Result<Option<Framed<'_>>>,
    style: Style,
) -> DecodedPart {
    let framed = framed.unwrap().unwrap();
    DecodedPart::with_id(
        &framed,
        index.find(&framed, &Subjects::of_topic("t", true)),
        "is unknown",
        style,
    )
}

fn outcome(part: DecodedPart) -> Result<String, String> {
    let json = part.json().ok_or_else(|| part.error().unwrap().brief())?;
    Ok(str::from_utf8(json).unwrap().to_owned())
}

fn index_of(kind: &str, schema: &str) -> SchemaIndex {
    let mut index = SchemaIndex::default();
    register(&mut index, "t-value", 1, &json!({"id": 1, "schemaType": kind, "schema": schema}));
    index
}

fn decode_as(kind: &str, schema: &str, payload: &[u8]) -> Result<String, String> {
    decode(&mut index_of(kind, schema), 1, payload)
}

fn avro(schema: &Value, payload: &[u8]) -> Result<String, String> {
    decode_as("AVRO", &schema.to_string(), payload)
}

/// Decodes the first message of a file.
fn proto(body: &str, payload: &[u8]) -> Result<String, String> {
    decode_as("PROTOBUF", &format!("syntax = 'proto3'; {body}"), &[&[0], payload].concat())
}

fn long(number: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), &mut bytes);
    bytes
}

/// A field of Protobuf that has a length.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    encode_varint(content.len() as u64, &mut bytes);
    [&bytes, content].concat()
}

fn record(name: &str, types: &[Value]) -> Value {
    let field = |(n, kind)| json!({"name": format!("f{n}"), "type": kind});
    json!({"type": "record", "name": name, "fields": Vec::from_iter(types.iter().enumerate().map(field))})
}

#[track_caller]
fn assert_rejected(outcome: Result<String, String>, words: &str) {
    assert!(outcome.as_ref().is_err_and(|cause| cause.contains(words)), "{outcome:?}");
}

#[test]
fn avro_becomes_plain_json() {
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 3});
    let uuid = json!({"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"});
    let millis = logical("long", "timestamp-millis");
    for (schema, payload, expected) in [
        (json!("long"), long(i64::MIN), "-9223372036854775808"),
        (json!("float"), 0.1_f32.to_le_bytes().to_vec(), "0.1"),
        (json!("double"), f64::NAN.to_le_bytes().to_vec(), r#""NaN""#),
        (json!(["bytes"]), b"\0\x04hi".to_vec(), r#""aGk=""#),
        (json!(["null", "string"]), b"\x02\x04\"\n".to_vec(), r#""\"\n""#),
        (json!({"type": "array", "items": "int"}), vec![3, 4, 2, 4, 2, 6, 0], "[1,2,3]"),
        (json!({"type": "map", "values": "null"}), b"\x02\x02k\0".to_vec(), r#"{"k":null}"#),
        (json!([decimal]), vec![0, 2, 0xFB], r#""-0.005""#),
        (json!([decimal]), vec![0, 4, 0x04, 0xD2], r#""1.234""#),
        (uuid, (0..16).collect(), r#""00010203-0405-0607-0809-0a0b0c0d0e0f""#),
        (logical("int", "date"), long(-1), r#""1969-12-31""#),
        (logical("int", "time-millis"), long(1), r#""00:00:00.001""#),
        (logical("int", "time-millis"), long(86_400_000), "86400000"),
        (millis.clone(), long(-1), r#""1969-12-31T23:59:59.999Z""#),
        (millis.clone(), long(253_402_300_799_000), r#""9999-12-31T23:59:59.000Z""#),
        (millis, long(i64::MAX), "9223372036854775807"),
        (logical("long", "local-timestamp-nanos"), long(1), r#""1970-01-01T00:00:00.000000001""#),
        (logical("long", "date"), long(1), "1"),
        (record("a.R", &[json!(["null", "R"])]), vec![2, 0], r#"{"f0":{"f0":null}}"#),
    ] {
        assert_eq!(avro(&schema, &payload).as_deref(), Ok(expected), "{schema}");
    }
}

#[test]
fn avro_that_does_not_fit_is_rejected() {
    for (schema, payload, words) in [
        (json!("int"), vec![2, 2], "covers only 1 of its bytes"),
        (json!("int"), long(1 << 31), "over 32 bits"),
        (json!("long"), vec![0xFF; 11], "over 64 bits"),
        (json!("boolean"), vec![2], "neither 0 nor 1"),
        (json!("string"), vec![2, 0xFF], "isn't UTF-8"),
        (json!("string"), long(1 << 40), "ends in the middle"),
        (json!(["null"]), vec![2], "no branch 1"),
        (json!("Missing"), vec![], "`Missing` isn't defined"),
    ] {
        assert_rejected(avro(&schema, &payload), words);
    }
}

#[test]
fn avro_is_bounded_in_memory_and_stack() {
    let nulls = json!({"type": "array", "items": "null"});
    assert_rejected(avro(&nulls, &long(1 << 40)), "longer than");
    assert_rejected(avro(&nulls, &long(100_000).repeat(1000)), "longer than");
    assert_rejected(avro(&record("R", &[json!("R")]), &[]), "levels deep");
    assert_rejected(avro(&record("R", &[json!(["null", "R"])]), &[2; 100_000]), "levels deep");
    // No byte stands for 2^30 nulls.
    let doubled = (0..30).fold(record("R0", &[json!("null")]), |inner, n| {
        record(&format!("R{}", n + 1), &[inner, json!(format!("R{n}"))])
    });
    assert_rejected(avro(&doubled, &[]), "longer than");
    assert_rejected(decode_as("AVRO", &"[".repeat(100_000), &[]), "recursion limit");
    assert_rejected(avro(&record(&"a".repeat(2000), &[]), &[]), "full name");
}

#[test]
fn protobuf_follows_its_json_mapping() {
    let body = "import 'google/protobuf/timestamp.proto'; import 'google/type/date.proto';
        import 'confluent/meta.proto';
        message M { uint64 order_id = 1 [(confluent.field_meta) = { doc: 'x' }]; map<string, E> tags = 2;
          google.protobuf.Timestamp at = 3; google.type.Date day = 4; repeated E all = 5; enum E { A = 0; B = 1; } }";
    let entry = |key: &[u8]| field(2, &[field(1, key), vec![16, 1]].concat());
    let id = [&[8][..], &[0xFF; 9], &[1]].concat();
    let parts =
        [id, entry(b"z"), entry(b"a"), field(3, &[8, 1]), field(4, &[8, 7]), field(5, &[0, 9])];
    let expected = r#"{"order_id":"18446744073709551615","tags":{"a":"B","z":"B"},"at":"1970-01-01T00:00:01Z","#;
    let expected = format!(r#"{expected}"day":{{"year":7}},"all":["A",9]}}"#);
    assert_eq!(proto(body, &parts.concat()), Ok(expected));
    assert_rejected(proto(body, &[48, 1]), "field 6, which M lacks");
}

#[test]
fn message_indexes_choose_a_nested_message() {
    let schema =
        "syntax = 'proto3'; message A {} message B { message C {} message D { bool d = 1; } }";
    assert_eq!(decode_as("PROTOBUF", schema, &[4, 2, 2, 8, 1]).as_deref(), Ok(r#"{"d":true}"#));
    assert_rejected(decode_as("PROTOBUF", schema, &[2, 4]), "name no message");
    assert_rejected(decode_as("PROTOBUF", schema, &long(1 << 40)), "no message indexes");
}

#[test]
fn a_map_may_be_spelt_out_as_its_entries() {
    let body = |key: &str| {
        format!(
            "message M {{ repeated MEntry m = 1;
             message MEntry {{ option map_entry = true; {key} key = 1; bool value = 2; }} }}"
        )
    };
    assert_eq!(proto(&body("int32"), &field(1, &[8, 7])).as_deref(), Ok(r#"{"m":{"7":false}}"#));
    assert_rejected(proto(&body("M"), &field(1, &[])), "can't be the entry of a map");
}

#[test]
fn protobuf_is_bounded_in_memory_and_stack() {
    let body = "import 'google/protobuf/any.proto';
        message M { repeated M m = 1; google.protobuf.Any any = 2; repeated bool b = 3; M one = 4; }";
    let nested = |depth, wrap: &dyn Fn(&[u8]) -> Vec<u8>| {
        (0..depth).fold(Vec::new(), |inner: Vec<u8>, _| wrap(&inner))
    };
    let packed = |inner: &[u8]| field(2, &[field(1, b"a/M"), field(2, inner)].concat());
    assert_eq!(proto(body, &nested(1, &packed)).as_deref(), Ok(r#"{"any":{"@type":"a/M"}}"#));
    // The deepest records that are accepted fit the stack of a thread.
    assert!(proto(body, &nested(49, &packed)).is_ok());
    assert!(proto(body, &nested(99, &|inner| field(4, inner))).is_ok());
    assert_rejected(proto(body, &nested(1000, &packed)), "levels deep");
    assert_rejected(proto(body, &nested(1000, &|inner| field(1, inner))), "levels deep");
    assert_rejected(proto(body, &nested(1, &packed).repeat(2)), "twice");
    assert_rejected(proto(body, &[11; 100_000]), "levels deep");
    assert_rejected(proto(body, &field(3, &vec![1; 2 << 20])), "over 64 MiB");
    assert_rejected(proto(body, &[10, 0xFF, 0xFF, 0xFF, 0xFF, 0x0F]), "cut off");
    assert_rejected(proto(&"message M {".repeat(10_000), &[]), "can't be used");
    let option = format!("option (a) = {}{};", "{a:".repeat(10_000), "}".repeat(10_000));
    assert_eq!(proto(&format!("message M {{ {option} }}"), &[]).as_deref(), Ok("{}"));
}

#[test]
fn json_becomes_one_line_and_keeps_its_numbers() {
    let text =
        b"{\n \"a b\": [123456789012345678901234567890, 1.50], \"M\\u00fcller\": \"\\\\\\\"\" }";
    let expected = r#"{"a b":[123456789012345678901234567890,1.50],"Müller":"\\\""}"#;
    assert_eq!(decode_as("JSON", "{}", text).as_deref(), Ok(expected));
    assert_rejected(decode_as("JSON", "{}", b"{} 1"), "isn't JSON");
    let deep = ["[", "]"].map(|bracket| bracket.repeat(100_000)).concat();
    assert_rejected(decode_as("JSON", "{}", deep.as_bytes()), "levels deep");
}

#[test]
fn references_are_followed_and_their_cycles_end() {
    let uses = |subject: &str| json!([{"name": "a.proto", "subject": subject, "version": 1}]);
    let mut index = SchemaIndex::default();
    let outer = record("a.Outer", &[json!("Inner")]).to_string();
    register(
        &mut index,
        "t-value",
        1,
        &json!({"id": 2, "schema": outer, "references": uses("in")}),
    );
    assert_rejected(decode(&mut index, 2, &[2]), "version 1 of in, which is missing");
    let inner = record("a.Inner", &[json!("int")]).to_string();
    register(&mut index, "in", 1, &json!({"id": 1, "schema": inner, "deleted": true}));
    assert_eq!(decode(&mut index, 2, &[2]).as_deref(), Ok(r#"{"f0":{"f0":1}}"#));

    let schema = "import 'a.proto'; message M {}";
    let cycle =
        json!({"id": 3, "schemaType": "PROTOBUF", "schema": schema, "references": uses("me")});
    register(&mut index, "me", 1, &cycle);
    assert_eq!(decode(&mut index, 3, &[0]).as_deref(), Ok("{}"));
}

#[test]
fn the_topic_is_read_as_each_registry_writes_it() {
    let mut index = SchemaIndex::default();
    let value = |id: u32, kind: &str| json!({"id": id, "schema": format!("\"{kind}\"")});
    let of_redpanda = |seq: u64, subject: &str| json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1, "seq": seq, "node": 0});
    let records = [
        (json!({"keytype": "NOOP", "magic": 0}), Value::Null),
        (
            json!({"keytype": "CONFIG", "subject": null, "magic": 0}),
            json!({"compatibilityLevel": "NONE"}),
        ),
        (of_redpanda(2, "a-value"), value(1, "int")),
        // This writer has lost the race for offset 2.
        (of_redpanda(2, "t-value"), value(1, "null")),
        (json!({"keytype": "DELETE_SUBJECT", "subject": "a-value"}), json!({"version": 1})),
        (json!("no key"), json!("no schema")),
    ];
    for (offset, (key, value)) in (0..).zip(records) {
        index.apply(offset, key.to_string().as_bytes(), value.to_string().as_bytes());
    }
    assert_eq!(decode(&mut index, 1, &[2]).as_deref(), Ok("1"));

    // Another context of Confluent's has its own ids.
    register(&mut index, ":.other:0-value", 1, &value(1, "string"));
    assert_eq!(decode(&mut index, 1, &[2]).as_deref(), Ok("1"));
    register(&mut index, ":.mine:t-value", 1, &value(1, "boolean"));
    assert_eq!(decode(&mut index, 1, &[1]).as_deref(), Ok("true"));

    // An id lasts until its last version is deleted for good.
    register(&mut index, ":.mine:t-value", 1, &Value::Null);
    assert_eq!(decode(&mut index, 1, &[2]).as_deref(), Ok("1"));
    register(&mut index, "a-value", 1, &Value::Null);
    assert_rejected(decode(&mut index, 1, &[2]), "is unknown");
}

#[test]
fn the_default_context_wins_if_two_have_the_topics_subject() {
    for subjects in [["t-value", ":.other:t-value"], [":.other:t-value", "t-value"]] {
        let mut index = SchemaIndex::default();
        for subject in subjects {
            let schema = if subject == "t-value" { "\"boolean\"" } else { "\"int\"" };
            register(&mut index, subject, 1, &json!({"id": 1, "schema": schema}));
        }
        assert_eq!(decode(&mut index, 1, &[1]).as_deref(), Ok("true"), "{subjects:?}");
    }
}

#[test]
fn numbers_as_keys_name_no_schema() {
    let schema_id = |bytes: &[u8]| Framed::of(bytes, Side::Key, []).unwrap().map(|it| it.id);
    assert_eq!(schema_id(&42_u32.to_be_bytes()), None);
    assert_eq!(schema_id(&4711_u64.to_be_bytes()), None);
    assert_eq!(schema_id(&[0, 0, 0, 1, 2]), Some(SchemaId::Number(258)));
}
