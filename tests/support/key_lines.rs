//! The model of `key_updates` as input and output of the command line.

use std::ops::Range;

use crate::key_updates::{self, key_at, value_at};

/// The argument of `read` that prints what [`check`] takes.
pub(crate) const FORMAT: &str = "--format=%o,%k,%v";

/// The records of these offsets as JSON lines.
pub(crate) fn lines(offsets: Range<u64>) -> String {
    let line = |at| format!("{}\n", serde_json::json!({"key": key_at(at), "text": value_at(at)}));
    String::from_iter(offsets.map(line)).replace(r#""text":null"#, r#""value":null"#)
}

/// Checks that a log reaches `min_end`, that each record is the model's, and that each key has its newest value.
/// Returns the log's end, and the number of offsets without a record.
pub(crate) fn check(printed: &str, min_end: u64) -> Result<(u64, u64), String> {
    let mut records = Vec::new();
    let mut end = 0;
    for line in printed.lines() {
        let offset = line.split(',').next().and_then(|offset| offset.parse().ok());
        let at = offset.filter(|at| *at >= end).ok_or(format!("WRONG: out of order: {line}"))?;
        if line != format!("{at},{},{}", key_at(at), value_at(at).unwrap_or_default()) {
            return Err(format!("WRONG: nobody has appended {line}"));
        }
        records.push((at, key_at(at), value_at(at)));
        end = at + 1;
    }
    if end < min_end {
        return Err(format!("LOST: the log ends at {end}, before {min_end}"));
    }
    let n_removed = end - records.len() as u64;
    key_updates::check(records, end).map(|()| (end, n_removed))
}
