//! What the released program offers. Scripts and clients rely on it, so nothing of it may vanish.
//!
//! - `clusters`: the stored cluster of each release, with a node that returns late
//! - `command_line`: subcommands, arguments, flags and their values, environment variables, exit codes, fields of JSON
//! - `directories`, and `format_5` to `format_11`: what it has stored
//! - `server`: routes, parameters, statuses and fields of HTTP; methods and fields of gRPC; Kafka's APIs and their
//!   versions; metrics
//!
//! The `.txt` files in `tests/released` list it, one thing a line. After a release, delete them, and write them again
//! from its commit with
//! `PROGLOG_BLESS=1 cargo test --test program released:: -- --include-ignored`.

mod clusters;
mod command_line;
mod directories;
mod format_10;
mod format_11;
mod format_5;
mod format_6;
mod format_7;
mod format_8;
mod format_9;
mod server;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

/// Fails if the file `list` names something that isn't `offered` any more.
fn assert_nothing_vanished(list: &str, offered: &BTreeSet<String>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(list);
    if !path.exists() && std::env::var_os("PROGLOG_BLESS").is_some() {
        let lines: String = offered.iter().map(|line| format!("{line}\n")).collect();
        fs::write(&path, lines).expect("a new list");
    }
    let released = fs::read_to_string(&path).expect("a list of what was released");
    assert!(released.lines().count() > 10, "{list} lists next to nothing");
    let vanished: Vec<_> = released.lines().filter(|line| !offered.contains(*line)).collect();
    assert!(vanished.is_empty(), "{list}: no longer offered:\n{}", vanished.join("\n"));
}

/// Returns the names of all fields in a document, each with the names that lead to it.
fn fields(path: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Object(object) => {
            let all = |(name, value): (&String, &Value)| {
                let path = format!("{path}.{name}");
                let below = fields(&path, value);
                [vec![path], below].concat()
            };
            object.iter().flat_map(all).collect()
        }
        Value::Array(items) => items.iter().flat_map(|item| fields(path, item)).collect(),
        _ => Vec::new(),
    }
}
