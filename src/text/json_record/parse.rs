//! Parsing a line of JSON into a record. The parser is strict: an unknown field, a repeated one, and one of the wrong
//! type are errors, since ignoring them would lose what the user meant.

use std::collections::{BTreeMap, HashSet};
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::error::Category;

use crate::log::{Header, Reserved, TYPE_DATA, TYPE_LOST};
use crate::records::{NewRecord, TopicRecord};
use crate::text::byte_order_mark::without_mark;
use crate::text::calendar_time::parse_timestamp;
use crate::text::object::{from_object, parse_object_str};
use crate::text::unix_time::{self, LAST_US};

/// The expected form of a line and of an element of `records`, for messages.
pub(super) const RECORD: &str = "a record as an object such as {\"text\":\"hello\"}";
const HEADER: &str = "a header as an object such as {\"name\":\"a\",\"text\":\"b\"}";

/// What a record in JSON is parsed into: a record for a log, or one for a topic.
pub(crate) trait FromJson: From<NewRecord> {
    fn from_json(line: RecordLine, defaults: &NewRecord) -> Result<Self, String>;

    fn record(&self) -> &NewRecord;
}

impl FromJson for NewRecord {
    fn from_json(line: RecordLine, defaults: &NewRecord) -> Result<NewRecord, String> {
        // `read --topic` prints both. Without an offset, the sender expects the record to go to that partition.
        if line.partition.is_some() && line.offset.is_none() {
            return Err("`partition` selects nothing in a log: append to the topic instead".into());
        }
        line.into_record(defaults)
    }

    fn record(&self) -> &NewRecord {
        self
    }
}

impl FromJson for TopicRecord {
    fn from_json(line: RecordLine, defaults: &NewRecord) -> Result<TopicRecord, String> {
        let checked = |number| {
            u32::try_from(number).map_err(|_| format!("{number} is not the number of a partition"))
        };
        let partition = line.partition.map(checked).transpose()?;
        Ok(TopicRecord { record: line.into_record(defaults)?, partition })
    }

    fn record(&self) -> &NewRecord {
        &self.record
    }
}

/// Parses one line. A record without a key or headers of its own gets those of `defaults`. `offset` and `term` are
/// ignored, since the log assigns them.
pub(crate) fn parse<R: FromJson>(line: &[u8], defaults: &NewRecord) -> Result<R, String> {
    let text = std::str::from_utf8(without_mark(line)?)
        .map_err(|error| format!("not UTF-8 at byte {}, so not JSON", error.valid_up_to() + 1))?;
    if text.trim_ascii().is_empty() {
        return Err("the line is empty, which is no JSON object".into());
    }
    let line: Result<RecordLine, _> = parse_object_str(text, RECORD);
    R::from_json(line.map_err(|error| without_line_number(&error))?, defaults)
}

/// Removes the line number from a message. It is always 1, since each line is parsed as a document of its own.
fn without_line_number(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let message = message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message);
    let column = error.column();
    match error.classify() {
        Category::Data => format!("{message} (column {column})"),
        Category::Syntax | Category::Eof | Category::Io => {
            format!("malformed JSON, {message} (column {column})")
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordLine {
    text: Option<String>,
    #[serde(default, deserialize_with = "given")]
    value: Option<Option<String>>,
    created_ms: Option<i64>,
    key: Option<JsonRecordKey>,
    headers: Option<HeaderList>,
    timestamp: Option<Timestamp>,
    #[serde(rename = "type", default = "data")]
    record_type: u32,
    offset: Option<IgnoredAny>,
    #[serde(rename = "term")]
    _term: Option<IgnoredAny>,
    #[serde(rename = "tag")]
    _tag: Option<IgnoredAny>,
    #[serde(rename = "match")]
    _match: Option<IgnoredAny>,
    #[serde(rename = "decoded")]
    _decoded: Option<IgnoredAny>,
    #[serde(rename = "log")]
    _log: Option<IgnoredAny>,
    partition: Option<i64>,
}

impl RecordLine {
    fn into_record(self, defaults: &NewRecord) -> Result<NewRecord, String> {
        let value = nullable_bytes_of(self.text, self.value)?;
        if self.record_type == TYPE_LOST {
            return Err(format!("type {TYPE_LOST} is reserved for records lost to damage"));
        }
        let is_printed = self.offset.is_some();
        let timestamp_us = self.timestamp.map(|time| time.to_micros(is_printed)).transpose()?;
        let HeaderList(mut headers, null_headers) =
            self.headers.unwrap_or_else(|| HeaderList(defaults.headers.clone(), Vec::new()));
        let is_value_null = value.is_none();
        let created_ms = self.created_ms;
        Reserved { null_headers, is_value_null, created_ms }.append_to(&mut headers);
        Ok(NewRecord {
            value: value.unwrap_or_default().into(),
            key: self.key.map(|key| key.0.into()).or_else(|| defaults.key.clone()),
            headers,
            timestamp_us,
            record_type: self.record_type,
        })
    }
}

const fn data() -> u32 {
    TYPE_DATA
}

/// Tells a field that is `null` from one that is left out.
fn given<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// Like [`bytes_of`], but `"value": null` without a text is Kafka's null.
fn nullable_bytes_of(
    text: Option<String>,
    value: Option<Option<String>>,
) -> Result<Option<Vec<u8>>, String> {
    match (text, value) {
        (None, Some(None)) => Ok(None),
        (text, value) => bytes_of(text, value.flatten()).map(Some),
    }
}

/// Returns the bytes of `text` or `value`. Exactly one of them has to be there, so that a typo doesn't make an empty
/// record.
fn bytes_of(text: Option<String>, value: Option<String>) -> Result<Vec<u8>, String> {
    match (text, value) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(value)) => STANDARD
            .decode(&value)
            .map_err(|error| format!("`value` is not base64 ({error}); plain text goes in `text`")),
        (Some(_), Some(_)) => Err("has both `text` and `value`: use one".into()),
        (None, None) => Err("has neither `text` nor `value` (base64)".into()),
    }
}

/// A key: a string, or `{"value": base64}`.
struct JsonRecordKey(Vec<u8>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyObject {
    text: Option<String>,
    value: Option<String>,
}

impl<'de> Deserialize<'de> for JsonRecordKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsonRecordKey, D::Error> {
        struct KeyVisitor;
        impl<'de> Visitor<'de> for KeyVisitor {
            type Value = JsonRecordKey;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string or {\"value\": base64} as the key")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<JsonRecordKey, E> {
                Ok(JsonRecordKey(text.into()))
            }

            fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<JsonRecordKey, M::Error> {
                let deserializer = serde::de::value::MapAccessDeserializer::new(map);
                let key = KeyObject::deserialize(deserializer)?;
                bytes_of(key.text, key.value)
                    .map(JsonRecordKey)
                    .map_err(|message| M::Error::custom(format_args!("key: {message}")))
            }
        }
        deserializer.deserialize_any(KeyVisitor)
    }
}

/// Headers: a list of `{"name", "text" | "value"}`, or an object of strings. With the positions of null values.
struct HeaderList(Vec<Header>, Vec<usize>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderObject {
    name: String,
    text: Option<String>,
    #[serde(default, deserialize_with = "given")]
    value: Option<Option<String>>,
}

impl<'de> Deserialize<'de> for HeaderList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HeaderList, D::Error> {
        struct HeaderListVisitor;
        impl<'de> Visitor<'de> for HeaderListVisitor {
            type Value = HeaderList;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list of {\"name\", \"text\"} or an object of strings as the headers")
            }

            fn visit_seq<S: SeqAccess<'de>>(self, mut list: S) -> Result<HeaderList, S::Error> {
                let mut headers = Vec::new();
                let mut null_headers = Vec::new();
                while let Some(header) = list.next_element_seed(from_object(HEADER))? {
                    let HeaderObject { name, text, value } = header;
                    let value = nullable_bytes_of(text, value).map_err(|message| {
                        S::Error::custom(format_args!("header `{name}`: {message}"))
                    })?;
                    null_headers.extend(value.is_none().then_some(headers.len()));
                    headers.push(Header { name, value: value.unwrap_or_default() });
                }
                Ok(HeaderList(headers, null_headers))
            }

            fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<HeaderList, M::Error> {
                let mut headers = Vec::new();
                let mut names = HashSet::new();
                while let Some((name, text)) = map.next_entry::<String, String>()? {
                    if !names.insert(name.clone()) {
                        let message = "comes twice in an object; a list may repeat names";
                        return Err(M::Error::custom(format_args!("header `{name}` {message}")));
                    }
                    headers.push(Header { name, value: text.into_bytes() });
                }
                Ok(HeaderList(headers, Vec::new()))
            }
        }
        deserializer.deserialize_any(HeaderListVisitor)
    }
}

// The `timestamp` of a record in JSON: a date, or a Unix time in any unit.

#[derive(Clone, Copy)]
pub(super) enum Timestamp {
    /// A time in Unix microseconds.
    Known(u64),
    /// A Unix time in an unknown unit.
    Number(u64),
}

impl Timestamp {
    /// Converts the timestamp to Unix microseconds. `is_printed` means that this program printed the line. It prints
    /// a time as a number only if it is too late for a date, and then in microseconds.
    pub(super) fn to_micros(self, is_printed: bool) -> Result<u64, String> {
        match self {
            Timestamp::Known(micros) => Ok(micros),
            Timestamp::Number(number) if is_printed && number > LAST_US => Ok(number),
            // A number that fits no unit counts as microseconds.
            Timestamp::Number(number) => unix_time::to_micros(number)
                .or_else(|| (number <= LAST_US).then_some(number))
                .ok_or_else(|| no_time(number)),
        }
    }
}

fn no_time(number: impl fmt::Display) -> String {
    format!("timestamp: {number} is no Unix time, whether in seconds or finer units")
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        struct TimestampVisitor;
        impl Visitor<'_> for TimestampVisitor {
            type Value = Timestamp;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(
                    "a time such as \"2026-11-24T01:42:59Z\" or a Unix time as the timestamp",
                )
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Timestamp, E> {
                parse_timestamp(text)
                    .map(Timestamp::Known)
                    .map_err(|message| E::custom(format_args!("timestamp: {message}")))
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Timestamp, E> {
                Ok(Timestamp::Number(number))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Timestamp, E> {
                Err(E::custom(format_args!("timestamp: {number} is before 1970")))
            }

            fn visit_f64<E: Error>(self, number: f64) -> Result<Timestamp, E> {
                let micros = unix_time::fraction_to_micros(number);
                micros.map(Timestamp::Known).ok_or_else(|| E::custom(no_time(number)))
            }
        }
        deserializer.deserialize_any(TimestampVisitor)
    }
}

// Recognizing the JSON of an application. It isn't a record, but may be meant as the value of one.

/// The fields of records, and `missing`, which stands for records that a server couldn't read.
const RECORD_FIELDS: [&str; 13] = [
    "log",
    "partition",
    "text",
    "value",
    "key",
    "headers",
    "timestamp",
    "created_ms",
    "type",
    "offset",
    "term",
    "decoded",
    "missing",
];

/// Whether a line that isn't a record is valid JSON of an application. The error can then say how to append it as it
/// is.
pub(crate) fn is_application_json(line: &[u8]) -> bool {
    let Ok(line) = without_mark(line) else { return false };
    match serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(line) {
        Ok(fields) => {
            fields.is_empty() || fields.keys().any(|name| !RECORD_FIELDS.contains(&name.as_str()))
        }
        Err(_) => serde_json::from_slice::<IgnoredAny>(line).is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_and_broken_lines_are_no_application_json() {
        for line in [
            r#"{"level":"info","msg":"x"}"#,
            r#"{"text":"hello","user":7}"#,
            r#"[1,2]"#,
            r#""x""#,
            "5",
            "{}",
        ] {
            assert!(is_application_json(line.as_bytes()), "{line}");
        }
        for line in
            [r#"{"text":1}"#, r#"{"key":"a"}"#, r#"{"missing":{}}"#, r#"{"level":"#, "hello", ""]
        {
            assert!(!is_application_json(line.as_bytes()), "{line}");
        }
    }
}
