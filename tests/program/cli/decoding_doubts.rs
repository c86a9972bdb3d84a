//! Bytes that may mean something else either stay bytes, or are decoded with a warning.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cli::decoding::{append, schema_line};
use crate::cli::support::Place;

/// Reads records of the topic `t`, which has these schemas. Returns the field `decoded` of each, and the notes.
fn decode(schemas: &str, records: &str) -> (Vec<Value>, String) {
    let place = Place::new();
    for (topic, lines) in [("_schemas", schemas), ("t", records)] {
        place.run(&format!("topics create {topic}")).success();
        append(&place, topic, lines, "");
    }
    let output = place.run("read --topic t --decode --format json");
    let notes = output.stderr.clone();
    let decoded = |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["decoded"].take();
    (output.success().lines().map(decoded).collect(), notes)
}

#[test]
fn a_long_is_never_silently_shown_as_a_record() {
    // Each subject, with what becomes of a key and of a value that begin like its id.
    let subjects = [
        ("t-key", ["decoded", "bytes"]),
        ("t-value", ["bytes", "decoded"]),
        ("users-value", ["bytes", "bytes"]),
        ("users-shop.User", ["bytes", "bytes"]),
        ("t-shop.User", ["warned", "warned"]),
        ("shop.User", ["warned", "warned"]),
    ];
    let mut schemas = String::new();
    let mut records = String::new();
    for (id, (subject, _)) in (1..).zip(subjects) {
        schemas += &schema_line(subject, id, "\"long\"");
        let number = STANDARD.encode((u64::from(id) << 24 | 0x80_80_01).to_be_bytes());
        records += &format!("{}\n", json!({"key": {"value": number}, "value": number}));
    }
    let (decoded, notes) = decode(&schemas, &records);
    assert_eq!(decoded.len(), subjects.len());
    for (record, (subject, expected)) in decoded.iter().zip(subjects) {
        let outcome = |side: &str| match (record.get(side), record.get(format!("{side}_warning"))) {
            (None, _) => "bytes",
            (Some(_), Some(_)) => "warned",
            (Some(_), None) => "decoded",
        };
        assert_eq!(["key", "value"].map(outcome), expected, "{subject}");
    }
    // One note for each side and each of the two causes.
    assert_eq!(notes.matches("Java's Long").count(), 4, "{notes}");
}
