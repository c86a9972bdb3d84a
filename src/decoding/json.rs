//! Writes the JSON of one key or value, within limits on its length and depth.

use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::error::{DecodeError, Result, mismatch};
use super::tokens::string_bytes;

/// The deepest nesting of a record. It bounds the stack, and many parsers of JSON accept no more than 128 levels.
const MAX_DEPTH: usize = 100;

/// A few bytes of Avro can stand for any number of nulls. So JSON may have this many bytes, plus a multiple of the
/// record's, up to a maximum.
const BASE_BYTES: usize = 1 << 20;
const MAX_GROWTH: usize = 100;
const MAX_BYTES: usize = 32 << 20;

/// The JSON of a key or a value while it is written.
pub(super) struct Json {
    text: Vec<u8>,
    max_bytes: usize,
}

impl Json {
    pub(super) fn for_record(bytes: &[u8]) -> Json {
        let max_bytes = bytes.len().saturating_mul(MAX_GROWTH).saturating_add(BASE_BYTES);
        let usual_bytes = bytes.len().min(BASE_BYTES) * 4;
        Json { text: Vec::with_capacity(usual_bytes), max_bytes: max_bytes.min(MAX_BYTES) }
    }

    /// Fails unless there is room for this many more bytes.
    pub(super) fn check_room(&self, n_bytes: usize) -> Result<()> {
        if self.text.len().saturating_add(n_bytes) > self.max_bytes {
            return Err(DecodeError::OverLimit(format!(
                "its JSON would be longer than {} KiB",
                self.max_bytes >> 10
            )));
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Vec<u8>> {
        self.check_room(0)?;
        Ok(self.text)
    }

    /// Appends text that is JSON already.
    pub(super) fn raw(&mut self, text: &str) {
        self.text.extend_from_slice(text.as_bytes());
    }

    /// Appends a comma, unless an object or an array has just begun.
    pub(super) fn separate(&mut self) {
        if !matches!(self.text.last(), Some(b'{' | b'[')) {
            self.text.push(b',');
        }
    }

    /// Appends a number, a boolean or a string.
    pub(super) fn scalar(&mut self, value: impl Serialize) {
        // These types can always be serialized, and writing to a `Vec` never fails.
        let _ = serde_json::to_writer(&mut self.text, &value);
    }

    /// Appends text that needs no escapes as a string.
    pub(super) fn quoted(&mut self, text: impl std::fmt::Display) {
        let _ = write!(self.text, "\"{text}\"");
    }

    pub(super) fn base64(&mut self, bytes: &[u8]) {
        self.quoted(STANDARD.encode(bytes));
    }

    /// JSON has only finite numbers. The others become the strings of Protobuf's JSON mapping.
    pub(super) fn float(&mut self, value: impl Serialize + Into<f64> + Copy) {
        match value.into() {
            f64::INFINITY => self.quoted("Infinity"),
            f64::NEG_INFINITY => self.quoted("-Infinity"),
            wide if wide.is_nan() => self.quoted("NaN"),
            _ => self.scalar(value),
        }
    }
}

pub(super) fn check_depth(depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        return Err(DecodeError::OverLimit(format!(
            "it is nested more than {MAX_DEPTH} levels deep"
        )));
    }
    Ok(())
}

/// Rewrites JSON as one line, and with `ü` in place of `\u00fc`, so that a search finds it. Numbers keep their digits.
pub(super) fn compact(bytes: &[u8]) -> Result<Vec<u8>> {
    let not_json = |error: serde_json::Error| mismatch(format!("it isn't JSON: {error}"));
    let mut rest = str::from_utf8(bytes).map_err(|_| mismatch("it isn't UTF-8"))?;
    serde_json::from_str::<IgnoredAny>(rest).map_err(not_json)?;
    let mut json = Json::for_record(bytes);
    let mut depth = 0;
    while let Some(first) = rest.bytes().next() {
        // Outside of strings, valid JSON has only ASCII.
        let n_bytes = if first == b'"' { string_bytes(rest.as_bytes()) } else { 1 };
        let (token, after) = rest.split_at(n_bytes);
        rest = after;
        match first {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        check_depth(depth)?;
        if token.contains('\\') {
            json.scalar(serde_json::from_str::<String>(token).map_err(not_json)?);
        } else if !first.is_ascii_whitespace() {
            json.raw(token);
        }
    }
    json.finish()
}
