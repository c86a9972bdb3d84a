//! JSON as a tree, and its normal form.
//!
//! `serde_json` checks the syntax. Its own tree would round numbers, and its version and features decide how it orders
//! keys and writes numbers. None of that may change an id.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Write};
use std::sync::Arc;

use serde::de::IgnoredAny;

use super::number::Number;
use super::verdict::SchemaError;

/// The limit of serde_json, with which `decoding` parses schemas. It bounds each recursion over a tree.
pub(super) const MAX_DEPTH: usize = 127;

pub(super) type Object = BTreeMap<Arc<str>, Value>;

/// A clone shares its contents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Number(Number),
    String(Arc<str>),
    Array(Arc<[Value]>),
    Object(Arc<Object>),
}

impl Value {
    /// Of two equal keys in an object, the last one counts.
    pub(super) fn parse(mut text: &str) -> Result<Value, SchemaError> {
        serde_json::from_str::<IgnoredAny>(text).map_err(not_json)?;
        take_value(&mut text, 0)
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = self { Some(text) } else { None }
    }

    pub(super) fn as_integer(&self) -> Option<i128> {
        if let Value::Number(number) = self { number.to_integer() } else { None }
    }

    /// The items of an array. Other values have none.
    pub(super) fn items(&self) -> &[Value] {
        if let Value::Array(items) = self { items } else { &[] }
    }

    pub(super) fn is_array_of_strings(&self) -> bool {
        matches!(self, Value::Array(items) if items.iter().all(|it| it.as_str().is_some()))
    }

    /// About the bytes that a comparison with this value may read.
    pub(super) fn size(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::String(text) => text.len(),
                Value::Array(items) => items.iter().map(Value::size).sum(),
                Value::Object(object) => object.iter().map(|(key, it)| key.len() + it.size()).sum(),
                _ => 0,
            }
    }
}

fn not_json(error: serde_json::Error) -> SchemaError {
    SchemaError::new(format!("bad JSON: {error}"))
}

/// Removes the next value from `rest`, which is the rest of valid JSON.
fn take_value(rest: &mut &str, depth: usize) -> Result<Value, SchemaError> {
    if take(rest, '"') {
        return take_string(rest).map(Value::String);
    }
    if rest.starts_with(['[', '{']) && depth == MAX_DEPTH {
        return Err(SchemaError::new(format!("it is nested more than {MAX_DEPTH} levels deep")));
    }
    if take(rest, '[') {
        let mut items = Vec::new();
        while !take(rest, ']') {
            items.push(take_value(rest, depth + 1)?);
        }
        return Ok(Value::Array(items.into()));
    }
    if take(rest, '{') {
        let mut object = Object::new();
        while !take(rest, '}') && take(rest, '"') {
            object.insert(take_string(rest)?, take_value(rest, depth + 1)?);
        }
        return Ok(Value::Object(object.into()));
    }

    let end = rest.find([',', ']', '}', ' ', '\t', '\r', '\n']).unwrap_or(rest.len());
    let (word, after) = rest.split_at(end);
    *rest = after;
    match (word, Number::parse(word)) {
        ("null", _) => Ok(Value::Null),
        ("true" | "false", _) => Ok(Value::Bool(word == "true")),
        (_, Some(number)) => Ok(Value::Number(number)),
        _ => Err(SchemaError::new(format!("the number {word:.40} is out of range or too long"))),
    }
}

/// Removes separators from `rest`, and then `wanted` if it follows.
fn take(rest: &mut &str, wanted: char) -> bool {
    *rest = rest.trim_start_matches([',', ':', ' ', '\t', '\r', '\n']);
    rest.strip_prefix(wanted).inspect(|after| *rest = after).is_some()
}

/// Removes a string whose opening quote is gone already.
fn take_string(rest: &mut &str) -> Result<Arc<str>, SchemaError> {
    let mut end = 0;
    while rest.as_bytes()[end] != b'"' {
        end += if rest.as_bytes()[end] == b'\\' { 2 } else { 1 };
    }
    let text = &rest[..end];
    *rest = &rest[end + 1..];
    if !text.contains('\\') {
        return Ok(text.into());
    }
    let unescaped = serde_json::from_str::<String>(&format!("\"{text}\""));
    let cause = || format!("the string \"{text:.40}\" has half of a surrogate pair");
    unescaped.map(Arc::from).map_err(|_| SchemaError::new(cause()))
}

/// The normal form: JSON with sorted keys, and without spaces or needless escapes. It must never change.
impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(flag) => write!(f, "{flag}"),
            Value::Number(number) => write!(f, "{number}"),
            Value::String(text) => write_string(text, f),
            Value::Array(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_char(']')
            }
            Value::Object(object) => {
                f.write_char('{')?;
                for (index, (key, value)) in object.iter().enumerate() {
                    f.write_str(comma(index))?;
                    write_string(key, f)?;
                    write!(f, ":{value}")?;
                }
                f.write_char('}')
            }
        }
    }
}

fn write_string(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    for character in text.chars() {
        match character {
            '"' | '\\' => write!(f, "\\{character}")?,
            ..' ' => write!(f, "\\u{:04x}", u32::from(character))?,
            _ => f.write_char(character)?,
        }
    }
    f.write_char('"')
}
