//! Records as lines of JSON, which `read --format json` prints and `append --format json` accepts.
//!
//! ```text
//! {"offset":5,"timestamp":"2026-11-24T01:42:59.123456Z","key":"k","headers":[{"name":"a","text":"b"}],"text":"hello"}
//! ```
//!
//! Bytes are in `text` if they are UTF-8, and otherwise as base64 in `value`. So every record can be printed and
//! appended again without loss.

mod document;
mod parse;
mod print;
#[cfg(test)]
mod tests;

pub(crate) use document::{MAX_DOCUMENT_RECORDS, parse_document};
pub(crate) use parse::{FromJson, is_application_json, parse};
pub(crate) use print::{write, write_object, write_of_partition};
