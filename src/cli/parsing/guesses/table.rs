//! The words that people type, and the subcommands and flags that they stand for.

use crate::text::offset_spec::OffsetSpec;
use crate::text::time_limit::as_offset as since;

/// Subcommands that never write.
pub(super) const READERS: [&str; 5] = ["read", "info", "verify", "dump-index", "top"];

/// The flags of `read` that take the place of a default for `--offset`.
pub(super) const RANGE_FLAGS: [&str; 4] = ["--since", "--until", "--tail", "--last"];

/// A flag that a guess adds: its long name, its short name, and its value.
pub(super) type DefaultFlag = (&'static str, &'static str, &'static str);

/// The names that people type for a subcommand, its real name, and the flags to add unless they are given.
pub(super) const SUBCOMMANDS: [(&[&str], &str, &[DefaultFlag]); 15] = [
    (&["tail"], "read", &[("--offset", "-o", "-10")]),
    (&["head"], "read", &[("--count", "-n", "10")]),
    (&["follow", "watch"], "read", &[("--offset", "-o", "-10"), ("--follow", "-f", "")]),
    (&["export"], "read", &[("--format", "--format", "json")]),
    (&["get"], "read", &[("--count", "-n", "1")]),
    (&["cat", "consume", "print", "show"], "read", &[]),
    (&["ls", "list", "stat", "stats", "status"], "info", &[]),
    (&["check", "fsck"], "verify", &[]),
    (&["write", "produce", "put", "add", "push", "publish", "echo"], "append", &[]),
    (&["import"], "append", &[("--format", "--format", "json")]),
    (&["server", "start", "run", "listen"], "serve", &[]),
    (&["fix", "recover"], "repair", &[]),
    (&["delete", "rm", "prune", "trim"], "truncate", &[]),
    (&["benchmark"], "bench", &[]),
    (&["dump", "index"], "dump-index", &[]),
];

/// Programs that filter lines, which people type as if they were subcommands.
pub(super) const FILTERS: [&str; 6] = ["grep", "less", "more", "sort", "wc", "sed"];

/// The kind of value that follows a flag: none, a word, or an optional number.
#[derive(Clone, Copy)]
pub(super) enum Value {
    None,
    Word,
    Number(&'static str),
}

/// A subcommand, the flags that people type with it, what follows them, the real flag, and a function that converts the
/// value. `N` stands for a bare number, and `-N` for one with a dash. The first row that fits is used.
pub(super) type Flag =
    (&'static str, &'static [&'static str], Value, &'static str, fn(&str) -> String);

pub(super) const FLAGS: [Flag; 22] = [
    ("tail", &["-n", "-N", "N", "--lines"], Value::Word, "--offset", newest),
    ("tail", &["-F"], Value::None, "--follow", same),
    ("head", &["-N", "N", "--lines"], Value::Word, "--count", same),
    ("get", &["N"], Value::Word, "--offset", same),
    ("read", &["-N"], Value::Word, "--offset", newest),
    // The value of these two flags is optional, so the word after them may be a directory.
    ("read", &["--tail"], Value::Number("10"), "--tail", same),
    ("read", &["--last"], Value::Number("1"), "--last", same),
    ("read", &["--newest", "--latest"], Value::Number("1"), "--offset", newest),
    ("read", &["--head", "--first"], Value::Number("1"), "--count", same),
    ("read", &["--limit", "--max", "--lines", "--max-count"], Value::Word, "--count", same),
    ("read", &["--from", "--start"], Value::Word, "--offset", offset_or_time),
    ("read", &["--after"], Value::Word, "--offset", since),
    ("read", &["--before"], Value::Word, "--offset", until),
    ("read", &["--to", "--end"], Value::Word, "--offset", end),
    ("read", &["--json"], Value::None, "--format", json),
    ("append", &["--json"], Value::None, "--format", json),
    ("truncate", &["N"], Value::Word, "--before", same),
    ("truncate", &["--older-than"], Value::Word, "--before", since),
    ("serve", &["--port", "-p", "N"], Value::Word, "--http-addr", local_port),
    ("serve", &["--listen", "--addr", "--http"], Value::Word, "--http-addr", same),
    ("", &["--json"], Value::None, "--output", json),
    ("", &["--path", "--directory", "--data-dir", "--log-dir"], Value::Word, "--dir", same),
];

/// Flags by which people give a record to `append`.
pub(super) const RECORD_FLAGS: [&str; 5] = ["-m", "--message", "--value", "--text", "--record"];

pub(super) fn same(value: &str) -> String {
    value.to_owned()
}

fn json(_: &str) -> String {
    "json".to_owned()
}

/// The newest records, as a value of `--offset`. `+5` starts with the fifth record, as for `tail`.
pub(super) fn newest(n_records: &str) -> String {
    if let Some(Ok(nth)) = n_records.strip_prefix('+').map(str::parse::<u64>) {
        return nth.saturating_sub(1).to_string();
    }
    format!("-{}", n_records.trim_start_matches(['-', '+']))
}

fn local_port(port: &str) -> String {
    format!("127.0.0.1:{port}")
}

fn until(time: &str) -> String {
    format!(":{}", since(time))
}

fn end(value: &str) -> String {
    format!(":{}", offset_or_time(value))
}

fn offset_or_time(value: &str) -> String {
    if OffsetSpec::parse(value).is_ok() { value.to_owned() } else { since(value) }
}
