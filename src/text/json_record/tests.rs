//! Printed lines are parsed back to equal records, and bad lines are rejected with a reason.

use proptest::prelude::*;

use super::*;
use crate::log::{Header, RecordRef, TYPE_LOST};
use crate::records::{NewRecord, testing};

fn print(record: &RecordRef<'_>) -> String {
    let mut line = Vec::new();
    write(record, &mut line).expect("a Vec takes all");
    String::from_utf8(line).expect("JSON is UTF-8")
}

fn record<'a>(value: &'a [u8], key: Option<&'a [u8]>) -> RecordRef<'a> {
    RecordRef { timestamp_us: Some(1_795_484_579_123_456), ..testing::record(value, key) }
}

fn parse(line: &[u8]) -> Result<NewRecord, String> {
    super::parse(line, &NewRecord::default())
}

fn parsed(line: &str) -> NewRecord {
    parse(line.as_bytes()).expect(line)
}

fn rejected(line: &str) -> String {
    parse(line.as_bytes()).expect_err(line)
}

#[test]
fn nulls_and_the_time_of_a_producer_come_through() {
    let fields = r#""created_ms":7,"headers":[{"name":"a","value":null}],"value":null}"#;
    let new = parsed(&format!("{{{fields}"));
    assert_eq!(new.headers.len(), 4);
    let headers = crate::log::Headers::listed(&new.headers);
    let line = print(&RecordRef { headers, ..record(&new.value, None) });
    assert!(line.trim_end().ends_with(fields), "{line}");
}

#[test]
fn text_is_readable_and_bytes_are_base64() {
    let time = "2026-11-24T01:42:59.123456Z";
    assert_eq!(
        print(&record(b"hello \"you\"", None)),
        format!("{{\"offset\":5,\"timestamp\":\"{time}\",\"text\":\"hello \\\"you\\\"\"}}\n")
    );
    let binary = RecordRef { term: 2, record_type: 7, ..record(b"\xFF", Some(b"\xFE")) };
    assert_eq!(
        print(&binary),
        format!(
            "{{\"offset\":5,\"timestamp\":\"{time}\",\"term\":2,\"type\":7,\"key\":{{\"value\":\"/g==\"}},\"value\":\"/w==\"}}\n"
        )
    );
    let timeless = RecordRef { timestamp_us: None, ..record(b"", Some(b"")) };
    assert_eq!(print(&timeless), "{\"offset\":5,\"key\":\"\",\"text\":\"\"}\n");
}

#[test]
fn headers_are_a_list_or_an_object() {
    let list =
        parsed(r#"{"text":"x","headers":[{"name":"a","text":"1"},{"name":"a","value":"/w=="}]}"#);
    let header = |name: &str, value: &[u8]| Header { name: name.into(), value: value.into() };
    assert_eq!(list.headers, [header("a", b"1"), header("a", b"\xFF")]);
    let object = parsed(r#"{"text":"x","headers":{"b":"2","a":"1"}}"#);
    assert_eq!(object.headers, [header("b", b"2"), header("a", b"1")]);
}

#[test]
fn what_the_log_gives_is_ignored_and_the_rest_is_kept() {
    let record = parsed(
        r#" {"offset":9,"term":3,"type":7,"timestamp":12,"key":{"value":"/w=="},"value":"aGk="} "#,
    );
    assert_eq!(record.value, "hi");
    assert_eq!(record.key.as_deref(), Some(b"\xFF".as_slice()));
    assert_eq!((record.timestamp_us, record.record_type), (Some(12), 7));
    assert_eq!(
        parsed(r#"{"text":"","timestamp":"1970-01-01T00:00:01Z"}"#).timestamp_us,
        Some(1_000_000)
    );
}

#[test]
fn a_unix_time_is_of_the_unit_that_its_size_tells() {
    for (number, micros) in [
        ("1797674400", 1_797_674_400_000_000),
        ("1797674400000", 1_797_674_400_000_000),
        ("1797674400000000", 1_797_674_400_000_000),
        ("1797674400000000000", 1_797_674_400_000_000),
        ("1797674400.5", 1_797_674_400_500_000),
        ("\"1797674400\"", 1_797_674_400_000_000),
        // Smaller numbers are microseconds of 1970.
        ("0", 0),
        ("99999999", 99_999_999),
        ("5000000000000", 5_000_000_000_000),
    ] {
        let line = format!("{{\"text\":\"\",\"timestamp\":{number}}}");
        assert_eq!(parsed(&line).timestamp_us, Some(micros), "{number}");
    }
    // A time that was printed as a number is parsed back to the same time.
    let printed = parsed(r#"{"offset":5,"timestamp":1797674400000000000,"text":""}"#);
    assert_eq!(printed.timestamp_us, Some(1_797_674_400_000_000_000));
}

#[test]
fn a_byte_order_mark_is_no_part_of_a_record() {
    assert_eq!(parsed("\u{feff}{\"text\":\"a\"}").value, "a");
    assert!(parse(b"\xff\xfe{\0").expect_err("no UTF-8").contains("UTF-16"));
}

#[test]
fn bad_lines_are_refused_with_a_reason() {
    for (line, said) in [
        ("", "empty"),
        (" \t", "empty"),
        ("{", "EOF"),
        ("{} x", "neither"),
        (r#"["a",null,"k",null,null,0,5,1]"#, "found a list, expected a record"),
        ("{}", "neither"),
        (r#"{"text":null}"#, "neither"),
        (r#"{"text":"a","value":"YQ=="}"#, "both"),
        (r#"{"text":"a","text":"b"}"#, "duplicate field `text`"),
        (r#"{"txt":"a"}"#, "unknown field `txt`"),
        (r#"{"text":1}"#, "expected a string"),
        (r#"{"value":"a"}"#, "not base64"),
        (r#"{"value":"YQ"}"#, "not base64"),
        (r#"{"text":"a","key":1}"#, "as the key"),
        (r#"{"text":"a","key":{"value":"!"}}"#, "key: `value` is not base64"),
        (r#"{"text":"a","key":{}}"#, "key: has neither"),
        (r#"{"text":"a","headers":[{"text":"a"}]}"#, "missing field `name`"),
        (r#"{"text":"a","headers":[["a","b",null]]}"#, "found a list, expected a header"),
        (r#"{"text":"a","key":["a",null]}"#, "as the key"),
        (r#"{"text":"a","headers":[{"name":"a"}]}"#, "header `a`: has neither"),
        (r#"{"text":"a","headers":{"a":"1","a":"2"}}"#, "comes twice"),
        (r#"{"text":"a","headers":"a"}"#, "as the headers"),
        (r#"{"text":"a","timestamp":-1}"#, "-1 is before 1970"),
        (r#"{"text":"a","timestamp":[]}"#, "as the timestamp"),
        (r#"{"text":"a","timestamp":12.5}"#, "12.5 is no Unix time"),
        (r#"{"text":"a","timestamp":18446744073709551615}"#, "is no Unix time"),
        (r#"{"text":"a","timestamp":"noon"}"#, "not a time"),
        (r#"{"text":"a","timestamp":"2026-12-19T10:00:00"}"#, "has no time zone"),
        (r#"{"text":"a","type":-1}"#, "invalid value"),
    ] {
        let message = rejected(line);
        let expected = if line == "{} x" { "trailing characters" } else { said };
        assert!(message.contains(expected), "{line}: {message}");
        assert!(!message.contains("at line"), "{line}: {message}");
    }
    assert!(rejected(&format!(r#"{{"text":"a","type":{TYPE_LOST}}}"#)).contains("reserved"));
    assert!(parse(b"{\"text\":\"\xFF\"}").expect_err("no UTF-8").contains("byte 10"));
}

proptest! {
    #[test]
    fn any_record_goes_out_and_in_without_loss(
        value in proptest::collection::vec(any::<u8>(), 0..40),
        text in ".*",
        key in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..4)),
        timestamp_us in proptest::option::of(any::<u64>()),
        record_type in 0..100_u32,
    ) {
        for bytes in [value.as_slice(), text.as_bytes()] {
            let record = RecordRef { timestamp_us, record_type, ..record(bytes, key.as_deref()) };
            let line = parse(print(&record).as_bytes()).expect("what is printed parses");
            prop_assert_eq!(&line.value, bytes);
            prop_assert_eq!(line.key.as_deref(), key.as_deref());
            prop_assert_eq!(line.timestamp_us, timestamp_us);
            prop_assert_eq!(line.record_type, record_type);
            prop_assert!(line.headers.is_empty());
        }
    }
}
