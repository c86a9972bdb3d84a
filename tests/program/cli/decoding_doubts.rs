//! Bytes that may mean something else either stay bytes, or are decoded with a warning.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cli::decoding::{append, schema_line, value_lines};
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
        ("t-key", ["decoded", "warned"]),
        ("t-value", ["bytes", "decoded"]),
        ("users-value", ["bytes", "warned"]),
        ("users-shop.User", ["bytes", "warned"]),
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
    // One note for the keys that stay bytes, and one for the warnings of each side.
    assert_eq!(notes.matches("Java's Long").count(), 3, "{notes}");
}

#[test]
fn another_message_that_fits_is_named() {
    // The writer's file may have had `Paid` and `Refunded` between the maps, and `Refunded` then has the index 2.
    let event = "syntax = 'proto3'; message Event { map<bool, bool> a = 5; map<bool, bool> b = 6; int32 id = 1;
        message Paid { int32 paid = 1; bool by_card = 2; } message Refunded { int32 refunded = 1; } }";
    let values = value_lines(&[
        b"\0\0\0\0\x01\x04\0\x04\x08\x07",
        b"\0\0\0\0\x01\x04\0\x04\x10\x01",
        // These have no indexes.
        b"\0\0\0\0\x01\x08\x07",
        b"\0\0\0\0\x01\x2a\0",
        // This has the indexes of `Event`.
        b"\0\0\0\0\x01\0\x08\x07",
    ]);
    let (decoded, notes) = decode(&schema_line("t-value", 1, event), &values);
    let of_maps = "shown as Event.Paid, but may be Event.Refunded";
    let of_nested = "shown as Event, but may be Event.Paid";
    let expected = [Some(of_maps), None, Some(of_nested), None, None];
    assert_eq!(decoded.len(), expected.len());
    for (record, words) in decoded.iter().zip(expected) {
        assert!(record["value"].is_object(), "{record}");
        match (record["value_warning"].as_str(), words) {
            (Some(warning), Some(words)) => assert!(warning.contains(words), "{warning}"),
            (warning, words) => assert_eq!(warning, words),
        }
    }
    assert!(notes.contains(of_maps) && notes.contains(of_nested), "{notes}");
}
