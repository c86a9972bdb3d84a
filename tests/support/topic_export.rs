//! An export of a topic with all that a record can have, and what an import has to keep of it.

use serde_json::{Value, json};

/// Lines of JSON for a topic with three partitions, in the order of their times.
pub(crate) fn export(n_records: u64) -> String {
    let line = |number: u64| {
        let time = format!("2026-01-01T00:00:00.{:06}Z", number + 1);
        let mut record = json!({"partition": number * number % 7 % 3, "timestamp": time});
        let more = match number % 4 {
            0 => json!({"key": format!("key-{number}"), "value": null}),
            1 => json!({"key": {"value": "AP8="}, "value": "/w=="}),
            2 => json!({"text": number.to_string(), "headers": [{"name": "a", "value": null}]}),
            _ => json!({"text": "", "created_ms": 5, "headers": [{"name": "b", "text": "c"}]}),
        };
        record.as_object_mut().expect("an object").extend(more.as_object().cloned().expect("too"));
        format!("{record}\n")
    };
    (0..n_records).map(line).collect()
}

/// The records of an export, without the fields that a log assigns.
pub(crate) fn contents(lines: &str) -> Vec<Value> {
    let content = |line| {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        record
            .as_object_mut()
            .expect("an object")
            .retain(|name, _| name != "offset" && name != "term");
        record
    };
    lines.lines().map(content).collect()
}
