//! `?split=`: the records of a body are its lines or its JSON objects, and no other byte than a separator is dropped.
//!
//! The library compiles this file as a module of its HTTP interface, since the parser is private to that.

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::split::Split;

/// Takes `bytes` as the parameter, and as a body for each of its values. Returns whether they are JSON objects.
///
/// # Panics
/// A property doesn't hold.
pub fn split(bytes: &[u8]) -> bool {
    let is_named = Split::parse(&String::from_utf8_lossy(bytes)).is_ok();
    assert_eq!(is_named, bytes == b"lines" || bytes == b"json");
    let body = Bytes::copy_from_slice(bytes);
    if let Ok(lines) = Split::Lines.values(&body) {
        assert!(lines.iter().all(|line| !line.contains(&b'\n')));
        let lines = Vec::from_iter(lines.iter().map(|line| &line[..]));
        assert_eq!(lines.join(&b'\n'), bytes.strip_suffix(b"\n").unwrap_or(bytes));
    }
    let objects = Split::Json.values(&body).ok();
    if let Ok(list) = serde_json::from_slice::<Vec<Map<String, Value>>>(bytes) {
        assert_eq!(objects.as_ref().map(Vec::len), Some(list.len()), "a valid list is misread");
    }
    let Some(objects) = objects else { return false };
    for object in &objects {
        assert!(object.starts_with(b"{") && str::from_utf8(object).is_ok());
        assert!(serde_json::from_slice::<IgnoredAny>(object).is_ok(), "a record isn't JSON");
    }
    let is_content = |byte: &&u8| !b"[], \t\r\n\x1E".contains(*byte);
    let kept = objects.iter().flat_map(|object| object.iter()).filter(is_content);
    assert!(kept.eq(bytes.iter().filter(is_content)), "a part of the body is DROPPED");
    true
}
