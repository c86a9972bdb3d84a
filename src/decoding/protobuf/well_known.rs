//! The well-known types that have a JSON form of their own. The functions return `None` for a value that this form
//! can't express, and it is then shown as an ordinary message.

use std::ops::RangeInclusive;

use prost_reflect::prost_types::{Duration, Timestamp};

/// From the year 1 to the year 9999.
const TIMESTAMP_SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// 10,000 years.
const MAX_DURATION_SECONDS: u64 = 315_576_000_000;
const MAX_NANOS: i32 = 999_999_999;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// An object with the message's fields.
    Object,
    /// Only the value of its first field.
    Wrapper,
    /// Only the value of the field that is set.
    Value,
    Any,
    Timestamp,
    Duration,
    FieldMask,
}

impl Form {
    pub(super) fn of(full_name: &str) -> Form {
        match full_name.strip_prefix("google.protobuf.").unwrap_or_default() {
            "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value"
            | "UInt32Value" | "BoolValue" | "StringValue" | "BytesValue" | "Struct"
            | "ListValue" => Form::Wrapper,
            "Value" => Form::Value,
            "Any" => Form::Any,
            "Timestamp" => Form::Timestamp,
            "Duration" => Form::Duration,
            "FieldMask" => Form::FieldMask,
            _ => Form::Object,
        }
    }
}

pub(super) fn timestamp(seconds: i64, nanos: i32) -> Option<String> {
    let is_valid = TIMESTAMP_SECONDS.contains(&seconds) && (0..=MAX_NANOS).contains(&nanos);
    is_valid.then(|| Timestamp { seconds, nanos }.to_string())
}

pub(super) fn duration(seconds: i64, nanos: i32) -> Option<String> {
    let is_valid = seconds.unsigned_abs() <= MAX_DURATION_SECONDS
        && (-MAX_NANOS..=MAX_NANOS).contains(&nanos)
        && seconds.signum() * i64::from(nanos) >= 0;
    is_valid.then(|| Duration { seconds, nanos }.to_string())
}

/// The paths in camel case, with commas between them.
pub(super) fn field_mask<'a>(paths: impl Iterator<Item = &'a [u8]>) -> Option<String> {
    let mut text = String::new();
    for path in paths {
        let mut letters = str::from_utf8(path).ok()?.chars();
        while let Some(letter) = letters.next() {
            text.push(match letter {
                '_' => letters.next().filter(char::is_ascii_lowercase)?.to_ascii_uppercase(),
                'A'..='Z' | ',' => return None,
                _ => letter,
            });
        }
        text.push(',');
    }
    text.pop();
    Some(text)
}
