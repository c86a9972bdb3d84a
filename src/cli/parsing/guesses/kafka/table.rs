//! The flags and settings of Kafka's tools, and what they stand for in proglog.

use super::super::table::same;
use crate::text::calendar_time::CalendarTime;
use crate::text::settings::with_needed_unit;

#[derive(Clone, Copy)]
pub(super) enum Meaning {
    /// A flag without a value that stands for these words. There are none if proglog behaves like that anyway.
    Switch(&'static [&'static str]),
    /// A flag of proglog, and a function that converts the value.
    Flag(&'static str, fn(&str) -> String),
    Topic,
    Group,
    TransactionalId,
    Broker,
    /// The value to append.
    Record,
    /// A setting as `NAME=VALUE`.
    Property,
    /// A flag with a value that has no counterpart.
    LeftOut,
}

/// The start of the subcommands that a row is for, the flags, and their meaning. The first row that fits is used.
pub(super) const FLAGS: &[(&str, &[&str], Meaning)] = &[
    ("", &["-b", "--broker", "--brokers", "--broker-list", "--bootstrap-server"], Meaning::Broker),
    (
        "transactions",
        &["--topic", "--partition", "--start-offset", "--broker-id"],
        Meaning::LeftOut,
    ),
    ("", &["-t", "--topic", "--topics"], Meaning::Topic),
    // The console consumer's properties only say how it prints.
    ("read", &["--property"], Meaning::LeftOut),
    ("", &["-X", "--property", "--config"], Meaning::Property),
    ("read", &["--partitions"], Meaning::Flag("--partition", same)),
    ("read", &["-o", "--offset"], Meaning::Flag("--offset", position)),
    ("read", &["--tail"], Meaning::Flag("--tail", same)),
    ("read", &["-c", "--num", "--max-messages"], Meaning::Flag("--count", same)),
    ("read", &["--from-beginning", "-e", "--exit", "-u"], Meaning::Switch(&[])),
    ("read", &["-J"], Meaning::Switch(&["--format", "json"])),
    ("read", &["-g", "-G", "--group"], Meaning::Flag("--group", same)),
    ("read", &["-f"], Meaning::LeftOut),
    ("append", &["-K"], Meaning::Flag("-K", same)),
    ("append", &["-Z"], Meaning::Switch(&["-Z"])),
    ("append", &["-l"], Meaning::Switch(&[])),
    ("topics describe", &["-p", "--print-partitions"], Meaning::Switch(&[])),
    ("topics describe", &["-J"], Meaning::Switch(&["--output", "json"])),
    ("topics", &["-p", "--partitions"], Meaning::Flag("--partitions", same)),
    ("topics", &["-r", "--replicas", "--replication-factor"], Meaning::LeftOut),
    ("topics", &["-c", "--topic-config", "--set"], Meaning::Property),
    ("groups", &["-g", "--group"], Meaning::Group),
    ("groups describe", &["--all-groups", "--members", "--offsets"], Meaning::Switch(&[])),
    ("groups reset", &["--to-earliest", "--oldest"], Meaning::Switch(&["--to", "start"])),
    ("groups reset", &["--to-latest", "--newest"], Meaning::Switch(&["--to", "end"])),
    ("groups reset", &["--to-offset", "--offset", "-o"], Meaning::Flag("--to", position)),
    ("groups reset", &["--to-datetime"], Meaning::Flag("--to", utc_time)),
    ("groups reset", &["--shift-by"], Meaning::Flag("--to", signed)),
    ("groups reset", &["--execute"], Meaning::Switch(&["--yes"])),
    ("groups reset", &["--dry-run", "--all-partitions", "--all-topics"], Meaning::Switch(&[])),
    ("transactions", &["--transactional-id", "--transactionalId"], Meaning::TransactionalId),
];

/// The flags of proglog for a setting of a topic or of a producer, if there are any.
pub(super) fn setting(name: &str, value: &str) -> Option<Vec<String>> {
    let flag = |flag: &str, value: &str| Some(vec![flag.to_owned(), value.to_owned()]);
    match (name, value) {
        ("retention.ms", "-1") => flag("--retain-age", "unlimited"),
        ("retention.ms", _) => flag("--retain-age", &format!("{value}ms")),
        ("retention.bytes", "-1") => flag("--retain-bytes", "unlimited"),
        ("retention.bytes", _) => flag("--retain-bytes", &with_needed_unit(value)),
        ("segment.bytes", _) => flag("--segment-bytes", value),
        ("cleanup.policy", "compact") => Some(vec!["--compact".to_owned()]),
        ("key.separator", _) => flag("-K", value),
        _ => None,
    }
}

/// The likely gRPC address of a broker. A port that doesn't look like Kafka's (9092, 19092, ...) may be the right one.
pub(super) fn grpc_address(broker: &str) -> String {
    let split =
        broker.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    match split {
        Some((host, port)) if (9092..=9099).contains(&(port % 10_000)) => format!("{host}:8400"),
        Some(_) => broker.to_owned(),
        None => format!("{broker}:8400"),
    }
}

pub(super) fn time(value: &str) -> String {
    format!("@{value}")
}

/// Kafka reads a time without a zone as UTC, and proglog as local time.
fn utc_time(value: &str) -> String {
    match CalendarTime::parse(value) {
        Some(CalendarTime::WithoutZone(time)) => format!("@{time}Z"),
        _ => time(value),
    }
}

fn signed(number: &str) -> String {
    if number.starts_with(['+', '-']) { number.to_owned() } else { format!("+{number}") }
}

fn position(value: &str) -> String {
    match value {
        "beginning" | "earliest" | "oldest" => "start".to_owned(),
        // This is rpk's way to read everything and stop, as `read` does without --follow.
        ":end" => "start".to_owned(),
        "latest" | "newest" => "end".to_owned(),
        _ => value.to_owned(),
    }
}
