//! Schemas and records: any record is either rejected with a short cause, or becomes one line of valid JSON.

use serde::de::IgnoredAny;
use serde_json::json;

use crate::decoding::{
    Decoded, DecodedPart, Embedding, FileSchema, Framed, SchemaIndex, SchemaText, Side, Style,
    Subjects,
};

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
    let is_odd = bytes.len() % 2 == 1;
    let style = Style { prints_defaults: is_odd, has_debezium_types: is_odd, is_searched: true };
    // The payload is also tried as the header with the id.
    let framings = [&[], payload]
        .map(|header| Framed::of(&record, Side::Value, [("__value_schema_id", header)]));
    let mut index = SchemaIndex::default();
    // The input may also be a whole record of the topic, with references.
    for value in values.iter().map(String::as_bytes).chain([schema]) {
        index.apply(0, key, value);
        for framed in framings.iter().flatten().flatten() {
            let found = index.find(framed, &Subjects::of_topic("t", false));
            check(DecodedPart::with_id(framed, found, "is unknown", style));
        }
    }
    let file =
        |text: &str| SchemaText { path: "a".to_owned(), text: text.to_owned(), is_named: true };
    let files = Vec::from_iter(text.splitn(3, '\n').map(file));
    for file in
        [FileSchema::descriptor_set(schema, None), FileSchema::avro(&files, None)].iter().flatten()
    {
        check(DecodedPart::with_file(payload, file, DecodedPart::Plain, style));
    }
}

/// Splits `bytes` at each 0xFF into a record and the files `a.proto` to `d.proto`, which may import each other. Links
/// them as a user's files, and as a registry's schemas. Returns whether the record was decoded.
///
/// # Panics
/// The check failed.
pub(crate) fn linking(bytes: &[u8]) -> bool {
    let mut parts = bytes.split(|byte| *byte == 0xFF);
    let payload = parts.next().unwrap_or_default();
    let mut files = Vec::new();
    for (name, text) in ["a.proto", "b.proto", "c.proto", "d.proto"].into_iter().zip(parts) {
        let text = String::from_utf8_lossy(text).into_owned();
        let is_named = files.is_empty() || text.len().is_multiple_of(2);
        files.push(SchemaText { path: name.to_owned(), text, is_named });
    }
    let style = Style { prints_defaults: true, has_debezium_types: false, is_searched: true };
    let import = |_: &str, name: &str| {
        Ok(files.iter().find(|file| file.path == name).map(|file| file.text.clone()))
    };
    let mut is_decoded = false;
    for name in [None, Some("A")] {
        if let Ok(schema) = FileSchema::proto(&files, &import, name) {
            let value = DecodedPart::with_file(payload, &schema, DecodedPart::Plain, style);
            is_decoded |= value.json().is_some();
            check(value);
        }
    }
    let mut index = SchemaIndex::default();
    for (number, file) in files.iter().enumerate() {
        let used = files.iter().filter(|other| file.text.contains(&other.path));
        let references = Vec::from_iter(
            used.map(|it| json!({"name": it.path, "subject": it.path, "version": 1})),
        );
        let key = json!({"keytype": "SCHEMA", "subject": file.path, "version": 1});
        let value = json!({"id": number + 1, "schemaType": "PROTOBUF", "schema": file.text, "references": references});
        index.apply(0, key.to_string().as_bytes(), value.to_string().as_bytes());
    }
    let record = [&[0, 0, 0, 0, 1, 0], payload].concat();
    if let Ok(Some(framed)) = Framed::of(&record, Side::Value, [("", payload)]) {
        let found = index.find(&framed, &Subjects::of_topic("t", false));
        check(DecodedPart::with_id(&framed, found, "is unknown", style));
    }
    is_decoded
}

fn check(value: DecodedPart) {
    assert!(!matches!(value, DecodedPart::Plain), "a record with an id is plain");
    assert!(
        value.json().is_none_or(|json| str::from_utf8(json).is_ok_and(|it| !it.contains('\n')))
    );
    assert!(value.error().is_none_or(|error| error.brief().len() < 500));
    let mut line = br#"{"offset":0"#.to_vec();
    Decoded { key: DecodedPart::Plain, value }.write_field(Embedding::Json, &mut line);
    line.push(b'}');
    let parsed = serde_json::from_slice::<IgnoredAny>(&line);
    assert!(parsed.is_ok(), "{}", String::from_utf8_lossy(&line));
}
