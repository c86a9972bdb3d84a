//! Recognizing the JSON of an application. It isn't a record, but may be meant as the value of one.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use crate::text::byte_order_mark::without_mark;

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
