//! Schemas and records: any record is either rejected with a short cause, or becomes one line of valid JSON.

use serde::de::IgnoredAny;
use serde_json::json;

use crate::decoding::{Decoded, Embedding, FileSchema, Part, SchemaIndex, Side, Subjects};

/// Splits `bytes` at the first 0xFF into a schema and a record, and tries them as each type of schema.
///
/// # Panics
/// The check failed.
pub(crate) fn decoding(bytes: &[u8]) {
    let end = bytes.iter().position(|byte| *byte == 0xFF).unwrap_or(bytes.len());
    let schema = &bytes[..end];
    let payload = bytes.get(end + 1..).unwrap_or_default();
    let record = [&[0, 0, 0, 0, 1], payload].concat();
    let key = br#"{"keytype":"SCHEMA","subject":"t-value","version":1}"#;
    let text = String::from_utf8_lossy(schema);
    let values = ["AVRO", "PROTOBUF", "JSON"]
        .map(|kind| json!({"id": 1, "schemaType": kind, "schema": text}).to_string());
    let mut index = SchemaIndex::default();
    // The input may also be a whole record of the topic, with references.
    for value in values.iter().map(String::as_bytes).chain([schema]) {
        index.apply(0, key, value);
        let found = index.find(1, &Subjects::of_topic("t", false), Side::Value);
        check(Part::with_id(&record, 1, found, "is unknown"));
    }
    if let Ok(file) = FileSchema::descriptor_set(schema, None) {
        check(Part::with_file(payload, &file, Part::Plain));
    }
}

fn check(value: Part) {
    match &value {
        Part::Plain => panic!("a record with an id is plain"),
        Part::Json(json, _) => assert!(str::from_utf8(json).is_ok_and(|it| !it.contains('\n'))),
        Part::NoSchema(cause) | Part::Broken(cause) => assert!(cause.len() < 500, "{cause}"),
    }
    let mut line = br#"{"offset":0"#.to_vec();
    Decoded { key: Part::Plain, value }.write_field(Embedding::Json, &mut line);
    line.push(b'}');
    let parsed = serde_json::from_slice::<IgnoredAny>(&line);
    assert!(parsed.is_ok(), "{}", String::from_utf8_lossy(&line));
}
