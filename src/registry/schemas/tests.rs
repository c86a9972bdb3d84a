//! What holds for Avro and JSON Schema alike, and the helpers for the tests of each.

mod avro;
mod json;

use serde_json::{Value, json};

use super::SchemaType::{Avro, Json};
use super::number::Number;
use super::{Schema, SchemaType, Steps, Text};

/// Each reference has its name, and comes after those that it uses.
fn parse_with(
    schema_type: SchemaType,
    text: &str,
    references: &[(&str, Value)],
) -> Result<Schema, String> {
    let texts = Vec::from_iter(references.iter().map(|(name, it)| (*name, it.to_string())));
    let texts = Vec::from_iter(texts.iter().map(|(name, text)| Text { name, text }));
    Schema::parse(schema_type, text, &texts).map_err(|error| error.to_string())
}

fn parse(schema_type: SchemaType, schema: &Value) -> Schema {
    parse_with(schema_type, &schema.to_string(), &[]).unwrap()
}

fn form(schema_type: SchemaType, text: &str) -> String {
    String::from_utf8(parse_with(schema_type, text, &[]).unwrap().form()).unwrap()
}

/// Empty if the reader can read the writer's records.
fn verdict(reader: &Schema, writer: &Schema) -> String {
    let result = reader.check_reads(writer, &mut Steps::default());
    result.err().map(|error| error.to_string()).unwrap_or_default()
}

/// Each row has a reader, a writer, and a part of the error. That part is empty if the reader can read.
fn assert_verdicts(schema_type: SchemaType, rows: &[(Value, Value, &str)]) {
    for (reader, writer, expected) in rows {
        let found = verdict(&parse(schema_type, reader), &parse(schema_type, writer));
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{reader} reads {writer}: {found:?}, not {expected:?}"
        );
    }
}

fn assert_invalid(schema_type: SchemaType, rows: &[(Value, &str)]) {
    for (schema, expected) in rows {
        let error = parse_with(schema_type, &schema.to_string(), &[]).unwrap_err();
        assert!(error.contains(expected), "{schema}: {error}");
    }
}

#[test]
fn numbers_are_ordered_by_all_their_digits() {
    let ascending =
        "-1e400 -10 -9.5 -1e-9 0 1e-400 0.09 0.1 1 9223372036854775807 9223372036854775808";
    let numbers = Vec::from_iter(ascending.split(' ').map(|it| Number::parse(it).unwrap()));
    assert!(numbers.is_sorted_by(|a, b| a < b));
    assert_eq!(numbers[1].to_integer(), Some(-10));
    assert_eq!(numbers[2].to_integer(), None);
}

#[test]
fn bad_json_is_rejected_with_a_short_cause() {
    let deep = "[".repeat(100_000) + "]".repeat(100_000).as_str();
    let dense = format!("[{}{{}}]", "{},".repeat(200_000));
    let long = format!("\"{}\"", "x".repeat(4 << 20));
    for (text, expected) in [
        ("", "bad JSON"),
        ("{\n\"a\" 1}", "line 2 column 5"),
        ("{} {}", "trailing characters"),
        (r#"["\ud800"]"#, "surrogate"),
        ("[1e99999]", "out of range"),
        (&deep, "more than 127 levels"),
        (&dense, "over 128 MiB"),
        (&long, "longer than 4 MiB"),
    ] {
        for schema_type in [Avro, Json] {
            let error = parse_with(schema_type, text, &[]).unwrap_err();
            assert!(error.contains(expected) && error.len() < 200, "{error}");
        }
    }
}

#[test]
fn references_share_the_limits() {
    let half = json!({"type": "string", "examples": vec![json!({}); 100_000]});
    let text = half.to_string();
    let references = [r#""int" /*"#, &text].map(|text| Text { name: "a", text });
    let error = Schema::parse(Avro, &text, &references).unwrap_err().to_string();
    assert!(error.contains("over 128 MiB"), "{error}");
    let error = parse_with(Json, &text, &[("a", half)]).unwrap_err();
    assert!(error.contains("over 128 MiB"), "{error}");
    let error = parse_with(Json, "{}", &vec![("a", json!({})); 501]).unwrap_err();
    assert!(error.contains("more than 500 schemas"), "{error}");
}

#[test]
fn schemas_of_two_types_are_incompatible() {
    let string = json!({"type": "string"});
    assert!(verdict(&parse(Avro, &string), &parse(Json, &string)).contains("schemaType"));
}

#[test]
fn the_checks_of_a_request_share_their_steps() {
    for schema_type in [Avro, Json] {
        let schema = parse(schema_type, &json!({"type": "string"}));
        let mut steps = Steps::default();
        assert_eq!(schema.check_reads(&schema, &mut steps), Ok(()));
        steps.take(usize::MAX, "").unwrap_err();
        let error = schema.check_reads(&schema, &mut steps).unwrap_err().to_string();
        assert!(error.contains("steps") && error.contains("NONE"), "{error}");
    }
}
