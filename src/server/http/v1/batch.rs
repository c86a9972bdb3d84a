//! Parses a body in JSON into the records of one batch. If a part of the body is malformed, all of it is rejected.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use super::super::request_error::RequestError;
use super::header_count;
use crate::server::config::MAX_BATCH_RECORDS;
use crate::service::NewRecord;
use crate::text::json_record::{self, FromJson};

const LINES: &str = r#"one record in each line, such as {"text":"hello","key":"k"}; or add ?split=json to the path, to make a raw record of each object"#;
const DOCUMENT: &str = r#"one JSON object, such as {"records":[{"text":"hello"},{"text":"world"}]}; or add ?split=json to the path, to make a raw record of each object"#;

/// The byte before each JSON text of `application/json-seq` (RFC 7464). Other JSON never has it.
const RECORD_SEPARATOR: u8 = 0x1E;

/// Parses one record in each line, or after each separator of a sequence, where records may contain line ends. Blank
/// ones are skipped. The last line end may be missing.
pub(super) fn of_lines<R: FromJson>(body: &[u8]) -> Result<Vec<R>, RequestError> {
    let is_sequence = body.starts_with(&[RECORD_SEPARATOR]);
    let separator = if is_sequence { RECORD_SEPARATOR } else { b'\n' };
    let texts = || {
        let numbered = split(body, separator).zip(1..);
        numbered.filter(|(text, _)| !text.trim_ascii().is_empty())
    };
    let n_records = texts().count();
    if n_records > MAX_BATCH_RECORDS {
        return Err(TOO_MANY);
    }
    header_count::check(body, texts().map(|(text, _)| text))?;
    let mut records = Vec::with_capacity(n_records);
    for (text, line) in texts() {
        let (unit, number) =
            if is_sequence { ("record", records.len() + 1) } else { ("line", line) };
        records.push(record(text, unit, number)?);
    }
    Ok(records)
}

/// Splits like `slice::split`, but faster.
fn split(body: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let ends = memchr::memchr_iter(separator, body).chain([body.len()]);
    ends.scan(0, |start, end| Some(&body[std::mem::replace(start, end + 1)..end]))
}

fn record<R: FromJson>(text: &[u8], unit: &str, number: usize) -> Result<R, RequestError> {
    json_record::parse(text, &NewRecord::default()).map_err(|reason| {
        let reason = format!("{unit} {number}: {reason}");
        RequestError::Malformed { reason, expected: LINES }
    })
}

/// Parses the records of `{"records":[…]}`, or a single record as a server returns it, with its `offset`.
pub(super) fn of_document<R: FromJson>(body: &[u8]) -> Result<Vec<R>, RequestError> {
    header_count::check(body, std::iter::once(body))?;
    match json_record::parse_document(body) {
        Ok(records) => records.ok_or(TOO_MANY),
        Err(_) if outline(body).is_ok_and(|outline| outline.offset && !outline.records) => {
            let record = json_record::parse(body, &NewRecord::default());
            Ok(vec![record.map_err(|reason| malformed(body, reason))?])
        }
        Err(reason) => Err(malformed(body, reason)),
    }
}

/// Whether a JSON document is an object with a field `records`.
pub(super) fn has_records(body: &[u8]) -> Result<bool, RequestError> {
    outline(body).map(|outline| outline.records).map_err(|error| malformed(body, error.to_string()))
}

/// Which fields a JSON document has.
#[derive(Default, Deserialize)]
struct Outline {
    #[serde(default, deserialize_with = "is_there")]
    records: bool,
    #[serde(default, deserialize_with = "is_there")]
    offset: bool,
}

fn outline(body: &[u8]) -> Result<Outline, serde_json::Error> {
    if body.trim_ascii_start().starts_with(b"{") {
        return serde_json::from_slice(body);
    }
    serde_json::from_slice(body).map(|_: IgnoredAny| Outline::default())
}

fn is_there<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(deserializer).map(|_| true)
}

fn malformed(body: &[u8], reason: String) -> RequestError {
    let reason = if body.trim_ascii().is_empty() { "it is empty".to_owned() } else { reason };
    RequestError::Malformed { reason, expected: DOCUMENT }
}

const TOO_MANY: RequestError = RequestError::TooManyRecords { max: MAX_BATCH_RECORDS };

#[cfg(test)]
mod tests {
    use super::*;

    fn of_lines(body: &[u8]) -> Result<Vec<NewRecord>, RequestError> {
        super::of_lines(body)
    }

    fn values(records: Vec<NewRecord>) -> Vec<Vec<u8>> {
        records.into_iter().map(|record| record.value.to_vec()).collect()
    }

    #[test]
    fn lines_may_end_in_any_way() {
        for body in ["{\"text\":\"a\"}\n{\"text\":\"\"}", "{\"text\":\"a\"}\r\n{\"text\":\"\"}\r\n"]
        {
            let records = of_lines(body.as_bytes()).expect(body);
            assert_eq!(values(records), [b"a".to_vec(), Vec::new()]);
        }
        assert_eq!(values(of_lines(b"").expect("none")), [b""; 0]);
    }

    #[test]
    fn blank_lines_are_no_records_and_do_not_count_for_the_limit() {
        let body = "\n{\"text\":\"a\"}\r\n\r\n \t\n".repeat(MAX_BATCH_RECORDS);
        assert_eq!(of_lines(body.as_bytes()).expect("records").len(), MAX_BATCH_RECORDS);
    }

    #[test]
    fn a_sequence_has_a_separator_before_each_record() {
        let body = b"\x1E{\"text\":\"a\"}\n\x1E\x1E{\n\"text\":\"\"}\n";
        assert_eq!(values(of_lines(body).expect("a sequence")), [b"a".to_vec(), Vec::new()]);
        let error =
            of_lines(b"\x1E{\"text\":\"a\"}\n\x1E{}\n").expect_err("one is bad").to_string();
        assert!(error.contains("record 2: has neither"), "{error}");
    }

    #[test]
    fn a_document_of_another_form_has_no_records() {
        for (body, expected) in [
            (r#"{"records":[{"text":"a"}]}"#, true),
            (r#" {"a":1,"records":null}"#, true),
            (r#"{"specversion":"1.0","data":{"records":1}}"#, false),
            (r#"["records"]"#, false),
        ] {
            assert_eq!(has_records(body.as_bytes()).ok(), Some(expected), "{body}");
        }
        for body in ["", "{}\n{}", "{\"a\":"] {
            assert!(has_records(body.as_bytes()).is_err(), "{body}");
        }
    }

    #[test]
    fn an_error_names_its_line() {
        for (body, line) in [
            ("{\"text\":\"a\"}\n\n \r\n{}", "line 4: has neither"),
            ("{\"text\":\"a\"}\n{\"txt\":\"b\"}\n", "line 2: unknown field"),
            ("{\"text\":\"a\"}\n{\"missing\":{}}\n", "line 2: unknown field `missing`"),
        ] {
            let error = of_lines(body.as_bytes()).expect_err(body).to_string();
            assert!(error.contains(line), "{error}");
        }
    }

    #[test]
    fn the_number_of_records_is_bounded() {
        let body = "{\"text\":\"\"}\n".repeat(MAX_BATCH_RECORDS + 1);
        let too_many = |error| matches!(error, RequestError::TooManyRecords { .. });
        assert!(of_lines(body.as_bytes()).is_err_and(too_many));
        let list = vec!["{\"text\":\"\"}"; MAX_BATCH_RECORDS + 1].join(",");
        let document = format!("{{\"records\":[{list}]}}");
        assert!(of_document::<NewRecord>(document.as_bytes()).is_err_and(too_many));
    }
}
